//! The combinations that the shards of a matrix have tested.

use std::collections::BTreeMap;

use duress_checker_api::{Tally, Verdict};
use duress_hunt::Finding;
use duress_validate::matrix::{Axis, MAX_CELLS};
use serde::{Deserialize, Serialize};

const LABELS: [&str; 5] = ["safe", "unsafe", "unavailable", "unknown", "-"];
/// The maximum number of axes, and of findings in one combination.
const MAX_ITEMS: usize = 20;
/// The maximum length of an option's name or value, which reports repeat for each combination.
const MAX_TEXT: usize = 1_000;

/// The results of a matrix.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct MatrixResult {
    /// The name and the values of each option.
    pub(crate) axes: Vec<(String, Vec<String>)>,
    /// The tested combinations, by their position in the whole matrix.
    pub cells: BTreeMap<usize, CellResult>,
}

/// The result of one combination.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct CellResult {
    /// `safe`, `unsafe`, `unavailable`, `unknown`, or `-` if the target rejected the combination.
    pub label: String,
    /// The reason for the label.
    pub summary: String,
    /// The number of runs.
    pub runs: u64,
    /// The median latencies of reads and writes and the longest outage, in milliseconds.
    pub costs_ms: Option<[f64; 3]>,
    /// The findings of a simulated combination.
    #[serde(with = "duress_hunt::stored_findings")]
    pub findings: Vec<Finding>,
}

impl CellResult {
    /// The verdict on the combination.
    pub fn verdict(&self) -> Verdict {
        match self.label.as_str() {
            "safe" => Verdict::Valid,
            "unsafe" | "unavailable" => Verdict::Invalid,
            _ => Verdict::Unknown,
        }
    }
}

impl MatrixResult {
    /// The options and their values.
    pub fn axes(&self) -> Vec<Axis> {
        self.axes.iter().map(|(name, values)| Axis { name: name.clone(), values: values.clone() }).collect()
    }

    /// The number of combinations in the whole matrix.
    pub fn total(&self) -> usize {
        self.axes.iter().map(|(_, values)| values.len()).fold(1, usize::saturating_mul)
    }

    /// Whether the target rejected every combination of the whole matrix.
    pub fn is_rejected(&self) -> bool {
        self.count("-") == self.total()
    }

    fn count(&self, label: &str) -> usize {
        self.cells.values().filter(|cell| cell.label == label).count()
    }

    /// One line that counts the combinations by result.
    pub fn summary(&self) -> String {
        let [safe, not_safe, unavailable, unknown, rejected] = LABELS.map(|label| self.count(label));
        format!("{safe} safe, {not_safe} unsafe, {unavailable} unavailable, {unknown} unknown, {rejected} rejected")
    }

    /// For each combination, the claim that it has an answer. "Unsafe" is an answer, unless no combination is safe.
    pub(crate) fn claims(&self) -> Vec<Tally> {
        let accepted: Vec<_> = self.cells.values().filter(|cell| cell.label != "-").map(CellResult::verdict).collect();
        if self.cells.len() == self.total() && duress_validate::matrix::verdict(&accepted) == Verdict::Invalid {
            return vec![Tally::of(Verdict::Invalid, None)];
        }
        let verdict = |cell: &CellResult| if cell.label == "unknown" { Verdict::Unknown } else { Verdict::Valid };
        self.cells.values().map(|cell| Tally::of(verdict(cell), None)).collect()
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        if !(1..=MAX_ITEMS).contains(&self.axes.len()) || !(1..=MAX_CELLS).contains(&self.total()) {
            return Err(format!("axes: expected 1 to {MAX_ITEMS} options with 1 to {MAX_CELLS} combinations"));
        }
        let mut texts = self.axes.iter().flat_map(|(name, values)| values.iter().chain([name]));
        if texts.any(|text| text.len() > MAX_TEXT) {
            return Err(format!("axes: a name or a value is longer than {MAX_TEXT} bytes"));
        }
        self.cells.iter().try_for_each(|(position, cell)| {
            if *position >= self.total() {
                Err(format!("cells.{position}: the matrix has only {} combinations", self.total()))
            } else if !LABELS.contains(&cell.label.as_str()) {
                Err(format!("cells.{position}.label: expected one of {}", LABELS.join(", ")))
            } else if cell.findings.len() > MAX_ITEMS {
                Err(format!("cells.{position}.findings: more than {MAX_ITEMS}"))
            } else {
                Ok(())
            }
        })
    }

    pub(crate) fn add(&mut self, other: MatrixResult) -> Result<(), String> {
        if self.axes != other.axes {
            return Err("axes: the other shards have other options or values".into());
        }
        other.cells.into_iter().try_for_each(|(position, cell)| match self.cells.insert(position, cell) {
            Some(_) => Err(format!("cells.{position}: another shard has this combination too")),
            None => Ok(()),
        })
    }
}
