//! The summary of a check: the verdict, the counterexample, and then the list of checkers.

use std::fmt::Write;

use duress_checker_api::{Class, Decision, Report, Results, Table, Unmet, Verdict};

use super::excerpt::excerpt;
use super::layout::{Options, fold, paint, push_table};

/// The maximum width of the default summary, in a pipe too.
const WIDTH: usize = 80;
/// The title of the table whose rows are a fault, its start, its duration and its evidence.
const ACTION_TABLE: &str = "Actions";
/// The title of the table whose rows are an operation, its numbers of errors and invocations, and a reply.
const ERROR_TABLE: &str = "Frequent errors";
/// The characters kept at each end of long evidence in the default summary.
const EVIDENCE_CONTEXT: usize = 60;
/// The maximum number of table rows in the default summary.
const MAX_ROWS: usize = 10;

/// A label and a value that describe the run.
pub type Fact = (String, String);

/// Whether a table is part of the default summary, and has its own section in the HTML report.
pub(crate) fn is_featured(table: &Table) -> bool {
    matches!(table.title.as_str(), ACTION_TABLE | ERROR_TABLE | "Outages" | "Measurements" | "Test commands")
}

/// Renders the summary of a run. `caveat` qualifies the verdict.
pub fn summary(decision: &Decision, facts: &[Fact], caveat: Option<&str>, options: Options) -> String {
    explained_summary(decision, &[], facts, caveat, options)
}

/// Like [`summary`], with the lines that explain the violation below the verdict.
pub fn explained_summary(
    decision: &Decision,
    opening: &[String],
    facts: &[Fact],
    caveat: Option<&str>,
    options: Options,
) -> String {
    let Decision { results, unmet, caveats, .. } = decision;
    let mut headline = headline(results);
    if let Some(stats) = results.reports.iter().find(|report| report.checker == "stats")
        && results.verdict == Verdict::Valid
    {
        let _ = write!(headline, " {}", stats.summary);
    }
    let caveat = caveats.iter().map(String::as_str).chain(caveat).collect::<Vec<_>>().join(" ");
    let caveat = Some(caveat.as_str()).filter(|text| !text.is_empty());
    let footer = facts.iter().map(|(label, value)| format!("{label:<21}  {value}")).collect();
    Summary { results, unmet, headline, opening, caveat, details: &|_| Vec::new(), footer }.render(options)
}

/// The verdict of a run in one line, with the summary of the checker that decided it.
pub fn headline(results: &Results) -> String {
    let reason = decisive(results).map_or("no checker ran.", |report| &report.summary);
    let faults = results.reports.iter().find_map(|report| report.metrics.get("faults"));
    // If some faults were left out or tested nothing, the lines below say so.
    let of_faults = results.reports.iter().filter(|report| report.checker == "faults-proven");
    let is_whole = of_faults.flat_map(|report| &report.coverage).all(|coverage| coverage.is_complete());
    match (results.verdict, results.class, faults.filter(|_| is_whole)) {
        (Verdict::Valid, _, None) => "VALID: no violation found.".into(),
        (Verdict::Valid, _, Some(0.0)) => "VALID: no violation found. No faults were injected.".into(),
        (Verdict::Valid, ..) => "VALID: no violation found. Every injected fault was verified.".into(),
        (Verdict::Invalid, ..) => format!("INVALID: {reason}"),
        (Verdict::Unknown, Some(Class::Unavailable), _) => format!("UNKNOWN (target unavailable): {reason}"),
        (Verdict::Unknown, Some(Class::Infrastructure), _) => format!("UNKNOWN (infrastructure failure): {reason}"),
        (Verdict::Unknown, ..) => format!("UNKNOWN: {reason}"),
    }
}

/// The report that best explains a verdict other than valid: one of the same class, preferably with a counterexample.
pub fn decisive(results: &Results) -> Option<&Report> {
    let candidates =
        results.reports.iter().filter(|report| report.verdict == results.verdict && report.verdict != Verdict::Valid);
    candidates.min_by_key(|report| (report.class != results.class, report.core.is_empty()))
}

/// A checker's coverage as one line: "80 of 100 keys read back". `None` if it reports none.
pub(crate) fn coverage(report: &Report) -> Option<String> {
    let measures: Vec<String> = report.coverage.iter().map(ToString::to_string).collect();
    (!measures.is_empty()).then(|| measures.join(", "))
}

/// The parts of a summary, for a run or a history file.
pub(crate) struct Summary<'a> {
    pub(crate) results: &'a Results,
    pub(crate) unmet: &'a [Unmet],
    pub(crate) headline: String,
    /// The lines below the headline.
    pub(crate) opening: &'a [String],
    pub(crate) caveat: Option<&'a str>,
    /// Further lines to print below a checker's explanation.
    pub(crate) details: &'a dyn Fn(&Report) -> Vec<String>,
    pub(crate) footer: Vec<String>,
}

impl Summary<'_> {
    /// Verbose output is not wrapped in a pipe, so that it can be searched by line.
    pub(crate) fn render(&self, mut options: Options) -> String {
        if !options.verbose {
            options.width = Some(options.width.map_or(WIDTH, |width| width.min(WIDTH)));
        }
        let mut text = paint(self.results.verdict, &self.headline, options) + "\n";
        for line in self.opening {
            let _ = writeln!(text, "  {line}");
        }
        let first = decisive(self.results);
        let is_first = |report: &Report| first.is_some_and(|first| std::ptr::eq(first, report));
        if let Some(report) = first {
            self.push_explanation(&mut text, report, options);
        }
        // A violation stands whatever else the run left untested.
        if !self.unmet.is_empty() && (self.results.verdict == Verdict::Unknown || options.verbose) {
            text.push_str("\nUnmet obligations\n");
            for Unmet { name, remedy, .. } in self.unmet {
                let _ = writeln!(text, "  {name}\n    {remedy}");
            }
        }
        if let Some(caveat) = self.caveat {
            let _ = writeln!(text, "\nNote: {caveat}");
        }
        text.push('\n');
        let reports = &self.results.reports;
        for report in reports {
            let with_summary = options.verbose || (report.verdict != Verdict::Valid && !is_first(report));
            push_checker(&mut text, report, with_summary, options);
        }
        for report in reports.iter().filter(|report| options.verbose && !is_first(report)) {
            self.push_explanation(&mut text, report, options);
        }
        for table in reports.iter().flat_map(|report| &report.tables) {
            if table.title == ACTION_TABLE {
                push_actions(&mut text, table, options);
            } else if table.title == ERROR_TABLE {
                push_errors(&mut text, table);
            } else if options.verbose {
                push_table(&mut text, table, options);
            } else if is_featured(table) {
                push_first_rows(&mut text, table, options);
            }
        }
        if !self.footer.is_empty() {
            let _ = writeln!(text, "\n{}", self.footer.join("\n"));
        }
        fold(&text, options)
    }

    fn push_explanation(&self, text: &mut String, report: &Report, options: Options) {
        let mut lines = match options.width {
            Some(width) if !options.verbose => excerpt(&report.lines(), width.saturating_sub(2)),
            _ => report.lines(),
        };
        lines.extend((self.details)(report));
        if !lines.is_empty() {
            let heading = if report.verdict == Verdict::Invalid { "Counterexample" } else { "Details" };
            let _ = writeln!(text, "\n{heading} ({})\n  {}", report.checker, lines.join("\n  "));
        }
    }
}

/// Appends a checker's verdict. Complete coverage is shown only in verbose output.
fn push_checker(text: &mut String, report: &Report, with_summary: bool, options: Options) {
    let shown = report.coverage.iter().filter(|measure| options.verbose || !measure.is_complete());
    let measures: Vec<String> = shown.map(|measure| measure.to_string()).collect();
    let coverage = (!measures.is_empty()).then(|| format!("Coverage: {}.", measures.join(", ")));
    let notes: Vec<String> = with_summary.then(|| report.summary.clone()).into_iter().chain(coverage).collect();
    let verdict = paint(report.verdict, &format!("{:<8}", report.verdict.to_string()), options);
    let line = format!("{verdict} {:<16}  {}", report.checker, notes.join(" "));
    let _ = writeln!(text, "{}", line.trim_end());
}

/// Appends actions as a list, because their evidence is too long for a table cell.
fn push_actions(text: &mut String, table: &Table, options: Options) {
    let shown = if options.verbose { usize::MAX } else { MAX_ROWS };
    let _ = writeln!(text, "\n{}", table.title);
    for row in table.rows.iter().take(shown) {
        let [fault, start, took, evidence] = &row[..] else { continue };
        let evidence = if options.verbose { evidence.clone() } else { shorten(evidence) };
        let _ = writeln!(text, "  {fault}, at {start} ({took})\n    {evidence}");
    }
    if table.rows.len() > shown {
        let _ = writeln!(text, "Showing {shown} of {} actions (use -v)", table.rows.len());
    }
}

/// Appends the replies to the operations that mostly failed.
fn push_errors(text: &mut String, table: &Table) {
    let _ = writeln!(text, "\n{}", table.title);
    for row in &table.rows {
        let [operation, errors, invoked, reply] = &row[..] else { continue };
        let _ = writeln!(
            text,
            "  {errors} of {invoked} `{operation}` operations did not succeed, mostly with:\n    {reply}"
        );
    }
}

/// Omits words from the middle of long evidence, whose ends name the step and its result.
fn shorten(evidence: &str) -> String {
    let spaces = || evidence.match_indices(' ').map(|(at, _)| at);
    let head = spaces().take_while(|at| *at <= EVIDENCE_CONTEXT).last();
    let tail = spaces().find(|at| evidence.len() - at <= EVIDENCE_CONTEXT);
    match head.zip(tail) {
        Some((head, tail)) if evidence.len() > 3 * EVIDENCE_CONTEXT => {
            format!("{} …{}", &evidence[..head], &evidence[tail..])
        }
        _ => evidence.into(),
    }
}

fn push_first_rows(text: &mut String, table: &Table, options: Options) {
    let mut first = table.clone();
    first.rows.truncate(MAX_ROWS);
    push_table(text, &first, options);
    if table.rows.len() > MAX_ROWS {
        let _ = writeln!(text, "Showing {MAX_ROWS} of {} rows (use -v)", table.rows.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn results(fault: &str) -> Results {
        let mut bad = Report::invalid("linearizable", "A read was stale.");
        bad.explanation = ["key x:", "  read 1", "Active faults: none.", "key y:", "  read 2"].map(String::from).into();
        let mut stats = Report::valid("stats", "12 operations.");
        stats.cover("operations counted", 12, 12);
        for title in ["Operations", "Outages"] {
            stats.tables.push(Table {
                title: title.into(),
                columns: vec!["fault".into()],
                rows: vec![vec![fault.into()]],
            });
        }
        let mut unknown = Report::unknown("read-back", Class::Inconclusive, format!("Cause: {fault}."));
        unknown.cover("keys read back", 1, 2);
        Results::from_reports(vec![stats, unknown, bad])
    }

    #[test]
    fn the_verdict_and_the_first_counterexample_come_first() {
        insta::assert_snapshot!(summary(&results("kill").into(), &[], None, Options::default()), @r"
        INVALID: A read was stale.

        Counterexample (linearizable)
          key x:
            read 1
          Active faults: none.
          … 2 more lines (use -v)

        valid    stats
        unknown  read-back         Cause: kill. Coverage: 1 of 2 keys read back.
        invalid  linearizable

        Outages
        ┌───────┐
        │ fault │
        ├───────┤
        │ kill  │
        └───────┘
        ");
    }

    #[test]
    fn long_evidence_is_shortened_unless_verbose() {
        let mut results = results("kill");
        let evidence = format!("first {0}middle {0}last", "word ".repeat(40));
        let rows = vec![vec!["1 add-node: n4".into(), "1.0 s".into(), "2.0 s".into(), evidence]];
        results.reports[0].tables = vec![Table { title: ACTION_TABLE.into(), columns: Vec::new(), rows }];
        for verbose in [false, true] {
            let text = summary(&results.clone().into(), &[], None, Options { verbose, ..Options::default() });
            assert_eq!(["first", "middle", "last"].map(|word| text.contains(word)), [true, verbose, true], "{text}");
        }
    }

    #[test]
    fn frequent_errors_are_quoted() {
        let mut results = results("kill");
        let rows = vec![["watch", "9", "10", "permission denied"].map(String::from).into()];
        results.reports[0].tables = vec![Table { title: ERROR_TABLE.into(), columns: Vec::new(), rows }];
        let text = summary(&results.into(), &[], None, Options::default());
        assert!(
            text.contains("9 of 10 `watch` operations did not succeed, mostly with:\n    permission denied"),
            "{text}"
        );
    }

    #[test]
    fn verbose_output_omits_nothing() {
        let text = summary(&results("kill").into(), &[], None, Options { colour: true, width: None, verbose: true });
        assert!(text.starts_with("\x1b[31mINVALID"), "{text}");
        for detail in ["read 2", "12 operations.", "12 of 12 operations counted", "Operations\n"] {
            assert!(text.contains(detail), "{detail}: {text}");
        }
    }

    #[test]
    fn the_summary_fits_80_columns_or_a_narrower_terminal() {
        let long = "partition n1 from n2 ".repeat(9);
        for (width, max) in [(None, 80), (Some(200), 80), (Some(60), 60)] {
            let text = summary(&results(&long).into(), &[], Some(&long), Options { width, ..Options::default() });
            assert!(text.lines().all(|line| line.chars().count() <= max), "{text}");
        }
    }
}
