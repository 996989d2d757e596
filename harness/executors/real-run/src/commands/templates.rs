//! Finds the Antithesis test templates on the nodes, once the system has reported `setup_complete`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::commands::{CommandKind, SKIPPED_PROGRAM};
use duress_core::history::{EventKind, Fact};
use duress_core::plugin::admin::{Step, StepStatus};
use duress_core::seed::Seed;
use duress_logs::assertions::{TEMPLATES, Writer};
use serde_json::Value;
use smol_str::SmolStr;
use tokio::time::{Instant, sleep};

use crate::cluster::Cluster;
use crate::{RunError, TestCommand};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const LIST_TIMEOUT: Duration = Duration::from_secs(10);
/// How much of each file of SDK records is searched.
const MAX_SEARCHED_BYTES: u64 = 64 << 20;

pub(super) async fn wait_for_setup(cluster: &Cluster) -> Result<(), RunError> {
    let deadline = Instant::now() + cluster.timeouts.ready;
    while !(0..cluster.node_names.len()).any(|node| has_reported_setup(cluster, node)) {
        if Instant::now() >= deadline {
            return Err(RunError::Commands(format!(
                "no container reported `setup_complete` within {:?}. Read their logs, raise `target.within`, or set \
                 `workload.setup_complete: false` to start once they are ready",
                cluster.timeouts.ready
            )));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn has_reported_setup(cluster: &Cluster, node: usize) -> bool {
    let files = fs::read_dir(cluster.log(node).with_file_name("")).into_iter().flatten().flatten();
    files.filter(|file| file.file_name().to_str().and_then(Writer::of_file).is_some()).any(|file| {
        let mut bytes = Vec::new();
        // An unreadable file reports nothing.
        let _ = File::open(file.path()).and_then(|file| file.take(MAX_SEARCHED_BYTES).read_to_end(&mut bytes));
        let text = String::from_utf8_lossy(&bytes);
        let lines = text.split(['\n', '\0']).filter(|line| line.contains("antithesis_setup"));
        lines.flat_map(serde_json::from_str::<Value>).any(|record| record["antithesis_setup"]["status"] == "complete")
    })
}

/// The commands of all templates. Directories of one name in several containers form one template.
pub(super) async fn discover(cluster: &Arc<Cluster>) -> Result<Vec<TestCommand>, RunError> {
    // For each file, the first container that has it, and all that can run it.
    let mut files = BTreeMap::<SmolStr, (usize, Vec<usize>)>::new();
    for (node, name) in cluster.node_names.iter().enumerate() {
        let listing = cluster.run_step(&cluster.step_request(Step::ListTemplates, node, LIST_TIMEOUT)).await;
        let has_completed = listing.status == StepStatus::Unmatched;
        if !listing.is_success() && !has_completed {
            return Err(RunError::Commands(format!("cannot use the templates of {name}: {}", listing.description)));
        }
        for file in listing.value.lines() {
            files.entry(file.into()).or_insert((node, Vec::new())).1.extend((!has_completed).then_some(node));
        }
    }
    let command = |(name, (first, nodes)): (SmolStr, (usize, Vec<usize>))| {
        let reason = match CommandKind::of_file(file_of(&name)) {
            None => "it has none of the prefixes of a test command",
            Some(_) if nodes.is_empty() => "its container has completed",
            Some(kind) => return Some(TestCommand { kind, step: Step::Template(name.clone()), name, nodes }),
        };
        record_skipped(cluster, first, &name, reason);
        None
    };
    Ok(files.into_iter().filter_map(command).collect())
}

/// Notes for the report that a program does not run, although the seed has not left it out.
pub(super) fn record_skipped(cluster: &Cluster, node: usize, name: &str, reason: &str) {
    let node = cluster.node_names[node].clone();
    let text = format!("{name} did not run, because {reason}.");
    cluster.recorder.record(EventKind::Fact(Fact { node, what: SKIPPED_PROGRAM.into(), value: text.as_str().into() }));
}

fn template_of(name: &str) -> &str {
    name.split('/').next().unwrap_or(name)
}

fn file_of(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// Keeps the commands of one template, with one of its first commands.
pub(super) fn choose(
    mut all: Vec<TestCommand>,
    wanted: Option<&str>,
    required: &[SmolStr],
    seed: Seed,
) -> Result<Vec<TestCommand>, String> {
    let drivers = || all.iter().filter(|command| command.kind.meets_faults()).map(|command| command.name.as_str());
    let names = Vec::from_iter(drivers().map(template_of).collect::<BTreeSet<_>>());
    let template = match (wanted, seed.derive("template").decide(&[]).pick(&names)) {
        (_, None) => {
            return Err(format!("no running container has a driver or an `anytime_` command in {TEMPLATES}/*/"));
        }
        (Some(wanted), _) if !names.contains(&wanted) => {
            return Err(format!(
                "there is no template {wanted:?} with a driver; the templates are {}",
                names.join(", ")
            ));
        }
        (wanted, Some(drawn)) => wanted.unwrap_or(drawn).to_owned(),
    };
    if let Some(unknown) =
        required.iter().find(|name| !drivers().any(|driver| [driver, file_of(driver)].contains(&name.as_str())))
    {
        return Err(format!("`may_fail` names {unknown:?}; the drivers are {}", Vec::from_iter(drivers()).join(", ")));
    }
    all.retain(|command| template_of(&command.name) == template);
    let firsts: Vec<_> = all.extract_if(.., |command| command.kind == CommandKind::First).collect();
    all.extend(seed.derive("first").decide(&[]).pick(&firsts).cloned());
    Ok(all)
}
