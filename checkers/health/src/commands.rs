//! The `commands` checker: evaluates the exit statuses of the workload's test commands.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, FaultSpan, Obligation, Reads, Report, Run, Settings, Table, text};
use duress_core::history::commands::{CommandRecord, CommandStatus, QUIET_PERIOD, SKIPPED_PROGRAM};
use duress_core::history::{EventKind, Time};
use smol_str::SmolStr;

/// The name of the checker.
pub const NAME: &str = "commands";

/// Checks that no test command failed, and that the commands which a run chose have succeeded.
#[derive(Clone, Debug)]
pub struct TestCommands {
    /// The commands whose failures a fault excuses. The file of a template may be named without its directory.
    pub may_fail: Vec<SmolStr>,
    /// How long after its end a fault still excuses them.
    pub recovery: Duration,
    /// Whether every driver must succeed. Otherwise one is enough, as in a run that a hunt has shortened.
    pub requires_all: bool,
}

/// The executions of one command.
#[derive(Default)]
struct Executions<'r> {
    is_final: bool,
    meets_faults: bool,
    succeeded: usize,
    excused: usize,
    killed: usize,
    failures: Vec<&'r (Time, CommandRecord)>,
    unfinished: Vec<&'r CommandRecord>,
    /// The first failure, if it preceded all faults and the command has never succeeded.
    setup_failure: Option<&'r CommandRecord>,
}

impl Executions<'_> {
    /// Why the command is not shown to work.
    fn shortfall(&self, name: &str) -> Option<String> {
        if let Some(CommandRecord { description, .. }) = self.setup_failure {
            let reason = format!("The command {name} never succeeded, even before any fault: {description}");
            return Some(reason.replace(char::is_control, " "));
        }
        let attempts = self.excused + self.killed;
        match self.unfinished.first() {
            Some(record) => {
                Some(format!("The command {name} has no result on {}: {}", record.host, record.description))
            }
            None if self.succeeded + self.failures.len() > 0 => None,
            None if attempts == 0 => Some(format!("The command {name} never ran to its end.")),
            None => Some(format!("The command {name} never succeeded in {}.", text::count(attempts, "attempt"))),
        }
    }
}

impl TestCommands {
    fn is_excused(&self, (ended, record): &(Time, CommandRecord), faults: &[FaultSpan]) -> bool {
        let explains = |fault: &FaultSpan| {
            let is_recent = |end| record.started <= end || text::between(end, record.started) <= self.recovery;
            fault.is_injected() && fault.start <= Some(*ended) && fault.end.is_none_or(is_recent)
        };
        let is_listed = |name: &SmolStr| record.name == *name || record.name.rsplit('/').next() == Some(name);
        record.kind.meets_faults() && self.may_fail.iter().any(is_listed) && faults.iter().any(explains)
    }

    fn drivers(&self, all: &BTreeMap<&str, Executions<'_>>) -> Evidence {
        let drivers = || all.iter().filter(|(_, one)| one.meets_faults);
        let owes_all = self.requires_all || drivers().all(|(_, one)| one.succeeded == 0);
        let mut owed =
            drivers().filter(|(_, one)| owes_all || !one.unfinished.is_empty() || one.setup_failure.is_some());
        let shortfall = owed.find_map(|(name, one)| one.shortfall(name));
        Evidence::new(Obligation::Drivers, shortfall.or(drivers().next().is_none().then(|| "No driver ran.".into())))
    }
}

impl Checker for TestCommands {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "the workload's test commands exit with status 0: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Drivers, Obligation::FinalCommands]
    }

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let records = CommandRecord::all(run.events);
        let mut all = BTreeMap::<&str, Executions<'_>>::new();
        for timed @ (_, record) in &records {
            let one = all.entry(&record.name).or_default();
            (one.is_final, one.meets_faults) = (record.kind.is_final(), record.kind.meets_faults());
            match record.status {
                CommandStatus::Planned => {}
                CommandStatus::Succeeded => one.succeeded += 1,
                CommandStatus::Killed => one.killed += 1,
                CommandStatus::Failed if self.is_excused(timed, &run.faults) => one.excused += 1,
                CommandStatus::Failed => one.failures.push(timed),
                _ => one.unfinished.push(record),
            }
        }
        let first_fault = run.faults.iter().filter(|fault| fault.is_injected()).filter_map(|fault| fault.start).min();
        let mut failures = Vec::new();
        for one in all.values_mut() {
            let Some(first @ (ended, record)) = one.failures.first().copied() else { continue };
            if one.meets_faults && one.succeeded == 0 && first_fault.is_none_or(|fault| *ended < fault) {
                one.setup_failure = Some(record);
            } else {
                failures.push(first);
            }
        }
        failures.sort_by_key(|(ended, _)| *ended);
        let mut descriptions = failures.iter().map(|(ended, CommandRecord { name, host, description, .. })| {
            format!("The command {name} failed on {host} at {ended}: {description}").replace(char::is_control, " ")
        });
        let mut report = match descriptions.next() {
            Some(description) => Report::invalid(NAME, description),
            None => Report::valid(NAME, summary(&all)),
        };
        report.explanation = descriptions.collect();
        report.tables.push(table(&all));
        caveats(run).into_iter().for_each(|caveat| report.caveats.push(caveat));
        let unfinished = all.iter().filter(|(_, one)| one.is_final).find_map(|(name, one)| one.shortfall(name));
        let signatures: Vec<String> = failures.iter().map(|(_, record)| record.name.to_string()).collect();
        report
            .with(self.drivers(&all))
            .with(Evidence::new(Obligation::FinalCommands, unfinished))
            .with_signatures(signatures)
            .at(failures.last().map(|(ended, _)| *ended))
    }
}

/// The ways in which the run has tested less than its templates and its faults suggest.
fn caveats(run: &Run<'_>) -> Vec<String> {
    let values = |name: &'static str| {
        run.events.iter().filter_map(move |event| match &event.kind {
            EventKind::Fact(fact) if fact.what == name => Some(&fact.value),
            _ => None,
        })
    };
    let periods = values(QUIET_PERIOD).count();
    let quiet = format!("The templates stopped the faults for {}.", text::count(periods, "quiet period"));
    let skipped = values(SKIPPED_PROGRAM).filter_map(|value| Some(value.as_text()?.replace(char::is_control, " ")));
    skipped.chain((periods > 0).then_some(quiet)).collect()
}

fn summary(all: &BTreeMap<&str, Executions<'_>>) -> String {
    let total = |count: fn(&Executions<'_>) -> usize| all.values().map(count).sum::<usize>();
    let others = [(total(|one| one.excused), "excused"), (total(|one| one.killed), "killed")];
    let others: String =
        others.iter().filter(|(count, _)| *count > 0).map(|(count, end)| format!("; {count} {end}")).collect();
    let runs = text::count(total(|one| one.succeeded), "execution");
    format!("{runs} of {} succeeded{others}.", text::count(all.len(), "command"))
}

fn table(all: &BTreeMap<&str, Executions<'_>>) -> Table {
    let row = |(name, one): (&&str, &Executions<'_>)| {
        let counts = [one.succeeded, one.failures.len(), one.excused, one.killed, one.unfinished.len()];
        [name.to_string()].into_iter().chain(counts.map(|count| count.to_string())).collect()
    };
    let columns = ["command", "succeeded", "failed", "excused", "killed", "no result"].map(Into::into).into();
    Table { title: "Test commands".into(), columns, rows: all.iter().map(row).collect() }
}
