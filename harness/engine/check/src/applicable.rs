//! Refuses options that the reader or the chosen checkers would not obey.

use duress_catalog::detect::{checks_levels, has_option};
use duress_checker_api::isolation::{KeyOrder, Levels};
use duress_checker_api::{Checker, Settings};
use duress_core::history::{FailureSemantics, Format, Imported, NilRead};
use duress_formats::{Keys, Order};

use crate::{Error, ReadOptions};

/// Fails unless the isolation options and `--permits`, where given, each reach at least one of `checkers`.
pub(crate) fn require_obeyed(checkers: &[&dyn Checker], settings: &Settings) -> Result<(), Error> {
    if Some(settings.isolation) == Levels::named("none") {
        return Err(Error::Usage("the isolation level `none` checks nothing unless anomalies are prohibited".into()));
    }
    // Without a checker the verdict is unknown anyway.
    if checkers.is_empty() {
        return Ok(());
    }
    let key_flag = match settings.isolation.key_order() {
        KeyOrder::Unknown => None,
        KeyOrder::WritesFollowReads => Some("--wfr-keys"),
        KeyOrder::Sequential => Some("--sequential-keys"),
        _ => Some("--linearizable-keys"),
    };
    if let Some(flag) = key_flag.filter(|_| checkers.iter().all(|one| one.name() != "rw-register")) {
        return Err(refusal(flag, "rw-register", checkers));
    }
    if !settings.isolation.is_empty() && !checkers.iter().any(|one| checks_levels(*one, settings.isolation)) {
        let flag = if settings.isolation.names_anomalies() { "--anomalies or --allow" } else { "--level" };
        return Err(refusal(flag, "list-append, rw-register and set-add", checkers));
    }
    if settings.permits.is_some() && !checkers.iter().any(|one| has_option(*one, "permits")) {
        return Err(refusal("--permits", "semaphore", checkers));
    }
    Ok(())
}

/// The error for a flag that only other checkers than the chosen ones obey.
pub(crate) fn refusal(flag: &str, obeyed_by: &str, checkers: &[&dyn Checker]) -> Error {
    let names: Vec<&str> = checkers.iter().map(|checker| checker.name()).collect();
    Error::Usage(format!(
        "{flag} applies to {obeyed_by}, but this input is checked by {}; remove {flag} or choose a --model",
        names.join(", ")
    ))
}

/// Refuses the options that the reader of `format` does not obey.
pub(crate) fn require_obeyed_by_reader(reading: &ReadOptions, name: &str, format: Format) -> Result<(), Error> {
    let has_sessions = matches!(format, Format::Plume | Format::Sessions | Format::DbCop);
    let has_own_keys = has_sessions || format == Format::JsonLines;
    let ignored = [
        ("--map", !reading.columns.apply_to(format)),
        ("--keys independent", has_own_keys && reading.keys == Keys::Independent),
        ("--nil-read unknown", has_sessions && reading.nil_read == Some(NilRead::Unknown)),
        ("--failed assert", has_sessions && reading.failed == Some(FailureSemantics::Assert)),
    ];
    match ignored.iter().find(|(_, is_ignored)| *is_ignored) {
        Some((flag, _)) => Err(Error::Usage(format!("{name}: {flag} does not apply to the {} format", format.name()))),
        None => Ok(()),
    }
}

/// Refuses the options that would change how text is parsed, for a history that is already in memory.
pub(crate) fn require_obeyed_in_memory(reading: &ReadOptions, history: &Imported) -> Result<(), Error> {
    let ReadOptions { format, nil_read, failed, keys, columns, order, excerpt, .. } = reading;
    let contradicting = [
        ("format", format.is_some_and(|format| format != history.format)),
        ("nil_read", nil_read.is_some_and(|nil_read| nil_read != history.conventions.nil_read)),
        ("failed", failed.is_some_and(|failed| failed != history.conventions.failed)),
        ("keys", *keys != Keys::Auto),
        ("columns", !columns.is_empty()),
        ("order", *order == Order::Time),
        ("excerpt", *excerpt != history.account.excerpt),
    ];
    match contradicting.iter().find(|(_, contradicts)| *contradicts) {
        Some((option, _)) => Err(Error::Usage(format!(
            "the reading option `{option}` cannot change a history that is already in memory"
        ))),
        None => Ok(()),
    }
}
