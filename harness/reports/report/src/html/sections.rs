//! The sections of an HTML report.

use maud::{Markup, PreEscaped, html};

use super::chart::Chart;
use super::chart::rates::round_width;
use super::{Curve, FindingSection, ListedRun};
use crate::markup::{finish, px, script_data};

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

/// Replaces all commands of a rendered page with the one that replays it, for a copy that leaves the run's directory.
pub fn with_command(page: &str, replay: &str) -> String {
    // Text and data are escaped, so only a command has this tag.
    let mut parts = page.split(r#"<p class="command">"#);
    let mut result = parts.next().unwrap_or_default().to_owned();
    let mut replacement = Some(finish(command("Replay", replay)));
    for part in parts {
        result.extend(replacement.take());
        result.push_str(part.split_once("</p>").map_or(part, |(_, rest)| rest));
    }
    result
}

/// The lines that explain a violation.
pub(super) fn explanation(lines: &[String]) -> Markup {
    html! { ul.explanation { @for line in lines { li { (line) } } } }
}

pub(super) fn finding(finding: &FindingSection) -> Markup {
    html! {
        section.finding {
            h2 { "Counterexample: " (finding.property) }
            p { (finding.summary) }
            @if !finding.excerpt.is_empty() { (explanation(&finding.excerpt)) }
            (PreEscaped(&finding.operations))
            @if !finding.counterexample.is_empty() { (counterexample(&finding.counterexample)) }
            @if !finding.page.is_empty() { p { a href=(finding.page) { "Timeline and events of the failing run" } } }
            @if !finding.replay.is_empty() { (command("Replay", &finding.replay)) }
            @for remark in &finding.remarks { p.remark { (remark) } }
            @if !finding.diagram.is_empty() {
                details {
                    summary { "Message sequence diagram" }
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
            section { h2 { "Progress" } div.curves { @for curve in curves { (plot(curve)) } } }
        }
    }
}

fn plot(Curve { name, points }: &Curve) -> Markup {
    const LEFT: f64 = 64.0;
    const WIDTH: f64 = 270.0;
    const HEIGHT: f64 = 100.0;
    const BASELINE: f64 = HEIGHT + 30.0;
    let (end, max) = points.iter().fold((0.0f64, 0.0f64), |(x, y), point| (x.max(point.0), y.max(point.1)));
    let step = round_width(max as i64, 4) as f64;
    let ticks = (max / step).ceil().max(1.0);
    let y = |value: f64| BASELINE - value / (ticks * step) * HEIGHT;
    let position = |(time, value): &(f64, f64)| {
        format!("{:.1},{:.1}", LEFT + time / end.max(f64::MIN_POSITIVE) * WIDTH, y(*value))
    };
    let line: Vec<String> = std::iter::once(&(0.0, 0.0)).chain(points).map(position).collect();
    html! {
        svg width=(LEFT + WIDTH + 30.0) height=(BASELINE + 22.0) role="img" aria-label={ (name) " over time" } {
            text x=(LEFT) y="14" { (name) ": " (max) }
            @for value in (0..=ticks as u32).map(|tick| f64::from(tick) * step) {
                line.lane x1=(LEFT) x2=(LEFT + WIDTH) y1=(px(y(value))) y2=(px(y(value))) {}
                text.detail x=(LEFT - 6.0) y=(px(y(value) + 4.0)) text-anchor="end" { (value) }
            }
            @for share in [0.0, 0.5, 1.0] {
                text.detail x=(LEFT + WIDTH * share) y=(BASELINE + 16.0) text-anchor="middle" {
                    (format_args!("{:.1} s", end * share))
                }
            }
            polyline.curve points=(line.join(" ")) {}
        }
    }
}

/// Renders the timeline's container and embedded data.
pub(super) fn timeline(chart: &Chart, is_simulated: bool) -> Markup {
    // A chart holds only numbers, strings and lists, so serializing cannot fail.
    let data = serde_json::to_string(chart).unwrap_or_default();
    html! {
        section #timeline .simulated[is_simulated] {
            h2 { "Timeline" }
            noscript { p { "The timeline requires JavaScript." } }
            div #tools role="toolbar" aria-label="Timeline" {}
            div #stage {
                canvas #canvas tabindex="0" role="img" aria-label="Operations, faults and leaders over time" {}
                div #hint hidden {}
            }
            p #selection aria-live="polite" {}
            div #help {}
            script #data type="application/json" { (script_data(&data)) }
        }
    }
}

/// Runs with their verdicts, each with a link to its page.
pub(super) fn list(runs: &[ListedRun]) -> Markup {
    html! {
        section {
            table.list {
                tr { th { "Verdict" } th { "Scenario" } th { "Outcome" } th { "Duration" } th { "Summary" } }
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
