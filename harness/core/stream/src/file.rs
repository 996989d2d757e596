//! The file with the simulator's events: JSON Lines, of which the first is a header.

use std::io::{self, BufRead, Write};

use duress_core::history::Time;
use serde::{Deserialize, Serialize};

use crate::event::StreamEvent;
use crate::stream::{EventStream, Recording};

/// The name of the file in a run directory.
pub const NAME: &str = "events.jsonl";
/// The limit on the number of events. The simulator keeps the latest ones.
pub const MAX_EVENTS: usize = 500_000;
/// The limit on the size of a file that is read.
const MAX_BYTES: u64 = 1 << 30;
const FORMAT: u32 = 1;

#[derive(Deserialize, Serialize)]
struct Header {
    format: u32,
    complete_from: Time,
}

/// Writes a stream without its window.
pub fn write(stream: &EventStream, mut to: impl Write) -> io::Result<()> {
    serde_json::to_writer(&mut to, &Header { format: FORMAT, complete_from: stream.complete_from })?;
    for event in stream.events() {
        to.write_all(b"\n")?;
        serde_json::to_writer(&mut to, event)?;
    }
    to.write_all(b"\n")?;
    to.flush()
}

/// Reads a stream. `None` if the file is damaged or has another format, because a gap would suggest that nothing happened.
pub fn read(from: impl BufRead) -> Option<EventStream> {
    let mut lines = from.take(MAX_BYTES).lines();
    let header: Header = serde_json::from_str(&lines.next()?.ok()?).ok()?;
    if header.format != FORMAT {
        return None;
    }
    let mut events: Vec<StreamEvent> = Vec::new();
    for line in lines {
        if events.len() == MAX_EVENTS {
            return None;
        }
        events.push(serde_json::from_str(&line.ok()?).ok()?);
    }
    Some(EventStream::new(events, Recording::Everything, header.complete_from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Detail;

    #[test]
    fn only_a_whole_file_of_this_format_is_read() {
        let detail = Detail::Log { sidecar: None, text: "started".into() };
        let event = StreamEvent { time: Some(Time(5)), host: "n1".into(), detail };
        let mut bytes = Vec::new();
        write(&EventStream::new(vec![event.clone()], Recording::Everything, Time(3)), &mut bytes).unwrap();
        let stream = read(&bytes[..]).unwrap();
        assert_eq!((stream.events(), stream.complete_from), (&[event][..], Time(3)));

        assert!(read(&bytes[..bytes.len() - 5]).is_none());
        let later = String::from_utf8(bytes).unwrap().replace(r#""format":1"#, r#""format":2"#);
        assert!(read(later.as_bytes()).is_none());
    }
}
