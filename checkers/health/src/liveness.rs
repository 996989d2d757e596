//! Diagnoses a cluster that stays down, or loops without progress, after all faults are healed.
//!
//! A single run only leaves its [recovery obligation](duress_checker_api::Obligation::Recovery) unmet, because the machine
//! may be the cause. A hunt in the simulator rules that out, so the diagnosis decides its runs as invalid.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::{Class, Report, Results, Run, recovery, text};
use duress_core::history::fault_details::FaultDetails;
use duress_core::history::{Event, EventKind, Host, Operation, Outcome, Phase, Stage, Time, takes_down};

use crate::crash_loops::{self, is_exit, restarting_node};
use crate::crashes;
use crate::quoting::printable;

/// This signature takes precedence over those of the closing self-test, because users have it in `known_findings`.
const FINAL_OPERATIONS_FAIL: &str = "final operations fail";
/// The name of the report on a node that [repeats](repetition) an error.
pub const QUIESCENCE: &str = "quiescence";
/// The name of the fact with the line that an idle, healed node kept logging.
const KEEPS_LOGGING: &str = "keeps-logging";
/// The name of the fact that an idle, healed node stayed busy. Its value is the node's share of a CPU, in millionths.
const KEEPS_WORKING: &str = "keeps-working";
/// The name of the sample with that share, as a fraction, in a run without faults.
const IDLE_CPU: &str = "idle_cpu";
/// A busy node must also work this many times as hard as any idle node of a run without faults.
const IDLE_FACTOR: f64 = 4.0;
/// How long a storm of calls must outlast the last fault. A retry loop may need a moment to notice the heal.
const MIN_STORM: Duration = Duration::from_secs(1);

/// A failure of liveness.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The cause, without node names and numbers.
    pub signature: String,
    /// The failure in a sentence or two.
    pub summary: String,
    /// The signature of the logged crash that keeps a node from starting, if its restart policy excuses the exits.
    pub excused_crash: Option<String>,
}

impl Diagnosis {
    fn new(signature: impl Into<String>, summary: impl Into<String>) -> Diagnosis {
        Diagnosis { signature: signature.into(), summary: summary.into(), excused_crash: None }
    }
}

/// Whether a run shows a failure of liveness, with or without other violations.
pub fn is_reported(results: &Results) -> bool {
    results.reports.iter().any(|report| report.class == Some(Class::Unavailable) || report.checker == QUIESCENCE)
}

/// The time at which the last injected fault was healed. `None` if there was none, or one is still active.
fn healed_at(run: &Run<'_>) -> Option<Time> {
    let injected = run.faults.iter().filter(|fault| fault.is_injected() && !is_exit(fault));
    injected.map(|fault| fault.end).collect::<Option<Vec<Time>>>()?.into_iter().max()
}

/// Diagnoses a complete run whose cluster did not recover. `last_crash` gives the signature of the last crash in a node's
/// log.
pub fn outage(run: &Run<'_>, last_crash: &dyn Fn(&Host) -> Option<String>) -> Diagnosis {
    if let Some(recovery::Outage { signature, summary }) = recovery::outage(run.events) {
        let signature = if has_only_failed_final_operations(run) { FINAL_OPERATIONS_FAIL } else { signature };
        return Diagnosis::new(signature, summary);
    }
    if run.phase_start(Phase::Final).is_some() {
        let summary = "All faults were healed and every node responds, but no final operation succeeded.";
        return Diagnosis::new(FINAL_OPERATIONS_FAIL, summary);
    }
    let probes = last_probes(run);
    let stuck: Vec<&Host> = probes.iter().filter(|(_, probe)| probe.outcome != Outcome::Ok).map(|(n, _)| *n).collect();
    let recovery = run.phase_start(Phase::Recovery);
    let is_quorum = !stuck.is_empty() && probes.values().all(|probe| Some(probe.invoked.time()) < recovery);

    let crash = run.faults.iter().rfind(|fault| {
        let crashes = run.faults.iter().filter(|other| is_exit(other) && other.hosts == fault.hosts);
        let hits_stuck = stuck.len() == probes.len() || fault.hosts.iter().any(|node| stuck.contains(&node));
        is_exit(fault) && fault.start >= recovery && hits_stuck && crashes.take(2).count() == 2
    });
    let crash = crash.filter(|fault| !fault.hosts.iter().any(|node| crash_loops::has_ended(run, node)));
    let restarting = restarting_node(run).filter(|node| stuck.is_empty() || stuck.contains(node));
    let mut excused_crash = None;
    let (cause, detail) = if let Some((fault, node)) = crash.and_then(|fault| Some((fault, fault.hosts.first()?))) {
        let message = last_crash(node).unwrap_or_else(|| crashes::signature(&FaultDetails::all(run.events), fault));
        crash_loop(node, &message)
    } else if let Some(node) = restarting {
        excused_crash = last_crash(node);
        crash_loop(node, excused_crash.as_deref().unwrap_or("error exit"))
    } else if let Some(node) = stuck.iter().find(|node| never_became_ready(run, node)) {
        ("a node never becomes ready".into(), format!("{node} never became ready again"))
    } else if stuck.len() < probes.len() || stuck.is_empty() {
        // A node without clients has no probes.
        let mut nodes = run.header.iter().flat_map(|header| &header.nodes);
        let detail = match nodes.find(|node| never_became_ready(run, node)) {
            Some(node) => format!("{node} never became ready again"),
            None => "the other nodes serve".into(),
        };
        ("some nodes do not serve".into(), detail)
    } else {
        let until = recovery.filter(|_| is_quorum).unwrap_or(run.end);
        match leaders(run, until).map(|leaders| leaders.into_iter().find(|leader| !is_quorum || stuck.contains(leader)))
        {
            None => ("no node serves".into(), "no node serves".into()),
            Some(None) => ("no leader".into(), "there is no leader".into()),
            Some(Some(leader)) => ("the leader does not serve".into(), format!("{leader} reports that it leads")),
        }
    };
    let (healed, signature) = match is_quorum {
        true => ("A quorum was healed", format!("{cause}, with only a quorum healed")),
        false => ("All faults were healed", cause),
    };
    let error = stuck.first().and_then(|node| probes[node].error.as_ref()?.as_text());
    let error = error.map(|error| format!(" The last error was {}.", printable(error))).unwrap_or_default();
    let nodes = if stuck.is_empty() { "some nodes".into() } else { text::list(&stuck, 5) };
    let summary = format!("{healed}, but {nodes} did not serve within `limits.recovery`: {detail}.{error}");
    Diagnosis { signature, summary, excused_crash }
}

/// The cause and the detail of an outage in which a node keeps exiting.
fn crash_loop(node: &Host, message: &str) -> (String, String) {
    (format!("crash loop: {message}"), format!("{node} exits after every restart ({message})"))
}

fn has_only_failed_final_operations(run: &Run<'_>) -> bool {
    let start = run.phase_start(Phase::Final).unwrap_or(run.end);
    let mut finals = run.operations.iter().filter(|one| !one.op.is_probe() && one.invoked.time() >= start).peekable();
    finals.peek().is_some() && finals.all(|one| one.outcome != Outcome::Ok)
}

/// The last probe of each node after the workload. The end of the run cuts some off, so a completed one is preferred.
fn last_probes<'r>(run: &'r Run<'_>) -> BTreeMap<&'r Host, &'r Operation> {
    let mut probes = BTreeMap::new();
    let workload_end = run.operations.iter().rposition(|operation| !operation.op.is_probe());
    for probe in &run.operations[workload_end.map_or(0, |last| last + 1)..] {
        if let Some(client) = &probe.client
            && (probe.completed.is_some()
                || probes.get(&client.node).is_none_or(|last: &&Operation| last.error.is_none()))
        {
            probes.insert(&client.node, probe);
        }
    }
    probes
}

/// Whether the last restart of a node could not be verified.
fn never_became_ready(run: &Run<'_>, node: &Host) -> bool {
    let restart = run.faults.iter().rfind(|fault| takes_down(&fault.kind) && fault.hosts.contains(node));
    restart.is_some_and(|fault| fault.evidence.iter().any(|one| one.stage == Stage::End && !one.proven))
}

/// The nodes that report leadership at a time. `None` if the target reports no roles.
fn leaders<'r>(run: &Run<'r>, until: Time) -> Option<Vec<&'r Host>> {
    let mut leads = BTreeMap::new();
    for event in run.events.iter().take_while(|event| event.time <= until) {
        match &event.kind {
            EventKind::Observation(report) if report.role.is_some() => _ = leads.insert(&report.node, report.leads),
            EventKind::Fault(fault) if fault.stage == Stage::Start && takes_down(&fault.kind) => {
                leads.iter_mut().for_each(|(node, leads)| *leads &= !fault.hosts.contains(node));
            }
            _ => {}
        }
    }
    (!leads.is_empty()).then(|| leads.into_iter().filter(|(_, leads)| *leads).map(|(node, _)| node).collect())
}

/// Work without end, for which a simulation was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storm {
    SystemCalls,
    LogLines,
}

/// Diagnoses a storm that ended a simulation at time `end`, if it followed the last heal. `observation` describes it.
pub fn storm(run: &Run<'_>, storm: Storm, observation: &str, end: Time) -> Option<Diagnosis> {
    let healed = healed_at(run)?;
    let signature = match storm {
        Storm::SystemCalls if text::between(healed, end) < MIN_STORM => return None,
        Storm::SystemCalls => "storm of system calls",
        Storm::LogLines => "storm of log lines",
    };
    let summary = format!("All faults were healed at {healed}, but at {end} {observation}.");
    Some(Diagnosis::new(signature, summary))
}

/// A node that kept logging an error for all of `limits.recovery` without load or faults, and that line.
pub fn repeated_error<'r>(run: &Run<'r>) -> Option<(&'r Host, &'r str)> {
    run.events.iter().rev().find_map(|event| match &event.kind {
        EventKind::Fact(fact) if fact.what == KEEPS_LOGGING => Some((&fact.node, fact.value.as_text()?.as_str())),
        _ => None,
    })
}

/// Diagnoses a node with a [repeated error](repeated_error), such as a follower that never catches up.
pub fn repetition(run: &Run<'_>) -> Option<Diagnosis> {
    let (node, line) = repeated_error(run)?;
    let summary = format!(
        "After all faults were healed and the load had ended, {node} kept logging for all of `limits.recovery`: {}",
        printable(line)
    );
    Some(Diagnosis::new(format!("endless retries: {}", text::without_numbers(line)), summary))
}

/// The remark on a [repetition] or on [heavy work](heavy_work). It is valid, because one run cannot tell whether the
/// program always behaves so.
pub fn quiescence(run: &Run<'_>) -> Option<Report> {
    Some(Report::valid(QUIESCENCE, repetition(run).or_else(|| heavy_work(run))?.summary))
}

/// A node that stayed busy for all of `limits.recovery` without load or faults, and its share of a CPU.
fn busy_node<'r>(run: &Run<'r>) -> Option<(&'r Host, f64)> {
    run.events.iter().rev().find_map(|event| match &event.kind {
        EventKind::Fact(fact) if fact.what == KEEPS_WORKING => Some((&fact.node, fact.value.as_int()? as f64 / 1e6)),
        _ => None,
    })
}

/// Diagnoses a node that stayed busy, such as a leader that sends the same snapshot again and again.
pub fn heavy_work(run: &Run<'_>) -> Option<Diagnosis> {
    let (node, share) = busy_node(run)?;
    // A simulated system call takes a microsecond.
    let summary = format!(
        "After all faults were healed and the load had ended, {node} kept making about {:.0} system calls a second for \
         all of `limits.recovery`, at least twice as many as any node before the first fault.",
        share * 1e6
    );
    Some(Diagnosis::new("endless work", summary))
}

/// Whether the [busy node](heavy_work) of `run` works far harder than the idle nodes in the events of a run without faults.
pub fn exceeds_idle_work(run: &Run<'_>, control: &[Event]) -> bool {
    let idle = control.iter().rev().find_map(|event| match &event.kind {
        EventKind::Sample(sample) if sample.what == IDLE_CPU => Some(sample.value),
        _ => None,
    });
    busy_node(run).zip(idle).is_some_and(|((_, busy), idle)| busy > IDLE_FACTOR * idle)
}
