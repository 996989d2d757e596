//! Detects exits of nodes and sidecars that were not requested and that no fault explains.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use duress_checker_api::{Checker, Class, FaultSpan, Reads, Report, Run, Settings, text};
use duress_core::history::exits::CrashLog;
use duress_core::history::fault_details::{Ending, FaultDetails, NodeExit, StackFrame};
use duress_core::history::observed::SidecarExit;
use duress_core::history::{EventKind, Host, Phase, Time, TypedFact};

use crate::quoting::printable;
use crate::{crash_loops, excused_exits};

/// Checks that no node or sidecar exited unexpectedly. The executor decides which exits a fault explains, and records
/// the others.
#[derive(Clone, Copy, Debug, Default)]
pub struct UnexpectedExits;

/// The name of the checker.
pub const NAME: &str = "node-ends";
/// The fault kind under which the unexpected exit of a node is recorded.
const EXIT: &str = "exit";
/// The name of the fact that a process exited during the first operations of the workload, which precede the main phase.
const EXIT_IN_SELF_TEST: &str = "exit-in-self-test";
/// The number of frames in the signature of a crash.
const SIGNATURE_FRAMES: usize = 3;
/// The number of exits in the explanation that repeat an earlier one. A crash loop has hundreds.
const MAX_REPEATED_EXITS: usize = 2;
/// The starts of the names of the libraries and functions that every failed assertion or start of a thread passes.
const RUNTIME_LIBRARIES: [&str; 6] = ["libc.so", "libc-", "ld-", "libpthread", "libstdc++", "libgcc_s"];
const RUNTIME_PREFIXES: [&str; 7] = ["__", "_start", "std::", "core::", "alloc::", "<std::", "<core::"];
const RUNTIME_FUNCTIONS: [&str; 6] = ["abort", "raise", "gsignal", "pthread_kill", "rust_panic", "rust_begin_unwind"];

/// An unexpected exit of a node or a sidecar.
struct Exit {
    /// `None` for a sidecar.
    node: Option<Host>,
    time: Time,
    description: String,
    signature: String,
    backtrace: Vec<StackFrame>,
}

impl Exit {
    fn backtrace_lines(&self) -> impl Iterator<Item = String> {
        let title = format!("Backtrace of the crash at {}:", text::span(self.time.duration()));
        let frames =
            self.backtrace.iter().enumerate().map(|(at, frame)| format!("#{at} {}", printable(&frame.to_string())));
        (!self.backtrace.is_empty()).then_some(title).into_iter().chain(frames)
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (at {})", self.description, text::span(self.time.duration()))
    }
}

/// The unexpected exits in order.
fn exits(run: &Run<'_>) -> Vec<Exit> {
    let nodes: Vec<_> = run.faults.iter().filter(|fault| fault.kind == EXIT).collect();
    let details = if nodes.is_empty() { Vec::new() } else { FaultDetails::all(run.events) };
    let nodes = nodes.into_iter().map(|fault| {
        let backtrace = exit_of(&details, fault).map(|exit| exit.backtrace.clone()).unwrap_or_default();
        let place = own_functions(&backtrace).next().map(|function| format!("Crash in {function}: "));
        let description = place.unwrap_or_default() + &fault.what;
        let node = fault.hosts.first().cloned();
        let time = fault.start.unwrap_or_default();
        Exit { node, time, description, signature: signature(&details, fault), backtrace }
    });
    let sidecars = run.events.iter().filter_map(|event| match &event.kind {
        EventKind::Fact(fact) => {
            let exit = SidecarExit::from_fact(fact).filter(|exit| !exit.expected)?;
            let node = &exit.node;
            let name = &exit.name;
            let sentence = describe(&exit);
            let description = format!("{sentence}; see nodes/{node}/{name}.log");
            Some(Exit {
                node: None,
                time: event.time,
                description,
                signature: text::without_numbers(&sentence),
                backtrace: Vec::new(),
            })
        }
        _ => None,
    });
    let mut exits: Vec<_> = nodes.chain(sidecars).collect();
    exits.sort_by_key(|exit| exit.time);
    exits
}

fn exit_of<'a>(details: &'a [FaultDetails], fault: &FaultSpan) -> Option<&'a NodeExit> {
    details.iter().find(|one| one.fault == fault.fault)?.exit.as_ref()
}

/// The functions of a backtrace that belong to the program, and not to its language's runtime.
fn own_functions(backtrace: &[StackFrame]) -> impl Iterator<Item = String> {
    let is_own = |frame: &&StackFrame| {
        !RUNTIME_LIBRARIES.iter().any(|library| frame.binary.starts_with(library))
            && !RUNTIME_PREFIXES.iter().any(|prefix| frame.function.starts_with(prefix))
            && !RUNTIME_FUNCTIONS.contains(&frame.function.as_str())
    };
    backtrace.iter().filter(is_own).map(|frame| printable(&frame.function))
}

/// The way in which a fault's node ended, the error that it logged last, and its top frames. Repros store this text.
pub(crate) fn signature(details: &[FaultDetails], fault: &FaultSpan) -> String {
    let Some(NodeExit { ending, last_error, backtrace, .. }) = exit_of(details, fault) else { return String::new() };
    let ending = match ending {
        Ending::Exited(status) => ExitStatus::from_raw(*status).to_string().replace([':', '(', ')'], ""),
        Ending::Failed(message) => text::without_numbers(message),
        other => text::without_numbers(&format!("unexpectedly {}", NodeExit::from(other.clone()))),
    };
    let error = last_error.as_ref().map(|error| format!(": {}", text::without_numbers(error))).unwrap_or_default();
    let functions: Vec<String> = own_functions(backtrace).take(SIGNATURE_FRAMES).collect();
    let separator = if functions.is_empty() { "" } else { StackFrame::SIGNATURE_SEPARATOR };
    format!("{ending}{error}{separator}{}", functions.join(" < "))
}

/// An unexpected exit of a node, with the part of the log that its process wrote.
#[derive(Debug)]
pub(crate) struct LoggedCrash {
    pub(crate) node: Host,
    /// Empty if the history does not record it.
    pub(crate) log: Range<u64>,
    pub(crate) signature: String,
}

/// The unexpected exits of nodes, in order.
pub(crate) fn logged(run: &Run<'_>) -> Vec<LoggedCrash> {
    let details = FaultDetails::all(run.events);
    let logs = CrashLog::all(run.events);
    let mut crashes = Vec::new();
    for fault in run.faults.iter().filter(|fault| fault.kind == EXIT) {
        let log = logs.iter().find(|(_, one)| one.fault == fault.fault).map_or(0..0, |(_, one)| one.log.clone());
        let node = fault.hosts.first().cloned().unwrap_or_default();
        crashes.push(LoggedCrash { node, log, signature: signature(&details, fault) });
    }
    crashes
}

/// The signature of a crash that a node kept repeating after all faults were healed, until the end of the run.
pub fn repeating(run: &Run<'_>) -> Option<String> {
    let healed = run.phase_start(Phase::Recovery)?;
    let mut exits = exits(run);
    let last = exits.pop()?;
    let has_recurred = exits.iter().any(|earlier| earlier.signature == last.signature);
    let has_ended = last.node.is_some_and(|node| crash_loops::has_ended(run, &node));
    (last.time >= healed && has_recurred && !has_ended).then_some(last.signature)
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
        NAME
    }

    fn about(&self) -> &'static str {
        "no node or sidecar exited unexpectedly: any operations"
    }

    fn reads(&self) -> Reads {
        Reads::OtherEvents
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let exits = exits(run);
        // An exit without details has no signature of its own.
        let mut seen = BTreeSet::new();
        let (distinct, repeated): (Vec<&Exit>, Vec<&Exit>) = exits
            .iter()
            .partition(|exit| seen.insert(&exit.signature) && (seen.len() == 1 || !exit.signature.is_empty()));
        let main = run.phase_start(Phase::Main);
        let had_started = || {
            run.events
                .iter()
                .any(|event| matches!(&event.kind, EventKind::Fact(fact) if fact.what == EXIT_IN_SELF_TEST))
        };
        // A cluster that serves in the end is set up correctly, so an earlier fault is the cause of the exit.
        let follows_fault = |at: Time| {
            let mut injected = run.faults.iter().filter(|fault| fault.is_injected() && fault.kind != EXIT);
            run.phase_start(Phase::Final).is_some() && injected.any(|fault| fault.start.is_some_and(|start| start < at))
        };
        let during_start_up =
            |at: Time| !run.foreign && main.is_none_or(|main| at < main && !had_started() && !follows_fault(at));
        let mut report = match exits.as_slice() {
            [] => Report::valid(self.name(), "No node exited unexpectedly."),
            // A program that does not start is a fault of the scenario or the machine.
            [first, ..] if exits.iter().all(|exit| during_start_up(exit.time)) => {
                Report::unknown(self.name(), Class::Infrastructure, format!("Start-up failed: {first}."))
            }
            [only] => Report::invalid(self.name(), only.to_string()),
            [first, ..] => {
                Report::invalid(self.name(), format!("{} unexpected exits; the first: {first}", exits.len()))
            }
        };
        let nodes = run.header.as_ref().map_or(0, |header| header.nodes.len());
        report.cover("nodes watched", nodes, nodes);
        report.set_metric("ends", exits.len() as f64);
        // The first lines are parallel to the other signatures.
        let listed = distinct.iter().chain(repeated.iter().take(MAX_REPEATED_EXITS));
        report.explanation = listed.skip(1).map(ToString::to_string).collect();
        if repeated.len() > MAX_REPEATED_EXITS {
            report.explanation.push(format!("… and {} more of the same.", repeated.len() - MAX_REPEATED_EXITS));
        }
        report.explanation.extend(distinct.iter().flat_map(|exit| exit.backtrace_lines()));
        for sentence in excused_exits::sentences(run.events) {
            report.caveats.push(sentence);
        }
        let signatures = distinct.iter().map(|exit| exit.signature.clone()).collect();
        report.with_signatures(signatures).at(exits.first().map(|first| first.time))
    }
}
