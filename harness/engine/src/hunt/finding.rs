//! A violation in simulated state machines, with its shrunk case and its run.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use duress_checker_api::{Class, Report, Run, text};
use duress_core::history::Event;
use duress_core::plugin::docs::format_value;
use duress_hunt::{Anomaly, CaseSize, FindingRecord, Property, Repro, Shrunk, counterexample, statistics};
use duress_machine_sim::RandomizedMessages;
use duress_scenario::Scenario;

use crate::{Engine, Failure, program, replay, simulation};

const NOT_SHRUNK: &str =
    "The violation did not occur again with the same seed, so this is the original run, not shrunk.";

/// A violated property, with the smallest run that is known to violate it.
pub struct Finding {
    /// The violated property.
    pub property: Property,
    /// The number of runs that violated it.
    pub count: u64,
    /// The seed of the run that was shrunk. A hunt of this one seed repeats the violation, unless a guided search
    /// with a corpus or a regression case found it.
    pub seed: u64,
    /// Whether a guided search found the run.
    pub guided: bool,
    /// Whether the violation occurred again when it was simulated again. If not, the target is nondeterministic, and
    /// `shrunk` holds the original run. The recorded history is a counterexample in both cases.
    pub repeatable: bool,
    /// The inputs, history and violation of the run.
    pub shrunk: Shrunk,
    /// The repro file, if the hunt stores files.
    pub path: Option<PathBuf>,
    /// The history file. Only a finding that is not repeatable has one, because its repro cannot recreate the history.
    pub history_path: Option<PathBuf>,
    /// The options of the target and the workload that differ from the scenario's.
    pub options: Vec<String>,
}

impl Finding {
    /// A finding of one run of `scenario`, without files.
    pub(super) fn new(scenario: &Scenario, seed: u64, guided: bool, repeatable: bool, shrunk: Shrunk) -> Finding {
        let (target, original) = (&shrunk.case.scenario.target, &scenario.target);
        let option = |name| {
            let [drawn, original] = [target, original].map(|target| format_value(target.options().get(name)));
            format!("target.{name}={drawn} (the scenario has {original})")
        };
        let workloads = [&shrunk.case.scenario.workload, &scenario.workload];
        let workload_option = |name| {
            let [drawn, original] = workloads.map(|workload| format_value(workload.options.get(name)));
            format!("workload.{name}={drawn} (the scenario has {original})")
        };
        let options = target.differing_options(original).into_iter().map(option);
        let options =
            options.chain(workloads[0].differing_options(workloads[1]).into_iter().map(workload_option)).collect();
        let property = shrunk.violation.property.clone();
        Finding { property, count: 1, seed, guided, repeatable, shrunk, path: None, history_path: None, options }
    }

    /// The finding as reports and result files hold it.
    pub fn record(&self, signature: &str) -> FindingRecord {
        let Shrunk { violation, before, after, tried, complete, elapsed, run, .. } = &self.shrunk;
        let anomaly = Anomaly { checker: self.property.name().into(), signature: signature.into() };
        let history = Some(self.history()).filter(|_| !self.repeatable).map(simulation::history_text);
        let mut record = FindingRecord {
            runs: self.count,
            explanation: violation.explanation.clone(),
            counterexample: self.counterexample(),
            repeatable: self.repeatable,
            shrunk_completely: *complete,
            repro: self.repro().to_yaml(),
            history,
            needs_repro: self.guided,
            remarks: self.shrinking(),
            ..FindingRecord::new(&anomaly, self.seed, self.class(), self.summary())
        };
        record.set_sizes(*before, *after);
        let local = &mut record.local;
        (local.options, local.tried, local.shrink_time) = (self.options.clone(), *tried, *elapsed);
        local.trace_hash = format!("{:016x}", run.trace_hash);
        record
    }

    /// Writes the repro file into a directory, with the history if the repro cannot recreate it.
    pub fn store(&mut self, directory: &Path) -> Result<(), Failure> {
        let mut record = self.record("");
        super::store::write_finding(directory, &mut record, 0)?;
        (self.path, self.history_path) = (record.local.path, record.local.history_path);
        Ok(())
    }

    /// The violation in one sentence.
    pub fn summary(&self) -> String {
        self.shrunk.violation.summary.clone()
    }

    /// The complete history of the run.
    pub fn history(&self) -> &[Event] {
        &self.shrunk.run.events
    }

    /// The counterexample: the events that lead to the violation, one per line.
    pub fn counterexample(&self) -> Vec<String> {
        counterexample::render(self.history(), &self.shrunk.violation.core)
    }

    /// The inputs of the run, for replaying it. [`Repro::to_yaml`] gives the text of a repro file.
    pub fn repro(&self) -> Repro {
        Repro {
            version: program::version(),
            property: self.property.clone(),
            summary: self.summary(),
            trace_hash: self.shrunk.run.trace_hash,
            case: self.shrunk.case.clone(),
        }
    }

    /// The shell command that replays the repro file. Empty if there is no file.
    pub fn replay(&self, engine: &Engine) -> String {
        let consent = if replay::runs_programs(engine, &self.shrunk.case.scenario) { " --allow-programs" } else { "" };
        self.path.as_ref().map(|path| engine.frontend().command_line("replay", path) + consent).unwrap_or_default()
    }

    /// Whether the violation is one of safety or of availability.
    pub fn class(&self) -> Class {
        self.property.class()
    }

    /// Sentences about the shrinking and its result.
    fn shrinking(&self) -> Vec<String> {
        let Shrunk { case, before, after, tried, complete, elapsed, .. } = &self.shrunk;
        let end = if *complete { "" } else { "; a longer --shrink may reduce it further" };
        let mut lines = match (self.repeatable, *tried) {
            (false, _) => vec![NOT_SHRUNK.to_owned()],
            (true, 0) => vec![format!("Not shrunk: {}.", size(after))],
            (true, tried) => vec![
                format!("Shrunk from {}", size(before)),
                format!("       to   {}", size(after)),
                format!("in {:.1} s and {} attempts{end}.", elapsed.as_secs_f64(), statistics::grouped(tried)),
            ],
        };
        lines.extend((!self.options.is_empty()).then(|| format!("With {}.", self.options.join(", "))));
        lines.extend(case.wall_clocks.map(|wall| {
            let steps = wall.step_every.map(|every| format!(", and step every {}", text::span(every)));
            format!("Wall clocks are off by up to {}{}.", text::span(wall.offset), steps.unwrap_or_default())
        }));
        if let RandomizedMessages::Only(links) = &case.chance
            && !links.is_empty()
        {
            lines.push(format!("Randomized messages: {}", chance(links)));
        }
        lines
    }

    /// Sentences about the frequency and the shrinking. `runs` is the hunt's total.
    pub fn remarks(&self, runs: u64) -> Vec<String> {
        self.record("").all_remarks(runs)
    }

    /// The finding as plain text, without a final newline. `runs` is the hunt's total.
    pub fn describe(&self, runs: u64) -> String {
        let mut record = self.record("");
        record.local.history_path.clone_from(&self.history_path);
        record.describe(runs, usize::MAX)
    }

    /// The finding as a checker's report.
    pub fn report(&self, run: Option<&Run<'_>>) -> Report {
        let violation = &self.shrunk.violation;
        let mut report = Report::invalid(self.property.name(), violation.summary.clone());
        report.class = Some(self.class());
        report.explanation = violation.explanation.clone();
        // The indexes are valid only for the finding's own run.
        if let Some(run) = run.filter(|run| std::ptr::eq(run.events, &self.shrunk.run.events[..])) {
            let index_of = |invoked: &usize| run.spans.iter().position(|span| span.invoked == *invoked);
            report.core = violation.core.iter().filter_map(index_of).collect();
        }
        report
    }
}

impl fmt::Debug for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Finding")
            .field("seed", &self.seed)
            .field("repeatable", &self.repeatable)
            .field("violation", &self.shrunk.violation)
            .finish_non_exhaustive()
    }
}

/// Describes the size of a case.
fn size(size: &CaseSize) -> String {
    let count = |number: u64, noun: &str| {
        let s = if number == 1 { "" } else { "s" };
        format!("{} {noun}{s}", statistics::grouped(number))
    };
    format!(
        "{}, {}, {}, {}, {}, {}",
        count(size.faults as u64, "fault"),
        count(u64::from(size.nodes), "node"),
        count(u64::from(size.clients), "client host"),
        count(u64::from(size.keys), "key"),
        count(size.operations as u64, "operation"),
        count(size.random_messages, "randomized message"),
    )
}

/// Formats the randomized messages, as in `n1 -> n2: 4, 7-9`.
fn chance(
    links: &BTreeMap<(duress_core::history::Host, duress_core::history::Host), Vec<std::ops::RangeInclusive<u64>>>,
) -> String {
    let range = |range: &std::ops::RangeInclusive<u64>| match range.start() == range.end() {
        true => range.start().to_string(),
        false => format!("{}-{}", range.start(), range.end()),
    };
    let link = |((from, to), ranges): (&(_, _), &Vec<_>)| {
        let ranges: Vec<String> = ranges.iter().map(range).collect();
        format!("{from} -> {to}: {}", ranges.join(", "))
    };
    links.iter().map(link).collect::<Vec<_>>().join("; ")
}
