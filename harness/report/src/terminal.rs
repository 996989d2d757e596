//! A run's results as text, for a terminal or a pipe.

use std::fmt::Write;
use std::io::IsTerminal;

use duress_checker_api::{Class, Report, Results, Table, Verdict};
use tabled::builder::Builder;
use tabled::settings::peaker::Priority;
use tabled::settings::{Style, Width};

/// Text formatting options. The default, without colour or wrapping, suits a pipe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Whether to use colours. Only for terminals.
    pub colour: bool,
    /// The width in columns. `None` disables wrapping.
    pub width: Option<usize>,
}

impl Options {
    /// The options for standard output. Colours are disabled by `NO_COLOR` (<https://no-color.org>) and on dumb
    /// terminals.
    pub fn for_stdout() -> Options {
        let stdout = std::io::stdout();
        if !stdout.is_terminal() {
            return Options::default();
        }
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let colour = set("NO_COLOR").is_none() && set("TERM").is_some_and(|term| term != "dumb");
        let width = terminal_size::terminal_size_of(stdout).map(|(width, _)| usize::from(width.0));
        Options { colour, width: width.map(|width| width.max(MIN_WIDTH)) }
    }
}

/// The minimum wrapping width in columns.
const MIN_WIDTH: usize = 40;

/// Wraps long lines at word boundaries, with a hanging indent. Tables, drawings and commands are not wrapped.
pub fn fold(text: &str, options: Options) -> String {
    let Some(width) = options.width else { return text.to_owned() };
    let mut folded = String::with_capacity(text.len() + text.len() / 16);
    for line in text.split_inclusive('\n') {
        let (line, end) = line.strip_suffix('\n').map_or((line, ""), |line| (line, "\n"));
        if textwrap::core::display_width(line) <= width || is_preformatted(line) {
            folded.push_str(line);
        } else {
            let indent = " ".repeat(hanging_indent(line, width));
            let options = textwrap::Options::new(width)
                .subsequent_indent(&indent)
                .break_words(false)
                .word_separator(textwrap::WordSeparator::AsciiSpace)
                .word_splitter(textwrap::WordSplitter::NoHyphenation);
            folded.push_str(&textwrap::wrap(line, options).join("\n"));
        }
        folded.push_str(end);
    }
    folded
}

/// Whether a line is a drawing or a command.
fn is_preformatted(line: &str) -> bool {
    line.contains(['│', '─', '├']) || line.contains("|-") || line.contains("  duress ") || line.contains(": duress ")
}

/// The hanging indent: the start of the last column in the first half of the width, or else the line's indent plus two.
fn hanging_indent(line: &str, width: usize) -> usize {
    let (mut column, mut gap) = (0, 0);
    let (mut first, mut last) = (None, 0);
    let mut escape = false;
    for c in line.chars() {
        // Colour codes (ESC [ … m) have no width.
        escape |= c == '\x1b';
        if escape {
            escape = c != 'm';
            continue;
        }
        if c == ' ' {
            gap += 1;
        } else {
            first.get_or_insert(column);
            if gap >= 2 && column <= width / 2 && first != Some(column) {
                last = column;
            }
            gap = 0;
        }
        column += 1;
    }
    if last > 0 { last } else { first.unwrap_or(0) + 2 }
}

/// A label and a value that describe the run.
pub type Fact = (String, String);

/// Renders the tables, checker results, explanations and verdict. `caveat` qualifies a valid verdict.
pub fn summary(results: &Results, facts: &[Fact], caveat: Option<&str>, options: Options) -> String {
    let mut text = String::new();
    for table in results.reports.iter().flat_map(|report| &report.tables) {
        push_table(&mut text, table, options);
    }
    for (label, value) in facts {
        let _ = writeln!(text, "{label:<22} {value}");
    }
    if !facts.is_empty() {
        text.push('\n');
    }
    for report in &results.reports {
        let word = paint(report.verdict, &format!("{:<8}", report.verdict.to_string()), options);
        let _ = writeln!(text, "{word} {:<17} {}", report.checker, report.summary);
    }
    push_coverage(&mut text, results);
    for report in results.reports.iter().filter(|report| !report.explanation.is_empty()) {
        push_explanation(&mut text, report, options);
    }
    text.push('\n');
    text.push_str(&verdict(results, options));
    if let Some(caveat) = caveat {
        text.push(' ');
        text.push_str(caveat);
    }
    text.push('\n');
    text
}

/// A checker's coverage as one line: "80 of 100 keys read back". `None` if it reports none.
pub(crate) fn coverage(report: &Report) -> Option<String> {
    let measures: Vec<String> = report.coverage().iter().map(ToString::to_string).collect();
    (!measures.is_empty()).then(|| measures.join(", "))
}

/// Appends how much each checker examined.
pub(crate) fn push_coverage(text: &mut String, results: &Results) {
    let lines = results.reports.iter().filter_map(|report| Some((&report.checker, coverage(report)?)));
    for (index, (checker, coverage)) in lines.enumerate() {
        let heading = if index == 0 { "\ncoverage" } else { "        " };
        let _ = writeln!(text, "{heading} {checker:<17} {coverage}");
    }
}

pub(crate) fn push_table(text: &mut String, table: &Table, options: Options) {
    if table.rows.is_empty() {
        return;
    }
    let mut builder = Builder::default();
    builder.push_record(&table.columns);
    for row in &table.rows {
        builder.push_record(row);
    }
    let _ = writeln!(text, "{}\n{}\n", table.title, rendered(builder, options));
}

/// A table, no wider than the terminal.
pub fn rendered(table: Builder, options: Options) -> String {
    let mut rendered = table.build();
    rendered.with(Style::sharp());
    if let Some(width) = options.width {
        rendered.with(Width::wrap(width).priority(Priority::max(true)).keep_words(true));
    }
    rendered.to_string()
}

fn push_explanation(text: &mut String, report: &Report, options: Options) {
    let heading = match report.verdict {
        Verdict::Valid => format!("{}, remarks", report.checker),
        other => format!("{}: {other}", report.checker),
    };
    let _ = writeln!(text, "\n{}", paint(report.verdict, &heading, options));
    for line in &report.explanation {
        let _ = writeln!(text, "  {line}");
    }
}

/// The verdict in one line, with the summaries of the checkers that determined it.
pub fn verdict(results: &Results, options: Options) -> String {
    let reasons: Vec<_> =
        results.reports.iter().filter(|report| report.verdict == results.verdict).map(|r| r.summary.as_str()).collect();
    let message = match (results.verdict, results.class) {
        (Verdict::Valid, _) if had_no_faults(results) => {
            "VALID: no promise was broken. There were no faults.".to_string()
        }
        (Verdict::Valid, _) => "VALID: no promise was broken, and every fault was proven to have happened.".to_string(),
        (Verdict::Invalid, _) => format!("INVALID: {}", reasons.join(" ")),
        (Verdict::Unknown, Some(Class::Unavailable)) => {
            format!("UNKNOWN (the target did not serve): {}", reasons.join(" "))
        }
        (Verdict::Unknown, Some(Class::Infrastructure)) => {
            format!("UNKNOWN (this says nothing of what the target promises): {}", reasons.join(" "))
        }
        (Verdict::Unknown, _) => format!("UNKNOWN: {}", reasons.join(" ")),
    };
    paint(results.verdict, &message, options)
}

/// Whether no fault was injected.
fn had_no_faults(results: &Results) -> bool {
    results.reports.iter().any(|report| report.figures.get("faults") == Some(&0.0))
}

pub(crate) fn paint(verdict: Verdict, message: &str, options: Options) -> String {
    if !options.colour {
        return message.to_string();
    }
    let code = match verdict {
        Verdict::Valid => 32,
        Verdict::Unknown => 33,
        Verdict::Invalid => 31,
    };
    format!("\x1b[{code}m{message}\x1b[0m")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_explains_violations_and_ends_with_verdict() {
        let mut bad = Report::invalid("split-brain", "Two nodes led.");
        bad.explanation.push("n1 and n2 both acknowledged writes.".into());
        let mut good = Report::valid("stats", "12 operations.");
        good.tables.push(Table {
            title: "Operations".into(),
            columns: vec!["f".into(), "ok".into()],
            rows: vec![vec!["read".into(), "12".into()]],
        });
        let results = Results::from_reports(vec![good, bad]);
        let text = summary(&results, &[("nodes".into(), "2".into())], None, Options::default());
        insta::assert_snapshot!(text, @r"
        Operations
        ┌──────┬────┐
        │ f    │ ok │
        ├──────┼────┤
        │ read │ 12 │
        └──────┴────┘

        nodes                  2

        valid    stats             12 operations.
        invalid  split-brain       Two nodes led.

        split-brain: invalid
          n1 and n2 both acknowledged writes.

        INVALID: Two nodes led.
        ");
        let coloured = summary(&results, &[], None, Options { colour: true, width: None });
        assert!(coloured.contains("\x1b[31mINVALID"));
    }

    #[test]
    fn long_lines_are_folded_to_their_column_and_commands_are_not() {
        let text = "valid    linearizable      A sentence that is longer than the terminal is wide, so that it goes on.\n\
                    \x20 an explanation that is longer than the terminal is wide, and split-brain is one word\n\
                    again:  duress run examples/atc-split-brain.yaml --set target.failover=vote --seed 17\n\
                    short\n";
        insta::assert_snapshot!(fold(text, Options { colour: false, width: Some(60) }), @r"
        valid    linearizable      A sentence that is longer than
                                   the terminal is wide, so that it
                                   goes on.
          an explanation that is longer than the terminal is wide,
            and split-brain is one word
        again:  duress run examples/atc-split-brain.yaml --set target.failover=vote --seed 17
        short
        ");
        assert_eq!(fold(text, Options::default()), text);
        for width in MIN_WIDTH..120 {
            let folded = fold(text, Options { colour: false, width: Some(width) });
            let prose = |line: &&str| !line.contains("duress run");
            assert!(folded.lines().filter(prose).all(|line| line.len() <= width), "{folded}");
            assert_eq!(folded.split_whitespace().collect::<Vec<_>>(), text.split_whitespace().collect::<Vec<_>>());
        }
    }

    #[test]
    fn tables_fit_the_terminal() {
        let mut report = Report::valid("stats", "12 operations.");
        let long = "the end of partition: n1 | n2 n3 n4 n5 (primary-alone), which takes more room than there is";
        let columns = ["after", "at", "first success within"].map(String::from).into();
        report.tables.push(Table {
            title: "Recovery".into(),
            columns,
            rows: vec![vec![long.into(), "1s".into(), "5 ms".into()]],
        });
        let results = Results::from_reports(vec![report]);
        let text = summary(&results, &[], None, Options { colour: false, width: Some(72) });
        let widest = text.lines().filter(|line| line.contains('│')).map(|line| line.chars().count()).max();
        assert!(widest.is_some_and(|widest| widest <= 72), "{text}");
    }
}
