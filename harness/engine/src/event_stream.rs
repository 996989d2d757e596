//! Assembles the stream of a stored run's events from its history, its logs and the simulator's record.

#[cfg(feature = "run")]
mod arrivals;
mod history;
mod logs;
mod test_output;
mod trace;

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Write};

use duress_core::history::Time;
use duress_core::history::packed::PackedRun;
use duress_program_sim_api::TRACE_FILE;
use duress_secrets::Mask;
use duress_stream::{EventStream, Recording, file};

#[cfg(feature = "run")]
pub(crate) use self::arrivals::stamp_logs_during;
pub use self::test_output::failed_test_logs;
use crate::{RunDir, files};

/// The [`FaultWindow`](duress_stream::FaultWindow) of a finding's run, as JSON.
pub(crate) const WINDOW_FILE: &str = "window.json";

/// Loads the events of a run. It keeps the last `limit` events of the history, and as many lines of each log.
pub fn load(directory: &RunDir, run: &PackedRun, mask: &Mask, limit: usize) -> EventStream {
    let (mut events, history_from) = history::events(run, mask, limit);
    let recorded = recorded(directory).or_else(|| trace::read(directory));
    let recorded = recorded.unwrap_or_else(|| {
        let (lines, complete_from) = logs::events(directory, run, mask, limit);
        EventStream::new(lines, Recording::Logs, complete_from)
    });
    let recording = recorded.recording;
    let complete_from = recorded.complete_from.max(history_from);
    events.extend(recorded.into_events());
    events.extend(test_output::events(directory, run, mask));
    let mut stream = EventStream::new(events, recording, complete_from);
    stream.window = files::read_json(&directory.path().join(WINDOW_FILE));
    stream
}

/// The simulator's events, if it has recorded them.
pub(crate) fn recorded(directory: &RunDir) -> Option<EventStream> {
    file::read(BufReader::new(directory.open_file(file::NAME)?))
}

/// Gives a run the events that its exact repetition has recorded. Without them, reports use the logs.
#[cfg(feature = "run")]
pub(crate) fn take_over(repetition: &RunDir, directory: &RunDir) {
    let _ = std::fs::rename(repetition.path().join(file::NAME), directory.path().join(file::NAME));
}

/// Writes a stream as a run's [`TRACE_FILE`].
pub fn write_trace(stream: &EventStream, directory: &RunDir) -> io::Result<()> {
    let mut trace = BufWriter::new(File::create(directory.path().join(TRACE_FILE))?);
    if stream.complete_from > Time(0) {
        let zero = Time(0);
        let start = stream.complete_from;
        writeln!(
            trace,
            "{:>10.6}s  The trace has reached its limit. Events before {start} are missing.",
            zero.seconds()
        )?;
    }
    for event in stream.events() {
        writeln!(trace, "{:>10.6}s  {event}", event.time.unwrap_or_default().seconds())?;
    }
    trace.flush()
}
