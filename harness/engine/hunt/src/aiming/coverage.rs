//! The classes of events that a hunt has seen, and the kinds of faults that have struck at each.

use std::collections::{BTreeMap, BTreeSet};

use duress_fault::Kind;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::EventClass;
use super::events::CATEGORIES;

/// The number of events without a fault that a summary names.
const MAX_LISTED: usize = 5;

/// By category, such as `disk operations`, and by event. A fault counts if it hit the event's node without a delay.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(transparent)]
pub struct EventCoverage(pub BTreeMap<SmolStr, BTreeMap<String, BTreeSet<SmolStr>>>);

impl EventCoverage {
    /// Whether no event was seen.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes an event, and the fault that struck at it, if any.
    pub(super) fn insert(&mut self, class: &EventClass, kind: Option<Kind>) {
        let kinds =
            self.0.entry(CATEGORIES[class.category()].into()).or_default().entry(class.to_string()).or_default();
        kinds.extend(kind.map(|kind| kind.name().into()));
    }

    /// Whether a fault has struck at an event of this class.
    pub(super) fn has_fault(&self, class: &EventClass) -> bool {
        let kinds = self.0.get(CATEGORIES[class.category()]).and_then(|events| events.get(&class.to_string()));
        kinds.is_some_and(|kinds| !kinds.is_empty())
    }

    /// Adds the events and the faults of other runs.
    pub fn add(&mut self, other: EventCoverage) {
        for (category, events) in other.0 {
            let own = self.0.entry(category).or_default();
            events.into_iter().for_each(|(event, kinds)| own.entry(event).or_default().extend(kinds));
        }
    }

    /// One labelled line for each category, and one that names events without a fault.
    pub(crate) fn lines(&self) -> Vec<(String, String)> {
        let mut lines = Vec::new();
        let mut missed = Vec::new();
        for (category, events) in CATEGORIES.iter().filter_map(|name| Some((name, self.0.get(*name)?))) {
            let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
            events.values().flatten().for_each(|kind| *counts.entry(kind).or_default() += 1);
            let before = missed.len();
            missed.extend(events.iter().filter(|(_, kinds)| kinds.is_empty()).map(|(event, _)| event.as_str()));
            let counts: Vec<String> = counts.iter().map(|(kind, count)| format!("{kind} at {count}")).collect();
            let details = if counts.is_empty() { String::new() } else { format!(" ({})", counts.join(", ")) };
            let hit = events.len() - (missed.len() - before);
            lines.push((format!("Faults at {category}"), format!("at {hit} of {}{details}", events.len())));
        }
        if !missed.is_empty() {
            let rest = missed.split_off(missed.len().min(MAX_LISTED)).len();
            let rest = if rest > 0 { format!("; and {rest} more (--json lists all)") } else { String::new() };
            lines.push(("No fault when a node".into(), missed.join("; ") + &rest));
        }
        // The names may come from a shard's file.
        lines.into_iter().map(|(label, text): (_, String)| (label, text.replace(char::is_control, " "))).collect()
    }
}
