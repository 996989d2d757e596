//! Refuses options of `duress check` that none of the chosen checkers would obey.

use duress_checkers::models::transactions::ISOLATION;
use duress_checkers::transactions::{KeyOrder, Level, Levels};
use duress_checkers::{Judge, Settings};

use crate::exit::Failure;

/// Models that check linearizability, which is strict serializability of single operations.
const LINEARIZABLE: [&str; 5] = ["register", "cas-register", "multi-register", "linearizable", "kv"];

/// Whether a checker declares a scenario option. A plugin's checker may read any setting, so it gets all of them.
fn has_option(checker: &dyn Judge, option: &str) -> bool {
    let built_in = duress_checkers::named(checker.name());
    built_in.is_none_or(|built_in| built_in.options().iter().any(|declared| declared.name == option))
}

/// Whether a checker tests exactly these isolation levels when it is asked to.
pub(super) fn checks_levels(checker: &dyn Judge, levels: Levels) -> bool {
    has_option(checker, ISOLATION.name)
        || levels == Levels::of(Level::StrictSerializable) && LINEARIZABLE.contains(&checker.name())
}

/// Fails unless the isolation options and `--permits`, where given, each reach at least one of `checkers`.
pub(super) fn require_obeyed(checkers: &[&dyn Judge], settings: &Settings) -> Result<(), Failure> {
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
pub(super) fn refusal(flag: &str, obeyed_by: &str, checkers: &[&dyn Judge]) -> Failure {
    let names: Vec<&str> = checkers.iter().map(|checker| checker.name()).collect();
    Failure::Usage(format!(
        "{flag} applies to {obeyed_by}, but this input is checked by {}; leave {flag} out or choose a --model",
        names.join(", ")
    ))
}
