//! The parts of a page.

use std::fmt::Write;

use duress_checkers::{Report, Results, Run, Table, Verdict};
use duress_core::history::{Operation, Outcome};

use super::chart::Chart;
use super::{Curve, Escaped, Finding, Listed};
use crate::graph;
use crate::logs::Line;
use crate::timeline::{Row, Timeline, orders as orders_of};

/// Measures of pictures, in pixels.
const LANE: usize = 34;
const LABEL: usize = 150;
const MIN_STEP: usize = 14;
const WIDTH: usize = 1000;

/// So many lines of an explanation are shown at once.
const LINES: usize = 60;

/// Points of a story, which may have numbers of their own.
pub(super) fn story(page: &mut String, story: &[String]) {
    page.push_str("<ol class=\"story\">\n");
    for point in story {
        let (number, words) = match point.split_once(". ") {
            Some((number, words)) if number.bytes().all(|b| b.is_ascii_digit()) => (number, words),
            _ => ("", point.as_str()),
        };
        let value = if number.is_empty() { " class=\"gap\"".into() } else { format!(" value=\"{number}\"") };
        let _ = writeln!(page, "<li{value}>{}</li>", Escaped(words));
    }
    page.push_str("</ol>\n");
}

/// A command that can be copied.
pub(super) fn command(page: &mut String, what: &str, command: &str) {
    let _ = writeln!(
        page,
        "<p class=\"command\"><span>{}</span><code>{}</code><button type=\"button\" class=\"copy\">Copy</button></p>",
        Escaped(what),
        Escaped(command)
    );
}

pub(super) fn finding(page: &mut String, finding: &Finding) {
    let Finding { property, summary, remarks, story: points, replay, diagram } = finding;
    let _ = writeln!(page, "<section class=\"finding\"><h2>{}: {}</h2>", Escaped(property), Escaped(summary));
    if !points.is_empty() {
        story(page, points);
    }
    command(page, "repeats it exactly", replay);
    for words in remarks {
        let _ = writeln!(page, "<p class=\"remark\">{}</p>", Escaped(words));
    }
    if !diagram.is_empty() {
        let _ = writeln!(
            page,
            "<details open><summary>Messages between the nodes; time runs downwards</summary>\n<div class=\"picture\">{diagram}</div></details>"
        );
    }
    page.push_str("</section>\n");
}

/// Small pictures beside each other, each from zero to its most.
pub(super) fn curves(page: &mut String, curves: &[Curve]) {
    const WIDE: f64 = 300.0;
    const HIGH: f64 = 90.0;
    // Of fewer points nothing can be seen.
    let curves: Vec<&Curve> = curves.iter().filter(|curve| curve.points.len() > 2).collect();
    if curves.is_empty() {
        return;
    }
    page.push_str("<section><h2>How it went on</h2>\n<div class=\"curves\">\n");
    for Curve { name, points } in curves {
        let (last, most) = points.iter().fold((0.0f64, 0.0f64), |(x, y), point| (x.max(point.0), y.max(point.1)));
        let place = |(x, y): &(f64, f64)| {
            let (x, y) = (x / last.max(f64::MIN_POSITIVE) * WIDE, y / most.max(1.0) * HIGH);
            format!("{x:.1},{:.1}", HIGH + 22.0 - y)
        };
        let line: Vec<String> = std::iter::once(&(0.0, 0.0)).chain(points).map(place).collect();
        let _ = writeln!(
            page,
            "<svg width=\"{WIDE}\" height=\"{}\" role=\"img\" aria-label=\"{name}: {most} after {last:.1} s\">\
             <text x=\"0\" y=\"13\">{name}: {most}</text><polyline class=\"curve\" points=\"{}\"/>\
             <line class=\"lane\" x1=\"0\" x2=\"{WIDE}\" y1=\"{base}\" y2=\"{base}\"/><text x=\"{WIDE}\" y=\"{}\" text-anchor=\"end\">{last:.1} s</text></svg>",
            HIGH + 40.0,
            line.join(" "),
            HIGH + 37.0,
            base = HIGH + 22.0,
        );
    }
    page.push_str("</div></section>\n");
}

/// The place of the timeline, and what it is drawn from.
pub(super) fn timeline(page: &mut String, chart: &Chart) {
    // Numbers, texts, lists: nothing that JSON can't say.
    let data = serde_json::to_string(chart).unwrap_or_default().replace('<', "\\u003c");
    let _ = writeln!(
        page,
        "<section id=\"timeline\"><h2>Timeline</h2>\n<noscript><p>It is drawn by a script, which is not allowed here.</p></noscript>\n\
         <div id=\"tools\" role=\"toolbar\" aria-label=\"Timeline\"></div>\n\
         <div id=\"stage\"><canvas id=\"canvas\" tabindex=\"0\" role=\"img\" aria-label=\"Operations, faults and who led, over time\"></canvas>\
         <div id=\"hint\" hidden></div></div>\n<p id=\"told\" aria-live=\"polite\"></p>\n<div id=\"legend\"></div>\n\
         <script id=\"data\" type=\"application/json\">{data}</script></section>"
    );
}

/// What each judge says: what is not valid in full, the rest to be opened.
pub(super) fn checks(page: &mut String, results: &Results, run: Option<&Run<'_>>) {
    page.push_str("<section id=\"checks\"><h2>Judges</h2>\n");
    let mut reports: Vec<&Report> = results.reports.iter().collect();
    reports.sort_by_key(|report| std::cmp::Reverse(report.verdict));
    for report in reports {
        let verdict = report.verdict;
        let open = if verdict == Verdict::Valid { "" } else { " open" };
        let _ = writeln!(
            page,
            "<details class=\"check {verdict}\"{open}><summary><b>{verdict}</b> <span>{}</span> {}</summary>",
            Escaped(&report.checker),
            Escaped(&report.summary)
        );
        if let Some(coverage) = crate::terminal::coverage(report) {
            let _ = writeln!(page, "<p>Coverage: {}.</p>", Escaped(&coverage));
        }
        why(page, report, run);
        report.tables.iter().for_each(|table| self::table(page, table));
        figures(page, report);
        page.push_str("</details>\n");
    }
    page.push_str("</section>\n");
}

/// The pictures and words behind a verdict.
fn why(page: &mut String, report: &Report, run: Option<&Run<'_>>) {
    if let Some(drawing) = &report.drawing {
        page.push_str(&graph::svg(drawing));
    }
    bars(page, report);
    if let Some(run) = run {
        if report.checker == "split-brain" && report.verdict == Verdict::Invalid {
            both_acknowledged(page, run);
        }
        if !report.core.is_empty() {
            core(page, report, run);
            orders(page, report, run);
        }
    }
    if !report.explanation.is_empty() {
        let (shown, more) = report.explanation.split_at(report.explanation.len().min(LINES));
        let _ = writeln!(page, "<pre>{}</pre>", Escaped(&shown.join("\n")));
        if !more.is_empty() {
            let _ = writeln!(
                page,
                "<details><summary>{} lines more</summary><pre>{}</pre></details>",
                more.len(),
                Escaped(&more.join("\n"))
            );
        }
    }
}

/// The operations that show a violation, as intervals that overlap where they did.
fn core(page: &mut String, report: &Report, run: &Run<'_>) {
    let timeline = Timeline::new(&run.operations, run.conventions, &report.core);
    let mut keys: Vec<&str> = timeline.rows.iter().map(|row| row.key.as_str()).collect();
    keys.sort_unstable();
    keys.dedup();
    for key in keys {
        let rows: Vec<&Row> = timeline.rows.iter().filter(|row| row.key == key).collect();
        if !key.is_empty() {
            let _ = writeln!(page, "<h3>key {}</h3>", Escaped(key));
        }
        picture(page, &rows, timeline.columns);
    }
    if timeline.left_out > 0 {
        let _ = writeln!(page, "<p>{} operations before these are not shown.</p>", timeline.left_out);
    }
    page.push_str("<table>\n<tr><th>line</th><th>process</th><th>key</th><th>operation</th><th>answered</th></tr>\n");
    for row in &timeline.rows {
        let end = row.lines.1.map_or("never".to_string(), |line| format!("line {line}"));
        let _ = writeln!(
            page,
            "<tr><td>{}</td><td>{}</td><td>{}</td><td>{}</td><td>{end}</td></tr>",
            row.lines.0,
            row.process,
            Escaped(&row.key),
            Escaped(&row.words)
        );
    }
    page.push_str("</table>\n");
}

/// The orders that were tried of them, each with what is impossible after it.
fn orders(page: &mut String, report: &Report, run: &Run<'_>) {
    let rows: Vec<Vec<String>> = orders_of(|at| run.operations.get(at), run.conventions, report)
        .into_iter()
        .map(|(after, no)| vec![after, no])
        .collect();
    if !rows.is_empty() {
        let title = "No order explains them: all that were tried".into();
        table(page, &Table { title, columns: vec!["after".into(), "this is impossible".into()], rows });
    }
}

/// A lane for each process, a bar for each operation. What overlaps in the picture overlapped in
/// time; widths mean nothing.
fn picture(page: &mut String, rows: &[&Row], columns: usize) {
    let mut processes: Vec<u64> = rows.iter().map(|row| row.process).collect();
    processes.sort_unstable();
    processes.dedup();
    let step = (WIDTH / columns.max(1)).clamp(MIN_STEP, 120);
    let (width, height) = (LABEL + columns.max(1) * step + 10, processes.len() * LANE + 8);
    open(page, width, height);
    for (lane, process) in processes.iter().enumerate() {
        label(page, lane, width, &format!("process {process}"));
    }
    for row in rows {
        let lane = processes.binary_search(&row.process).unwrap_or_default();
        let (from, to) = (row.columns.0, row.columns.1.unwrap_or(columns));
        let length = (to.saturating_sub(from) * step).saturating_sub(4).max(8);
        let class = match row.outcome {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        };
        bar(page, class, lane, (LABEL + from * step, length), &row.words, &hover(row));
    }
    page.push_str("</svg></div>\n");
}

fn open(page: &mut String, width: usize, height: usize) {
    let _ = writeln!(
        page,
        "<div class=\"picture\"><svg width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" role=\"img\">"
    );
}

fn label(page: &mut String, lane: usize, width: usize, words: &str) {
    let middle = lane * LANE + LANE / 2 + 4;
    let _ = writeln!(
        page,
        "<line class=\"lane\" x1=\"{LABEL}\" x2=\"{width}\" y1=\"{middle}\" y2=\"{middle}\"/>\
         <text x=\"4\" y=\"{}\">{}</text>",
        middle + 4,
        Escaped(words)
    );
}

fn bar(page: &mut String, class: &str, lane: usize, (x, length): (usize, usize), words: &str, hover: &str) {
    let y = lane * LANE + 8;
    let words: String = words.chars().take(length / 7).collect();
    let _ = writeln!(
        page,
        "<g><title>{}</title><rect class=\"{class}\" x=\"{x}\" y=\"{y}\" width=\"{length}\" height=\"{}\"/>\
         <text class=\"words\" x=\"{}\" y=\"{}\">{}</text></g>",
        Escaped(hover),
        LANE - 8,
        x + 4,
        y + 17,
        Escaped(&words)
    );
}

fn hover(row: &Row) -> String {
    let end = row.lines.1.map_or("never".to_string(), |line| format!("line {line}"));
    let ms = |ns: Option<i64>| ns.map_or(String::new(), |ns| format!(" ({:.3} ms)", ns as f64 / 1e6));
    format!(
        "process {}: {}\nasked at line {}{}, answered {end}{}",
        row.process,
        row.words,
        row.lines.0,
        ms(row.times_ns.0),
        ms(row.times_ns.1)
    )
}

/// Who had what from when to when, to scale; where two had it, a band behind both.
fn bars(page: &mut String, report: &Report) {
    let bars = &report.bars;
    let (Some(from), Some(to)) = (bars.iter().map(|bar| bar.from.0).min(), bars.iter().map(|bar| bar.to.0).max())
    else {
        return;
    };
    let place = |at: u64| LABEL + ((at - from) as f64 / (to - from).max(1) as f64 * WIDTH as f64) as usize;
    let height = bars.len() * LANE + 30;
    open(page, LABEL + WIDTH + 10, height);
    if let [one, other] = &bars[..]
        && one.from.max(other.from) < one.to.min(other.to)
    {
        let (start, end) = (one.from.max(other.from), one.to.min(other.to));
        let (x, length) = (place(start.0), (place(end.0) - place(start.0)).max(2));
        let _ = writeln!(
            page,
            "<rect class=\"overlap\" x=\"{x}\" y=\"0\" width=\"{length}\" height=\"{height}\"/>\
             <text class=\"bad\" x=\"{x}\" y=\"{}\">both, for {:.3} ms from {start}</text>",
            height - 6,
            (end.0 - start.0) as f64 / 1e6
        );
    }
    for (lane, one) in bars.iter().enumerate() {
        label(page, lane, LABEL + WIDTH, &one.who);
        let (x, end) = (place(one.from.0), place(one.to.0));
        let hover = format!("{}: {}\nfrom {} to {}", one.who, one.what, one.from, one.to);
        bar(page, "ok", lane, (x, (end - x).max(4)), &one.what, &hover);
    }
    page.push_str("</svg></div>\n");
}

/// So many acknowledgements are shown of two nodes that both led.
const ROWS: usize = 24;

/// Two columns of who acknowledged what, from when the second one began while the first went on.
fn both_acknowledged(page: &mut String, run: &Run<'_>) {
    let changes = |o: &&Operation| o.outcome == Outcome::Ok && !o.op.f.reads() && o.node.is_some() && !o.op.is_probe();
    let mut acts: Vec<&Operation> = run.operations.iter().filter(changes).collect();
    acts.sort_by_key(|o| o.completed.map(|moment| moment.index));
    // The first that a node acknowledged after another had done so in a higher term.
    let mut newest: Option<(usize, &Operation)> = None;
    let late = acts.iter().enumerate().find_map(|(at, act)| match newest {
        Some((first, new)) if act.term < new.term && act.node != new.node => Some((first, new, *act, at)),
        Some((_, new)) if act.term <= new.term => None,
        _ => {
            newest = Some((at, act));
            None
        }
    });
    let Some((first, new, old, at)) = late else { return };
    let (old, new) = (&old.node, &new.node);
    let name = |node: &Option<duress_core::history::Host>| node.as_ref().map_or(String::new(), ToString::to_string);
    let begin = first.saturating_sub(3).max(at.saturating_sub(ROWS / 2));
    let both: Vec<_> = acts[begin..].iter().filter(|act| act.node == *old || act.node == *new).take(ROWS).collect();
    let row = |act: &&&Operation| {
        let words = format!("{} (process {}, term {})", act.op, act.process.0, act.term.unwrap_or_default());
        let (left, right) = if act.node == *old { (words, String::new()) } else { (String::new(), words) };
        vec![act.ended().unwrap_or_default().to_string(), left, right]
    };
    let columns = vec!["at".into(), format!("{} acknowledged", name(old)), format!("{} acknowledged", name(new))];
    let title = "Who acknowledged what".into();
    table(page, &Table { title, columns, rows: both.iter().map(row).collect() });
}

fn table(page: &mut String, table: &Table) {
    let _ = writeln!(page, "<h3>{}</h3>\n<div class=\"picture\"><table>", Escaped(&table.title));
    let mut row = |cells: &[String], tag: &str| {
        page.push_str("<tr>");
        for cell in cells {
            let _ = write!(page, "<{tag}>{}</{tag}>", Escaped(cell));
        }
        page.push_str("</tr>\n");
    };
    row(&table.columns, "th");
    table.rows.iter().for_each(|cells| row(cells, "td"));
    page.push_str("</table></div>\n");
}

fn figures(page: &mut String, report: &Report) {
    if report.figures.is_empty() {
        return;
    }
    page.push_str("<details><summary>Figures</summary><table>\n");
    for (name, value) in &report.figures {
        let _ = writeln!(page, "<tr><th>{}</th><td>{value}</td></tr>", Escaped(name));
    }
    page.push_str("</table></details>\n");
}

/// Runs with their verdicts, each with a link to its page.
pub(super) fn list(page: &mut String, listed: &[Listed]) {
    if listed.is_empty() {
        return;
    }
    page.push_str(
        "<section><table class=\"list\">\n<tr><th></th><th>scenario</th><th>outcome</th><th>took</th><th></th></tr>\n",
    );
    for Listed { name, verdict, outcome, words, seconds, page: link } in listed {
        let name = match link.is_empty() {
            true => Escaped(name).to_string(),
            false => format!("<a href=\"{}\">{}</a>", Escaped(link), Escaped(name)),
        };
        let _ = writeln!(
            page,
            "<tr class=\"{verdict}\"><td><b>{verdict}</b></td><td>{name}</td><td>{}</td><td>{seconds:.1} s</td><td>{}</td></tr>",
            Escaped(outcome),
            Escaped(words)
        );
    }
    page.push_str("</table></section>\n");
}

/// The merged logs, with who said what.
pub(super) fn logs(page: &mut String, logs: &[Line]) {
    if logs.is_empty() {
        return;
    }
    page.push_str(
        "<section id=\"logs\"><h2>What the nodes logged then</h2>\n<div class=\"picture\"><table class=\"logs\">\n",
    );
    for Line { at, node, text } in logs {
        let at = at.map_or_else(String::new, |at| at.to_string());
        let _ = writeln!(page, "<tr><td>{at}</td><th>{}</th><td>{}</td></tr>", Escaped(node), Escaped(text));
    }
    page.push_str("</table></div></section>\n");
}
