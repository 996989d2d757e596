//! Reads the data that the events of earlier releases have only in descriptions.

/// Whether evidence without measurements describes a fault that was abandoned.
pub(super) fn is_not_injected(description: &str) -> bool {
    description.contains(": not injected: ")
}
