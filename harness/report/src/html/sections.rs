//! The sections of an HTML report.

use maud::{Markup, PreEscaped, html};

use super::chart::Chart;
use super::{Curve, Finding, ListedRun};
use crate::logs::MergedLogLine;
use crate::markup::script_data;

/// Renders the steps of a counterexample, keeping any leading numbers.
pub(super) fn counterexample(steps: &[String]) -> Markup {
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    html! {
        ol.counterexample {
            @for step in steps {
                @let (number, text) = step.split_once(". ").filter(|parts| is_number(parts.0)).unwrap_or(("", step));
                @if number.is_empty() { li.gap { (text) } } @else { li value=(number) { (text) } }
            }
        }
    }
}

/// A command that can be copied.
pub(super) fn command(label: &str, command: &str) -> Markup {
    html! { p.command { span { (label) } code { (command) } button type="button" class="copy" { "Copy" } } }
}

pub(super) fn finding(finding: &Finding) -> Markup {
    html! {
        section.finding {
            h2 { (finding.property) ": " (finding.summary) }
            @if !finding.counterexample.is_empty() { (counterexample(&finding.counterexample)) }
            (command("repeats it exactly", &finding.replay))
            @for remark in &finding.remarks { p.remark { (remark) } }
            @if !finding.diagram.is_empty() {
                details open {
                    summary { "Messages between the nodes; time runs downwards" }
                    div.picture { (PreEscaped(&finding.diagram)) }
                }
            }
        }
    }
}

/// Renders small plots side by side, each scaled from zero to its maximum.
pub(super) fn curves(curves: &[Curve]) -> Markup {
    // Two points show no trend.
    let curves: Vec<&Curve> = curves.iter().filter(|curve| curve.points.len() > 2).collect();
    html! {
        @if !curves.is_empty() {
            section { h2 { "How it went on" } div.curves { @for curve in curves { (plot(curve)) } } }
        }
    }
}

fn plot(Curve { name, points }: &Curve) -> Markup {
    const WIDTH: f64 = 300.0;
    const HEIGHT: f64 = 90.0;
    const BASELINE: f64 = HEIGHT + 22.0;
    let (end, max) = points.iter().fold((0.0f64, 0.0f64), |(x, y), point| (x.max(point.0), y.max(point.1)));
    let position = |(x, y): &(f64, f64)| {
        let (x, y) = (x / end.max(f64::MIN_POSITIVE) * WIDTH, y / max.max(1.0) * HEIGHT);
        format!("{x:.1},{:.1}", BASELINE - y)
    };
    let line: Vec<String> = std::iter::once(&(0.0, 0.0)).chain(points).map(position).collect();
    let end = format!("{end:.1} s");
    html! {
        svg width=(WIDTH) height=(HEIGHT + 40.0) role="img" aria-label={ (name) ": " (max) " after " (end) } {
            text x="0" y="13" { (name) ": " (max) }
            polyline.curve points=(line.join(" ")) {}
            line.lane x1="0" x2=(WIDTH) y1=(BASELINE) y2=(BASELINE) {}
            text x=(WIDTH) y=(HEIGHT + 37.0) text-anchor="end" { (end) }
        }
    }
}

/// Renders the timeline's container and embedded data.
pub(super) fn timeline(chart: &Chart) -> Markup {
    // A chart holds only numbers, strings and lists, so serializing cannot fail.
    let data = serde_json::to_string(chart).unwrap_or_default();
    html! {
        section #timeline {
            h2 { "Timeline" }
            noscript { p { "It is drawn by a script, which is not allowed here." } }
            div #tools role="toolbar" aria-label="Timeline" {}
            div #stage {
                canvas #canvas tabindex="0" role="img" aria-label="Operations, faults and who led, over time" {}
                div #hint hidden {}
            }
            p #told aria-live="polite" {}
            div #legend {}
            script #data type="application/json" { (script_data(&data)) }
        }
    }
}

/// Runs with their verdicts, each with a link to its page.
pub(super) fn list(runs: &[ListedRun]) -> Markup {
    html! {
        section {
            table.list {
                tr { th {} th { "scenario" } th { "outcome" } th { "took" } th {} }
                @for run in runs {
                    tr class=(run.verdict) {
                        td { b { (run.verdict) } }
                        td { @if run.page.is_empty() { (run.name) } @else { a href=(run.page) { (run.name) } } }
                        td { (run.outcome) }
                        td { (format_args!("{:.1} s", run.seconds)) }
                        td { (run.summary) }
                    }
                }
            }
        }
    }
}

/// Renders the merged node logs.
pub(super) fn logs(lines: &[MergedLogLine]) -> Markup {
    html! {
        section #logs {
            h2 { "What the nodes logged then" }
            div.picture {
                table.logs {
                    @for line in lines {
                        tr { td { @if let Some(time) = line.at { (time) } } th { (line.node) } td { (line.text) } }
                    }
                }
            }
        }
    }
}
