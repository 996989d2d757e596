//! The events of a checked run of processes, and the explanation of its violation.

use duress_checker_api::evidence::Violation;
use duress_checker_api::{Class, FaultSpan, Report, Verdict};
use duress_core::history::Time;
use duress_explain::{Explanation, explain};
use duress_health::{commands, log_patterns};
use duress_hunt::Property;
use duress_stream::{Detail, EventStream, file};

use super::RunResults;
use crate::{RunDir, event_stream, program_sim};

/// The number of last events and log lines that the report of a valid run shows.
const VALID_RUN_EVENTS: usize = 2_000;

/// The time at which a violation was complete, if that is known.
pub(crate) fn violation_time(faults: &[FaultSpan], violation: &Violation) -> Option<Time> {
    if violation.time.is_none() && violation.checker == log_patterns::NAME {
        return faults.iter().find(|fault| fault.kind == "exit")?.start;
    }
    violation.time
}

impl RunResults {
    /// The events of a run of processes. Empty for state machines.
    #[doc(hidden)]
    pub fn stream(&self) -> &EventStream {
        self.stream.get_or_init(|| {
            let Some(directory) = RunDir::open(&self.directory).ok().filter(|run| !run.is_simulated()) else {
                return EventStream::default();
            };
            let is_recorded = directory.path().join(file::NAME).exists();
            let is_routine = self.results.verdict == Verdict::Valid && !is_recorded;
            let limit = if is_routine { VALID_RUN_EVENTS } else { file::MAX_EVENTS };
            event_stream::load(&directory, &self.history, &self.mask, limit)
        })
    }

    /// The report of the violation, the outage or the failing test that decides the verdict.
    #[doc(hidden)]
    pub fn explained_report(&self) -> Option<&Report> {
        let reports = self.results.reports.iter().filter(|report| report.verdict == self.results.verdict);
        let mut candidates: Vec<&Report> = reports.filter(|report| report.class == self.results.class).collect();
        candidates.retain(|report| match report.verdict {
            Verdict::Invalid => true,
            Verdict::Unknown if report.checker == commands::NAME => self.has_test_output(),
            _ => report.class == Some(Class::Unavailable),
        });
        candidates.into_iter().min_by_key(|report| report.core.is_empty())
    }

    fn has_test_output(&self) -> bool {
        self.stream().events().iter().any(|event| matches!(event.detail, Detail::TestOutput { .. }))
    }

    /// The explanation of the [decisive report](Self::explained_report) of a run of processes.
    #[doc(hidden)]
    pub fn explanation(&self) -> Option<&Explanation> {
        let explain_decisive = || {
            let mut report = self.explained_report()?.clone();
            let violation = self.violations.iter().find(|violation| violation.checker == report.checker);
            let time = violation.and_then(|violation| violation_time(&self.view()?.faults, violation));
            if report.verdict != Verdict::Invalid && report.class == Some(Class::Unavailable) {
                report.checker = Property::Unavailable.name().into();
            }
            self.explain(&report, time)
        };
        self.explanation.get_or_init(explain_decisive).as_ref()
    }

    /// The lines of the [explanation](Self::explanation), if there is one.
    #[doc(hidden)]
    pub fn opening(&self) -> &[String] {
        self.explanation().map_or(&[], |explanation| &explanation.lines)
    }

    /// Explains a violation that was complete at `time`. `None` if the run has no events.
    pub(crate) fn explain(&self, report: &Report, time: Option<Time>) -> Option<Explanation> {
        if self.stream().events().is_empty() {
            return None;
        }
        let mut explanation = explain(&self.view()?, report, time, self.stream());
        let user_paths = program_sim::user_paths(&RunDir::open(&self.directory).ok()?);
        for line in &mut explanation.lines {
            // The evidence of faults comes from the history, which is not masked.
            *line = self.mask.text(&user_paths(line)).0;
        }
        Some(explanation)
    }
}
