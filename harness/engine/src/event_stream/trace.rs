//! The events of a run that has only the text of its trace.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read};

use duress_core::history::Time;
use duress_core::migration;
use duress_program_sim_api::TRACE_FILE;
use duress_stream::{EventStream, Recording, StreamEvent, file};

use crate::RunDir;

/// The messages and log lines of a run's trace, if it has one.
pub(super) fn read(directory: &RunDir) -> Option<EventStream> {
    let trace = BufReader::new(directory.open_file(TRACE_FILE)?.take(migration::trace::MAX_BYTES));
    let mut events = VecDeque::new();
    let mut complete_from = Time(0);
    for line in trace.lines().map_while(Result::ok) {
        events.extend(parse(&line));
        if events.len() > file::MAX_EVENTS {
            events.pop_front();
            complete_from = events[0].time.unwrap_or_default();
        }
    }
    Some(EventStream::new(events.into(), Recording::Messages, complete_from))
}

fn parse(line: &str) -> Option<StreamEvent> {
    serde_json::from_value(migration::trace::event(line)?).ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_line_of_an_old_trace_is_rendered_as_it_was() {
        for text in ["n1:40000 -> n2:6379 tcp dropped PING a", "n2:80 -> c1:9 tcp [FIN]", "n1/sentinel | +sdown master"]
        {
            assert_eq!(super::parse(&format!("  1.500000s  {text}")).unwrap().to_string(), text);
        }
        assert_eq!(super::parse("  1.500000s  process 1 invokes add 3"), None);
    }
}
