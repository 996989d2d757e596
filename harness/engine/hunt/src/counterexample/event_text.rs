//! Renders single events as text.

use duress_checker_api::text::describe_fact;
use duress_core::history::{Event, EventKind, FaultEvent, Host, Outcome, Process, Stage};

/// The maximum number of links that are listed individually.
const MAX_LISTED_LINKS: usize = 6;

/// Describes the injection or the healing of a fault in one sentence.
pub(super) fn describe_fault(fault: &FaultEvent, is_injection: bool) -> String {
    let links = links(fault);
    let hosts: Vec<&str> = fault.hosts.iter().map(|host| host.as_str()).collect();
    let subject = hosts.join(", ");
    let many = hosts.len() != 1;
    let verb = |one: &'static str, several: &'static str| if many { several } else { one };
    match (fault.kind.as_str(), is_injection) {
        ("partition", _) if !links.is_empty() && links.len() <= MAX_LISTED_LINKS => {
            let (noun, is) = if links.len() == 1 { ("link", "is") } else { ("links", "are") };
            let state = if is_injection { "cut" } else { "restored" };
            format!("The {noun} {} {is} {state}.", links.join(", "))
        }
        // The description of a fault that was not injected already gives the reason.
        _ if hosts.is_empty() => {
            format!("{}{}.", if is_injection { "Fault: " } else { "Healed: " }, fault.what)
        }
        ("kill", true) => format!("{subject} {}.", verb("crashes", "crash")),
        ("power-loss", true) => format!("{subject} {} power: unsynced writes may be lost.", verb("loses", "lose")),
        ("kill" | "power-loss" | "wipe" | "restore", false) => format!("{subject} {}.", verb("restarts", "restart")),
        ("pause", true) => format!("{subject} {} paused.", verb("is", "are")),
        ("pause", false) => format!("{subject} {}.", verb("resumes", "resume")),
        ("full-disk", true) => format!("The {} of {subject} {} full.", verb("disk", "disks"), verb("is", "are")),
        ("full-disk", false) => format!("{subject} {} free disk space again.", verb("has", "have")),
        ("add-node", true) => format!("The addition of {subject} is requested."),
        ("remove-node" | "replace-node", true) => format!("The removal of {subject} is requested."),
        ("add-node" | "remove-node" | "replace-node", false) => format!("The membership change of {subject} ends."),
        ("wipe", true) => format!("{subject} {} all data.", verb("crashes and loses", "crash and lose")),
        ("exit" | "fence", _) => format!("{}.", fault.what),
        (_, true) => format!("Fault: {}.", fault.what),
        (_, false) => format!("Healed: {}.", fault.what),
    }
}

/// A fault's links: `n1 <-> n2` where both ways are hit, `n1 -> n2` where one is.
pub(super) fn links(fault: &FaultEvent) -> Vec<String> {
    let both = |(from, to): &(Host, Host)| fault.links.iter().any(|(a, b)| (a, b) == (to, from));
    let link = |link: &(Host, Host)| {
        let (from, to) = link;
        match both(link) {
            true if from > to => None,
            true => Some(format!("{from} <-> {to}")),
            false => Some(format!("{from} -> {to}")),
        }
    };
    fault.links.iter().filter_map(link).collect()
}

pub(super) fn process_name(process: Process) -> String {
    format!("process {}", process.0)
}

/// A line about an event of the history, for a trace.
pub fn describe_event(event: &Event) -> Option<String> {
    match &event.kind {
        EventKind::Invoke(invocation) => {
            Some(format!("{} invokes {}", process_name(invocation.process), invocation.op))
        }
        EventKind::Complete(completion) => {
            let ret = match completion.outcome {
                Outcome::Ok => completion.op.render_result(&completion.result),
                _ => completion.error.as_deref().unwrap_or("").to_owned(),
            };
            Some(format!("{}: {} {}: {ret}", process_name(completion.process), completion.outcome, completion.op))
        }
        EventKind::Fault(fault) => {
            let stage = if fault.stage == Stage::Start { "FAULT" } else { "healed" };
            Some(format!("{stage} {}", fault.what))
        }
        EventKind::Phase { phase } => Some(format!("phase {phase:?}").to_lowercase()),
        EventKind::Observation(report) if report.role.is_some() => Some(format!(
            "{} is {} in term {}",
            report.node,
            report.role.as_deref().unwrap_or_default(),
            report.term.unwrap_or_default()
        )),
        EventKind::Fact(fact) if fact.what != duress_core::history::fault_details::FaultDetails::FACT => {
            Some(describe_fact(fact))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use duress_core::history::{Fact, Value};

    use super::*;

    #[test]
    fn rewords_bundled_facts_and_spells_out_others() {
        for (what, value, expected) in [
            ("goes-on-without", Value::Text("n2".into()), "n1 removes n2 from its in-sync backups"),
            ("takes-over-snapshot", 4_i64.into(), "n1 installs a snapshot at index 4"),
            ("compacts-log", 4_i64.into(), "n1 compacts log: 4"),
            ("compacts-log", Value::Nil, "n1 compacts log"),
        ] {
            assert_eq!(describe_fact(&Fact { node: "n1".into(), what: what.into(), value }), expected);
        }
    }
}
