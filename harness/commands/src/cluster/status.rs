//! `duress status` and `top`: show a cluster's nodes and active faults.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_engine::Failure;
use duress_operate::protocol::{ClusterRequest, StatusReply};
use duress_operate::registry::RegisteredCluster;
use duress_operate::status::{HEADINGS, cells, rate};
use duress_real_run::{Availability, RunStatus};
use duress_scenario::Target;
use tabled::builder::Builder;
use tabled::settings::Style;

use super::args::{ClusterArgs, OutputArgs};

use crate::frontend::engine;
use crate::json;

/// The refresh interval of `--watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// The cluster's name [default: the current context, else the only cluster]
    name: Option<String>,
    /// The cluster's name, as an option
    #[arg(long, short = 'c', value_name = "NAME", conflicts_with = "name")]
    cluster: Option<String>,
    /// Refresh every second
    #[arg(long, short)]
    watch: bool,
    #[command(flatten)]
    format: OutputArgs,
}

pub(crate) fn status(args: &StatusArgs) -> Result<ExitCode, Failure> {
    let cluster = RegisteredCluster::resolve(args.name.as_deref().or(args.cluster.as_deref()))?;
    let target = duress_engine::scenario::stored(engine(), &cluster.run()?)?.target;
    let mut before: Option<RunStatus> = None;
    loop {
        let availability: Availability = cluster.request(&ClusterRequest::Availability)?;
        let quorum = quorum(&target, availability.members);
        let StatusReply { status: snapshot, violated } = cluster.request(&ClusterRequest::Status)?;
        let rate = before.as_ref().map(|before| rate(before, &snapshot));
        let object = json::StatusOutput {
            cluster: cluster.name.to_string(),
            status: snapshot.clone(),
            violated,
            has_quorum: quorum.map(|quorum| availability.connected >= quorum),
            is_serving: availability.answers.or((availability.connected == 0).then_some(false)),
        };
        args.format.print(&object, || {
            if args.watch {
                // Move the cursor home and clear the screen.
                crate::console::write(b"\x1b[H\x1b[J");
            }
            print!("{}", render(&cluster.name, &snapshot, violated, rate, args.format.is_wide()));
            if let Some(quorum) = quorum.filter(|_| object.has_quorum == Some(false)) {
                let Availability { members, connected, .. } = availability;
                println!("NO QUORUM: {connected} of {members} nodes running and connected, and {quorum} needed");
            }
            if object.is_serving == Some(false) {
                println!("NOT SERVING: no node answers a request");
            }
        })?;
        if !args.watch {
            return Ok(ExitCode::SUCCESS);
        }
        before = Some(snapshot);
        std::thread::sleep(WATCH_INTERVAL);
    }
}

/// The number of nodes that the target needs, if it declares that.
fn quorum(target: &Target, members: usize) -> Option<usize> {
    let declared = target.facts().quorum?;
    Some(if target.administration().membership { members / 2 + 1 } else { declared.into() })
}

pub(crate) fn top(cluster_args: &ClusterArgs) -> Result<ExitCode, Failure> {
    let (cluster, scenario) = super::fault::scenario(cluster_args)?;
    duress_operate::top::run(cluster, scenario.target).map(|()| ExitCode::SUCCESS)
}

fn render(name: &str, snapshot: &RunStatus, violated: bool, rate: Option<f64>, wide: bool) -> String {
    let mut table = Builder::default();
    table.push_record(HEADINGS.into_iter().take(if wide { 9 } else { 7 }));
    snapshot.nodes.iter().for_each(|node| table.push_record(cells(node, wide)));
    let rate = rate.map_or(String::new(), |rate| format!(", {rate:.0}/s now"));
    let clients = match snapshot.load {
        None => "no load".to_owned(),
        Some(0.0) => "load running".into(),
        Some(rate) => format!("load {rate} ops/s"),
    };
    let mut text = format!(
        "{name}: up {:.0} s; {} ok, {} fail, {} info{rate}; {clients}\n\n{}\n\n",
        snapshot.seconds,
        snapshot.ok,
        snapshot.fail,
        snapshot.info,
        table.build().with(Style::blank())
    );
    for fault in &snapshot.faults {
        text += &format!("fault {}: {}\n", fault.number, fault.what);
    }
    if snapshot.faults.is_empty() {
        text += "no active faults\n";
    }
    if violated {
        text += "VIOLATION FOUND: run `duress down` to see the counterexample\n";
    }
    text
}
