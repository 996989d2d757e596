//! The anomalies of a transaction report as records. A [`Report`] stores them in a table, so they survive in results.json.

use duress_checker_api::{Report, Table};
use serde::Serialize;

use crate::anomaly::{Anomaly, AnomalyEvidence};
use crate::graph::DependencyKind;

const TITLE: &str = "Anomalies";
const COLUMNS: [&str; 6] = ["anomaly", "count", "violates", "prohibited", "cycle", "lines"];

/// The most edges and lines in one row. A longer list ends in an ellipsis.
const MAX_LISTED: usize = 32;

/// One kind of anomaly in a history, with its smallest instance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct AnomalyRecord {
    /// The checker that found it.
    pub checker: String,
    /// Its name, such as `G-single-realtime`.
    #[serde(rename = "type")]
    pub name: String,
    /// How often it was found. For cycles: the number of strongly connected components.
    pub count: u64,
    /// The weakest level that it violates.
    pub violates: String,
    /// Whether it makes the history invalid.
    pub prohibited: bool,
    /// The edges of its cycle: `ww`, `wr`, `rw`, `process`, `realtime` or `forced`. Empty if it is no cycle.
    pub cycle: Vec<String>,
    /// The lines on which its transactions were invoked, ascending.
    pub lines: Vec<u64>,
    /// Its transactions and the steps of the proof, as on the terminal.
    pub explanation: Vec<String>,
}

/// The anomalies of a report, beginning with the prohibited ones. Empty for other checkers than those of transactions.
pub fn anomalies(report: &Report) -> Vec<AnomalyRecord> {
    let record = |row: &Vec<String>| {
        let [name, count, violates, prohibited, cycle, lines] = &row[..] else { return None };
        let is_headline = |line: &String| line.strip_prefix(name).is_some_and(|rest| rest.starts_with([':', ',']));
        let explanation = report.explanation.iter().skip_while(|line| !is_headline(line)).skip(1);
        Some(AnomalyRecord {
            checker: report.checker.to_string(),
            name: name.clone(),
            count: count.parse().ok()?,
            violates: violates.clone(),
            prohibited: prohibited == "yes",
            cycle: cycle.split_whitespace().map(String::from).collect(),
            lines: lines.split_whitespace().filter_map(|line| line.parse().ok()).collect(),
            explanation: explanation.map_while(|line| line.strip_prefix("  ")).map(String::from).collect(),
        })
    };
    let tables = report.tables.iter().filter(|table| table.title == TITLE && table.columns == COLUMNS);
    tables.flat_map(|table| &table.rows).filter_map(record).collect()
}

pub(super) fn table(rows: Vec<Vec<String>>) -> Option<Table> {
    (!rows.is_empty()).then(|| Table { title: TITLE.into(), columns: COLUMNS.map(String::from).to_vec(), rows })
}

pub(super) fn row(anomaly: &Anomaly, prohibited: bool, lines: impl Iterator<Item = String>) -> Vec<String> {
    let links = if let AnomalyEvidence::Cycle(links) = &anomaly.evidence { &links[..] } else { &[] };
    let edges = links.iter().map(|link| match link.because.kind() {
        DependencyKind::Write => "ww",
        DependencyKind::Read => "wr",
        DependencyKind::Anti => "rw",
        DependencyKind::Session => "process",
        DependencyKind::RealTime => "realtime",
        DependencyKind::Forced | DependencyKind::Via => "forced",
    });
    vec![
        anomaly.name(),
        anomaly.count.to_string(),
        anomaly.level().to_string(),
        if prohibited { "yes" } else { "no" }.into(),
        listed(edges.map(String::from)),
        listed(lines),
    ]
}

fn listed(mut items: impl Iterator<Item = String>) -> String {
    let mut listed: Vec<String> = items.by_ref().take(MAX_LISTED).collect();
    listed.extend(items.next().map(|_| "…".to_string()));
    listed.join(" ")
}
