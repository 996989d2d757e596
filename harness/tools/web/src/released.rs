//! Reads the data that the results of earlier releases have only as text.

/// Whether a summary is that of a boundary search with a valid verdict. Up to version 0.2, nothing else says so.
pub(crate) fn is_boundary_search(summary: &str) -> bool {
    ["SAFE from ", "The largest safe ", "The smallest safe "].iter().any(|start| summary.starts_with(start))
}
