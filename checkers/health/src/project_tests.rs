//! The `commands` checker for a project's ordinary tests. They may fail under faults, so only the final commands count.

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Examination, Obligation, Reads, Report, Run, Settings, Table, text};
use duress_core::history::Time;
use duress_core::history::commands::{CommandRecord, CommandStatus};

use crate::commands::NAME;

/// Checks that the health checks, the tests and the audit pass after healing.
#[derive(Clone, Copy, Debug)]
pub struct ProjectTests {
    /// Whether there are tests.
    pub has_tests: bool,
    /// Whether they also run under faults.
    pub repeats_tests: bool,
    /// Whether there is an audit.
    pub has_audit: bool,
}

/// The executions of a command that runs after healing.
struct Executions<'r> {
    /// Those during the main phase.
    under_faults: Vec<&'r CommandRecord>,
    attempts: usize,
    /// The number of those that have passed.
    passed: usize,
    last: &'r CommandRecord,
    ended: Time,
}

impl ProjectTests {
    /// The meaning of a valid verdict.
    pub fn claim(&self) -> String {
        let passed = match (self.has_tests, self.has_audit) {
            (false, false) => "",
            (true, false) => ", and the tests passed",
            (false, true) => ", and the audit passed",
            (true, true) => ", and the tests and the audit passed",
        };
        format!("After healing, every service was healthy or had finished{passed}.")
    }

    /// The limits of that claim.
    pub fn caveats(&self) -> Vec<&'static str> {
        let mut all = Vec::new();
        if !self.has_tests && !self.has_audit {
            all.push("No data was checked, and no request was made apart from health checks.");
        } else if !self.has_tests || !self.repeats_tests {
            all.push("No test ran under faults, so no fault met a request or its data.");
        } else {
            all.push("Tests that failed under faults were excused, so wrong replies during a fault go unnoticed.");
            if !self.has_audit {
                all.push("No audit checked that earlier data survived.");
            }
        }
        all
    }
}

impl Checker for ProjectTests {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "the project's health checks and tests pass after healing: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::FinalCommands]
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.examine(run, settings).into_report()
    }

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn examine(&self, run: &Run<'_>, _: &Settings) -> Examination {
        let records = CommandRecord::all(run.events);
        let all = final_commands(&records);
        let mut report = Examination::valid(NAME, self.claim());
        let mut shortfall = all.is_empty().then(|| "The run did not reach its final commands.".to_owned());
        for Executions { last, attempts, passed, ended, .. } in &all {
            let (name, description) = (&last.name, last.description.replace(char::is_control, " "));
            match last.status {
                CommandStatus::Succeeded => {}
                // An interrupted run may have had attempts left.
                CommandStatus::Failed if run.complete => {
                    let attempts = text::count(*attempts, "attempt");
                    let failure = match passed {
                        0 => format!("still fails after {attempts}"),
                        _ => format!("keeps failing, and passes only {passed} of {attempts}"),
                    };
                    let summary = format!("All faults were healed, but `{name}` {failure}: {description}");
                    report =
                        Examination::invalid(NAME, summary).with_signatures(vec![name.to_string()]).at(Some(*ended));
                }
                _ if shortfall.is_some() => {}
                CommandStatus::Planned => shortfall = Some(format!("`{name}` did not run after healing.")),
                _ => shortfall = Some(format!("`{name}` has no result after healing: {description}")),
            }
        }
        for caveat in self.caveats() {
            report.add_caveat(caveat.to_owned());
        }
        report.tables.push(table(&all));
        report.with(Evidence::new(Obligation::FinalCommands, shortfall))
    }
}

fn final_commands(records: &[(Time, CommandRecord)]) -> Vec<Executions<'_>> {
    let mut all = Vec::new();
    for (time, planned) in records {
        if !planned.kind.is_final() || planned.status != CommandStatus::Planned {
            continue;
        }
        let mut one = Executions { under_faults: Vec::new(), attempts: 0, passed: 0, last: planned, ended: *time };
        for (ended, record) in records {
            if record.name != planned.name || record.status == CommandStatus::Planned {
                continue;
            }
            if record.kind.meets_faults() {
                one.under_faults.push(record);
            } else if record.kind.is_final() {
                (one.attempts, one.last, one.ended) = (one.attempts + 1, record, *ended);
                one.passed += usize::from(record.status == CommandStatus::Succeeded);
            }
        }
        all.push(one);
    }
    all
}

fn table(all: &[Executions<'_>]) -> Table {
    let mut rows = Vec::new();
    for Executions { under_faults, attempts, last, .. } in all {
        let passed = under_faults.iter().filter(|record| record.status == CommandStatus::Succeeded).count();
        let result = match last.status {
            CommandStatus::Succeeded if !last.description.is_empty() => last.description.as_str(),
            CommandStatus::Planned => "not run",
            other => other.name(),
        };
        let passed = if under_faults.is_empty() {
            "not run".into()
        } else {
            format!("{passed} of {} passed", under_faults.len())
        };
        rows.push(vec![last.name.to_string(), passed, result.into(), attempts.to_string()]);
    }
    let columns = ["command", "under faults", "after healing", "attempts"].map(Into::into).into();
    Table { title: "Tests and health checks".into(), columns, rows }
}
