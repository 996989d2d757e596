//! SVG pictures of intervals in lanes: the operations of a counterexample, or the holders of a resource.

use duress_checker_api::Bar;
use duress_core::history::{Outcome, Time};
use maud::{Markup, html};

use crate::timeline::Row;

/// Dimensions in pixels.
const LANE: usize = 34;
const LABEL: usize = 150;
const MIN_STEP: usize = 14;
const WIDTH: usize = 1000;

/// A lane for each process, a bar for each operation. Bars overlap if their operations overlapped in
/// time; widths mean nothing.
pub(super) fn operations(rows: &[&Row], columns: usize) -> Markup {
    let mut processes: Vec<u64> = rows.iter().map(|row| row.process).collect();
    processes.sort_unstable();
    processes.dedup();
    let step = (WIDTH / columns.max(1)).clamp(MIN_STEP, 120);
    let (width, height) = (LABEL + columns.max(1) * step + 10, processes.len() * LANE + 8);
    let operation = |row: &Row| {
        let lane = processes.binary_search(&row.process).unwrap_or_default();
        let (from, to) = (row.columns.0, row.columns.1.unwrap_or(columns));
        let length = (to.saturating_sub(from) * step).saturating_sub(4).max(8);
        let class = match row.outcome {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        };
        bar(class, lane, (LABEL + from * step, length), &row.label, &hover(row))
    };
    let content = html! {
        @for (lane, process) in processes.iter().enumerate() { (label(lane, width, &format!("process {process}"))) }
        @for row in rows { (operation(row)) }
    };
    frame(width, height, &content)
}

/// Draws the intervals of resource holders to scale, and highlights the overlap of two.
pub(super) fn bars(bars: &[Bar]) -> Markup {
    let (Some(from), Some(to)) = (bars.iter().map(|bar| bar.from.0).min(), bars.iter().map(|bar| bar.to.0).max())
    else {
        return Markup::default();
    };
    let x = |at: Time| LABEL + ((at.0 - from) as f64 / (to - from).max(1) as f64 * WIDTH as f64) as usize;
    let height = bars.len() * LANE + 30;
    let content = html! {
        @if let [first, second] = bars {
            @let (start, end) = (first.from.max(second.from), first.to.min(second.to));
            @if start < end {
                @let ms = (end.0 - start.0) as f64 / 1e6;
                rect.overlap x=(x(start)) y="0" width=((x(end) - x(start)).max(2)) height=(height) {}
                text.bad x=(x(start)) y=(height - 6) { (format_args!("both, for {ms:.3} ms from {start}")) }
            }
        }
        @for (lane, span) in bars.iter().enumerate() {
            @let tooltip = format!("{}: {}\nfrom {} to {}", span.who, span.what, span.from, span.to);
            (label(lane, LABEL + WIDTH, &span.who))
            (bar("ok", lane, (x(span.from), (x(span.to) - x(span.from)).max(4)), &span.what, &tooltip))
        }
    };
    frame(LABEL + WIDTH + 10, height, &content)
}

fn frame(width: usize, height: usize, content: &Markup) -> Markup {
    html! {
        div.picture {
            svg width=(width) height=(height) viewBox={ "0 0 " (width) " " (height) } role="img" { (content) }
        }
    }
}

fn label(lane: usize, width: usize, name: &str) -> Markup {
    let middle = lane * LANE + LANE / 2 + 4;
    html! {
        line.lane x1=(LABEL) x2=(width) y1=(middle) y2=(middle) {}
        text x="4" y=(middle + 4) { (name) }
    }
}

fn bar(class: &str, lane: usize, (x, length): (usize, usize), caption: &str, tooltip: &str) -> Markup {
    let y = lane * LANE + 8;
    let caption: String = caption.chars().take(length / 7).collect();
    html! {
        g {
            title { (tooltip) }
            rect class=(class) x=(x) y=(y) width=(length) height=(LANE - 8) {}
            text.label x=(x + 4) y=(y + 17) { (caption) }
        }
    }
}

fn hover(row: &Row) -> String {
    let end = row.lines.1.map_or("never".to_string(), |line| format!("line {line}"));
    let ms = |ns: Option<i64>| ns.map_or(String::new(), |ns| format!(" ({:.3} ms)", ns as f64 / 1e6));
    format!(
        "process {}: {}\nasked at line {}{}, answered {end}{}",
        row.process,
        row.label,
        row.lines.0,
        ms(row.times_ns.0),
        ms(row.times_ns.1)
    )
}
