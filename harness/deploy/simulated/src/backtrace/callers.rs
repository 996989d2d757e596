//! Finds the functions that have led a thread to its current call, and the addresses of functions.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::fault_details::StackFrame;
use duress_linux::procfs;
use duress_supervisor::{Context, Host, Pid, Tid};

use super::binary::has_name;
use super::generated;
use super::names::{has_runtime_prefix, source_name};
use super::runtimes::go::{self, Goroutine};
use super::runtimes::java::Jvms;
use super::runtimes::python;
use super::unwind::Unwinder;
use crate::place::Place;

/// The starts of the names of the libraries through which C, C++ and Rust programs reach a file.
const RUNTIME_LIBRARIES: [&str; 4] = ["libc.so", "libc-", "libpthread", "libstdc++"];
const GO_SCHEDULER: [&str; 2] = ["runtime.schedule", "runtime.mcall"];
/// The executables whose frames say nothing about the program that they run.
const INTERPRETERS: [&str; 11] =
    ["bash", "beam.smp", "busybox", "dash", "java", "node", "nodejs", "perl", "php", "python", "ruby"];

/// The unwinding tables and JVM layouts of each host. Two containers can have different programs at the same path.
#[derive(Default)]
pub(crate) struct Callers {
    unwinders: BTreeMap<Host, Unwinder>,
    jvms: BTreeMap<Host, Jvms>,
}

impl Callers {
    pub(super) fn unwinder(&mut self, cx: &Context, tid: Tid) -> &mut Unwinder {
        self.unwinders.entry(cx.host(tid)).or_insert_with(Unwinder::with_frame_pointers)
    }

    fn stack(&mut self, cx: &Context, tid: Tid) -> Vec<StackFrame> {
        self.unwinder(cx, tid).stack(cx, tid, &BTreeSet::new())
    }

    /// The addresses of a place or of the functions with this name, in the process of a thread.
    pub(crate) fn entries(&mut self, cx: &Context, tid: Tid, function: &str) -> BTreeSet<u64> {
        let Some(place) = Place::parse(function).filter(|place| place.file == generated::FILE) else {
            return self.unwinder(cx, tid).entries(tid, function);
        };
        let is_here = generated::place(cx, tid, place.offset) == Some(place);
        BTreeSet::from_iter((is_here && generated::is_stable(&procfs::mappings(tid))).then_some(place.offset))
    }

    /// Whether a stopped thread has this function on its stack.
    pub(crate) fn contain(&mut self, cx: &Context, tid: Tid, function: &str) -> bool {
        self.stack(cx, tid).iter().any(|frame| has_name(source_name(&frame.function), function))
    }

    /// The innermost frames of the program's own code that have names.
    pub(crate) fn own_frames(&mut self, cx: &Context, tid: Tid, count: usize) -> Vec<StackFrame> {
        let mut frames;
        if runs_interpreter(tid) {
            frames = self.interpreted_frames(cx, tid).unwrap_or_default();
        } else {
            frames = self.stack(cx, tid);
            // Beyond Go's scheduler, the frame pointers lead to a goroutine that the thread has left.
            if let Some(scheduler) = frames.iter().position(|frame| GO_SCHEDULER.contains(&frame.function.as_str())) {
                frames.truncate(scheduler);
            }
            frames.retain(|frame| !is_runtime(frame) && !is_unnamed(frame));
        }
        frames.truncate(count);
        frames
    }

    /// `None` for other interpreters than those of Python and Java.
    fn interpreted_frames(&mut self, cx: &Context, tid: Tid) -> Option<Vec<StackFrame>> {
        let unwinder = self.unwinders.entry(cx.host(tid)).or_insert_with(Unwinder::with_frame_pointers);
        let jvms = self.jvms.entry(cx.host(tid)).or_default();
        python::own_frames(unwinder, cx, tid).or_else(|| jvms.own_frames(unwinder, cx, tid))
    }

    /// The goroutines of a process that wait for other goroutines.
    pub(crate) fn blocked_goroutines(&mut self, cx: &Context, pid: Pid) -> Vec<Goroutine> {
        if runs_interpreter(pid) { Vec::new() } else { go::blocked(self.unwinder(cx, pid), cx, pid) }
    }

    /// The innermost function of the program's own code, if it has a name.
    pub(crate) fn innermost(&mut self, cx: &Context, tid: Tid) -> Option<String> {
        let frame = self.stack(cx, tid).into_iter().find(|frame| !is_runtime(frame))?;
        if is_unnamed(&frame) { None } else { Some(source_name(&frame.function).into()) }
    }
}

/// Whether the executable of a thread is an interpreter, with or without its version in its name.
pub(super) fn runs_interpreter(tid: Tid) -> bool {
    let executable = std::fs::read_link(format!("/proc/{tid}/exe")).unwrap_or_default();
    let name = executable.file_name().unwrap_or_default().to_string_lossy();
    INTERPRETERS.contains(&name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.'))
}

fn is_unnamed(frame: &StackFrame) -> bool {
    frame.function.starts_with(&format!("{}+0x", frame.binary))
}

fn is_runtime(frame: &StackFrame) -> bool {
    RUNTIME_LIBRARIES.iter().any(|library| frame.binary.starts_with(library)) || has_runtime_prefix(&frame.function)
}
