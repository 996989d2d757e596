//! A self-contained HTML report that loads no fonts or other resources.
//!
//! The verdict, guarantees, counterexample and replay command are readable without scripts. The files in `script/` draw the
//! timeline from embedded data.

mod chart;
mod checks;
mod events;
mod graph;
mod intervals;
mod operations;
mod sections;

use duress_checker_api::{Report, Results, Run, RunView, Verdict};
use maud::{DOCTYPE, Markup, PreEscaped, html};

use self::chart::Chart;
use self::chart::source::Source;
pub use self::events::EventList;
pub use self::sections::with_command;
use crate::checked::HistoryReport;
pub use crate::markup::{escape, finish};
use crate::terminal::decisive;

/// The content of an HTML report. Empty parts are omitted.
#[derive(Default)]
pub struct HtmlReport<'a> {
    /// The scenario's name, or the history's.
    pub name: &'a str,
    /// The verdict in a sentence.
    pub verdict: String,
    /// The guarantees and their assumptions.
    pub guarantees: Vec<String>,
    /// A one-sentence description of the run.
    pub subject: String,
    /// The lines that explain the violation.
    pub explanation: Vec<String>,
    /// The steps of the counterexample. Leading numbers become list numbers.
    pub counterexample: Vec<String>,
    /// Commands to copy, as `(label, command)`.
    pub commands: Vec<(&'static str, String)>,
    /// Further details, as `(label, text)`.
    pub facts: Vec<(String, String)>,
    /// The checker results.
    pub results: Option<&'a Results>,
    /// The checked run.
    pub run: Option<RunView<'a>>,
    /// The verdict, where there are no results.
    pub outcome: Option<Verdict>,
    /// Runs that have their own reports.
    pub listed: Vec<ListedRun>,
    /// The findings of a hunt.
    pub findings: Vec<FindingSection>,
    /// Progress curves.
    pub curves: Vec<Curve>,
    /// Messages between nodes, as a drawing of [`crate::diagram`].
    pub diagram: String,
    /// The events of a run of processes.
    pub events: Option<EventList<'a>>,
    /// Whether the run's latencies are simulated.
    pub has_virtual_time: bool,
    /// The scenario's text.
    pub scenario: String,
}

/// A run in a list.
#[derive(Clone, Debug)]
pub struct ListedRun {
    pub name: String,
    pub verdict: Verdict,
    /// The [outcome name](crate::ci::outcome_name).
    pub outcome: String,
    /// A one-sentence summary.
    pub summary: String,
    /// The duration in seconds.
    pub seconds: f64,
    /// The link to the run's report. Empty if there is none.
    pub page: String,
}

/// A violation that a hunt found.
#[derive(Clone, Debug, Default)]
pub struct FindingSection {
    /// The violated property.
    pub property: String,
    /// A one-sentence summary.
    pub summary: String,
    /// Notes on frequency and shrinking.
    pub remarks: Vec<String>,
    /// The steps of the counterexample.
    pub counterexample: Vec<String>,
    /// The lines that explain the violation.
    pub excerpt: Vec<String>,
    /// The HTML of [`counterexample_diagrams`].
    pub operations: String,
    /// The relative address of the report of the failing run. Empty if there is none.
    pub page: String,
    /// The command that reproduces the violation.
    pub replay: String,
    /// Messages between nodes, as a drawing of [`crate::diagram`].
    pub diagram: String,
}

/// A metric over time.
#[derive(Clone, Debug, Default)]
pub struct Curve {
    /// The metric's name.
    pub name: &'static str,
    /// `(seconds, value)` points in ascending order.
    pub points: Vec<(f64, f64)>,
}

/// The stylesheet of HTML reports.
pub const STYLE: &str = include_str!("page.css");
/// The timeline's files share one block scope, and run only on a page that has a timeline.
const SCRIPT: &str = concat!(
    "'use strict';\n",
    include_str!("script/copy.js"),
    include_str!("script/events.js"),
    "if (document.getElementById('data')) {\n",
    include_str!("script/view.js"),
    include_str!("script/tracks.js"),
    include_str!("script/operations.js"),
    include_str!("script/nodes.js"),
    include_str!("script/plots.js"),
    include_str!("script/draw.js"),
    include_str!("script/controls.js"),
    "}\n"
);

/// Keeps browsers from asking a server for a page's icon.
pub const NO_ICON: &str = "<link rel=\"icon\" href=\"data:,\">";

/// A content security policy that blocks all external loads, even by injected content.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:";

impl HtmlReport<'_> {
    /// The whole page.
    pub fn html(&self) -> String {
        let reports = self.results.map_or(&[][..], |results| &results.reports);
        self.with_chart(self.run.as_ref().and_then(|run| Chart::new(run, Source::Run(run), reports)))
    }

    fn with_chart(&self, chart: Option<Chart>) -> String {
        let verdict = self.results.map(|results| results.verdict).or(self.outcome).unwrap_or(Verdict::Unknown);
        finish(html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta http-equiv="Content-Security-Policy" content=(POLICY);
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    (PreEscaped(NO_ICON))
                    title { (verdict) ": " (self.name) }
                    style { (PreEscaped(STYLE)) }
                }
                body {
                    header class=(verdict) {
                        p.name { (self.name) }
                        h1 { (self.verdict) }
                        @if !self.subject.is_empty() { p.subject { (self.subject) } }
                        @for guarantee in &self.guarantees { p.subject { (guarantee) } }
                    }
                    main {
                        // A run's explanation replaces its counterexample as the opening.
                        @if self.explanation.is_empty() {
                            (self.summary()) (self.timeline(chart.as_ref()))
                        } @else {
                            section #explanation { (sections::explanation(&self.explanation)) }
                            (self.timeline(chart.as_ref())) (self.summary())
                        }
                        (self.details())
                    }
                    script { (PreEscaped(SCRIPT)) }
                }
            }
            "\n"
        })
    }

    /// The sections that show what happened over time.
    fn timeline(&self, chart: Option<&Chart>) -> Markup {
        html! {
            @if !self.listed.is_empty() { (sections::list(&self.listed)) }
            (sections::curves(&self.curves))
            @if let Some(chart) = chart { (sections::timeline(chart, self.has_virtual_time)) }
            @if let Some(list) = &self.events { (events::section(list)) }
        }
    }

    /// The sections after the summary and the timeline.
    fn details(&self) -> Markup {
        html! {
            @if let Some(results) = self.results { (checks::featured_tables(results)) }
            @if !self.commands.is_empty() {
                section #reproduce {
                    h2 { "Reproduce" }
                    @for (label, command) in &self.commands { (sections::command(label, command)) }
                }
            }
            @if let Some(results) = self.results { (checks::checks(results, self.run.as_ref(), self.featured())) }
            @if !self.diagram.is_empty() {
                section #messages { h2 { "Messages" } div.picture { (PreEscaped(&self.diagram)) } }
            }
            @if !self.facts.is_empty() {
                section {
                    h2 { "Details" }
                    table.facts { @for (name, value) in &self.facts { tr { th { (name) } td { (value) } } } }
                }
            }
            @if !self.scenario.is_empty() {
                section { details { summary { "Scenario, including defaults" } pre { (self.scenario) } } }
            }
        }
    }

    /// The violation that the top of the page shows.
    fn featured(&self) -> Option<&Report> {
        self.results.and_then(decisive).filter(|report| report.verdict == Verdict::Invalid)
    }

    /// Renders the counterexamples, diagrams first.
    fn summary(&self) -> Markup {
        let featured = self.featured().filter(|_| self.findings.is_empty());
        let diagrams = featured.map(|report| checks::diagrams(report, self.run.as_ref())).unwrap_or_default();
        html! {
            @if !self.counterexample.is_empty() || !diagrams.0.is_empty() {
                section #counterexample {
                    h2 { "Counterexample" } (diagrams) (sections::counterexample(&self.counterexample))
                }
            }
            @for finding in &self.findings { (sections::finding(finding)) }
        }
    }
}

/// The diagrams of a report's counterexample, for [`FindingSection::operations`].
pub fn counterexample_diagrams(report: &Report, run: &Run<'_>) -> String {
    finish(checks::diagrams(report, Some(&run.into())))
}

/// Renders the HTML report of a checked history file.
pub fn page(checked: &HistoryReport<'_>) -> String {
    let cited = Run::imported(checked.history);
    let (run, results, packed) = match checked.whole.and_then(RunView::imported) {
        Some(whole) => (whole, checked.results.clone(), None),
        None => ((&cited).into(), checked.renumbered_results(), checked.whole.filter(|whole| whole.is_packed())),
    };
    let source = packed.map_or(Source::Run(&run), Source::Packed);
    HtmlReport {
        name: checked.name,
        verdict: checked.verdict(),
        facts: checked.facts(true).into_iter().map(|(label, description)| (label.to_string(), description)).collect(),
        results: Some(&results),
        run: Some(run.clone()),
        ..HtmlReport::default()
    }
    .with_chart(Chart::new(&run, source, &checked.results.reports))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    use duress_checker_api::{Budget, Report, Results};
    use duress_formats::{Options, compact};

    fn with_report(text: &str, core: Vec<usize>, inspect: impl FnOnce(&HistoryReport<'_>)) {
        let history = compact::read(text.as_bytes(), None, &Options::default()).unwrap();
        let mut report = Report::invalid("register", "A read saw <7>.");
        report.core = core;
        let results = Results::from_reports(vec![report]);
        inspect(&HistoryReport {
            name: "a<b>.edn",
            bytes: None,
            whole: Some(&history),
            history: history.expanded(),
            read: Duration::from_millis(1),
            cited_indices: &Default::default(),
            model_summaries: &[],
            anomalies: &[],
            budget: Budget::default(),
            results: &results,
        });
    }

    #[test]
    fn report_is_self_contained_and_escaped() {
        let text = "{:process 0, :type :invoke, :f :write, :value \"</script><script>alert('&')</script>\"}\n\
                    {:process 1, :type :invoke, :f :read, :value nil}\n\
                    {:process 1, :type :ok, :f :read, :value 7}\n";
        with_report(text, vec![0, 1], |checked| {
            // The icon that keeps browsers from asking for one.
            let page = page(checked).replace(NO_ICON, "");
            // The page's own script and data, and no other.
            assert_eq!((page.matches("<script").count(), page.matches("</script>").count()), (2, 2), "{page}");
            assert!(!page.contains("<7>") && !page.contains("a<b>"), "{page}");
            assert!(page.contains("&lt;script&gt;") && page.contains("A read saw &lt;7&gt;."), "{page}");
            for outside in ["http:", "https:", "src=", "href=", "@import", "fetch(", "eval("] {
                assert!(!page.contains(outside), "{outside}");
            }
            assert_eq!(page.matches("<rect").count(), 2);
            // Every element that is opened is closed.
            for tag in
                ["table", "tr", "svg", "div", "g", "pre", "p", "h1", "h2", "html", "body", "title", "style", "section"]
            {
                let opened = page.matches(&format!("<{tag}>")).count() + page.matches(&format!("<{tag} ")).count();
                assert_eq!(opened, page.matches(&format!("</{tag}>")).count(), "{tag}");
            }
            let rendered = checked.text(true, crate::terminal::Options::default());
            assert!(rendered.contains("read → 7") && rendered.contains("|---|"), "{rendered}");
            assert_eq!(checked.timeline(&checked.results.reports[0]).rows[1].lines.1, Some(3));
            assert_eq!(HistoryReport { whole: None, ..*checked }.format_name(), "unknown");
        });
    }

    fn chart_data(page: &str) -> serde_json::Value {
        let data = page.split("type=\"application/json\">").nth(1).unwrap().split("</script>").next().unwrap();
        serde_json::from_str(data).unwrap()
    }

    #[test]
    fn latency_is_split_by_operation_and_includes_timeouts() {
        let text = "{:process 0, :type :invoke, :f :write, :value 1, :time 0}\n\
                    {:process 1, :type :invoke, :f :read, :value nil, :time 1000000}\n\
                    {:process 1, :type :ok, :f :read, :value 7, :time 3000000}\n\
                    {:process 0, :type :info, :f :write, :value 1, :time 5000000000}\n";
        with_report(text, vec![1], |checked| {
            let series = &chart_data(&page(checked))["latencies"]["series"];
            let write = &series[0];
            let read = &series[1];
            assert_eq!([&write["name"], &read["name"]], ["write", "read"]);
            assert_eq!([&write["slowest"][2][0], &write["p99"][0], &read["p50"][0]], [5_000_000, 5_000_000, 2_000]);
        });
    }

    #[test]
    fn long_history_is_aggregated_without_loss() {
        let mut text = String::new();
        let count = 45_000;
        for at in 0..count {
            let process = at % 7;
            text.push_str(&format!("{{:process {process}, :type :invoke, :f :write, :value {at}}}\n"));
            text.push_str(&format!("{{:process {process}, :type :ok, :f :write, :value {at}}}\n"));
        }
        with_report(&text, vec![5, 40_000], |checked| {
            let page = page(checked);
            assert!(page.len() < 5_000_000, "{}", page.len());
            let whole = checked.whole.filter(|whole| whole.is_packed()).unwrap();
            let cited = whole.select(vec![5, 40_000]).history;
            let places = [(5, 0), (40_000, 1)].into();
            assert!(page == super::page(&HistoryReport { history: &cited, cited_indices: &places, ..*checked }));
            let unpacked = compact::CompactHistory::from(checked.history.clone());
            assert!(page == super::page(&HistoryReport { whole: Some(&unpacked), ..*checked }));
            let data = chart_data(&page);
            let drawn = data["operations"]["start"].as_array().unwrap().len();
            let cells = data["aggregated"]["cells"].as_array().unwrap().iter();
            let counted: u64 = cells.map(|cell| (2..5).map(|at| cell[at].as_u64().unwrap()).sum::<u64>()).sum();
            assert_eq!((drawn as u64 + counted, data["operations"]["total"].as_u64()), (count, Some(count)));
            // Both operations of the violation are there, wherever they are.
            let core: Vec<u64> = serde_json::from_value(data["anomalies"][0]["operations"].clone()).unwrap();
            let description = |at: u64| data["operations"]["label"][at as usize].as_str().unwrap().to_owned();
            assert_eq!([description(core[0]), description(core[1])], ["write 5 → ok", "write 40000 → ok"]);
        });
    }
}
