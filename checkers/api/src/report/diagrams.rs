//! The tables and diagrams of a report.

use duress_core::history::Time;
use serde::{Deserialize, Serialize};

/// A table in a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Table {
    /// The title.
    pub title: String,
    /// The headings.
    pub columns: Vec<String>,
    /// The rows, each as long as `columns`.
    pub rows: Vec<Vec<String>>,
}

/// A directed graph with labelled edges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Drawing {
    /// Short node labels.
    pub nodes: Vec<String>,
    /// Edges as (source index, destination index, label).
    pub edges: Vec<(usize, usize, String)>,
}

/// An interval during which a lock or leadership was held.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Bar {
    /// The holder.
    pub holder: String,
    /// A description of the held resource and of how the interval ended.
    pub what: String,
    /// The start time.
    #[cfg_attr(feature = "schemars", schemars(with = "u64"))]
    pub from: Time,
    /// The end time.
    #[cfg_attr(feature = "schemars", schemars(with = "u64"))]
    pub to: Time,
}

/// A partial linearization that cannot be extended. Operations are indices into the checked history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct DeadEnd {
    /// The linearized operations, in order.
    pub order: Vec<usize>,
    /// An operation that must come next but is illegal in this state.
    pub impossible: usize,
    /// The result that the model expected, if known.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub instead: Option<String>,
}

impl DeadEnd {
    /// Maps the operation indices, dropping unmapped operations.
    pub fn map_indices(mut self, map: impl Fn(usize) -> Option<usize>) -> Option<DeadEnd> {
        self.order = self.order.into_iter().filter_map(&map).collect();
        self.impossible = map(self.impossible)?;
        Some(self)
    }
}
