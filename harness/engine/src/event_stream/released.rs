//! Reads the text of a trace, which is all that earlier releases stored of a simulated run's events.

use std::collections::VecDeque;
use std::io::{BufRead, BufReader, Read};

use duress_core::history::Time;
use duress_program_sim_api::TRACE_FILE;
use duress_stream::{Detail, EventStream, Message, Payload, Recording, StreamEvent, file};

use crate::RunDir;

/// Releases wrote at most 256 MiB of messages and log lines.
const MAX_BYTES: u64 = 512 << 20;

/// The messages and log lines of a run's trace, if it has one.
pub(super) fn read_trace(directory: &RunDir) -> Option<EventStream> {
    let trace = BufReader::new(directory.open_file(TRACE_FILE)?.take(MAX_BYTES));
    let (mut events, mut complete_from) = (VecDeque::new(), Time(0));
    for line in trace.lines().map_while(Result::ok) {
        events.extend(parse(&line));
        if events.len() > file::MAX_EVENTS {
            events.pop_front();
            complete_from = events[0].time.unwrap_or_default();
        }
    }
    Some(EventStream::new(events.into(), Recording::Messages, complete_from))
}

/// Parses a line such as `1.500000s  n1:40000 -> n2:6379 tcp PING` or `1.500000s  n1 | ready`.
fn parse(line: &str) -> Option<StreamEvent> {
    let (seconds, rest) = line.trim_start().split_once("s  ")?;
    let (time, (source, rest)) = (Some(Time((seconds.parse::<f64>().ok()? * 1e9) as u64)), rest.split_once(' ')?);
    if let Some(text) = rest.strip_prefix("| ") {
        let (node, sidecar) = source.split_once('/').map_or((source, None), |(node, name)| (node, Some(name.into())));
        return Some(StreamEvent { time, host: node.into(), detail: Detail::Log { sidecar, text: text.into() } });
    }
    let ["->", destination, protocol, contents] = rest.splitn(4, ' ').collect::<Vec<_>>()[..] else { return None };
    let ((from, from_port), (to, to_port)) = (source.split_once(':')?, destination.split_once(':')?);
    let data = contents.strip_prefix("dropped ").unwrap_or(contents);
    let flag = [Payload::Connect, Payload::Close, Payload::Reset].into_iter().find(|flag| flag.text() == data);
    let message = Message {
        to: to.into(),
        ports: (from_port.parse().ok()?, to_port.parse().ok()?),
        protocol: protocol.into(),
        is_dropped: data.len() < contents.len(),
        transit_ns: 0,
        payload: flag.unwrap_or_else(|| Payload::Data(data.into())),
    };
    Some(StreamEvent { time, host: from.into(), detail: Detail::Message(message) })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_line_of_a_released_trace_is_rendered_as_it_was() {
        for text in ["n1:40000 -> n2:6379 tcp dropped PING a", "n2:80 -> c1:9 tcp [FIN]", "n1/sentinel | +sdown master"]
        {
            assert_eq!(super::parse(&format!("  1.500000s  {text}")).unwrap().to_string(), text);
        }
        assert_eq!(super::parse("  1.500000s  process 1 invokes add 3"), None);
    }
}
