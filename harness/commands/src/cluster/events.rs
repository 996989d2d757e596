//! `duress events`: prints a cluster's faults, role changes and phases.

use std::process::ExitCode;

use clap::Args;
use duress_core::history::Event;
use duress_core::history::{EventKind, Phase, Stage, jsonl};
use duress_engine::Failure;
use duress_fault::Kind;
use duress_operate::tail::Tail;

use super::args::{ClusterArgs, FOLLOW_INTERVAL};

use crate::json;

#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    /// Keep printing new events until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

pub(crate) fn events(args: &EventsArgs) -> Result<ExitCode, Failure> {
    let cluster = args.cluster_args.cluster()?;
    let mut tail = Tail::open(&cluster.run()?.history())?;
    loop {
        let mut text = Vec::new();
        tail.read_new_lines(&mut text)?;
        let events = text.split(|byte| *byte == b'\n').filter_map(|line| jsonl::event(line).ok());
        let described: Vec<_> = events.filter_map(|event| Some((describe(&event.kind)?, event))).collect();
        if !described.is_empty() {
            let events: Vec<_> = described.iter().map(|(_, event)| Event::clone(event)).collect();
            args.cluster_args.format.print(
                &json::EventsOutput { cluster: cluster.name.to_string(), events },
                || {
                    described
                        .iter()
                        .for_each(|(description, event)| println!("{:>9}  {description}", event.time.to_string()));
                },
            )?;
        }
        if !args.follow || !cluster.is_up() {
            return Ok(ExitCode::SUCCESS);
        }
        std::thread::sleep(FOLLOW_INTERVAL);
    }
}

/// Describes an event. `None` for events that are not shown, such as operations.
fn describe(event: &EventKind) -> Option<String> {
    Some(match event {
        EventKind::Fault(fault) => {
            let word = match fault.stage {
                Stage::Start => "injected",
                Stage::End if Kind::named(&fault.kind).is_some_and(Kind::is_admin) => "ended",
                Stage::End => "healed",
            };
            format!("fault {} {word}: {}", fault.fault, fault.what)
        }
        EventKind::Evidence(evidence) => {
            let word = if evidence.proven { "verified" } else { "NOT VERIFIED" };
            format!("fault {}: {word}: {}", evidence.fault, evidence.what)
        }
        EventKind::Observation(report) => {
            let term = report.term.map_or(String::new(), |term| format!(" in term {term}"));
            format!("{} is {}{term}", report.node, report.role.as_ref()?)
        }
        EventKind::Fact(fact) if duress_checker_api::text::is_event(fact) => {
            format!("{}: {} {}", fact.node, fact.what, fact.value)
        }
        EventKind::Phase { phase: Phase::Main } => "the cluster is ready".into(),
        EventKind::Phase { phase: Phase::Recovery } => "shutting down: healing all faults".into(),
        _ => return None,
    })
}
