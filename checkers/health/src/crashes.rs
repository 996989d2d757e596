//! Detects exits of nodes and sidecars that were not requested and that no fault explains.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use duress_checker_api::{Checker, Class, Examination, FaultSpan, Reads, Report, Run, Settings, text};
use duress_core::history::fault_details::{Ending, FaultDetails, NodeExit};
use duress_core::history::observed::SidecarExit;
use duress_core::history::{EventKind, Phase, Time};

/// Checks that no node or sidecar exited unexpectedly. The executor decides which exits a fault explains, and records
/// the others.
#[derive(Clone, Copy, Debug, Default)]
pub struct UnexpectedExits;

/// The fault kind under which the unexpected exit of a node is recorded.
const EXIT: &str = "exit";

/// An unexpected exit of a node or a sidecar.
struct Exit {
    time: Time,
    description: String,
    signature: String,
}

/// The unexpected exits in order.
fn exits(run: &Run<'_>) -> Vec<Exit> {
    let nodes: Vec<_> = run.faults.iter().filter(|fault| fault.kind == EXIT).collect();
    let details = if nodes.is_empty() { Vec::new() } else { FaultDetails::all(run.events) };
    let nodes = nodes.into_iter().map(|fault| Exit {
        time: fault.start.unwrap_or_default(),
        description: fault.what.clone(),
        signature: signature(&details, fault),
    });
    let sidecars = run.events.iter().filter_map(|event| match &event.kind {
        EventKind::Fact(fact) => {
            let exit = SidecarExit::from_fact(fact).filter(|exit| !exit.expected)?;
            let (node, name, sentence) = (&exit.node, &exit.name, describe(&exit));
            let description = format!("{sentence}; see nodes/{node}/{name}.log");
            Some(Exit { time: event.time, description, signature: text::without_numbers(&sentence) })
        }
        _ => None,
    });
    let mut exits: Vec<_> = nodes.chain(sidecars).collect();
    exits.sort_by_key(|exit| exit.time);
    exits
}

/// The way in which a fault's node ended, and the error that it logged last. Repros store this text.
pub(crate) fn signature(details: &[FaultDetails], fault: &FaultSpan) -> String {
    let exit = details.iter().find(|one| one.fault == fault.fault).and_then(|one| one.exit.as_ref());
    let Some(NodeExit { ending, last_error, .. }) = exit else { return String::new() };
    let ending = match ending {
        Ending::Exited(status) => ExitStatus::from_raw(*status).to_string().replace([':', '(', ')'], ""),
        Ending::Failed(message) => text::without_numbers(message),
        other => text::without_numbers(&format!("unexpectedly {}", NodeExit::from(other.clone()))),
    };
    match last_error {
        Some(error) => format!("{ending}: {}", text::without_numbers(error)),
        None => ending,
    }
}

fn describe(SidecarExit { node, name, status, .. }: &SidecarExit) -> String {
    let cause = match status {
        129..=192 => format!("was killed by signal {}", status - 128),
        _ => format!("exited with status {status}"),
    };
    format!("The sidecar {name} of {node} {cause}")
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

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn examine(&self, run: &Run<'_>, _: &Settings) -> Examination {
        let exits = exits(run);
        let (signature, time) =
            exits.first().map(|first| (first.signature.clone(), Some(first.time))).unwrap_or_default();
        let dated =
            |Exit { time, description, .. }| (time, format!("{description} (at {})", text::span(time.duration())));
        let exits: Vec<(Time, String)> = exits.into_iter().map(dated).collect();
        let main = run.phase_start(Phase::Main);
        let during_start_up = |at: Time| !run.foreign && main.is_none_or(|main| at < main);
        let mut report = match exits.as_slice() {
            [] => Examination::valid(self.name(), "No node exited unexpectedly."),
            // A program that does not start is a fault of the scenario or the machine.
            [(_, first), ..] if exits.iter().all(|(at, _)| during_start_up(*at)) => {
                Examination::unknown(self.name(), Class::Infrastructure, format!("Start-up failed: {first}."))
            }
            [(_, only)] => Examination::invalid(self.name(), only.clone()),
            [(_, first), ..] => {
                Examination::invalid(self.name(), format!("{} unexpected exits; the first: {first}", exits.len()))
            }
        };
        let nodes = run.header.as_ref().map_or(0, |header| header.nodes.len());
        report.cover("nodes watched", nodes, nodes);
        report.set_metric("ends", exits.len() as f64);
        report.explanation = exits.into_iter().skip(1).map(|(_, description)| description).collect();
        report.with_input(self.name()).with_signature(signature).at(time)
    }
}
