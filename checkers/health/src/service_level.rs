//! Service level: did the target do what was asked for as often, as quickly and as cheaply as was asked for?
//!
//! The figures are those of [`crate::stats`]. They are promises like any other only if somebody made them, so this
//! checker is used where a scenario says `min_available`, `max_latency` or `max_messages`.

use std::time::Duration;

use duress_checker_api::{Class, Judge, Report, Run, Settings, text};
use duress_core::plugin::{Opt, Opts};

use crate::stats;

/// Checks what was asked for; what is `None` wasn't.
#[derive(Clone, Copy, Debug, Default)]
pub struct ServiceLevel {
    /// The least share of the main phase's windows of 100 ms in which something succeeded, in percent.
    pub min_available: Option<f64>,
    /// The longest that an operation may take that succeeds.
    pub max_latency: Option<Duration>,
    /// How many messages nodes may send for each operation, on average.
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
        // What was seen, whether it is what was asked for, and that.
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
            // Whatever ended it, a host that was lost perhaps, may have been in the way before.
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
