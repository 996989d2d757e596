//! The name of the model that `duress generate` records in a history.

use duress_core::history::Value;

use duress_core::history::{Event, EventKind};
use duress_formats::Imported;

/// The function of the entry that names a generated history's model.
pub(crate) const MODEL_ENTRY: &str = "duress-model";

/// The model that a generated history names.
pub(super) fn model(history: &Imported) -> Option<&str> {
    if let Some(Event { kind: EventKind::Header(header), .. }) = history.events.first() {
        return header.scenario.strip_prefix(MODEL_ENTRY)?.strip_prefix(':');
    }
    match &history.nemesis.iter().find(|entry| entry.function == MODEL_ENTRY)?.value {
        Value::Keyword(model) | Value::Text(model) => Some(model),
        _ => None,
    }
}
