//! Describes a shrunk run of state machines as a [`Finding`].

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use duress_checker_api::text;
use duress_core::history::Host;
use duress_core::plugin::docs::format_value;
use duress_hunt::{
    Anomaly, CaseSize, Example, Finding, KeptRun, MachineRepro, Rate, Shrunk, counterexample, statistics,
};
use duress_machine_sim::RandomizedMessages;
use duress_scenario::Scenario;

use crate::{program, simulation};

const NOT_SHRUNK: &str =
    "The violation did not occur again with the same seed, so this is the original run, not shrunk.";

/// The repro of a shrunk run.
pub(super) fn repro(anomaly: &Anomaly, shrunk: &Shrunk, rate: Option<Rate>) -> MachineRepro {
    MachineRepro {
        version: program::version(),
        property: shrunk.violation.property.clone(),
        signature: anomaly.signature.clone(),
        summary: shrunk.violation.summary.clone(),
        trace_hash: shrunk.run.trace_hash,
        rate,
        case: shrunk.case.clone(),
    }
}

/// The finding of an example in a hunt of `scenario`. If it is not `repeatable`, the target is nondeterministic, and
/// `shrunk` holds the original run.
pub(super) fn describe(
    scenario: &Scenario,
    example: &Example,
    shrunk: Shrunk,
    repeatable: bool,
    rate: Option<Rate>,
) -> Finding {
    let Shrunk { violation, run, .. } = &shrunk;
    let anomaly = Anomaly { checker: violation.property.name().into(), signature: example.anomaly.signature.clone() };
    let mut finding =
        Finding::new(&anomaly, example.origin.seed(), violation.property.class(), violation.summary.clone());
    finding.explanation.clone_from(&violation.explanation);
    finding.counterexample = counterexample::render(&run.events, &violation.core);
    finding.options = differing_options(&shrunk.case.scenario, scenario);
    finding.remarks = remarks(&shrunk, repeatable, &finding.options);
    finding.seed_repeats = example.origin.recipe().is_none();
    finding.before = shrunk.before;
    finding.after = shrunk.after;
    finding.tried = shrunk.tried;
    finding.shrunk_completely = shrunk.complete;
    finding.shrunk_in_s = shrunk.elapsed.as_secs_f64();
    finding.repeatable = repeatable;
    finding.trace_hash = format!("{:016x}", run.trace_hash);
    finding.repro = repro(&anomaly, &shrunk, rate).to_repro();
    // The repro cannot recreate this history.
    finding.history_text = (!repeatable).then(|| simulation::history_text(&run.events));
    finding.kept = KeptRun::InMemory(Arc::new(shrunk));
    finding
}

/// The options of the target and the workload in which a case differs from its scenario.
fn differing_options(drawn: &Scenario, original: &Scenario) -> Vec<String> {
    let mut options = Vec::new();
    for name in drawn.target.differing_options(&original.target) {
        let [drawn, original] = [drawn, original].map(|scenario| format_value(scenario.target.options().get(name)));
        options.push(format!("target.{name}={drawn} (the scenario has {original})"));
    }
    for name in drawn.workload.differing_options(&original.workload) {
        let [drawn, original] = [drawn, original].map(|scenario| format_value(scenario.workload.options.get(name)));
        options.push(format!("workload.{name}={drawn} (the scenario has {original})"));
    }
    options
}

/// Sentences about the shrinking and its result.
fn remarks(shrunk: &Shrunk, repeatable: bool, options: &[String]) -> Vec<String> {
    let Shrunk { case, before, after, tried, complete, elapsed, .. } = shrunk;
    let end = if *complete { "" } else { "; a longer --shrink may reduce it further" };
    let mut lines = match (repeatable, *tried) {
        (false, _) => vec![NOT_SHRUNK.to_owned()],
        (true, 0) => vec![format!("Not shrunk: {}.", size(after))],
        (true, tried) => vec![
            format!("Shrunk from {}", size(before)),
            format!("       to   {}", size(after)),
            format!("in {:.1} s and {} attempts{end}.", elapsed.as_secs_f64(), statistics::grouped(tried)),
        ],
    };
    lines.extend((!options.is_empty()).then(|| format!("With {}.", options.join(", "))));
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
fn chance(links: &BTreeMap<(Host, Host), Vec<RangeInclusive<u64>>>) -> String {
    let range = |range: &RangeInclusive<u64>| match range.start() == range.end() {
        true => range.start().to_string(),
        false => format!("{}-{}", range.start(), range.end()),
    };
    let link = |((from, to), ranges): (&(_, _), &Vec<_>)| {
        let ranges: Vec<String> = ranges.iter().map(range).collect();
        format!("{from} -> {to}: {}", ranges.join(", "))
    };
    links.iter().map(link).collect::<Vec<_>>().join("; ")
}
