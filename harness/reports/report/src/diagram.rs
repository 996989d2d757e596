//! A space–time diagram with a vertical line for each node and an arrow for each message.
//!
//! The time axis is not to scale: it leaves room for labels and compresses long gaps.

use std::collections::{BTreeMap, VecDeque};

use duress_core::history::{Host, Time};
use maud::{Markup, html};

use crate::markup::{finish, px};

/// The maximum number of messages and events in a readable diagram.
const MAX_EVENTS: usize = 260;

/// Dimensions in pixels.
const NOTES: f64 = 380.0;
const COLUMN: f64 = 190.0;
const TEXT: f64 = 14.0;
const TOP: f64 = 44.0;

/// Styles for a standalone SVG file. HTML reports already include them.
const STYLE: &str = "text{font:12px system-ui,sans-serif;fill:#1a1a1a}.node{font-weight:600}.rail{stroke:#999}\
.message{stroke:#0b6e99;fill:none}.lost{stroke:#c2410c;stroke-dasharray:5 4}.point{fill:#1a1a1a}.label{fill:#0b6e99}\
.label,.what{paint-order:stroke;stroke:#fff;stroke-width:3px}.note{fill:#444}.fault{fill:#c2410c;font-weight:600}";

/// The messages and events of a set of nodes.
#[derive(Clone, Debug, Default)]
pub struct Diagram {
    nodes: Vec<Host>,
    arrows: Vec<Arrow>,
    points: Vec<(Time, usize, String)>,
    notes: Vec<(Time, String)>,
    /// The arrow indices of in-flight messages, by sender, receiver and text.
    in_flight: BTreeMap<(usize, usize, String), VecDeque<usize>>,
}

#[derive(Clone, Debug)]
struct Arrow {
    from: usize,
    to: usize,
    sent: Time,
    /// `None` if it never arrived.
    received: Option<Time>,
    text: String,
}

impl Diagram {
    /// Creates a diagram with these nodes, from left to right.
    pub fn new(nodes: Vec<Host>) -> Diagram {
        Diagram { nodes, ..Diagram::default() }
    }

    fn column(&self, host: &Host) -> Option<usize> {
        self.nodes.iter().position(|node| node == host)
    }

    /// Records that a message was sent.
    pub fn sent(&mut self, at: Time, from: &Host, to: &Host, text: &str) {
        let (Some(from), Some(to)) = (self.column(from), self.column(to)) else { return };
        self.in_flight.entry((from, to, text.to_owned())).or_default().push_back(self.arrows.len());
        self.arrows.push(Arrow { from, to, sent: at, received: None, text: text.to_owned() });
    }

    /// Records the delivery of the oldest in-flight message with this text.
    pub fn received(&mut self, at: Time, from: &Host, to: &Host, text: &str) {
        let (Some(from), Some(to)) = (self.column(from), self.column(to)) else { return };
        let first = self.in_flight.get_mut(&(from, to, text.to_owned())).and_then(VecDeque::pop_front);
        match first {
            Some(arrow) => self.arrows[arrow].received = Some(at),
            // A duplicate delivery.
            None => {
                self.arrows.push(Arrow { from, to, sent: at, received: Some(at), text: format!("{text} (duplicate)") })
            }
        }
    }

    /// Records a local event at a node.
    pub fn point(&mut self, at: Time, node: &Host, text: &str) {
        if let Some(node) = self.column(node) {
            self.points.push((at, node, text.to_owned()));
        }
    }

    /// Records a history event, such as an operation or a fault.
    pub fn note(&mut self, at: Time, text: &str) {
        self.notes.push((at, text.to_owned()));
    }

    /// Renders a time range, keeping the last events if there are too many. Empty if there are none. `standalone`
    /// embeds the styles.
    pub fn svg(&self, from: Time, to: Time, standalone: bool) -> String {
        let within = |at: Time| at >= from && at <= to;
        let mut times: Vec<Time> = self.arrows.iter().map(|arrow| arrow.sent).filter(|at| within(*at)).collect();
        times.extend(self.points.iter().map(|point| point.0).filter(|at| within(*at)));
        times.sort_unstable();
        if times.is_empty() {
            return String::new();
        }
        let left_out = times.len().saturating_sub(MAX_EVENTS);
        let from = if left_out > 0 { times[left_out] } else { from };
        let within = |at: Time| at >= from && at <= to;
        let arrows: Vec<&Arrow> = self.arrows.iter().filter(|arrow| within(arrow.sent)).collect();
        let points: Vec<_> = self.points.iter().filter(|point| within(point.0)).collect();
        let notes: Vec<_> = self.notes.iter().filter(|note| within(note.0)).collect();
        let scale = Scale::new(&arrows, &points, &notes, to);
        let width = NOTES + COLUMN * self.nodes.len() as f64 + 20.0;
        let height = scale.end + 30.0;
        let width = px(width);
        let height = px(height);
        // One item per line keeps diffs of stored diagrams readable.
        finish(html! {
            svg xmlns="http://www.w3.org/2000/svg" class="messages" width=(width) height=(height)
                viewBox={ "0 0 " (width) " " (height) } role="img" aria-label="Message sequence diagram"
            {
                "\n"
                @if standalone { style { (STYLE) } rect width="100%" height="100%" fill="#fff" {} }
                defs {
                    marker #head viewBox="0 0 8 8" refX="8" refY="4" markerWidth="7" markerHeight="7" orient="auto" {
                        path d="M0 0 L8 4 L0 8 z" fill="#0b6e99" {}
                    }
                }
                "\n"
                @for (index, node) in self.nodes.iter().enumerate() {
                    @let x = px(node_x(index));
                    text.node x=(x) y="18" text-anchor="middle" { (node) }
                    line.rail x1=(x) x2=(x) y1="26" y2=(px(scale.end + 16.0)) {} "\n"
                }
                @if left_out > 0 {
                    text.note x="4" y="32" { (left_out) " earlier messages and events omitted" } "\n"
                }
                @for arrow in arrows { (draw_arrow(arrow, &scale)) "\n" }
                @for point in points { (draw_point(point, &scale)) "\n" }
                (draw_notes(&notes, &scale))
            }
            "\n"
        })
    }
}

fn node_x(node: usize) -> f64 {
    NOTES + COLUMN * (node as f64 + 0.5)
}

/// A coordinate on the time axis, rounded to a tenth of a pixel.
fn tenths(coordinate: f64) -> String {
    format!("{coordinate:.1}")
}

fn draw_point((time, node, text): &(Time, usize, String), scale: &Scale) -> Markup {
    let x = node_x(*node);
    let y = scale.at(*time);
    html! {
        g {
            title { (format_args!("{time:.6} {text}")) }
            circle.point cx=(px(x)) cy=(tenths(y)) r="3" {}
            text.what x=(px(x + 6.0)) y=(tenths(y + 4.0)) { (short(text, 24)) }
        }
    }
}

fn draw_notes(notes: &[&(Time, String)], scale: &Scale) -> Markup {
    let mut y = TOP - TEXT;
    let mut draw = |(time, text): &(Time, String)| {
        // Simultaneous notes are stacked.
        y = scale.at(*time).max(y + TEXT);
        let class = if text.starts_with("FAULT") || text.starts_with("healed") { "fault" } else { "note" };
        html! { text class=(class) x="4" y=(tenths(y + 4.0)) { title { (text) } (time) " " (short(text, 48)) } }
    };
    html! { @for note in notes { (draw(note)) "\n" } }
}

fn draw_arrow(arrow: &Arrow, scale: &Scale) -> Markup {
    let from = node_x(arrow.from);
    let y1 = scale.at(arrow.sent);
    let half_way = (from + node_x(arrow.to)) / 2.0;
    let (to, y2, class, end) = match arrow.received {
        Some(at) if at <= scale.last => (node_x(arrow.to), scale.at(at), "message", Some("url(#head)")),
        // The message is still in flight.
        Some(_) => (half_way, y1 + 8.0, "message", None),
        None => (half_way, y1 + 8.0, "message lost", None),
    };
    let took = arrow.received.map_or("not delivered".into(), |at| format!("delivered at {at:.6}"));
    let label = short(message_name(&arrow.text), 22);
    let cross = if arrow.received.is_none() { " ✗" } else { "" };
    html! {
        g {
            title { (format_args!("{:.6} {}, {took}", arrow.sent, arrow.text)) }
            line class=(class) x1=(px(from)) y1=(tenths(y1)) x2=(px(to)) y2=(tenths(y2)) marker-end=[end] {}
            text.label x=(px(from + (to - from) * 0.5)) y=(tenths((y1 + y2) / 2.0 - 2.0)) text-anchor="middle" {
                (label) (cross)
            }
        }
    }
}

/// The name of the variant in a message's debug form, without a wrapper that all of a protocol's messages share.
fn message_name(text: &str) -> &str {
    let first_field = text.strip_prefix("Message { ").and_then(|fields| fields.split_once(": "));
    let inner = text.split_once("say: ").or(first_field).map(|(_, value)| value).or(text.strip_prefix("Overlay("));
    inner
        .filter(|inner| inner.starts_with(char::is_uppercase))
        .unwrap_or(text)
        .split(['{', '(', ')', ',', ' '])
        .next()
        .unwrap_or_default()
}

fn short(text: &str, max_chars: usize) -> String {
    if text.chars().count() <= max_chars {
        text.to_owned()
    } else {
        text.chars().take(max_chars - 1).chain(['…']).collect()
    }
}

/// Maps times to vertical positions, leaving room for labels.
struct Scale {
    positions: BTreeMap<Time, f64>,
    end: f64,
    last: Time,
}

impl Scale {
    fn new(arrows: &[&Arrow], points: &[&(Time, usize, String)], notes: &[&(Time, String)], last: Time) -> Scale {
        // The label height needed at each time.
        let mut moments: BTreeMap<Time, f64> = BTreeMap::new();
        for arrow in arrows {
            *moments.entry(arrow.sent).or_default() += TEXT * 0.8;
            if let Some(at) = arrow.received.filter(|at| *at <= last) {
                moments.entry(at).or_default();
            }
        }
        points.iter().for_each(|point| *moments.entry(point.0).or_default() += TEXT);
        notes.iter().for_each(|note| *moments.entry(note.0).or_default() += TEXT);
        let mut positions = BTreeMap::new();
        let mut y = TOP;
        let mut before = None::<Time>;
        for (at, room) in moments {
            // One line per 10 ms, up to three lines.
            let gap = before.map_or(0.0, |before| (at.0 - before.0) as f64 / 1e7 * TEXT);
            y += gap.clamp(3.0, 3.0 * TEXT);
            positions.insert(at, y);
            y += room.min(8.0 * TEXT);
            before = Some(at);
        }
        Scale { positions, end: y, last }
    }

    fn at(&self, time: Time) -> f64 {
        self.positions.range(..=time).next_back().map_or(TOP, |(_, y)| *y)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_arrows_and_lost_ones_end_half_way() {
        let [n1, n2]: [Host; 2] = ["n1".into(), "n2".into()];
        let ms = |ms: u64| Time(ms * 1_000_000);
        let mut diagram = Diagram::new(vec![n1.clone(), n2.clone()]);
        diagram.sent(ms(1), &n1, &n2, "Vote { ballot: 1 }");
        diagram.sent(ms(2), &n1, &n2, "Vote { ballot: 1 }");
        diagram.received(ms(3), &n1, &n2, "Vote { ballot: 1 }");
        diagram.point(ms(4), &n2, "crashes <now>");
        diagram.note(ms(4), "FAULT crash n2");
        let svg = diagram.svg(ms(0), ms(9), true);
        assert_eq!((svg.matches("marker-end").count(), svg.matches("message lost").count()), (1, 1), "{svg}");
        assert!(svg.contains(">Vote</text>") && svg.contains("crashes &lt;now&gt;"), "{svg}");
        assert_eq!(diagram.svg(ms(5), ms(9), true), "", "the interval has no events");
    }

    #[test]
    fn oversized_diagram_keeps_last_events() {
        let [n1, n2]: [Host; 2] = ["n1".into(), "n2".into()];
        let mut diagram = Diagram::new(vec![n1.clone(), n2.clone()]);
        (0..1_000).for_each(|at| diagram.sent(Time(at * 1_000_000), &n1, &n2, &format!("Ping {at}")));
        let svg = diagram.svg(Time(0), Time(u64::MAX), false);
        assert!(svg.contains("740 earlier messages and events omitted") && svg.contains("Ping 999"), "{svg}");
    }
}
