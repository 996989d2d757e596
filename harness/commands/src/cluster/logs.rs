//! `duress logs`: prints the logs of a cluster's nodes.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_engine::{Failure, scenario};
use duress_operate::tail::Tail;

use super::args::{ClusterArgs, FOLLOW_INTERVAL};
use crate::frontend::engine;
use crate::json;

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// Show only this node's log
    node: Option<String>,
    /// Keep printing new lines until Ctrl-C
    #[arg(long, short)]
    follow: bool,
    /// Show only lines newer than this, such as 30s
    #[arg(long, value_name = "DURATION")]
    since: Option<String>,
    /// Show only the last N lines of each log
    #[arg(long, value_name = "N")]
    tail: Option<usize>,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

pub(crate) fn logs(args: &LogsArgs) -> Result<ExitCode, Failure> {
    let cluster = args.cluster_args.cluster()?;
    let nodes = scenario::stored(engine(), &cluster.run()?)?.node_names();
    let selected = nodes.iter().filter(|name| args.node.as_ref().is_none_or(|node| node == *name));
    let path = |name: &duress_core::history::Host| -> PathBuf {
        cluster.directory.join("nodes").join(name.as_str()).join("log")
    };
    let mut tails = selected.map(|name| Ok((name, Tail::open(&path(name))?))).collect::<Result<Vec<_>, Failure>>()?;
    if tails.is_empty() {
        return Err(Failure::Usage(format!("no node is named {}", args.node.as_deref().unwrap_or_default())));
    }
    let several = tails.len() > 1;
    let mut last = args.tail;
    let since = args.since.as_ref().map(|text| scenario::duration("--since", text)).transpose()?;
    // Lines start with a UTC timestamp, so string comparison orders them by time.
    let since = since.and_then(|since| std::time::SystemTime::now().checked_sub(since));
    let since = since.map(|since| humantime::format_rfc3339_micros(since).to_string());
    loop {
        for (name, tail) in &mut tails {
            let mut text = Vec::new();
            tail.read_new_lines(&mut text)?;
            let text = String::from_utf8_lossy(&text);
            let skipped = last.map_or(0, |max| text.lines().count().saturating_sub(max));
            let is_recent = |line: &&str| since.as_ref().is_none_or(|since| *line >= since.as_str());
            let lines: Vec<&str> = text.lines().skip(skipped).filter(is_recent).collect();
            if lines.is_empty() {
                continue;
            }
            let object = json::LogsOutput {
                cluster: cluster.name.to_string(),
                node: name.to_string(),
                lines: lines.iter().map(ToString::to_string).collect(),
            };
            args.cluster_args.format.print(&object, || {
                for line in &lines {
                    if several { println!("{name}  {line}") } else { println!("{line}") }
                }
            })?;
        }
        last = None;
        if !args.follow || !cluster.is_up() {
            return Ok(ExitCode::SUCCESS);
        }
        std::thread::sleep(FOLLOW_INTERVAL);
    }
}
