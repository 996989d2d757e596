//! The default meaning of nil reads and failures in each format, and how a converted file states another one.

use super::answers::repeats;
use super::{Conventions, Failed, Format, Function, Imported, NilRead, Operation, Options, Value};
use crate::history::{EventKind, Outcome, Phase};

impl Conventions {
    /// The defaults of a format for histories of registers; see [`Conventions::for_operations`].
    pub fn of(format: Format) -> Conventions {
        match format {
            Format::JepsenLog => Conventions { nil_read: NilRead::Unset, failed: Failed::Assert },
            Format::Edn | Format::HistoryText => Conventions { nil_read: NilRead::Unknown, failed: Failed::Drop },
            _ => Conventions::OWN,
        }
    }

    /// The defaults of a format for these operations. A nil read tells nothing in Knossos's register histories, and
    /// in a history without any values, which must not pass for valid.
    pub fn for_operations(format: Format, operations: &[Operation]) -> Conventions {
        let default = Conventions::of(format);
        let is_knossos = default.nil_read == NilRead::Unknown && operations.iter().all(is_on_registers);
        let tells_nothing = is_knossos || (format != Format::JsonLines && lacks_values(operations));
        Conventions { nil_read: if tells_nothing { NilRead::Unknown } else { NilRead::Unset }, ..default }
    }
}

/// Whether one of Knossos's register models has this operation. Its multi-register spells steps `:read` and `:write`.
fn is_on_registers(operation: &Operation) -> bool {
    let is_step = |step: &Value| matches!(step.as_sequence(), Some([Value::Keyword(name), ..]) if name == "read" || name == "write");
    match operation.op.f {
        Function::Read | Function::Write | Function::Cas => true,
        Function::Txn => operation.op.value.as_sequence().is_some_and(|steps| steps.iter().all(is_step)),
        _ => false,
    }
}

/// Whether a history writes and reads, and yet no operation has a value.
pub(super) fn lacks_values(operations: &[Operation]) -> bool {
    operations.iter().all(|o| o.op.value.is_nil() && o.result.as_ref().is_none_or(Value::is_nil))
        && operations.iter().any(|o| repeats(&o.op.f) || o.op.f == Function::Append)
        && operations.iter().any(|o| super::record::only_gives(&o.op.f) && o.outcome == Outcome::Ok)
}

impl Imported {
    /// Whether this is the history of a Duress run that did not reach its end.
    pub(super) fn is_cut_short(&self) -> bool {
        let has_end = || self.events.iter().any(|event| matches!(event.kind, EventKind::Phase { phase: Phase::End }));
        self.truncated || (!self.events.is_empty() && !self.account.excerpt && !has_end())
    }
}

const COMMENT: &str = "; duress: ";
const CUT_SHORT_COMMENT: &str = "; duress: cut short";
const NIL_READ_FIELD: &str = ",\"nil-read\":\"unknown\"";
const CUT_SHORT_FIELD: &str = ",\"cut-short\":true";

/// Whether a JSON field is one that [`Stated`] writes.
pub(super) fn is_statement(name: &str) -> bool {
    matches!(name, "nil-read" | "cut-short")
}

/// Whether the start of a text overrides its format's defaults, or says that its run was cut short.
pub fn states_conventions(text: &[u8]) -> bool {
    let start = String::from_utf8_lossy(text);
    [Format::Edn, Format::Json].into_iter().any(|format| Stated::of(format, &start) != Stated::default())
}

/// Facts that a file states about itself: in leading comments (EDN), or in fields of its first entry (JSON).
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Stated {
    conventions: Option<Conventions>,
    cut_short: bool,
}

impl Stated {
    /// Reads the statements at the start of a text.
    pub(super) fn of(format: Format, text: &str) -> Stated {
        let mut stated = Stated::default();
        match format {
            Format::Edn | Format::Porcupine => {
                for line in text.lines().take_while(|line| line.starts_with(';')) {
                    let mut all = [NilRead::Unset, NilRead::Unknown].into_iter().flat_map(|nil_read| {
                        [Failed::Assert, Failed::Drop].map(|failed| Conventions { nil_read, failed })
                    });
                    stated.conventions = stated.conventions.or(all.find(|conventions| comment(*conventions) == line));
                    stated.cut_short |= line == CUT_SHORT_COMMENT;
                }
            }
            Format::Json => {
                let first = text.lines().next().unwrap_or_default();
                stated.conventions = first.contains(NIL_READ_FIELD).then(|| Conventions::of(Format::Edn));
                stated.cut_short = first.contains(CUT_SHORT_FIELD);
            }
            _ => {}
        }
        stated
    }

    /// The statements that keep a history's meaning in a format, as far as the format has them.
    pub(super) fn needed(history: &Imported, format: Format) -> Stated {
        let implied = Conventions::for_operations(format, &history.operations);
        let reads_nil = || history.operations.iter().any(|o| o.op.f.reads() && o.result == Some(Value::Nil));
        let is_knossos = history.conventions == Conventions::of(Format::Edn);
        let differs = history.conventions != implied
            && match format {
                Format::Edn => !is_knossos || reads_nil(),
                Format::Json => is_knossos && reads_nil(),
                _ => false,
            };
        Stated { conventions: differs.then_some(history.conventions), cut_short: history.is_cut_short() }
    }

    /// The conventions that a reader will use.
    pub(super) fn conventions(&self, implied: Conventions) -> Conventions {
        self.conventions.unwrap_or(implied)
    }

    /// Sets a history's conventions: from the options, else as stated, else the defaults.
    pub(super) fn apply(&self, history: &mut Imported, options: &Options) {
        let default = self.conventions(Conventions::for_operations(history.format, &history.operations));
        history.conventions = Conventions {
            nil_read: options.nil_read.unwrap_or(default.nil_read),
            failed: options.failed.unwrap_or(default.failed),
        };
        history.truncated |= self.cut_short;
    }

    pub(super) fn edn_comments(&self) -> String {
        let lines = self.conventions.map(comment).into_iter().chain(self.cut_short.then(|| CUT_SHORT_COMMENT.into()));
        lines.map(|line| line + "\n").collect()
    }

    pub(super) fn json_fields(&self) -> String {
        let fields = [self.conventions.map(|_| NIL_READ_FIELD), self.cut_short.then_some(CUT_SHORT_FIELD)];
        fields.into_iter().flatten().collect()
    }
}

fn comment(conventions: Conventions) -> String {
    let nil = if conventions.nil_read == NilRead::Unset { "unset" } else { "unknown" };
    let failed = if conventions.failed == Failed::Assert { "assert" } else { "drop" };
    format!("{COMMENT}nil-read {nil}, failed {failed}")
}
