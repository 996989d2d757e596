//! `duress status`, `events`, `logs` and `record`: what a kept cluster is, and what happened to it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_core::history::{EventKind, Phase, Stage, Time, jsonl};
use duress_fault::Timed;
use duress_run::{Look, NodeLook};
use duress_scenario::Faults;
use serde::Deserialize;
use serde_json::json;
use tabled::builder::Builder;
use tabled::settings::Style;

use super::known::{Kept, Wanted};
use super::listen::ByHand;
use super::{Form, Which};
use crate::exit::Failure;
use crate::options;
use crate::rundir::RunDir;

/// How a kept cluster stands.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Standing {
    pub(crate) look: Look,
    /// Whether the workload's answers have shown a violation.
    pub(crate) violated: bool,
}

/// How often is looked for more.
const AGAIN: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Which cluster [default: the one that is meant]
    name: Option<String>,
    /// The same, as other commands have it
    #[arg(long, short = 'c', value_name = "NAME", conflicts_with = "name")]
    cluster: Option<String>,
    /// Show it again every second
    #[arg(long, short)]
    watch: bool,
    #[command(flatten)]
    form: Form,
}

pub(crate) fn status(args: &StatusArgs) -> Result<ExitCode, Failure> {
    let kept = Kept::meant(args.name.as_deref().or(args.cluster.as_deref()))?;
    let mut before: Option<Look> = None;
    loop {
        let Standing { look, violated } = kept.want(&Wanted::Look)?;
        let rate = before.as_ref().map(|before| rate(before, &look));
        let object = json!({ "cluster": kept.name, "look": look, "violated": violated });
        args.form.tell("status", object, || {
            if args.watch {
                // Home, and what is below goes.
                crate::out::write(b"\x1b[H\x1b[J");
            }
            print!("{}", told(&kept.name, &look, violated, rate, args.form.is_wide()));
        })?;
        if !args.watch {
            return Ok(ExitCode::SUCCESS);
        }
        before = Some(look);
        std::thread::sleep(AGAIN);
    }
}

/// Operations per second between two looks.
pub(crate) fn rate(before: &Look, now: &Look) -> f64 {
    let all = |look: &Look| (look.ok + look.fail + look.info) as f64;
    (all(now) - all(before)) / (now.seconds - before.seconds).max(0.001)
}

/// A node's cells.
pub(crate) fn cells(node: &NodeLook, wide: bool) -> Vec<String> {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
    let number = |number: Option<u64>| or_dash(number.map(|number| number.to_string()));
    let clock = match node.ahead_ns {
        ahead if ahead.abs() < 1_000_000 => "right".to_owned(),
        ahead => format!("{:+.0} ms", ahead as f64 / 1e6),
    };
    let lead = if node.leads { " *" } else { "" };
    let harmed = if node.harmed_from.is_empty() {
        "whole".into()
    } else {
        format!("harmed from {}", node.harmed_from.join(","))
    };
    let mut cells = vec![
        node.name.to_string(),
        node.state.clone(),
        or_dash(node.role.clone()) + lead,
        number(node.term),
        number(node.behind),
        clock,
        harmed,
    ];
    if wide {
        cells.extend([number(node.index), or_dash(node.address.map(|address| address.to_string()))]);
    }
    cells
}

/// The headings of those.
pub(crate) const HEADINGS: [&str; 9] =
    ["node", "process", "role", "term", "behind", "clock", "links", "index", "address"];

fn told(name: &str, look: &Look, violated: bool, rate: Option<f64>, wide: bool) -> String {
    let mut table = Builder::default();
    table.push_record(HEADINGS.into_iter().take(if wide { 9 } else { 7 }));
    look.nodes.iter().for_each(|node| table.push_record(cells(node, wide)));
    let rate = rate.map_or(String::new(), |rate| format!(", {rate:.0}/s now"));
    let clients = match look.load {
        None => "no clients at work".to_owned(),
        Some(0.0) => "clients at work".into(),
        Some(rate) => format!("clients at work, {rate} operations/s wanted"),
    };
    let mut text = format!(
        "{name}: up for {:.0} s; {} operations ok, {} failed, {} unknown{rate}; {clients}\n\n{}\n\n",
        look.seconds,
        look.ok,
        look.fail,
        look.info,
        table.build().with(Style::blank())
    );
    for fault in &look.faults {
        text += &format!("fault {}: {}\n", fault.number, fault.what);
    }
    if look.faults.is_empty() {
        text += "no fault in force\n";
    }
    if violated {
        text += "A PROMISE WAS BROKEN: the answers so far contradict each other; `duress down` tells how\n";
    }
    text
}

// Which run, and whether to go on.
#[derive(Debug, Args)]
pub(crate) struct EventsArgs {
    /// Go on as more happens; Ctrl-C ends it
    #[arg(long, short)]
    follow: bool,
    #[command(flatten)]
    which: Which,
}

pub(crate) fn events(args: &EventsArgs) -> Result<ExitCode, Failure> {
    let kept = args.which.cluster()?;
    let mut tail = Tail::of(&kept.run()?.history())?;
    loop {
        let mut text = Vec::new();
        tail.read_on(&mut text)?;
        let events = text.split(|byte| *byte == b'\n').filter_map(|line| jsonl::event(line).ok());
        let told: Vec<_> = events.filter_map(|event| Some((words(&event.kind)?, event))).collect();
        if !told.is_empty() {
            let events: Vec<_> = told.iter().map(|(_, event)| event).collect();
            args.which.form.tell("events", json!({ "cluster": kept.name, "events": events }), || {
                told.iter().for_each(|(words, event)| println!("{:>9}  {words}", event.time.to_string()));
            })?;
        }
        if !args.follow || !kept.is_up() {
            return Ok(ExitCode::SUCCESS);
        }
        std::thread::sleep(AGAIN / 4);
    }
}

/// An event that is no operation, in words.
pub(crate) fn words(event: &EventKind) -> Option<String> {
    Some(match event {
        EventKind::Fault(fault) => {
            let word = if fault.stage == Stage::Start { "begins" } else { "is healed" };
            format!("fault {} {word}: {}", fault.fault, fault.what)
        }
        EventKind::Evidence(evidence) => {
            let word = if evidence.proven { "proven" } else { "NOT PROVEN" };
            format!("fault {}: {word}: {}", evidence.fault, evidence.what)
        }
        EventKind::Observation(report) => {
            let term = report.term.map_or(String::new(), |term| format!(" in term {term}"));
            format!("{} is {}{term}", report.node, report.role.as_ref()?)
        }
        EventKind::Fact(fact) => format!("{}: {} {}", fact.node, fact.what, fact.value),
        EventKind::Phase { phase: Phase::Main } => "it serves".into(),
        EventKind::Phase { phase: Phase::Recovery } => "it goes down: everything is healed".into(),
        _ => return None,
    })
}

/// A file that grows.
struct Tail {
    file: File,
    /// The beginning of a line whose end is not written yet.
    rest: Vec<u8>,
}

impl Tail {
    fn of(path: &Path) -> Result<Tail, Failure> {
        let failed = |e| Failure::infrastructure(&format!("can't read {}", path.display()), e);
        Ok(Tail { file: File::open(path).map_err(failed)?, rest: Vec::new() })
    }

    /// Appends whole lines that are new.
    fn read_on(&mut self, to: &mut Vec<u8>) -> Result<(), Failure> {
        let mut new = std::mem::take(&mut self.rest);
        self.file.read_to_end(&mut new).map_err(|e| Failure::infrastructure("can't read on", e))?;
        let end = new.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        self.rest = new.split_off(end);
        to.append(&mut new);
        Ok(())
    }
}

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    /// Only of this node
    node: Option<String>,
    /// Go on as more is logged; Ctrl-C ends it
    #[arg(long, short)]
    follow: bool,
    /// Only what was logged in the last so long, such as 30s
    #[arg(long, value_name = "DURATION")]
    since: Option<String>,
    /// Only the last so many lines of each
    #[arg(long, value_name = "N")]
    tail: Option<usize>,
    #[command(flatten)]
    which: Which,
}

pub(crate) fn logs(args: &LogsArgs) -> Result<ExitCode, Failure> {
    let kept = args.which.cluster()?;
    let nodes = options::stored(&kept.run()?)?.node_names();
    let wanted = nodes.iter().filter(|name| args.node.as_ref().is_none_or(|node| node == *name));
    let path =
        |name: &duress_core::history::Host| -> PathBuf { kept.directory.join("nodes").join(name.as_str()).join("log") };
    let mut tails = wanted.map(|name| Ok((name, Tail::of(&path(name))?))).collect::<Result<Vec<_>, Failure>>()?;
    if tails.is_empty() {
        return Err(Failure::Usage(format!("there is no node {}", args.node.as_deref().unwrap_or_default())));
    }
    let (several, mut last) = (tails.len() > 1, args.tail);
    let since = args.since.as_ref().map(|text| options::duration("--since", text)).transpose()?;
    // Lines begin with their time, in UTC, so that they can be compared as texts.
    let since = since.and_then(|since| std::time::SystemTime::now().checked_sub(since));
    let since = since.map(|since| humantime::format_rfc3339_micros(since).to_string());
    loop {
        for (name, tail) in &mut tails {
            let mut text = Vec::new();
            tail.read_on(&mut text)?;
            let text = String::from_utf8_lossy(&text);
            let skipped = last.map_or(0, |most| text.lines().count().saturating_sub(most));
            let late = |line: &&str| since.as_ref().is_none_or(|since| *line >= since.as_str());
            let lines: Vec<&str> = text.lines().skip(skipped).filter(late).collect();
            if lines.is_empty() {
                continue;
            }
            let object = json!({ "cluster": kept.name, "node": name, "lines": lines });
            args.which.form.tell("logs", object, || {
                for line in &lines {
                    if several { println!("{name}  {line}") } else { println!("{line}") }
                }
            })?;
        }
        last = None;
        if !args.follow || !kept.is_up() {
            return Ok(ExitCode::SUCCESS);
        }
        std::thread::sleep(AGAIN / 4);
    }
}

#[derive(Debug, Args)]
pub(crate) struct RecordArgs {
    /// The directory of a cluster's run [default: the cluster that is meant]
    run: Option<PathBuf>,
    /// Which cluster, by its name
    #[arg(long, short = 'c', value_name = "NAME")]
    cluster: Option<String>,
    /// Print it inside a JSON object
    #[arg(long)]
    json: bool,
}

/// Prints a scenario that does what was done by hand.
pub(crate) fn record(args: &RecordArgs) -> Result<ExitCode, Failure> {
    let directory = match &args.run {
        Some(path) => RunDir::open(path).map_err(|e| Failure::Usage(format!("{} is no run: {e}", path.display())))?,
        None => Kept::meant(args.cluster.as_deref())?.run()?,
    };
    let mut scenario = options::stored(&directory)?;
    let failed = |e: &dyn std::fmt::Display| Failure::Usage(format!("nothing was done by hand there: {e}"));
    let notes = std::fs::read_to_string(directory.by_hand()).map_err(|e| failed(&e))?;
    let (times, begun, end) = times(&directory.history())?;
    let since = |time: Time| time.duration().saturating_sub(begun.duration());
    // To the hundredth of a second: nobody's hand is steadier.
    let round = |time: Duration| Duration::from_millis(time.as_millis() as u64 / 10 * 10);
    let mut faults = Vec::new();
    for line in notes.lines() {
        let done: ByHand = serde_json::from_str(line).map_err(|e| failed(&e))?;
        // What was never injected was not done.
        let Some((start, ended)) = times.get(&done.number) else { continue };
        let fault = scenario.fault(&done.fault, "by hand").map_err(|e| failed(&e))?;
        let lasts = round(ended.unwrap_or(end).duration().saturating_sub(start.duration()));
        let lasts = lasts.max(Duration::from_millis(10));
        faults.push(Timed::new(faults.len() as u64 + 1, round(since(*start)), lasts, fault));
    }
    scenario.name = format!("{}-by-hand", scenario.name);
    scenario.time = Duration::from_secs(since(end).as_secs().max(1) + 1);
    scenario.faults = if faults.is_empty() { Faults::None } else { Faults::Scripted(faults) };
    match args.json {
        true => crate::out::json("record", Some(&scenario), json!({ "yaml": scenario.to_yaml() })),
        false => print!("{}", scenario.to_yaml()),
    }
    Ok(ExitCode::SUCCESS)
}

type Times = BTreeMap<u64, (Time, Option<Time>)>;

/// When each fault began and ended, when the cluster served, and when something happened last.
fn times(history: &Path) -> Result<(Times, Time, Time), Failure> {
    let failed = |e| Failure::infrastructure(&format!("can't read {}", history.display()), e);
    let mut file = File::open(history).map_err(failed)?;
    file.seek(SeekFrom::Start(0)).map_err(failed)?;
    let (mut times, mut begun, mut end) = (Times::new(), Time(0), Time(0));
    for line in BufReader::new(file).split(b'\n') {
        let Ok(event) = jsonl::event(&line.map_err(failed)?) else { continue };
        match event.kind {
            EventKind::Fault(fault) if fault.stage == Stage::Start => {
                times.entry(fault.fault).or_insert((event.time, None));
            }
            EventKind::Fault(fault) => {
                times.entry(fault.fault).and_modify(|(_, end)| *end = Some(event.time));
            }
            EventKind::Phase { phase: Phase::Main } => begun = event.time,
            EventKind::Phase { phase: Phase::Recovery } => break,
            _ => {}
        }
        end = event.time;
    }
    Ok((times, begun, end))
}
