//! `duress fault`, `kill`, `pause`, `power` and `leave`: inject and list manual faults.

use std::process::ExitCode;

use clap::{Args, Subcommand};
use duress_engine::{Failure, program, scenario};
use duress_fault::Kind;
use duress_operate::faults::{described, written};
use duress_operate::protocol::{Standing, Wanted};
use duress_operate::registry::Kept;
use duress_run::Shown;
use duress_scenario::Scenario;
use serde_json::{Value, json};

use super::args::Which;
use crate::frontend::engine;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress fault add partition 'n1,n2 | n3,n4,n5' --for 10s
  duress fault add partition primary-alone
  duress fault add clock-jump n1 --set by=500ms
  duress fault add loss halves --set share=20%
  duress fault ls
  duress heal 3                                  or all of them: duress heal --all

Kinds and whom they hit are those of scenarios: `duress list faults`, `selectors` and `grudges`. A fault
ends by itself after --for, also if nobody is there any more.";

/// By default a manual fault heals after this time, even if the user has disconnected.
const LASTS: &str = "5m";

#[derive(Debug, Subcommand)]
pub(crate) enum Faults {
    /// Inject a fault and verify that it took effect
    #[command(after_help = EXAMPLES)]
    Add(AddArgs),
    /// List active faults
    Ls(Which),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// The fault kind: partition, loss, crash, clock-jump, … (`duress list faults`)
    #[arg(value_parser = clap::builder::PossibleValuesParser::new(Kind::ALL.iter().map(|(kind, _)| kind.name())), hide_possible_values = true)]
    kind: String,
    /// The affected hosts or links: sides such as 'n1 | n2,n3', a grudge, hosts such as n1,n2, or a selector such as
    /// primary
    whom: Option<String>,
    /// Fault parameters in scenario syntax: by=500ms, share=20%
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    how: How,
}

// Options shared by the commands that inject faults.
#[derive(Debug, Args)]
pub(crate) struct How {
    /// Heal the fault after this time
    #[arg(long = "for", value_name = "DURATION", default_value = LASTS)]
    lasts: String,
    /// Show the fault without injecting it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    which: Which,
}

pub(crate) fn faults(asked: &Faults) -> Result<ExitCode, Failure> {
    match asked {
        Faults::Add(args) => {
            let nodes = scenario(&args.how.which)?.1.node_names();
            harm(&described(&args.kind, args.whom.as_deref(), &args.set, &nodes)?, &args.how)
        }
        Faults::Ls(which) => {
            let Standing { look, .. } = which.cluster()?.want(&Wanted::Look)?;
            let words = || {
                for fault in &look.faults {
                    println!("{:>4}  {}", fault.number, fault.what);
                }
                if look.faults.is_empty() {
                    println!("none");
                }
            };
            which.form.tell(&json::FaultOutput { in_force: Some(look.faults.clone()), ..Default::default() }, words)
        }
    }
}

/// The selected cluster and its scenario.
fn scenario(which: &Which) -> Result<(Kept, Scenario), Failure> {
    let kept = which.cluster()?;
    let scenario = scenario::stored(engine(), &kept.run()?)?;
    Ok((kept, scenario))
}

fn harm(fault: &Value, how: &How) -> Result<ExitCode, Failure> {
    let lasts = scenario::duration("--for", &how.lasts)?;
    let (kept, scenario) = scenario(&how.which)?;
    let text = written(fault);
    // Validate locally, so that reporting an error needs no request to the cluster.
    let checked = scenario.fault(&text, "the fault").map_err(|error| Failure::Usage(error.to_string()))?;
    if how.dry_run {
        println!("would have {} suffer {} for {}: {text}", kept.name, checked.kind().name(), how.lasts);
        return Ok(ExitCode::SUCCESS);
    }
    let shown: Shown = kept.want(&Wanted::Harm { fault: text, lasts })?;
    let heals = format!("heals in {}, or with `{} heal {}`", how.lasts, program::name(), shown.number);
    tell(&how.which, &json::FaultOutput { faults: Some(vec![shown.clone()]), in_force: None }, &[shown], &heals)
}

/// Prints each fault's evidence. The exit code is a failure if any fault is unverified.
pub(super) fn tell(
    which: &Which,
    output: &impl json::CommandOutput,
    shown: &[Shown],
    last: &str,
) -> Result<ExitCode, Failure> {
    which.form.tell(output, || {
        for Shown { number, proven, what } in shown {
            println!("{number:>4}  {}: {what}", if *proven { "proven" } else { "NOT PROVEN" });
        }
        println!("{last}");
    })?;
    Ok(if shown.iter().all(|one| one.proven) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

// Arguments of `kill`, `pause` and `power`.
#[derive(Debug, Args)]
pub(crate) struct Hit {
    /// Hosts, such as n1 or n1,n2, or a selector such as primary
    #[arg(value_name = "NODE")]
    who: String,
    #[command(flatten)]
    how: How,
}

/// Injects a fault of this kind on the selected hosts.
pub(crate) fn hit(kind: Kind, args: &Hit) -> Result<ExitCode, Failure> {
    let who: Vec<&str> = args.who.split(',').collect();
    let who = if let [one] = who[..] { one.into() } else { json!(who) };
    harm(&json!({ kind.name(): who }), &args.how)
}

#[derive(Debug, Args)]
pub(crate) struct Leave {
    /// The node to stop
    node: String,
    #[command(flatten)]
    which: Which,
}

/// Stops a node until it rejoins. No target supports membership changes, so the other nodes see it as crashed.
pub(crate) fn leave(args: &Leave) -> Result<ExitCode, Failure> {
    let how = How { lasts: "24h".into(), dry_run: false, which: args.which.clone() };
    harm(&json!({ Kind::Crash.name(): args.node }), &how)
}
