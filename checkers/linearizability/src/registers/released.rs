//! The checks of packed histories in their released form, which returns plain reports.

use duress_checker_api::{Report, Settings};
use duress_core::history::packed::{HistorySubset, NumericHistory};

use super::packed::{PackedOutcome, examine_invalid, examine_packed};

/// The result of checking a packed history.
pub enum PackedVerdict {
    /// Valid or out of budget. The report equals the ordinary checker's, except that it names no keys.
    Told(Box<Report>),
    /// The IDs of the non-linearizable registers. [`explain_packed`] explains them from their expanded operations.
    Invalid(Vec<u32>),
}

/// [`examine_packed`] with a plain report.
pub fn check_packed(name: &str, packed: &NumericHistory, settings: &Settings) -> Option<PackedVerdict> {
    Some(match examine_packed(name, packed, settings)? {
        PackedOutcome::Examined(examination) => PackedVerdict::Told(Box::new(examination.into_report())),
        PackedOutcome::Invalid(keys) => PackedVerdict::Invalid(keys),
    })
}

/// [`examine_invalid`] with a plain report.
pub fn explain_packed(
    name: &str,
    part: &HistorySubset,
    packed: &NumericHistory,
    invalid: usize,
    settings: &Settings,
) -> Report {
    examine_invalid(name, part, packed, invalid, settings).into_report()
}
