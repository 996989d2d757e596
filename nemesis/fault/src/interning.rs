//! Storage for the texts in host faults, which are `Copy`.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// Stores each distinct text once, until the process ends.
pub(crate) fn intern(text: &str) -> &'static str {
    static TEXTS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    texts.get(text).copied().unwrap_or_else(|| {
        let stored: &'static str = String::from(text).leak();
        texts.insert(stored);
        stored
    })
}
