//! The environment variables of a simulated run, and the form in which a repro or a bundle records them.

use std::collections::{BTreeMap, BTreeSet};

use duress_program_sim_api::HIDDEN_VALUE;

/// The variables that nearly every program reads. They are recorded without a search.
const BASE_VARIABLES: [&str; 8] = ["HOME", "LANG", "LC_ALL", "LOGNAME", "PATH", "SHELL", "TZ", "USER"];

/// Whether every replay has this variable, if its run had it.
pub fn is_base_variable(name: &str) -> bool {
    BASE_VARIABLES.contains(&name)
}

/// The variables of this process, apart from those that are not UTF-8.
pub fn caller_variables() -> BTreeMap<String, String> {
    std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok())).collect()
}

/// Whether a variable is recorded by name only. Bundles of earlier releases have also masked the home directory.
pub(super) fn is_withheld(value: &str) -> bool {
    value.contains(HIDDEN_VALUE) || value.contains("__MASKED_") || value.starts_with('~')
}

/// The variables of a run that differ from the `recorded` ones, one per line.
pub(super) fn differences(own: &BTreeMap<String, String>, recorded: &BTreeMap<String, String>) -> Vec<String> {
    let show = |value: Option<&String>| {
        value.map_or("not set".into(), |value| format!("{value:.200}").escape_debug().to_string())
    };
    let mut differences = Vec::new();
    for name in own.keys().chain(recorded.keys()).collect::<BTreeSet<_>>() {
        let now = own.get(name);
        let then = recorded.get(name);
        // The files that a search path leads to are compared instead.
        let is_comparable = name != "PATH" && !(now.is_some() && then.is_some_and(|value| is_withheld(value)));
        if is_comparable && now != then {
            differences.push(format!(
                "the variable {}: {}, recorded as {}",
                name.escape_debug(),
                show(now),
                show(then)
            ));
        }
    }
    differences
}
