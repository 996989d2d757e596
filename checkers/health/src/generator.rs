//! Notices a generator that failed, so that the workload did not run as requested.

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Obligation, Reads, Report, Run, Settings};
use duress_core::history::EventKind;
use duress_core::history::observed::GENERATOR_FAILED;

/// The `generator` checker.
#[derive(Clone, Copy, Debug)]
pub struct GeneratorHealth;

impl Checker for GeneratorHealth {
    fn name(&self) -> &'static str {
        "generator"
    }

    fn about(&self) -> &'static str {
        "the generator did not fail: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Generator]
    }

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let Some(failure) = run.events.iter().find_map(|event| match &event.kind {
            EventKind::Fact(fact) if fact.what == GENERATOR_FAILED => fact.value.as_text(),
            _ => None,
        }) else {
            return Report::silent(self.name()).with(Evidence::new(Obligation::Generator, None));
        };
        let mut lines = failure.lines().map(str::to_owned);
        let evidence = Evidence::new(Obligation::Generator, Some(lines.next().unwrap_or_default()));
        let mut examination = Report::silent(self.name()).with(evidence.with_counts(0, 1));
        examination.explanation.extend(lines);
        examination
    }
}
