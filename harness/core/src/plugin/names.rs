//! User-defined names of operations and checkers.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// A description of the names that [`is_user_name`] accepts.
pub const USER_NAME: &str = "1 to 32 lower-case letters, digits, `-` and `_`, starting with a letter";

/// Whether a scenario may give this name to an operation or a checker.
pub fn is_user_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '-' | '_');
    name.len() <= 32 && name.starts_with(|c: char| c.is_ascii_lowercase()) && name.chars().all(is_allowed)
}

/// Gives a name the static lifetime that the plugin traits require. Each distinct name is allocated once.
pub fn intern(name: &str) -> &'static str {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    names.get(name).copied().unwrap_or_else(|| {
        let name: &'static str = name.to_owned().leak();
        names.insert(name);
        name
    })
}
