//! Support for checking long histories without expanding their packed rows.

use duress_core::history::packed::{CompactHistory, Table};

use crate::checker::{Checker, Settings};
use crate::initial::Initial;
use crate::report::Report;
use crate::run::Run;
use crate::runner;

/// The report of an ordinary checker on some operations, with their indices in the whole history.
pub fn check_part(checker: &dyn Checker, history: &CompactHistory, rows: Vec<usize>, settings: &Settings) -> Report {
    let part = history.select(rows);
    let mut report = runner::run_checker(checker, &Run::imported(&part.history), settings);
    report.renumber(&part.numbers);
    report
}

/// The rows of a history of one object, unless it has keys or the settings need the ordinary checker.
pub fn table<'h>(history: &'h CompactHistory, settings: &Settings) -> Option<&'h Table> {
    history.table().filter(|_| history.counts().keys == 0 && !settings.certify && settings.initial == Initial::Usual)
}
