//! The `commands` checker for a test that runs once, and needs no service.

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Obligation, Reads, Report, Run, Settings};
use duress_core::history::commands::{CommandRecord, CommandStatus};

use crate::commands::NAME;

/// Checks that the test exits with status 0. Its signatures are `failure`, `deadlock` and `timeout`.
#[derive(Clone, Copy, Debug)]
pub struct SingleTest;

impl Checker for SingleTest {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "the test exits with status 0: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Drivers]
    }

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let undecided = |reason: String| {
            Report::valid(NAME, "The test did not fail.").with(Evidence::new(Obligation::Drivers, Some(reason)))
        };
        let Some((ended, record)) = CommandRecord::all(run.events).pop() else {
            return undecided("The test did not run to its end.".into());
        };
        let met = Evidence::new(Obligation::Drivers, None);
        let description = record.description.replace(char::is_control, " ");
        let (signature, event) = match record.status {
            CommandStatus::Succeeded if has_link_fault(run) => {
                return undecided(
                    "A network fault met none of the test's traffic, which stays on its one host. Describe the servers \
                     in a scenario or a Compose file, or choose other faults."
                        .into(),
                );
            }
            CommandStatus::Succeeded => return Report::valid(NAME, "The test passed.").with(met),
            CommandStatus::Failed => ("failure", "failed"),
            CommandStatus::Deadlocked => ("deadlock", "deadlocked, with all threads waiting without a timeout"),
            CommandStatus::TimedOut => ("timeout", "exceeded `workload.within`"),
            _ => return undecided(format!("The test has no result: {description}")),
        };
        Report::invalid(NAME, format!("The test {event}: {description}"))
            .with(met)
            .with_signatures(vec![signature.to_owned()])
            .at(Some(ended))
    }
}

/// The evidence of a fault between hosts counts its links.
fn has_link_fault(run: &Run<'_>) -> bool {
    run.faults.iter().flat_map(|fault| &fault.evidence).any(|evidence| evidence.measured.contains_key("links"))
}
