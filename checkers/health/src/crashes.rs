//! Detects exits of nodes and sidecars that were not requested and that no fault explains.

use duress_checker_api::evidence::Examination;
use duress_checker_api::{Checker, Class, Report, Run, Settings, text};
use duress_collections::SharedSort;
use duress_core::history::observed::{SidecarExit, exit_status};
use duress_core::history::{EventKind, Phase, Time};

/// Checks that no node or sidecar exited unexpectedly. The executor decides which exits a fault explains, and records
/// the others.
#[derive(Clone, Copy, Debug, Default)]
pub struct UnexpectedExits;

/// The fault kind under which the unexpected exit of a node is recorded.
const EXIT: &str = "exit";

/// The unexpected exits of nodes and sidecars in order: when each happened, and its description.
fn exits(run: &Run<'_>) -> Vec<(Time, String)> {
    let nodes = run.faults.iter().filter(|fault| fault.kind == EXIT);
    let nodes = nodes.map(|fault| (fault.start.unwrap_or_default(), fault.what.clone()));
    let sidecars = run.events.iter().filter_map(|event| match &event.kind {
        EventKind::Fact(fact) => {
            let exit = SidecarExit::from_fact(fact).filter(|exit| !exit.expected)?;
            Some((event.time, describe(&exit)))
        }
        _ => None,
    });
    let mut exits: Vec<_> = nodes.chain(sidecars).collect();
    exits.shared_sort_by_key(|(at, _)| *at);
    exits
}

/// The exit status, or else the way in which the process ended, and the error that it logged last.
pub(crate) fn signature(description: &str) -> String {
    let ending = match exit_status(description) {
        Some(status) => status.replace([':', '(', ')'], ""),
        None => text::without_numbers(description.split(';').next().unwrap_or_default()),
    };
    match description.split_once("; its log ends with: ").and_then(|(_, rest)| rest.rsplit_once("; see ")) {
        Some((error, _)) => format!("{ending}: {}", text::without_numbers(error)),
        None => ending,
    }
}

fn describe(SidecarExit { node, name, status, .. }: &SidecarExit) -> String {
    let cause = match status {
        129..=192 => format!("was killed by signal {}", status - 128),
        _ => format!("exited with status {status}"),
    };
    format!("The sidecar {name} of {node} {cause}; see nodes/{node}/{name}.log")
}

impl Checker for UnexpectedExits {
    fn name(&self) -> &'static str {
        "node-ends"
    }

    fn about(&self) -> &'static str {
        "no node or sidecar exited unexpectedly: any operations"
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.examine(run, settings).into_report()
    }

    fn examine(&self, run: &Run<'_>, _: &Settings) -> Examination {
        let mut exits = exits(run);
        let signature = exits.first().map(|(_, description)| signature(description)).unwrap_or_default();
        for (at, description) in &mut exits {
            description.push_str(&format!(" (at {})", text::span(at.duration())));
        }
        let main = run.phase_start(Phase::Main);
        let during_start_up = |at: Time| !run.foreign && main.is_none_or(|main| at < main);
        let mut report = match exits.as_slice() {
            [] => Report::valid(self.name(), "No node exited unexpectedly."),
            // A program that does not start is a fault of the scenario or the machine.
            [(_, first), ..] if exits.iter().all(|(at, _)| during_start_up(*at)) => {
                Report::unknown(self.name(), Class::Infrastructure, format!("Start-up failed: {first}."))
            }
            [(_, only)] => Report::invalid(self.name(), only.clone()),
            [(_, first), ..] => {
                Report::invalid(self.name(), format!("{} unexpected exits; the first: {first}", exits.len()))
            }
        };
        let nodes = run.header.as_ref().map_or(0, |header| header.nodes.len());
        report.cover("nodes watched", nodes, nodes);
        report.set_metric("ends", exits.len() as f64);
        report.explanation = exits.into_iter().skip(1).map(|(_, description)| description).collect();
        Examination::from_report(self.name(), report).with_signature(signature)
    }
}
