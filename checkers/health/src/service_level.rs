//! Checks limits on availability, latency and message cost.
//!
//! The metrics come from [`crate::stats`]. The checker runs when a scenario sets `min_available`, `max_latency` or
//! `max_messages`.

use std::time::Duration;

use duress_checker_api::Reads;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{AnomalyKind, Checker, Class, Obligation, Report, Run, Settings, text};
use duress_core::plugin::{Opt, Opts};

use crate::stats;

/// The service-level checker. A limit of `None` is not checked.
#[derive(Clone, Copy, Debug, Default)]
pub struct ServiceLevel {
    /// The minimum percentage of the main phase's 100 ms windows in which requests are served.
    pub min_available: Option<f64>,
    /// The maximum latency of a successful operation.
    pub max_latency: Option<Duration>,
    /// The maximum mean number of messages per operation.
    pub max_messages: Option<f64>,
}

const AVAILABLE: Opt =
    Opt::percent("min_available", 99.0, "Minimum availability, in percent; 99 if no limit is set.").unset();
const LATENCY: Opt =
    Opt::millis("max_latency", 1..=3_600_000, 1_000, "Maximum latency of a successful operation.").unset();
const MESSAGES: Opt =
    Opt::number("max_messages", 0.0..=1e9, 30.0, "Maximum mean number of node messages per operation.").unset();

impl Checker for ServiceLevel {
    fn name(&self) -> &'static str {
        "service-level"
    }

    fn about(&self) -> &'static str {
        "availability, latency and message count are within the given limits: any operations"
    }

    fn options(&self) -> &'static [Opt] {
        &[AVAILABLE, LATENCY, MESSAGES]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        let max_latency = options.maybe_duration(LATENCY.name);
        let max_messages = options.maybe_number(MESSAGES.name);
        let fallback = (max_latency.is_none() && max_messages.is_none()).then_some(99.0);
        let min_available = options.maybe_number(AVAILABLE.name).or(fallback);
        Some(Box::new(ServiceLevel { min_available, max_latency, max_messages }))
    }

    fn obligations(&self) -> Vec<Obligation> {
        let is_set = [self.min_available.is_some(), self.max_latency.is_some(), self.max_messages.is_some()];
        let stated = [AVAILABLE, LATENCY, MESSAGES].into_iter().zip(is_set).filter(|(_, is_set)| *is_set);
        stated.map(|(limit, _)| Obligation::Limit { name: limit.name.into() }).collect()
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        let service = stats::service(run);
        // For each obligation: the measurement and whether it passes, and the limit as text.
        let mut checks: Vec<(Option<(String, bool)>, String)> = Vec::new();
        if let Some(limit) = self.min_available {
            let measured = service.availability.map(|share| share * 100.0);
            let measured = measured.map(|percent| (format!("Available {percent:.1} % of the time"), percent >= limit));
            checks.push((measured, format!("the minimum is {limit} %")));
        }
        if let Some(limit) = self.max_latency {
            let measured = service
                .longest
                .map(|longest| (format!("The slowest operation took {}", text::span(longest)), longest <= limit));
            checks.push((measured, format!("the limit is {}", text::span(limit))));
        }
        if let Some(limit) = self.max_messages {
            let measured = service.messages.map(|each| (format!("{each:.1} messages per operation"), each <= limit));
            checks.push((measured, format!("the limit is {limit}")));
        }
        let sentences =
            checks.iter().filter_map(|(measured, limit)| Some(format!("{}; {limit}.", measured.as_ref()?.0)));
        let summary = sentences.collect::<Vec<_>>().join(" ");
        let mut exceeded = Vec::new();
        for (obligation, (measured, limit)) in self.obligations().into_iter().zip(&checks) {
            if let (Obligation::Limit { name }, Some((measured, false))) = (obligation, measured) {
                exceeded.push((AnomalyKind::Named(name.into()), format!("{measured}; {limit}.")));
            }
        }
        // The cause of an early end, such as a lost host, may have distorted the metrics.
        let mut report = if run.complete && !exceeded.is_empty() {
            Report::invalid(self.name(), &summary).with_class(Class::Unavailable).with_kinds(exceeded)
        } else {
            Report::valid(self.name(), if checks.is_empty() { "No limits are set." } else { &summary })
        };
        report.cover("limits checked", 0, 0);
        if let Some(share) = service.availability {
            report.set_metric("available_percent", share * 100.0);
        }
        let evidence = self.obligations().into_iter().zip(&checks).map(|(obligation, (measured, _))| {
            let shortfall = match measured {
                _ if !run.complete => Some(format!("Only part of the run was checked. {summary}")),
                None => {
                    Some("The limits cannot be checked: the main phase is too short or has no measurements.".into())
                }
                Some(_) => None,
            };
            Evidence::new(obligation, shortfall).with_counts(usize::from(measured.is_some()), 1)
        });
        evidence.fold(report, Report::with)
    }
}
