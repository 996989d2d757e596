//! Caveats on a verdict: faults beyond the target's assumptions, and the limits of a single run.

use std::time::Duration;

use duress_checker_api::{FaultSpan, Verdict};
use duress_core::history::Time;
use duress_core::plugin::{TargetFacts, Value};
use duress_engine::scenario::fault_model_caveat;
use duress_engine::{Engine, RunDir, RunResults, program};
use duress_health::stats;
use duress_report::text::shell_path;
use duress_scenario::{Faults, Scenario, Target};

/// Shorter outages are not reported.
const MIN_REPORTED_OUTAGE: Duration = Duration::from_secs(1);
/// The number of nodes that `model` uses by default.
const SMALL_CLUSTER: u16 = 3;

/// A note to show with the verdict, if one applies.
///
/// For an invalid run, the note names an assumption that the run may have broken. For a valid run, it explains why one
/// run is weak evidence for this configuration and suggests stronger checks, or it reports an outage.
pub fn caveat(engine: &Engine, checked: &RunResults, directory: &RunDir, scenario: &Scenario) -> Option<String> {
    let facts = scenario.target.facts();
    if checked.results.verdict == Verdict::Invalid && facts.synchronous {
        if scenario.faults != Faults::None && !scenario.has_default_faults() {
            return Some(format!(
                "The target assumes that {}. Violations are expected under faults that break this assumption.",
                facts.assumes
            ));
        }
        if !directory.has_virtual_time() && facts.caveat().is_none() {
            let assumes = &facts.assumes;
            return Some(format!(
                "The target assumes that {assumes}. An overloaded machine can break this assumption; use `--backend sim` to rule that out."
            ));
        }
    }
    if let Some(note) = fault_model_caveat(scenario, &[]).filter(|_| checked.results.verdict == Verdict::Invalid) {
        return Some(note);
    }
    let caveat = facts.caveat().filter(|_| checked.results.verdict == Verdict::Valid);
    let name = program::name();
    let single_run_note = caveat.map(|caveat| {
        let model = model_arguments(engine, scenario).map_or_else(String::new, |arguments| {
            format!(", or `{name} model {arguments}` to check every state of a small cluster")
        });
        let scenario = shell_path(&directory.scenario());
        format!(
            "A single run is weak evidence: {caveat}. Run `{name} hunt {scenario}` to try thousands of seeds{model}."
        )
    });
    single_run_note.or_else(|| outage_caveat(checked, facts))
}

/// The `model` arguments for a small cluster with this scenario's workload and settings. `None` if the model checker
/// does not support the scenario. The cluster shrinks only as far as it keeps its caveat.
fn model_arguments(engine: &Engine, scenario: &Scenario) -> Option<String> {
    let target = &scenario.target;
    let workload = &scenario.workload;
    engine.target(target.kind())?.machines().filter(|machines| machines.is_cloneable())?;
    engine.workload(workload.kind())?.model(&workload.options)?;
    let servers = target.facts().serving_nodes();
    let has_caveat = |small: &Target| small.facts().caveat() == target.facts().caveat();
    let small = (SMALL_CLUSTER..servers).filter_map(|nodes| target.with_nodes(nodes)).find(has_caveat);
    let settings = small.as_ref().unwrap_or(target).options().iter().filter_map(|(option, value)| {
        let text = match value {
            _ if option.fixed_default().as_ref() == Some(value) => return None,
            Value::Name(name) => name.to_string(),
            Value::Flag(flag) => flag.to_string(),
            Value::Integer(number) => number.to_string(),
            _ => return None,
        };
        Some(format!(" --set target.{}={text}", option.name))
    });
    let reads = workload.options.has("fresh_reads").then(|| " --set workload.fresh_reads=true".to_owned());
    Some(format!("{} --workload {}{}", target.kind(), workload.kind(), String::from_iter(settings.chain(reads))))
}

/// Describes an outage during a fault, for a target without a quorum. Such a target waits for all nodes, so the outage
/// violates no guarantee.
fn outage_caveat(checked: &RunResults, facts: &TargetFacts) -> Option<String> {
    if facts.quorum.is_some() || facts.assumes.is_empty() {
        return None;
    }
    let run = checked.view()?;
    let (from, length) = stats::longest_outage(&run);
    let until = Time(from.0 + length.as_nanos() as u64);
    let overlaps =
        |fault: &&FaultSpan| fault.start.is_some_and(|start| start < until) && fault.end.is_none_or(|end| end > from);
    let fault = run.faults.iter().find(overlaps).filter(|_| length >= MIN_REPORTED_OUTAGE)?;
    Some(format!(
        "No operation succeeded for {:.1} s from {from}, during this fault: {}. The target assumes that {}.",
        length.as_secs_f64(),
        fault.what,
        facts.assumes
    ))
}
