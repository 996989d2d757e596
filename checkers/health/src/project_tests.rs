//! The `commands` checker for a project's ordinary tests. They may fail under faults, so only the final commands count,
//! and the executions that were held during the faults.

use std::collections::BTreeMap;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Obligation, Reads, Report, Run, Settings, Table, text};
use duress_core::history::commands::{
    BrokenRollout, CommandRecord, CommandStatus, DroppedRequest, HeldTest, HoldOutcome,
};
use duress_core::history::{Event, EventKind, Time, TypedFact};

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

/// One violation.
struct Failure {
    signature: String,
    summary: String,
    time: Time,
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
                all.push("No audit checked the data of earlier executions.");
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

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let records = CommandRecord::all(run.events);
        let all = final_commands(&records);
        let holds: Vec<HeldTest> = HeldTest::all(run.events).into_iter().map(|(_, hold)| hold).collect();
        let mut failures = Vec::new();
        let mut shortfall = all.is_empty().then(|| "The run did not reach its final commands.".to_owned());
        for Executions { last, attempts, passed, ended, .. } in &all {
            let name = &last.name;
            let description = last.description.replace(char::is_control, " ");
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
                    failures.push(Failure { signature: name.to_string(), summary, time: *ended });
                }
                _ if shortfall.is_some() => {}
                CommandStatus::Planned => shortfall = Some(format!("`{name}` did not run after healing.")),
                _ => shortfall = Some(format!("`{name}` has no result after healing: {description}")),
            }
        }
        failures.extend(failed_hold(&holds, &records));
        failures.extend(dropped_request(run.events, &records));
        failures.extend(broken_rollout(run.events));
        let mut report = match failures.first() {
            Some(first) => Report::invalid(NAME, first.summary.clone()).at(Some(first.time)),
            None => Report::valid(NAME, self.claim()),
        };
        report.explanation = failures.iter().skip(1).map(|failure| failure.summary.clone()).collect();
        report = report.with_signatures(failures.into_iter().map(|failure| failure.signature).collect());
        let passed = holds.iter().filter(|hold| hold.outcome == HoldOutcome::Passed).count();
        if !holds.is_empty() {
            report.set_metric("held", holds.len() as f64);
            report.set_metric("held_and_passed", passed as f64);
        }
        if holds.iter().any(|hold| is_excused(hold.outcome)) {
            report.caveats.push(describe_holds(&holds));
        }
        for caveat in self.caveats() {
            report.caveats.push(caveat.to_owned());
        }
        report.tables.push(table(&all));
        report.with(Evidence::new(Obligation::FinalCommands, shortfall))
    }
}

/// The first held execution that has failed because of a fault.
fn failed_hold(holds: &[HeldTest], records: &[(Time, CommandRecord)]) -> Option<Failure> {
    let hold = holds.iter().find(|hold| hold.outcome == HoldOutcome::Failed)?;
    let (ended, record) = records.iter().find(|(_, record)| record.started == hold.started)?;
    let summary = format!(
        "`{}` was held after {} until the project had recovered, and then failed, although it passes after the same \
         hold without a fault: {}",
        record.name,
        text::count(hold.requests as usize, "request"),
        record.description.replace(char::is_control, " ")
    );
    Some(Failure { signature: format!("held {}", record.name), summary, time: *ended })
}

fn dropped_request(events: &[Event], records: &[(Time, CommandRecord)]) -> Option<Failure> {
    let (node, dropped) = DroppedRequest::all(events).into_iter().next()?;
    let (ended, record) = records.iter().find(|(_, record)| record.started == dropped.started)?;
    let summary = format!(
        "{node} got its stop signal during a request, and exited without a reply, so `{}` failed: {}",
        record.name,
        record.description.replace(char::is_control, " ")
    );
    Some(Failure { signature: "dropped request".into(), summary, time: *ended })
}

fn broken_rollout(events: &[Event]) -> Option<Failure> {
    let (node, BrokenRollout { is_job, outdated, description }) = BrokenRollout::all(events).into_iter().next()?;
    let is_fact = |event: &&Event| matches!(&event.kind, EventKind::Fact(fact) if fact.what == BrokenRollout::NAME);
    let step = if is_job { format!("the job {node} had run") } else { format!("{node} was replaced") };
    let others = match outdated[..] {
        [] => String::new(),
        _ => format!(", with {} still in the previous release", text::list(&outdated, usize::MAX)),
    };
    let summary = format!("During the upgrade, `tests` kept failing after {step}{others}: {description}");
    let summary = summary.replace(char::is_control, " ");
    Some(Failure { signature: "broken upgrade".into(), summary, time: events.iter().find(is_fact)?.time })
}

fn is_excused(outcome: HoldOutcome) -> bool {
    outcome != HoldOutcome::Passed && !outcome.is_violation()
}

fn predicate(outcome: HoldOutcome) -> &'static str {
    match outcome {
        HoldOutcome::Passed => "passed",
        HoldOutcome::Failed | HoldOutcome::Dropped => "failed",
        HoldOutcome::LostConnection => "lost a connection",
        HoldOutcome::SawFault => "got no usual reply during a fault",
        HoldOutcome::FailsWithoutFault => "failed without a fault too",
        HoldOutcome::BlocksOthers => "blocked the other executions",
        _ => "ended early",
    }
}

/// One description for each held execution that has shown nothing about the data.
pub(crate) fn excused_holds(events: &[Event]) -> impl Iterator<Item = String> {
    let outcomes = HeldTest::all(events).into_iter().map(|(_, hold)| hold.outcome);
    let excused = outcomes.filter(|outcome| is_excused(*outcome));
    excused.map(|outcome| format!("a held execution of the tests {}", predicate(outcome)))
}

fn describe_holds(holds: &[HeldTest]) -> String {
    let mut counts = BTreeMap::new();
    for hold in holds {
        *counts.entry(hold.outcome).or_insert(0) += 1;
    }
    let describe = |(outcome, count): (HoldOutcome, usize)| format!("{count} {}", predicate(outcome));
    let parts: Vec<String> = counts.into_iter().map(describe).collect();
    format!(
        "Of {} held between two requests, {}.",
        text::count(holds.len(), "execution"),
        text::list(&parts, usize::MAX)
    )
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
