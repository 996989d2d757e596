//! Draws the packets in the trace of a simulated run of programs.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;

use duress_core::history::{Host, Time};
use duress_report::diagram::Diagram;

/// Adds the packets between `from` and `to`. A trace has no send times, so the arrows are horizontal.
pub(crate) fn draw(file: &Path, from: Time, to: Time, diagram: &mut Diagram) -> io::Result<()> {
    for line in BufReader::new(File::open(file)?).lines() {
        let line = line?;
        let Some((at, [sender, receiver], text)) = packet(&line).filter(|(at, ..)| (from..=to).contains(at)) else {
            continue;
        };
        if let Some(text) = text.strip_prefix("dropped ") {
            // The label differs from that of a retransmission, which would otherwise complete this arrow.
            diagram.sent(at, &sender, &receiver, &format!("{text} (dropped)"));
        } else {
            diagram.sent(at, &sender, &receiver, text);
            diagram.received(at, &sender, &receiver, text);
        }
    }
    Ok(())
}

/// Parses a line such as `1.500000s  n1:40000 -> n2:6379 tcp PING`. `None` for log lines and events of the history.
fn packet(line: &str) -> Option<(Time, [Host; 2], &str)> {
    let (seconds, rest) = line.trim_start().split_once("s  ")?;
    let [from, "->", to, _protocol, text] = rest.splitn(5, ' ').collect::<Vec<_>>()[..] else { return None };
    let host = |endpoint: &str| Some(Host::from(endpoint.split_once(':')?.0));
    Some((Time((seconds.parse::<f64>().ok()? * 1e9) as u64), [host(from)?, host(to)?], text))
}
