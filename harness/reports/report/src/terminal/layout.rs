//! Wrapping, tables and colours for a terminal or a pipe.

use std::fmt::Write;
use std::io::IsTerminal;

use duress_checker_api::{Table, Verdict};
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
    /// Whether summaries include every table, explanation and metric.
    pub verbose: bool,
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
        Options { colour, width: width.map(|width| width.max(MIN_WIDTH)), verbose: false }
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
            folded.push_str(&textwrap::wrap(&glue_code_spans(line), options).join("\n").replace(GLUE, " "));
        }
        folded.push_str(end);
    }
    folded
}

/// Stands in for an unbreakable space during wrapping. Unicode reserves this noncharacter for internal use.
const GLUE: &str = "\u{fdd0}";

/// Replaces the spaces between each pair of backticks with [`GLUE`].
fn glue_code_spans(line: &str) -> String {
    let backticks = line.matches('`').count();
    let glue =
        |(at, part): (usize, &str)| if at % 2 == 1 && at < backticks { part.replace(' ', GLUE) } else { part.into() };
    line.split('`').enumerate().map(glue).collect::<Vec<_>>().join("`")
}

/// Whether a line is a drawing, a command or a labelled path.
fn is_preformatted(line: &str) -> bool {
    const LABELS: [&str; 5] = ["Report: ", "Rerun: ", "Replay: ", "Run directory: ", "History: "];
    LABELS.iter().any(|label| line.trim_start().starts_with(label))
        || line.contains(['│', '─', '├'])
        || line.contains("|-")
        || line.contains("  duress ")
        || line.contains(": duress ")
}

/// The hanging indent: the start of the last column in the first half of the width, or else the line's indent plus two.
fn hanging_indent(line: &str, width: usize) -> usize {
    let mut gap = 0;
    let mut first = None;
    let mut last = 0;
    // Colour codes have no width.
    for (column, c) in anstream::adapter::strip_str(line).flat_map(str::chars).enumerate() {
        if c == ' ' {
            gap += 1;
        } else {
            first.get_or_insert(column);
            if gap >= 2 && column <= width / 2 && first != Some(column) {
                last = column;
            }
            gap = 0;
        }
    }
    if last > 0 { last } else { first.unwrap_or(0) + 2 }
}

pub(crate) fn push_table(text: &mut String, table: &Table, options: Options) {
    if table.rows.is_empty() {
        return;
    }
    let mut builder = Builder::default();
    builder.push_record(&table.columns);
    for row in crate::order::rows(table) {
        builder.push_record(row);
    }
    let _ = writeln!(text, "\n{}\n{}", table.title, rendered(builder, options));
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
    fn long_lines_are_folded_to_their_column_and_commands_are_not() {
        let text = "valid    linearizable      A sentence that is longer than the terminal is wide, so that it goes on.\n\
                    \x20 an explanation that is longer than the terminal is wide, and split-brain is one word\n\
                    Rerun:  duress run examples/atc-split-brain.yaml --set target.failover=vote --seed 17\n\
                    short\n";
        insta::assert_snapshot!(fold(text, Options { width: Some(60), ..Options::default() }), @r"
        valid    linearizable      A sentence that is longer than
                                   the terminal is wide, so that it
                                   goes on.
          an explanation that is longer than the terminal is wide,
            and split-brain is one word
        Rerun:  duress run examples/atc-split-brain.yaml --set target.failover=vote --seed 17
        short
        ");
        assert_eq!(fold(text, Options::default()), text);
        for width in MIN_WIDTH..120 {
            let folded = fold(text, Options { width: Some(width), ..Options::default() });
            let prose = |line: &&str| !line.contains("duress run");
            assert!(folded.lines().filter(prose).all(|line| line.len() <= width), "{folded}");
            assert_eq!(folded.split_whitespace().collect::<Vec<_>>(), text.split_whitespace().collect::<Vec<_>>());
        }
    }

    #[test]
    fn paths_and_quoted_commands_stay_on_one_line() {
        let command = "`dur hunt 'my runs/a.yaml' --runs 9`";
        let path = "Report: /home/ada lovelace/my stored runs/a/report.html";
        let text = format!("To try more seeds, run {command} and wait.\n{path}\n");
        let folded = fold(&text, Options { width: Some(MIN_WIDTH), ..Options::default() });
        assert_eq!(folded, format!("To try more seeds, run\n  {command}\n  and wait.\n{path}\n"));
    }
}
