//! Checks limits on availability, latency and message cost.
//!
//! The metrics come from [`crate::stats`]. The checker runs when a scenario sets `min_available`, `max_latency` or
//! `max_messages`.

use std::time::Duration;

use duress_checker_api::{Class, Judge, Report, Run, Settings, text};
use duress_core::plugin::{Opt, Opts};

use crate::stats;

/// The service-level checker. A limit of `None` is not checked.
#[derive(Clone, Copy, Debug, Default)]
pub struct ServiceLevel {
    /// The minimum percentage of the main phase's 100 ms windows that contain a successful operation.
    pub min_available: Option<f64>,
    /// The maximum latency of a successful operation.
    pub max_latency: Option<Duration>,
    /// The maximum mean number of messages per operation.
    pub max_messages: Option<f64>,
}

const AVAILABLE: Opt =
    Opt::percent("min_available", 99.0, "The least share of the time, in percent; 99 if nothing is asked for.").unset();
const LATENCY: Opt =
    Opt::millis("max_latency", 1..=3_600_000, 1_000, "The longest that an operation may take that succeeds.").unset();
const MESSAGES: Opt =
    Opt::number("max_messages", 0.0..=1e9, 30.0, "How many messages nodes may send for each operation, on average.")
        .unset();

impl Judge for ServiceLevel {
    fn name(&self) -> &'static str {
        "service-level"
    }

    fn about(&self) -> &'static str {
        "the target was as available, as quick and as frugal as was asked for: any operations"
    }

    fn options(&self) -> &'static [Opt] {
        &[AVAILABLE, LATENCY, MESSAGES]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Judge>> {
        let (max_latency, max_messages) = (options.maybe_duration(LATENCY.name), options.maybe_number(MESSAGES.name));
        let usual = (max_latency.is_none() && max_messages.is_none()).then_some(99.0);
        let min_available = options.maybe_number(AVAILABLE.name).or(usual);
        Some(Box::new(ServiceLevel { min_available, max_latency, max_messages }))
    }

    fn judge(&self, run: &Run<'_>, _: &Settings) -> Report {
        let service = stats::service(run);
        // For each limit: the measurement and whether it passes, and the limit as text.
        let mut found: Vec<(Option<(String, bool)>, String)> = Vec::new();
        if let Some(asked) = self.min_available {
            let seen = service.availability.map(|share| share * 100.0);
            let seen = seen.map(|percent| (format!("Available {percent:.1} % of the time"), percent >= asked));
            found.push((seen, format!("{asked} % were asked for")));
        }
        if let Some(asked) = self.max_latency {
            let seen = service
                .longest
                .map(|longest| (format!("The slowest operation took {}", text::span(longest)), longest <= asked));
            found.push((seen, format!("{} were asked for", text::span(asked))));
        }
        if let Some(asked) = self.max_messages {
            let seen = service.messages.map(|each| (format!("{each:.1} messages for each operation"), each <= asked));
            found.push((seen, format!("at most {asked} were asked for")));
        }
        let sentences = found.iter().filter_map(|(seen, asked)| Some(format!("{}; {asked}.", seen.as_ref()?.0)));
        let summary = sentences.collect::<Vec<_>>().join(" ");
        let mut report = if !run.complete && !found.is_empty() {
            // The cause of the early end, such as a lost host, may have distorted the metrics.
            Report::unknown(self.name(), Class::Inconclusive, format!("Of a part of the run only. {summary}"))
        } else if found.iter().flat_map(|(seen, _)| seen).any(|(_, kept)| !kept) {
            Report { class: Some(Class::Unavailable), ..Report::invalid(self.name(), summary) }
        } else if found.iter().any(|(seen, _)| seen.is_none()) {
            let why = "The main phase is too short, or nothing was counted in it, to tell what was asked for.";
            Report::unknown(self.name(), Class::Inconclusive, why)
        } else if found.is_empty() {
            Report::valid(self.name(), "Nothing was asked for.")
        } else {
            Report::valid(self.name(), summary)
        };
        report.cover("limits checked", found.iter().filter(|(seen, _)| seen.is_some()).count(), found.len());
        if let Some(share) = service.availability {
            report.figure("available_percent", share * 100.0);
        }
        report
    }
}
