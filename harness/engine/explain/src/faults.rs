//! Shows the faults before a violation, the place in the program at which each has struck, and a node's own crash.

use duress_checker_api::{FaultSpan, RunView};
use duress_core::history::fault_details::{FaultDetails, UndoneChange};
use duress_core::history::{Host, Stage, Time, kills};
use duress_stream::{Detail, EventStream, FileCall, FileChange, ThreadState};

use crate::selection::Selection;

const MAX_FAULTS: usize = 3;
/// The history records a kill within this time, in nanoseconds. A power loss of several nodes takes longest.
const KILL_DELAY_NS: u64 = 20_000_000;
/// An earlier call has nothing to do with a crash, or with a kill that finds no thread in a call on a file.
const RECENT_CALL_NS: u64 = 20_000_000;
/// The kinds of faults that the harness records and does not inject.
const UNSCHEDULED: [&str; 3] = ["exit", "halt", "fence"];
/// The kinds of faults whose names say that they kill, unlike `failover` or `new-address`.
const OBVIOUS_KILLS: [&str; 5] = ["kill", "crash-loop", "power-loss", "shutdown", "recreate"];
/// The errors of a disk, unlike those that programs expect, such as `ENOENT`.
const DISK_ERRORS: [&str; 4] = ["EIO", "ENOSPC", "EROFS", "EDQUOT"];

/// The first injected faults that were active between `start` and `end`, or else the last ones before `end`.
pub(crate) fn relevant<'r>(run: &'r RunView<'_>, start: Option<Time>, end: Time) -> Vec<&'r FaultSpan> {
    let mut earlier: Vec<&FaultSpan> = run.faults.iter().filter(|fault| fault.overlaps(Time(0), end)).collect();
    earlier.retain(|fault| !UNSCHEDULED.contains(&fault.kind.as_str()));
    earlier.sort_by_key(|fault| fault.start);
    if let Some(start) = start {
        let during: Vec<&FaultSpan> =
            earlier.iter().copied().filter(|fault| fault.overlaps(start, end)).take(MAX_FAULTS).collect();
        if !during.is_empty() {
            return during;
        }
    }
    earlier.split_off(earlier.len().saturating_sub(MAX_FAULTS))
}

fn position_of(selection: &Selection<'_>, fault: &FaultSpan, wanted: Stage) -> Option<usize> {
    let time = if wanted == Stage::Start { fault.start? } else { fault.end? };
    let found = selection.between(time, time).find(|(_, event)| {
        matches!(&event.detail, Detail::Fault { number, stage, .. } if *number == fault.fault && *stage == wanted)
    });
    Some(found?.0)
}

/// Adds the starts of the faults, and the details of one that kills.
pub(crate) fn add_starts(selection: &mut Selection<'_>, run: &RunView<'_>, faults: &[&FaultSpan]) {
    for fault in faults {
        if let Some(position) = position_of(selection, fault, Stage::Start) {
            selection.add(position);
        }
    }
    let killing: Vec<&FaultSpan> = faults.iter().copied().filter(|fault| kills(&fault.kind)).collect();
    let stream = selection.stream;
    let aimed = killing.iter().find(|fault| interrupted_call(stream, fault).is_some());
    if let Some(fault) = aimed.or(killing.first()) {
        add_place(selection, fault);
    }
    for fault in killing {
        add_losses(selection, run, fault);
    }
}

pub(crate) fn add_ends(selection: &mut Selection<'_>, faults: &[&FaultSpan]) {
    for fault in faults.iter().filter(|fault| fault.end <= Some(selection.end)).collect::<Vec<_>>() {
        if let Some(position) = position_of(selection, fault, Stage::End) {
            selection.add(position);
        }
    }
}

/// The position of a thread that a kill has found in a call on a file, or else of one that was running.
fn struck_thread(stream: &EventStream, fault: &FaultSpan, is_wanted: fn(&ThreadState) -> bool) -> Option<usize> {
    let start = fault.start?;
    let mut positions =
        stream.between(Time(start.0.saturating_sub(KILL_DELAY_NS)), Time(start.0.saturating_add(KILL_DELAY_NS)));
    positions.find(|position| {
        let event = &stream.events()[*position];
        fault.hosts.contains(&event.host) && matches!(&event.detail, Detail::Thread(thread) if is_wanted(&thread.state))
    })
}

fn interrupted_call(stream: &EventStream, fault: &FaultSpan) -> Option<usize> {
    struck_thread(stream, fault, |state| matches!(state, ThreadState::Changing(_)))
}

/// The position and the number of a host's last call on a file before the event at `before`.
fn last_call<'s>(stream: &'s EventStream, host: &Host, before: usize) -> Option<(usize, u64, &'s FileCall)> {
    for (position, event) in stream.events()[..before].iter().enumerate().rev() {
        if let Detail::Disk { number, call, .. } = &event.detail
            && event.host == *host
        {
            return Some((position, *number, call));
        }
    }
    None
}

/// The number of calls on files that a host had completed when a fault killed it, and the last of them.
pub fn calls_before_fault<'s>(stream: &'s EventStream, fault: &FaultSpan, host: &Host) -> Option<(u64, &'s FileCall)> {
    let own = FaultSpan { hosts: vec![host.clone()], ..fault.clone() };
    let killed = struck_thread(stream, &own, |state| !matches!(state, ThreadState::Preempted { .. }))?;
    let (_, number, call) = last_call(stream, host, killed)?;
    Some((number, call))
}

/// Adds the thread that a kill has interrupted, the call on a file before that, and the node's last log line.
fn add_place(selection: &mut Selection<'_>, fault: &FaultSpan) {
    let stream = selection.stream;
    let events = selection.stream.events();
    let thread = interrupted_call(stream, fault)
        .or_else(|| struck_thread(stream, fault, |state| *state == ThreadState::Running));
    let Some(struck) = thread.or_else(|| position_of(selection, fault, Stage::Start)) else { return };
    let Some(host) = (if thread.is_some() { Some(&events[struck].host) } else { fault.hosts.first() }) else { return };
    let recent = events[struck].time.map(|time| Time(time.0.saturating_sub(RECENT_CALL_NS)));

    if let Detail::Thread(snapshot) = &events[struck].detail {
        selection.add(struck);
        selection.add_stack(struck, &snapshot.stack);
    }
    if let Some((position, ..)) = last_call(stream, host, struck)
        && events[position].time >= recent
    {
        selection.add(position);
    }
    add_last_line(selection, host, struck);
    if !OBVIOUS_KILLS.contains(&fault.kind.as_str()) {
        add_first_exit(selection, fault, host);
    }
}

/// Adds the first process of a host that fails or is killed during a fault.
fn add_first_exit(selection: &mut Selection<'_>, fault: &FaultSpan, host: &Host) {
    let Some(start) = fault.start else { return };
    let during = selection.between(Time(start.0.saturating_sub(KILL_DELAY_NS)), fault.end.unwrap_or(selection.end));
    for (position, event) in during {
        if event.host == *host && matches!(event.detail, Detail::Exit { status, .. } if status != 0) {
            return selection.add(position);
        }
    }
}

/// Adds a host's last log line, if that comes shortly before the event at `before`.
fn add_last_line(selection: &mut Selection<'_>, host: &Host, before: usize) {
    let recent = selection.stream.events()[before].time.map(|time| Time(time.0.saturating_sub(RECENT_CALL_NS)));
    for (position, event) in selection.at(0..before).rev() {
        if event.time < recent {
            return;
        }
        if event.host == *host && matches!(event.detail, Detail::Log { .. }) {
            return selection.add(position);
        }
    }
}

/// The changes that a power loss has undone.
pub(crate) fn undone_by(run: &RunView<'_>, fault: &FaultSpan) -> Vec<UndoneChange> {
    let own = FaultDetails::all(run.events).into_iter().filter(|details| details.fault == fault.fault);
    own.flat_map(|details| details.undone).collect()
}

/// Adds the changes that a power loss has undone, and the last rename to one of their paths.
fn add_losses(selection: &mut Selection<'_>, run: &RunView<'_>, fault: &FaultSpan) {
    let Some(start) = position_of(selection, fault, Stage::Start) else { return };
    let undone = undone_by(run, fault);
    if undone.is_empty() {
        // Earlier releases list the changes only at the start of the evidence.
        if let Some(evidence) = fault.evidence.iter().find(|evidence| evidence.measured.contains_key("paths_lost")) {
            selection.add_note(start, &evidence.what);
        }
        return;
    }
    let list: Vec<String> = undone.iter().map(|change| format!("{}: {}", change.host, change.description)).collect();
    selection.add_note(start, &format!("lost unsynced changes: {}", list.join(", ")));
    for (position, event) in selection.at(0..start).rev() {
        if let Detail::Disk { call: FileCall { change: FileChange::Rename(target), .. }, error: None, .. } =
            &event.detail
            && undone.iter().any(|change| change.host == event.host && change.path == target)
        {
            return selection.add(position);
        }
    }
}

/// Adds the last unscheduled exit before the violation, with its stack, its last log line and its last failed call.
pub(crate) fn add_crash(selection: &mut Selection<'_>, run: &RunView<'_>) {
    let Some(exit) = last_exit(run, selection.end) else { return };
    let Some(position) = position_of(selection, exit, Stage::Start) else { return };
    selection.add(position);
    let details = FaultDetails::all(run.events).into_iter().find(|details| details.fault == exit.fault);
    if let Some(mut frames) = details.and_then(|details| details.exit).map(|exit| exit.backtrace) {
        // The first frames are usually those of `abort` in the C library, which has no line numbers.
        if let Some(first) = frames.iter().position(|frame| frame.source.is_some()) {
            frames.drain(..first);
        }
        selection.add_stack(position, &frames);
    }
    if let (Some(host), Some(time)) = (exit.hosts.first(), exit.start) {
        add_last_line(selection, host, position);
        add_failed_call(selection, host, time);
    }
}

/// Adds a host's last failed call shortly before its crash. If that missed a file, also adds the call that took it away.
fn add_failed_call(selection: &mut Selection<'_>, host: &Host, crashed: Time) {
    let mut failed = None;
    for (position, event) in selection.between(Time(crashed.0.saturating_sub(RECENT_CALL_NS)), crashed) {
        if let Detail::Disk { call, error: Some(error), .. } = &event.detail
            && event.host == *host
        {
            failed = Some((position, call, error));
        }
    }
    let Some((failure, failed_call, error)) = failed else { return };
    selection.add(failure);
    if error != "ENOENT" {
        return;
    }
    for (position, event) in selection.at(0..failure).rev() {
        if let Detail::Disk { call, error: None, .. } = &event.detail
            && event.host == *host
            && call.path == failed_call.path
            && matches!(call.change, FileChange::Rename(_) | FileChange::Remove)
        {
            return selection.add(position);
        }
    }
}

pub(crate) fn last_exit<'r>(run: &'r RunView<'_>, end: Time) -> Option<&'r FaultSpan> {
    let exits = run.faults.iter().filter(|fault| fault.kind == "exit" && fault.start.is_some_and(|start| start <= end));
    exits.max_by_key(|fault| fault.start)
}

/// Adds the first call on a file that a disk has failed, from `start` on.
pub(crate) fn add_disk_error(selection: &mut Selection<'_>, start: Time) {
    let found = selection.between(start, selection.end).find(|(_, event)| {
        matches!(&event.detail, Detail::Disk { error: Some(error), .. } if DISK_ERRORS.contains(&error.as_str()))
    });
    if let Some((position, _)) = found {
        selection.add(position);
    }
}
