//! The steps of a simulated run, rendered as an event log or as a message sequence chart in text.

use std::fmt::Write;

use duress_core::history::{Host, Time};

/// One event of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceStep {
    /// The virtual time.
    pub at: Time,
    pub event: TraceEvent,
}

/// The kinds of events in a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TraceEvent {
    /// A message is sent.
    Sent {
        /// The sender.
        from: Host,
        /// The receiver.
        to: Host,
        /// The formatted message.
        message: String,
    },
    /// A message arrives.
    Received {
        /// The sender.
        from: Host,
        /// The receiver.
        to: Host,
        /// The formatted message.
        message: String,
    },
    /// Messages are lost.
    Lost {
        /// The sender.
        from: Host,
        /// The receiver.
        to: Host,
        /// The number of messages.
        messages: usize,
    },
    /// An event within one node.
    Local {
        node: Host,
        /// The description.
        event: String,
        /// Whether it is a timer or a sync, the most frequent and least informative steps.
        is_routine: bool,
    },
    /// An event of the history, such as an operation, a fault or a phase change.
    History(String),
}

/// One line about a step.
pub fn line(step: &TraceStep) -> String {
    let at = format!("{:>10.6}", step.at.seconds());
    match &step.event {
        TraceEvent::Sent { from, to, message } => format!("{at}  {from} -> {to}  sends {message}"),
        TraceEvent::Received { from, to, message } => format!("{at}  {to} <- {from}  receives {message}"),
        TraceEvent::Lost { from, to, messages: 1 } => format!("{at}  {from} -x {to}  a message is lost"),
        TraceEvent::Lost { from, to, messages } => format!("{at}  {from} -x {to}  {messages} messages are lost"),
        TraceEvent::Local { node, event, .. } => format!("{at}  {node}  {event}"),
        TraceEvent::History(event) => format!("{at}  ** {event}"),
    }
}

/// The width of a chart column, in characters.
const COLUMN_WIDTH: usize = 12;
/// The maximum length of an arrow's label, in characters.
const MAX_LABEL: usize = 60;

/// A chart with a column for each of these nodes; time runs downwards. Messages are drawn where
/// they arrive, or where they are lost.
pub fn chart(nodes: &[Host], steps: &[TraceStep]) -> String {
    draw(nodes, "seconds", steps.iter().map(|step| (format!("{:.6}", step.at.seconds()), &step.event)))
}

/// Like [`chart`], for steps without times. They are numbered from 1.
pub fn numbered(nodes: &[Host], steps: &[TraceEvent]) -> String {
    draw(nodes, "step", steps.iter().enumerate().map(|(at, event)| ((at + 1).to_string(), event)))
}

fn draw<'a>(nodes: &[Host], head: &str, steps: impl Iterator<Item = (String, &'a TraceEvent)>) -> String {
    let mut text = format!("{head:>10}  ");
    for node in nodes {
        let _ = write!(text, "{node:^COLUMN_WIDTH$}");
    }
    text.push('\n');
    let column = |host: &Host| nodes.iter().position(|node| node == host);
    for (at, event) in steps {
        let (row, label) = match event {
            TraceEvent::Sent { .. } => continue,
            TraceEvent::Received { from, to, message } => {
                (arrow(nodes.len(), column(from), column(to), '>'), message.clone())
            }
            TraceEvent::Lost { from, to, messages } => {
                (arrow(nodes.len(), column(from), column(to), 'x'), format!("{messages} lost"))
            }
            TraceEvent::Local { node, event, .. } => (mark(nodes.len(), column(node)), event.clone()),
            TraceEvent::History(event) => (lifelines(nodes.len()), format!("** {event}")),
        };
        let row: String = row.into_iter().collect();
        let label = duress_logs::one_line(&label, MAX_LABEL);
        let _ = writeln!(text, "{at:>10}  {row} {label}");
    }
    text
}

fn middle(column: usize) -> usize {
    column * COLUMN_WIDTH + COLUMN_WIDTH / 2
}

fn lifelines(nodes: usize) -> Vec<char> {
    let mut row = vec![' '; nodes * COLUMN_WIDTH];
    for node in 0..nodes {
        row[middle(node)] = '|';
    }
    row
}

fn mark(nodes: usize, at: Option<usize>) -> Vec<char> {
    let mut row = lifelines(nodes);
    if let Some(at) = at {
        row[middle(at)] = '*';
    }
    row
}

fn arrow(nodes: usize, from: Option<usize>, to: Option<usize>, head: char) -> Vec<char> {
    let mut row = lifelines(nodes);
    let (Some(from), Some(to)) = (from, to) else { return row };
    let start = middle(from);
    let end = middle(to);
    let head = match head {
        '>' if end < start => '<',
        other => other,
    };
    let low = start.min(end);
    let high = start.max(end);
    for cell in &mut row[low + 1..high.max(low + 1)] {
        if *cell == ' ' {
            *cell = '-';
        }
    }
    match end.cmp(&start) {
        std::cmp::Ordering::Greater => row[end - 1] = head,
        std::cmp::Ordering::Less => row[end + 1] = head,
        std::cmp::Ordering::Equal => row[end] = '@',
    }
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrows_go_from_column_to_column() {
        let nodes: Vec<Host> = vec!["n1".into(), "n2".into(), "n3".into()];
        let step = |event| TraceStep { at: Time(1_500_000), event };
        let received =
            |from: &str, to: &str| TraceEvent::Received { from: from.into(), to: to.into(), message: "hi".into() };
        let steps = [
            step(received("n1", "n3")),
            step(received("n3", "n2")),
            step(TraceEvent::Lost { from: "n1".into(), to: "n2".into(), messages: 2 }),
            step(TraceEvent::Local { node: "n2".into(), event: "crashes".into(), is_routine: false }),
        ];
        let chart = chart(&nodes, &steps);
        let lines: Vec<&str> = chart.lines().collect();
        assert_eq!(lines[0], "   seconds       n1          n2          n3     ");
        assert_eq!(lines[1], "  0.001500        |-----------|---------->|      hi");
        assert_eq!(lines[2], "  0.001500        |           |<----------|      hi");
        assert_eq!(lines[3], "  0.001500        |----------x|           |      2 lost");
        assert_eq!(lines[4], "  0.001500        |           *           |      crashes");
    }
}
