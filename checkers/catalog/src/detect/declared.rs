//! The name of the model that `duress generate` records in a history.

use duress_core::history::{Event, EventKind, Format, Imported, Moment, NemesisEntry, Value};

/// The function of the entry that names a generated history's model.
const MODEL_ENTRY: &str = "duress-model";

/// The model that a generated history names.
pub(crate) fn model(history: &Imported) -> Option<&str> {
    if let Some(Event { kind: EventKind::Header(header), .. }) = history.events.first() {
        return header.scenario.strip_prefix(MODEL_ENTRY)?.strip_prefix(':');
    }
    match &history.nemesis.iter().find(|entry| entry.function == MODEL_ENTRY)?.value {
        Value::Keyword(model) | Value::Text(model) => Some(model),
        _ => None,
    }
}

/// Records the model in formats that have room for it. Jepsen's formats get a last entry by the nemesis, which their
/// checkers skip like any other. The remaining formats hold one model only, or have a header.
pub fn declare_model(history: &mut Imported, model: &str, format: Format) {
    match format {
        Format::Edn | Format::Json | Format::JepsenLog | Format::HistoryText => {
            let ends = history.operations.iter().map(|operation| operation.completed.unwrap_or(operation.invoked));
            let time_ns = ends.filter_map(|end| end.time_ns).max();
            history.nemesis.push(NemesisEntry {
                process: Value::keyword("nemesis"),
                function: MODEL_ENTRY.into(),
                value: Value::Keyword(model.into()),
                at: Moment { index: history.entries, time_ns, line: 0 },
            });
            history.entries += 1;
        }
        Format::JsonLines => {
            history.events = history.events().events;
            if let Some(Event { kind: EventKind::Header(header), .. }) = history.events.first_mut() {
                header.scenario = format!("{MODEL_ENTRY}:{model}").into();
            }
            history.format = format;
        }
        _ => {}
    }
}
