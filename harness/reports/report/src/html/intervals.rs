//! Draws the intervals during which a lock or leadership was held, as SVG.

use duress_checker_api::{Bar, text};
use duress_core::history::Time;
use duress_core::text::shorten;
use maud::{Markup, html};

/// Dimensions in pixels.
const LANE: usize = 34;
const LABEL: usize = 150;
const WIDTH: usize = 1000;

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
                @let length = text::span(text::between(start, end));
                rect.overlap x=(x(start)) y="0" width=((x(end) - x(start)).max(2)) height=(height) {}
                text.bad x=(x(start).min(WIDTH - 100)) y=(height - 6) { (format_args!("overlap: {length} from {start}")) }
            }
        }
        @for (lane, span) in bars.iter().enumerate() {
            @let tooltip = format!("{}: {}\nfrom {} to {}", span.holder, span.what, span.from, span.to);
            (label(lane, LABEL + WIDTH, &span.holder))
            (bar(lane, (x(span.from), (x(span.to) - x(span.from)).max(4)), &span.what, &tooltip))
        }
    };
    frame(LABEL + WIDTH + 10, height, &content)
}

fn frame(width: usize, height: usize, content: &Markup) -> Markup {
    html! {
        figure.picture {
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

fn bar(lane: usize, (x, length): (usize, usize), caption: &str, tooltip: &str) -> Markup {
    let y = lane * LANE + 8;
    let caption = shorten(caption, length / 7);
    html! {
        g.bar.ok {
            title { (tooltip) }
            rect x=(x) y=(y) width=(length) height=(LANE - 8) {}
            text x=(x + 4) y=(y + 17) { (caption) }
        }
    }
}
