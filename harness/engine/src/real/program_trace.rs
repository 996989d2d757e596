//! Merges the history of a simulated program into the supervisor's trace of messages and log lines.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Write};

use duress_core::history::{Time, jsonl};
use duress_hunt::counterexample::describe_event;
use duress_program_sim_api::{RAW_TRACE_FILE, TRACE_FILE, trace_text};

use crate::RunDir;

/// Longer descriptions are cut. The result of a read can hold every element of a set.
const MAX_EVENT_BYTES: usize = 400;

/// Replaces the [`RAW_TRACE_FILE`] of a run, if there is one, with a [`TRACE_FILE`].
pub(crate) fn merge(directory: &RunDir) -> io::Result<()> {
    let (raw, history) = (directory.path().join(RAW_TRACE_FILE), directory.history());
    if !raw.exists() || !history.exists() {
        return Ok(());
    }
    let history = jsonl::read(BufReader::new(File::open(history)?)).map_err(io::Error::other)?;
    let mask = directory.mask();
    let one_line = |text: &str| trace_text(mask.text(text).0.as_bytes(), MAX_EVENT_BYTES);
    let events = history.events.iter().filter_map(|event| Some((event.time, one_line(&describe_event(event)?))));
    let mut events = events.peekable();
    let mut trace = BufWriter::new(File::create(directory.path().join(TRACE_FILE))?);
    let mut write = |time: Time, text: &str| writeln!(trace, "{:>10.6}s  {text}", time.seconds());
    for line in BufReader::new(File::open(&raw)?).lines() {
        let line = line?;
        let parsed = line.split_once(' ').and_then(|(time, text)| Some((Time(time.parse().ok()?), text)));
        let (time, text) = parsed.ok_or_else(|| io::Error::other(format!("a line of {RAW_TRACE_FILE} has no time")))?;
        while let Some((time, text)) = events.next_if(|(at, _)| *at <= time) {
            write(time, &text)?;
        }
        write(time, text)?;
    }
    events.try_for_each(|(time, text)| write(time, &text))?;
    trace.flush()?;
    fs::remove_file(raw)
}
