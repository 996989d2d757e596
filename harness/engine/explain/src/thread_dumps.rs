//! Finds the blocked threads in the stacks that the JVM, Go or Python has printed for a hung program.

use duress_core::history::Time;
use duress_stream::{Detail, EventStream};

use crate::selection::Selection;

const MAX_THREADS: usize = 3;
/// The states of a goroutine that waits for another.
const GO_STATES: [&str; 4] = ["[chan ", "[select", "[semacquire", "[sync."];
/// The starts of the functions through which a goroutine blocks, or through which tests are started.
const GO_RUNTIME: [&str; 6] = ["runtime.", "sync.", "internal/", "testing.", "created by ", "main.main("];
/// The files through which a thread of Python blocks.
const PYTHON_RUNTIME: [&str; 3] = ["/threading.py\"", "/queue.py\"", "/concurrent/futures/"];

/// The part of a dump that is being read. Each position is that of the line that names a thread.
#[derive(Clone, Copy, Default)]
enum Part {
    #[default]
    Other,
    /// The JVM's list of deadlocked threads. It has a position until that thread's first frame.
    Java(Option<usize>),
    /// The frames of a goroutine, and whether the latest function was the program's.
    Go(usize, bool),
    Python(usize),
}

impl Part {
    /// Reads a line. If it is the place at which a thread waits, returns the position of that thread.
    fn read(&mut self, position: usize, line: &str) -> Option<usize> {
        if line.starts_with("Java stack information for the threads") {
            *self = Part::Java(None);
        } else if line.starts_with("goroutine ") {
            let is_blocked = GO_STATES.iter().any(|state| line.contains(state));
            *self = if is_blocked { Part::Go(position, false) } else { Part::Other };
        } else if line.ends_with("(most recent call first):") {
            *self = Part::Python(position);
        } else {
            return self.read_frame(position, line);
        }
        None
    }

    fn read_frame(&mut self, position: usize, line: &str) -> Option<usize> {
        match *self {
            Part::Java(_) if line.starts_with("Found ") => *self = Part::Other,
            Part::Java(_) if line.starts_with('"') => *self = Part::Java(Some(position)),
            Part::Java(thread) if line.starts_with("at ") && !line.contains("(java.base") => {
                *self = Part::Java(None);
                return thread;
            }
            Part::Go(thread, true) => {
                *self = Part::Other;
                return Some(thread);
            }
            Part::Go(thread, false) if !line.contains(".go:") && !line.contains(".s:") => {
                *self = Part::Go(thread, !GO_RUNTIME.iter().any(|prefix| line.starts_with(prefix)));
            }
            Part::Python(thread)
                if line.starts_with("File ") && !PYTHON_RUNTIME.iter().any(|file| line.contains(file)) =>
            {
                *self = Part::Other;
                return Some(thread);
            }
            _ => {}
        }
        None
    }
}

/// The last time before a JVM printed its threads. Apart from the blocked threads, that dump explains nothing.
pub(crate) fn time_before_dump(stream: &EventStream) -> Option<Time> {
    // A line with the date precedes the heading.
    const DATE_LINE_NS: u64 = 1_000_000;
    for event in stream.events() {
        if matches!(&event.detail, Detail::Log { text, .. } if text.starts_with("Full thread dump ")) {
            return Some(Time(event.time?.0.saturating_sub(DATE_LINE_NS)));
        }
    }
    None
}

/// Adds the last blocked threads, each with the line at which it waits. The first ones usually only wait for those. Returns
/// whether there were any.
pub(crate) fn add(selection: &mut Selection<'_>) -> bool {
    let mut part = Part::default();
    let mut threads = Vec::new();
    for (position, event) in selection.at(0..selection.stream.events().len()) {
        let (Detail::Log { text, .. } | Detail::TestOutput { text, .. }) = &event.detail else { continue };
        let line = text.trim_start().trim_start_matches("\\t");
        let Some(thread) = part.read(position, line) else { continue };
        let place = line.split(" +0x").next().unwrap_or(line);
        // The JVM lists only the threads of a deadlock. Elsewhere, many threads of a pool wait at the same line.
        if matches!(part, Part::Java(_)) || threads.iter().all(|(_, known)| *known != place) {
            threads.push((thread, place));
        }
    }
    for &(thread, place) in &threads[threads.len().saturating_sub(MAX_THREADS)..] {
        selection.add(thread);
        selection.add_note(thread, place);
    }
    !threads.is_empty()
}
