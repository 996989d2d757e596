//! The results of a check, with the parts of the history that reports need.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_checker_api::{AnomalyRecord, Budget, Report, Results};
use duress_core::history::packed::CompactHistory;
use duress_core::history::{Format, Imported};

use crate::input::{ReadHistory, history_of};

/// The choice and the cost of the model behind one report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelCheck {
    pub model: String,
    /// The reason for choosing the model, if it was inferred.
    pub guess: Option<String>,
    /// The time spent checking.
    pub elapsed: Duration,
}

/// A history and the results of checking it.
#[derive(Debug)]
pub struct CheckedHistory {
    /// The verdict and the reports.
    pub results: Results,
    /// The anomalies of the history's transactions.
    pub anomalies: Vec<AnomalyRecord>,
    /// The input. Its history is `None` if the time budget ended while it was being read.
    pub read: ReadHistory<Option<Arc<CompactHistory>>>,
    /// The operations that reports cite, if the history is packed.
    cited: Imported,
    /// Maps the index of a cited operation to its index in [`CheckedHistory::cited`]. Empty if both are the same.
    pub cited_indices: BTreeMap<usize, usize>,
    /// The model behind each report.
    pub models: Vec<ModelCheck>,
    /// The limits that applied.
    pub budget: Budget,
}

impl CheckedHistory {
    pub(crate) fn new(
        read: ReadHistory<Option<Arc<CompactHistory>>>,
        checked: Vec<(Report, ModelCheck)>,
        budget: Budget,
    ) -> Self {
        let anomalies = checked.iter().flat_map(|(report, _)| &report.anomalies).cloned().collect();
        let (reports, models): (Vec<Report>, _) = checked.into_iter().unzip();
        let mut cited = Imported { format: Format::Edn, ..history_of(Vec::new()) };
        let mut cited_indices = BTreeMap::new();
        if let Some(history) = read.history.as_ref().filter(|history| history.is_packed()) {
            let orders = reports.iter().flat_map(|report| &report.orders);
            let in_orders = orders.flat_map(|end| end.order.iter().chain([&end.impossible]));
            let mut numbers: Vec<usize> =
                reports.iter().flat_map(|report| &report.core).chain(in_orders).copied().collect();
            numbers.sort_unstable();
            numbers.dedup();
            cited_indices.extend(numbers.iter().copied().zip(0..));
            cited = history.select(numbers).history;
        }
        CheckedHistory {
            results: Results::from_reports(reports),
            anomalies,
            read,
            cited,
            cited_indices,
            models,
            budget,
        }
    }

    /// The history with at least the operations that reports cite.
    pub fn cited(&self) -> &Imported {
        self.read.history.as_deref().filter(|whole| !whole.is_packed()).map_or(&self.cited, CompactHistory::expanded)
    }
}
