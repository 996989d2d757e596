//! `duress heal`, `restart`, `join` and `resume`: heal manual faults.

use std::process::ExitCode;

use clap::Args;
use duress_engine::Failure;
use duress_fault::Kind;
use duress_operate::faults::{Recovery, recovery};
use duress_operate::protocol::{Standing, Wanted};
use duress_run::Shown;

use super::args::Which;
use super::fault::tell;
use crate::frontend::engine;
use crate::json;

#[derive(Debug, Args)]
pub(crate) struct HealArgs {
    /// Faults, by the numbers that `fault ls` shows
    #[arg(required_unless_present = "all")]
    faults: Vec<u64>,
    /// Heal all active faults
    #[arg(long, conflicts_with = "faults")]
    all: bool,
    #[command(flatten)]
    which: Which,
}

pub(crate) fn heal(args: &HealArgs) -> Result<ExitCode, Failure> {
    let kept = args.which.cluster()?;
    let healed: Vec<Shown> = kept.want(&Wanted::Heal { faults: args.faults.clone() })?;
    let last = match healed.len() {
        0 => "nothing of that was in force".to_owned(),
        _ => match recovery(engine(), &kept)? {
            Recovery::NotProbed => "healed".into(),
            Recovery::Recovered(after) => format!("it serves: a write was answered {after:.1?} after the heal"),
            Recovery::TimedOut => "it does not serve yet, after 10 s".into(),
        },
    };
    tell(&args.which, &json::HealOutput { faults: healed.clone() }, &healed, &last)
}

// Arguments of `restart`, `join` and `resume`.
#[derive(Debug, Args)]
pub(crate) struct Help {
    /// The node's name
    node: String,
    #[command(flatten)]
    which: Which,
}

/// Heals the faults of these kinds that affect a node.
pub(crate) fn help(kinds: &[Kind], args: &Help) -> Result<ExitCode, Failure> {
    let kept = args.which.cluster()?;
    let Standing { look, .. } = kept.want(&Wanted::Look)?;
    if !look.nodes.iter().any(|node| node.name == args.node) {
        return Err(Failure::Usage(format!("{} has no node {}", kept.name, args.node)));
    }
    let of_these = |kind: &str| kinds.iter().any(|one| one.name() == kind);
    let hits =
        look.faults.iter().filter(|fault| of_these(&fault.kind) && fault.hosts.iter().any(|host| *host == args.node));
    let faults: Vec<u64> = hits.map(|fault| fault.number).collect();
    if faults.is_empty() {
        let words = format!("{} is not held down by hand", args.node);
        return args.which.form.tell(&json::HealOutput { faults: Vec::new() }, || println!("{words}"));
    }
    let healed: Vec<Shown> = kept.want(&Wanted::Heal { faults })?;
    tell(&args.which, &json::HealOutput { faults: healed.clone() }, &healed, &format!("{} is back", args.node))
}
