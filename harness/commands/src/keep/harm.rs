//! `duress fault`, `heal`, `kill`, `pause` and their kin: harm is done to a kept cluster, and undone.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use duress_fault::{Effect, Fault, Grudge, Host, Kind, On, Selector};
use duress_run::Shown;
use duress_scenario::fault_to_yaml;
use serde_json::{Map, Value, json};

use super::known::{Kept, Wanted};
use super::seen::Standing;
use super::{Which, up};
use crate::exit::Failure;
use crate::{options, program};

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

/// What is done to a cluster by hand ends after so long, whatever becomes of who did it.
const LASTS: &str = "5m";

#[derive(Debug, Subcommand)]
pub(crate) enum Faults {
    /// Do harm, and show that it was done
    #[command(after_help = EXAMPLES)]
    Add(AddArgs),
    /// Show what is in force
    Ls(Which),
}

#[derive(Debug, Args)]
pub(crate) struct AddArgs {
    /// What to do: partition, loss, crash, clock-jump, … (`duress list faults`)
    #[arg(value_parser = clap::builder::PossibleValuesParser::new(Kind::ALL.iter().map(|(kind, _)| kind.name())), hide_possible_values = true)]
    kind: String,
    /// Whom it hits: sides such as 'n1 | n2,n3', a grudge, hosts such as n1,n2, or a selector such as primary
    whom: Option<String>,
    /// What else the kind takes, as in a scenario: by=500ms, share=20%
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    #[command(flatten)]
    how: How,
}

// For how long, and on which cluster.
#[derive(Debug, Args)]
pub(crate) struct How {
    /// It is healed after this
    #[arg(long = "for", value_name = "DURATION", default_value = LASTS)]
    lasts: String,
    /// Say what would be done, and do nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    which: Which,
}

pub(crate) fn faults(asked: &Faults) -> Result<ExitCode, Failure> {
    match asked {
        Faults::Add(args) => {
            let (key, value) = described(args, &up::scenario(&args.how.which)?.1.node_names())?;
            harm(&json!({ key: value }), &args.how)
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
            which.form.tell("fault", json!({ "in_force": look.faults }), words)
        }
    }
}

/// What is usual of a kind of fault, done to a node, or to its links with the others; as a scenario has it.
pub(crate) fn typical(kind: Kind, node: &str, others: &[&str]) -> Value {
    let mut settings = measure(kind);
    match kind.on() {
        On::Links => settings.insert("links".into(), others.iter().map(|other| json!([node, other])).collect()),
        On::Hosts => settings.insert("who".into(), node.into()),
    };
    match settings.remove("who") {
        Some(who) if settings.is_empty() => who,
        who => {
            settings.extend(who.map(|who| ("who".to_owned(), who)));
            Value::Object(settings)
        }
    }
}

/// A fault in a line, as a person writes it in a scenario: what needs no quotation marks has none.
pub(crate) fn written(value: &Value) -> String {
    let plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.+%".contains(c));
    match value {
        Value::Object(members) => {
            let members: Vec<String> =
                members.iter().map(|(key, value)| format!("{key}: {}", written(value))).collect();
            format!("{{{}}}", members.join(", "))
        }
        Value::Array(items) => format!("[{}]", items.iter().map(written).collect::<Vec<_>>().join(", ")),
        Value::String(text) if !text.is_empty() && plain(text) => text.clone(),
        other => other.to_string(),
    }
}

/// How much is usual of a kind of fault.
fn measure(kind: Kind) -> Map<String, Value> {
    let fault = kind.typical().into_iter().next().map(|effect| match effect {
        Effect::Links(harm) => Fault::links(Grudge::Halves, harm),
        Effect::Hosts(harm) => Fault::Hosts { who: Selector::One, harm },
    });
    let written = fault.and_then(|fault| serde_json::to_value(fault_to_yaml(&fault)).ok());
    let mut settings = match written.map(|mut written| written[kind.name()].take()) {
        Some(Value::Object(settings)) => settings,
        _ => Map::new(),
    };
    for whom in ["grudge", "clients", "who"] {
        settings.remove(whom);
    }
    settings
}

/// A fault as a scenario has it: its kind, and whom it hits how much. Of a fault of links, some of `nodes` alone are one
/// side, and the others the other.
fn described(args: &AddArgs, nodes: &[Host]) -> Result<(String, Value), Failure> {
    let kind = Kind::named(&args.kind).ok_or_else(|| Failure::Usage(format!("there is no fault {}", args.kind)))?;
    let (links, mut settings) = (kind.on() == On::Links, measure(kind));
    for one in &args.set {
        let (key, value) = one.split_once('=').ok_or_else(|| Failure::Usage(format!("--set {one}: say KEY=VALUE")))?;
        // As in a scenario: a number, true, or text.
        settings.insert(key.into(), serde_json::from_str(value).unwrap_or_else(|_| value.into()));
    }
    let names = |text: &str| -> Vec<String> {
        text.split([',', ' ']).filter(|name| !name.is_empty()).map(str::to_owned).collect()
    };
    let sides = |whom: &str| -> Option<Vec<Vec<String>>> {
        if whom.contains('|') {
            return Some(whom.split('|').map(names).collect());
        }
        let named = names(whom);
        let (these, others): (Vec<_>, Vec<_>) =
            nodes.iter().map(Host::to_string).partition(|node| named.contains(node));
        (!these.is_empty() && these.len() == named.len()).then(|| vec![these, others])
    };
    let whom = args.whom.as_deref().map(|whom| match (links, sides(whom)) {
        (true, Some(sides)) => {
            let mut cut = Vec::new();
            for (at, side) in sides.iter().enumerate() {
                for other in &sides[at + 1..] {
                    cut.extend(side.iter().flat_map(|one| other.iter().map(move |two| json!([one, two]))));
                }
            }
            ("links", Value::Array(cut))
        }
        (true, None) => ("grudge", whom.into()),
        (false, _) => {
            let names = names(whom);
            ("who", if names.len() == 1 { names[0].as_str().into() } else { json!(names) })
        }
    });
    // Whom alone is said without a key, but for links.
    let value = match whom {
        Some(("grudge" | "who", whom)) if settings.is_empty() => whom,
        Some((key, whom)) => {
            settings.insert(key.into(), whom);
            Value::Object(settings)
        }
        None if settings.is_empty() => if links { "halves" } else { "one" }.into(),
        None => {
            let (key, whom) = if links { ("grudge", "halves") } else { ("who", "one") };
            settings.entry(key).or_insert(whom.into());
            Value::Object(settings)
        }
    };
    Ok((args.kind.clone(), value))
}

fn harm(fault: &Value, how: &How) -> Result<ExitCode, Failure> {
    let lasts = options::duration("--for", &how.lasts)?;
    let (kept, scenario) = up::scenario(&how.which)?;
    let text = written(fault);
    // Refused here, it is told without the cluster's help.
    let checked = scenario.fault(&text, "the fault").map_err(|error| Failure::Usage(error.to_string()))?;
    if how.dry_run {
        println!("would have {} suffer {} for {}: {text}", kept.name, checked.kind().name(), how.lasts);
        return Ok(ExitCode::SUCCESS);
    }
    let shown: Shown = kept.want(&Wanted::Harm { fault: text, lasts })?;
    let heals = format!("heals in {}, or with `{} heal {}`", how.lasts, program::name(), shown.number);
    tell(&how.which, "fault", &[shown], &heals)
}

/// Tells what was measured. What is not proven is a failure.
fn tell(which: &Which, command: &str, shown: &[Shown], last: &str) -> Result<ExitCode, Failure> {
    which.form.tell(command, json!({ "faults": shown }), || {
        for Shown { number, proven, what } in shown {
            println!("{number:>4}  {}: {what}", if *proven { "proven" } else { "NOT PROVEN" });
        }
        println!("{last}");
    })?;
    Ok(if shown.iter().all(|one| one.proven) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

#[derive(Debug, Args)]
pub(crate) struct HealArgs {
    /// Faults, by the numbers that `fault ls` shows
    #[arg(required_unless_present = "all")]
    faults: Vec<u64>,
    /// All that are in force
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
        _ => recovery(&kept)?,
    };
    tell(&args.which, "heal", &healed, &last)
}

/// How long the target takes to answer again.
fn recovery(kept: &Kept) -> Result<String, Failure> {
    let began = std::time::Instant::now();
    let scenario = options::stored(&kept.run()?)?;
    if !scenario.target.facts().functions.contains(&"write") {
        return Ok("healed".into());
    }
    loop {
        let op = duress_workloads::probe("write", 1_000_000_000 + std::process::id() as u64);
        let asked = Wanted::Ask { op, who: "recovery".into(), node: None };
        let completion: duress_core::history::Completion = kept.want(&asked)?;
        if completion.outcome == duress_core::history::Outcome::Ok {
            return Ok(format!("it serves: a write was answered {:.1?} after the heal", began.elapsed()));
        }
        if began.elapsed() > Duration::from_secs(10) {
            return Ok("it does not serve yet, after 10 s".into());
        }
    }
}

// One host, and how.
#[derive(Debug, Args)]
pub(crate) struct Hit {
    /// Hosts, such as n1 or n1,n2, or a selector such as primary
    #[arg(value_name = "NODE")]
    who: String,
    #[command(flatten)]
    how: How,
}

/// Does one kind of harm to hosts.
pub(crate) fn hit(kind: Kind, args: &Hit) -> Result<ExitCode, Failure> {
    let who: Vec<&str> = args.who.split(',').collect();
    let who = if let [one] = who[..] { one.into() } else { json!(who) };
    harm(&json!({ kind.name(): who }), &args.how)
}

// Who leaves, and which cluster.
#[derive(Debug, Args)]
pub(crate) struct Leave {
    /// Which node
    node: String,
    #[command(flatten)]
    which: Which,
}

/// A node is taken away until it joins again. No target here can change its members, so the others count it as one
/// that is down.
pub(crate) fn leave(args: &Leave) -> Result<ExitCode, Failure> {
    let how = How { lasts: "24h".into(), dry_run: false, which: args.which.clone() };
    harm(&json!({ Kind::Crash.name(): args.node }), &how)
}

// A host, and on which cluster.
#[derive(Debug, Args)]
pub(crate) struct Help {
    /// Which
    node: String,
    #[command(flatten)]
    which: Which,
}

/// Heals what one of these kinds does to a host.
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
        return args.which.form.tell("heal", json!({ "faults": [] }), || println!("{words}"));
    }
    let healed: Vec<Shown> = kept.want(&Wanted::Heal { faults })?;
    tell(&args.which, "heal", &healed, &format!("{} is back", args.node))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        add: AddArgs,
    }

    #[test]
    fn faults_by_hand_are_those_of_scenarios() {
        let scenario = duress_scenario::Scenario::default_for("paxos", &crate::plugs::all()).unwrap();
        for (words, wanted) in [
            (&["partition", "n1,n2 | n3"][..], "{partition: {links: [[n1, n3], [n2, n3]]}}"),
            (&["partition", "n1|n2|n3"], "{partition: {links: [[n1, n2], [n1, n3], [n2, n3]]}}"),
            (&["partition", "n2"], "{partition: {links: [[n2, n1], [n2, n3], [n2, n4], [n2, n5]]}}"),
            (&["partition"], "{partition: halves}"),
            (&["crash", "n1"], "{crash: n1}"),
            (&["crash", "n1,n2"], "{crash: [n1, n2]}"),
            (&["loss", "halves", "--set", "share=20%"], "{loss: {grudge: halves, share: 20%}}"),
            (&["clock-jump", "n1", "--set", "by=2s"], "{clock-jump: {by: 2s, clocks: wall, who: n1}}"),
        ] {
            let line = Line::parse_from(["add"].iter().chain(words));
            let (kind, value) = described(&line.add, &scenario.node_names()).unwrap();
            let text = written(&json!({ kind: value }));
            assert_eq!(text, wanted);
            scenario.fault(&text, "the fault").unwrap_or_else(|error| panic!("{words:?}: {error}"));
        }
    }

    #[test]
    fn what_is_usual_of_each_kind_can_be_done_to_a_node() {
        let scenario = duress_scenario::Scenario::default_for("paxos", &crate::plugs::all()).unwrap();
        for (kind, _) in Kind::ALL {
            let text = written(&json!({ kind.name(): typical(*kind, "n1", &["n2", "n3"]) }));
            scenario.fault(&text, "the fault").unwrap_or_else(|error| panic!("{error}"));
        }
    }
}
