//! Split brain: did two nodes act as leader at the same time, and were acknowledged writes lost?
//!
//! Observations give each node's role and term, and replies name the node that answered. Within each shard, these
//! are violations:
//!
//! - two nodes led in the same term;
//! - a node acknowledged a write, or served a read that only leaders serve, after another node had acknowledged a
//!   write in a higher term;
//! - where replies carry no term, two nodes acknowledged writes alternately while both were observed to lead;
//! - log digests differ at the same index.
//!
//! So is an acknowledged write that the final reads prove missing. Overlapping leadership alone is no violation: a
//! deposed leader cannot know at once that it was deposed. It is reported as a remark, like the number of leader
//! changes. A leaderless target is checked by its final reads alone.

mod custom;
mod digests;
mod election;
mod leaders;
mod lost;
mod overlap;
mod roles;
mod shards;
mod terms;

use std::collections::BTreeMap;

use duress_checker_api::Reads;
use duress_checker_api::{AnomalyKind, Checker, Class, Report, Run, RunView, Settings, text};
use duress_core::history::{EventKind, Function, Host, NodeReport, OpRef, OperationRef, Outcome, Time, Value, kills};

pub use self::custom::CustomSplitBrain;
use self::shards::Shard;

/// Checks that each shard had one acting leader at a time, and that the final reads show no lost write.
#[derive(Clone, Copy, Debug, Default)]
pub struct SplitBrain;

impl Checker for SplitBrain {
    fn name(&self) -> &'static str {
        "split-brain"
    }

    fn about(&self) -> &'static str {
        "no two nodes of a shard acted as leader at once, and final reads show no lost write: any operations"
    }

    fn is_linear(&self) -> bool {
        true
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        self.check_leaders(run, &is_mutation)
    }

    /// Observations alone can show two leaders in one term, and diverging logs.
    fn finds_violations_without_operations(&self) -> bool {
        true
    }
}

impl SplitBrain {
    /// Checks a run in which the operations that satisfy `is_update` are the writes.
    fn check_leaders(self, run: &RunView<'_>, is_update: &dyn Fn(OpRef<'_>) -> bool) -> Report {
        let mut findings = SplitBrainFindings::default();
        let leaderless = leaderless(run);
        let mut overlap = overlap::Overlap::default();
        let shards = if leaderless { Vec::new() } else { Shard::all(run, is_update) };
        for shard in &shards {
            leaders::check(shard, &mut findings);
            roles::check(shard, &mut findings);
            digests::diverged(shard, &mut findings);
            overlap.add(shard);
        }
        let two_leaders = !findings.violations.is_empty() || !findings.suspected.is_empty();
        let compared = lost::check(run, &mut findings);

        let is_write = |one: OperationRef<'_>| one.outcome == Outcome::Ok && is_update(one.op) && !one.op.is_probe();
        let writes = (0..run.operation_count()).filter(|at| is_write(run.operation(*at))).count();
        let mut report = match (findings.violations.first(), findings.suspected.first()) {
            (Some(first), _) => Report::invalid(self.name(), first.summary.clone()).at(first.time),
            (None, Some((summary, _))) => Report::unknown(self.name(), Class::Inconclusive, summary.clone()),
            (None, None) => {
                let leaders = match (leaderless, findings.attributed) {
                    (true, _) => "No leader was observed.",
                    (false, 0) if writes > 0 => "No write could be attributed to a node whose role was known.",
                    (false, _) => "No two nodes acted as leader at once.",
                };
                let writes = text::count(compared, "acknowledged write");
                let loss = if compared > 0 { format!(" Final reads show no loss among {writes}.") } else { "".into() };
                Report::valid(self.name(), format!("{leaders}{loss}"))
            }
        };
        report = report.with_kinds(findings.violations.iter().map(|one| (one.kind.clone(), one.summary.clone())));
        report.core = findings.violations.first().map(|first| first.core.clone()).unwrap_or_default();
        for violation in findings.violations {
            // Do not repeat the summary.
            if violation.summary != report.summary {
                report.explanation.push(violation.summary);
            }
            report.explanation.extend(violation.lines.into_iter().map(|line| format!("  {line}")));
        }
        for (summary, lines) in findings.suspected {
            let unshown = (summary != report.summary).then_some(summary);
            report.explanation.extend(unshown);
            report.explanation.extend(lines.into_iter().map(|line| format!("  {line}")));
        }
        report.explanation.extend(overlap.remark(two_leaders));
        report.metrics = findings.metrics.into_iter().map(|(name, value)| (name.into(), value)).collect();
        report.set_metric("two_believed_ms", overlap.total().as_secs_f64() * 1e3);
        report.set_metric("duels", overlap.times() as f64);
        report.cover("writes attributed", findings.attributed, writes);
        if !leaderless {
            let elections = election::Elections::from_run(run);
            report.explanation.extend(elections.remark(run));
            for (name, value) in elections.metrics() {
                report.set_metric(name, value);
            }
        }
        report
    }
}

/// The time and node of each process kill.
fn deaths<'r>(run: &'r RunView<'_>) -> impl Iterator<Item = (Time, &'r Host)> {
    let deadly = run.faults.iter().filter(|fault| kills(&fault.kind));
    deadly.flat_map(|fault| fault.hosts.iter().filter_map(|host| Some((fault.start?, host))))
}

/// Findings accumulated across shards.
#[derive(Default)]
struct SplitBrainFindings {
    violations: Vec<SplitBrainViolation>,
    /// Possible violations that the history cannot prove: a summary and its explanation.
    suspected: Vec<(String, Vec<String>)>,
    /// How many acknowledged writes are known to come from a node in a known term or role.
    attributed: usize,
    metrics: BTreeMap<&'static str, f64>,
}

struct SplitBrainViolation {
    kind: AnomalyKind,
    summary: String,
    lines: Vec<String>,
    /// The operations that show it.
    core: Vec<usize>,
    time: Option<Time>,
}

impl SplitBrainFindings {
    /// Adds one shard's count to a metric.
    fn count(&mut self, name: &'static str, count: usize) {
        *self.metrics.entry(name).or_default() += count as f64;
    }

    /// Adds a violation that was complete at `time`, and has no operations to show.
    fn violation(&mut self, kind: AnomalyKind, time: Option<Time>, summary: String, lines: Vec<String>) {
        self.violations.push(SplitBrainViolation { kind, summary, lines, core: Vec::new(), time });
    }

    /// Adds a violation with the operations of its counterexample.
    fn violation_with_core(&mut self, kind: AnomalyKind, mut core: Vec<usize>, summary: String, lines: Vec<String>) {
        core.sort_unstable();
        core.dedup();
        self.violations.push(SplitBrainViolation { kind, summary, lines, core, time: None });
    }
}

/// Node observations in order.
fn reports<'r>(run: &'r RunView<'_>) -> impl Iterator<Item = (Time, &'r NodeReport)> {
    run.events.iter().filter_map(|event| match &event.kind {
        EventKind::Observation(report) => Some((event.time, report)),
        _ => None,
    })
}

/// Whether no node ever reported leadership or a nonzero term. Term zero alone is inconclusive: a primary-backup target
/// may start there.
fn leaderless(run: &RunView<'_>) -> bool {
    reports(run).all(|(_, report)| !report.leads && report.term.unwrap_or(0) == 0)
        && run.operations().all(|operation| operation.term.unwrap_or(0) == 0)
}

/// Whether an operation is known to change the target's state. A user's own operation may be read-only.
pub fn is_mutation(op: OpRef<'_>) -> bool {
    match op.f {
        f if f.is_read() => false,
        // The resource behind a lock accepts or rejects an access, not the target.
        Function::Other(name) if name == "access" => false,
        Function::Other(name) => {
            op.is_write_only()
                || matches!(name.as_str(), "remove" | "pop" | "drain" | "lock" | "send" | "propose" | "generate")
        }
        Function::Txn => op
            .value
            .as_sequence()
            .unwrap_or_default()
            .iter()
            .any(|micro| !matches!(micro.as_sequence(), Some([Value::Keyword(name), ..]) if name == "r")),
        _ => true,
    }
}

/// Whether an operation was acknowledged and changed something.
fn acknowledged(operation: OperationRef<'_>) -> bool {
    operation.outcome == Outcome::Ok && is_mutation(operation.op)
}
