//! Writes histories and reports the information that each format loses.

mod json;
mod porcupine;
mod sessions;

use std::borrow::Cow;
use std::io::{self, Write};

use duress_core::history::reply_fields::ReplyFields;
use duress_core::history::syntax::is_token;
use duress_core::history::{
    Conventions, Format, Function, Imported, KnownEffect, Moment, NemesisEntry, Operation, Outcome, Value,
};

use self::json::Json;
use crate::conventions::FileDirectives;
use crate::json_keys;

/// Information that a format cannot represent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversionLoss {
    /// A plural description, such as "times".
    pub what: String,
    /// The number of occurrences.
    pub count: usize,
    /// The line of the first of them in the history that was read.
    pub line: usize,
    /// Whether the loss can change a verdict.
    pub grave: bool,
}

/// Collects losses of the same kind.
#[derive(Default)]
pub(crate) struct Losses(Vec<ConversionLoss>);

impl Losses {
    pub(crate) fn add(&mut self, description: &str, line: usize, affects_verdict: bool) {
        self.add_many(description, 1, line, affects_verdict);
    }

    fn add_many(&mut self, description: &str, count: usize, line: usize, affects_verdict: bool) {
        if count == 0 {
            return;
        }
        match self.0.iter_mut().find(|loss| loss.what == description) {
            Some(loss) => loss.count += count,
            None => self.0.push(ConversionLoss { what: description.to_string(), count, line, grave: affects_verdict }),
        }
    }
}

/// The losses of writing a history in `format`. O(n).
pub fn losses(history: &Imported, format: Format) -> Vec<ConversionLoss> {
    let mut losses = Losses::default();
    // Writing to a sink cannot fail.
    let _ = write_counting(history, format, &mut io::sink(), &mut losses);
    losses.0
}

/// Writes a history and returns the information that was lost. O(n log n).
pub fn write(history: &Imported, format: Format, to: &mut dyn Write) -> io::Result<Vec<ConversionLoss>> {
    let mut losses = Losses::default();
    let mut to = io::BufWriter::with_capacity(1 << 16, to);
    write_counting(history, format, &mut to, &mut losses)?;
    to.flush()?;
    Ok(losses.0)
}

/// The number of lines that [`write()`] puts before the first entry.
pub fn header_lines(history: &Imported, format: Format) -> usize {
    match format {
        Format::JsonLines => 1,
        Format::Edn => FileDirectives::needed(history, format).edn_comments().lines().count(),
        _ => 0,
    }
}

fn write_counting(history: &Imported, format: Format, to: &mut dyn Write, losses: &mut Losses) -> io::Result<()> {
    let ended = match format {
        Format::Plume | Format::Sessions | Format::DbCop => Cow::Borrowed(history),
        _ => history.with_completions(&mut |line| {
            losses.add("the concurrency of operations that have only session order (written sequentially)", line, true);
        }),
    };
    let history = &*ended;
    let stated = FileDirectives::needed(history, format);
    if format != Format::JsonLines {
        // Other tools ignore Duress's directives, so the loss is still listed.
        let implied = Conventions::for_operations(format, &history.operations);
        conventions(history, implied, stated.conventions(implied) != history.conventions, losses);
    }
    if history.is_cut_short() && !matches!(format, Format::Edn | Format::Json | Format::JsonLines) {
        losses.add("the marker of an interrupted run", 0, true);
    }
    if format == Format::Edn {
        to.write_all(stated.edn_comments().as_bytes())?;
    }
    if format == Format::Json {
        let both = json_keys::ambiguous_keys(&history.operations).len();
        losses.add_many("keyword map keys that collide with strings", both, 0, true);
    }
    if !matches!(format, Format::Edn | Format::Json) {
        let is_final = |operation: &&Operation| history.is_final(operation.invoked);
        let mut last = history.operations.iter().filter(is_final).peekable();
        if let Some(first) = last.peek().map(|operation| operation.invoked.line) {
            losses.add_many("markers of final operations (:final?)", last.count(), first, true);
        }
    }
    if !matches!(format, Format::Edn | Format::Json | Format::JsonLines) {
        let fields = ReplyFields::new(&history.events);
        for operation in history.operations.iter().filter(|operation| fields.of(operation).is_some()) {
            losses.add("extra fields of replies", operation.invoked.line, false);
        }
    }
    match format {
        Format::JsonLines => events(history, to, losses),
        Format::Porcupine => porcupine::write(history, to, losses),
        Format::Plume | Format::Sessions | Format::DbCop => sessions::write(history, format, to, losses),
        Format::Edn | Format::Json => maps(history, format, &stated, to),
        Format::JepsenLog | Format::HistoryText => columns(history, format, to, losses),
        Format::Records | Format::Csv | Format::Calls | Format::Intervals => {
            let first = history.operations.first().map_or(0, |operation| operation.invoked.line);
            losses.add_many("operations (the format is read-only)", history.operations.len(), first, true);
            Ok(())
        }
    }
}

/// Records the operations whose meaning changes under the output format's conventions.
fn conventions(history: &Imported, written: Conventions, matters: bool, losses: &mut Losses) {
    if history.conventions == written {
        return;
    }
    for operation in &history.operations {
        let before = operation.effect(history.conventions);
        let after = operation.effect(written);
        match (before, after) {
            (KnownEffect::Happened(Value::Nil), KnownEffect::Nothing) => {
                losses.add(
                    "nil reads that mean \"unset\" (read them with --nil-read unset)",
                    operation.invoked.line,
                    matters,
                );
            }
            (KnownEffect::Nothing, KnownEffect::Happened(Value::Nil)) => {
                losses.add(
                    "nil reads that carry no information (read them with --nil-read unknown)",
                    operation.invoked.line,
                    matters,
                );
            }
            (KnownEffect::NotHeld(_), KnownEffect::Nothing) => losses.add(
                "failed operations that assert a mismatch (read them with --failed assert)",
                operation.invoked.line,
                matters,
            ),
            (KnownEffect::Nothing, KnownEffect::NotHeld(_)) => losses.add(
                "failed operations that carry no information (read them with --failed drop)",
                operation.invoked.line,
                matters,
            ),
            _ => {}
        }
    }
}

fn events(history: &Imported, to: &mut dyn Write, losses: &mut Losses) -> io::Result<()> {
    let converted = history.events();
    losses.add_many("failed operations that assert a mismatch", converted.weakened, 0, true);
    losses.add_many("reads with an unknown result", converted.unconstrained, 0, false);
    if history.format != Format::JsonLines {
        let nemesis = history.nemesis.first().map_or(0, |entry| entry.at.line);
        losses.add_many("nemesis entries", history.nemesis.len(), nemesis, false);
        losses.add_many("process names (replaced by numbers)", history.account.names.len(), 0, false);
    }
    let mut line = Vec::new();
    converted.events.iter().try_for_each(|event| {
        line.clear();
        duress_core::history::jsonl::write(event, &mut line)?;
        to.write_all(&line)
    })
}

/// An invocation, a completion or a nemesis entry.
enum Entry<'h> {
    Invoke(&'h Operation),
    Complete(&'h Operation),
    Nemesis(&'h NemesisEntry),
}

/// All entries in the order of the history.
fn entries(history: &Imported) -> Vec<Entry<'_>> {
    let mut entries = Vec::with_capacity(history.operations.len() * 2 + history.nemesis.len());
    for operation in &history.operations {
        entries.push((operation.invoked.index, Entry::Invoke(operation)));
        if let Some(completed) = operation.completed {
            entries.push((completed.index, Entry::Complete(operation)));
        }
    }
    entries.extend(history.nemesis.iter().map(|entry| (entry.at.index, Entry::Nemesis(entry))));
    entries.sort_by_key(|(index, _)| *index);
    entries.into_iter().map(|(_, entry)| entry).collect()
}

/// The type of a completion, without its colon.
fn outcome(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "info",
    }
}

/// The fields of an entry, common to all formats.
struct Row<'h> {
    kind: &'static str,
    process: Value,
    function: &'h str,
    value: Value,
    key: Option<&'h Value>,
    error: Option<&'h Value>,
    time_ns: Option<i64>,
    committed: Option<i64>,
    is_final: bool,
    line: usize,
}

/// Builds a row. With `tuples`, keys are written inside values as `[key value]`.
fn row<'h>(history: &Imported, entry: &Entry<'h>, tuples: bool) -> Row<'h> {
    let make_row = |operation: &'h Operation, kind, value: &Value, at: Moment, error| {
        let (value, key) = match &operation.op.key {
            Some(key) if tuples => (Value::Vector(vec![key.clone(), value.clone()]), None),
            key => (value.clone(), key.as_ref()),
        };
        let number = || i64::try_from(operation.process.0).map_or(Value::Nil, Value::Int);
        let process = history.account.name(operation.process).cloned().unwrap_or_else(number);
        let function = operation.op.f.name();
        let committed = operation.committed.filter(|_| kind == "ok");
        let time_ns = at.time_ns;
        let is_final = history.is_final(at);
        let line = at.line;
        Row { kind, process, function, value, key, error, time_ns, committed, is_final, line }
    };
    match *entry {
        Entry::Invoke(operation) => make_row(operation, "invoke", &operation.op.value, operation.invoked, None),
        Entry::Complete(operation) => {
            let value = match operation.outcome {
                Outcome::Ok => operation.result.as_ref().unwrap_or(&Value::Nil),
                Outcome::Fail | Outcome::Info => operation.result.as_ref().unwrap_or(&operation.op.value),
            };
            let at = operation.completed.unwrap_or(operation.invoked);
            make_row(operation, outcome(operation.outcome), value, at, operation.error.as_ref())
        }
        Entry::Nemesis(entry) => Row {
            kind: "info",
            process: entry.process.clone(),
            function: &entry.function,
            value: entry.value.clone(),
            key: None,
            error: None,
            time_ns: entry.at.time_ns,
            committed: None,
            is_final: false,
            line: entry.at.line,
        },
    }
}

/// A name as a keyword if possible, else as a string.
fn name(name: &str) -> Value {
    if is_token(name) { Value::Keyword(name.into()) } else { Value::Text(name.into()) }
}

fn maps(history: &Imported, format: Format, stated: &FileDirectives, to: &mut dyn Write) -> io::Result<()> {
    let reply_fields = ReplyFields::new(&history.events);
    for (index, entry) in entries(history).iter().enumerate() {
        let fields = if let Entry::Complete(operation) = entry { reply_fields.of(operation) } else { None };
        let row = row(history, entry, history.independent);
        if format == Format::Edn {
            write!(to, "{{:index {index}, :type :{}, :process {}, :f {}", row.kind, row.process, name(row.function))?;
            if let Some(key) = row.key {
                write!(to, ", :key {key}")?;
            }
            write!(to, ", :value {}", row.value)?;
            if let Some(time) = row.time_ns {
                write!(to, ", :time {time}")?;
            }
            if let Some(committed) = row.committed {
                write!(to, ", :commit-ts {committed}")?;
            }
            if let Some(error) = row.error {
                write!(to, ", :error {error}")?;
            }
            if let Some(fields) = fields {
                write!(to, ", :fields {fields}")?;
            }
            if row.is_final {
                write!(to, ", :final? true")?;
            }
        } else {
            let process = match row.process {
                Value::Keyword(name) => Value::Text(name),
                other => other,
            };
            write!(to, "{{\"index\":{index},\"type\":\"{}\",\"process\":{},\"f\":", row.kind, Json(&process))?;
            let mut function = String::new();
            // Writing to a string can't fail.
            let _ = json::text(&mut function, row.function);
            write!(to, "{function}")?;
            if let Some(key) = row.key {
                write!(to, ",\"key\":{}", Json(key))?;
            }
            write!(to, ",\"value\":{}", Json(&row.value))?;
            if let Some(time) = row.time_ns {
                write!(to, ",\"time\":{time}")?;
            }
            if let Some(committed) = row.committed {
                write!(to, ",\"commit-ts\":{committed}")?;
            }
            if let Some(error) = row.error {
                write!(to, ",\"error\":{}", Json(error))?;
            }
            if let Some(fields) = fields {
                write!(to, ",\"fields\":{}", Json(fields))?;
            }
            if row.is_final {
                write!(to, ",\"final?\":true")?;
            }
            if index == 0 {
                to.write_all(stated.json_fields().as_bytes())?;
            }
        }
        writeln!(to, "}}")?;
    }
    Ok(())
}

fn columns(history: &Imported, format: Format, to: &mut dyn Write, losses: &mut Losses) -> io::Result<()> {
    let prefix = if format == Format::JepsenLog { "INFO  jepsen.util - " } else { "" };
    // Columnar formats can store a key only inside the value.
    let all_keyed = history.operations.iter().all(|operation| operation.op.key.is_some());
    let is_unrepresentable = |operation: &Operation| {
        let pair = all_keyed || operation.op.value.as_sequence().is_some_and(|pair| pair.len() == 2);
        !is_token(operation.op.f.name()) || (operation.op.f == Function::Cas && !pair)
    };
    for operation in history.operations.iter().filter(|operation| is_unrepresentable(operation)) {
        losses.add(
            "operations whose function is not a keyword, or a cas without [from to]",
            operation.invoked.line,
            true,
        );
    }
    for entry in &entries(history) {
        if matches!(entry, Entry::Invoke(operation) | Entry::Complete(operation) if is_unrepresentable(operation)) {
            continue;
        }
        let row = row(history, entry, all_keyed);
        if row.key.is_some() {
            losses.add("keys (some operations have none)", row.line, true);
        }
        if row.time_ns.is_some() {
            losses.add("times", row.line, false);
        }
        if matches!(entry, Entry::Nemesis(_)) && !is_token(row.function) {
            losses.add("nemesis entries whose function is not a keyword", row.line, false);
            continue;
        }
        write!(to, "{prefix}{}\t:{}\t:{}\t{}", row.process, row.kind, row.function, row.value)?;
        if let Some(error) = row.error {
            write!(to, "\t{error}")?;
        }
        writeln!(to)?;
    }
    Ok(())
}

/// Whether an operation is one of the key-value store's.
fn is_key_value(function: &Function) -> bool {
    matches!(function, Function::Get | Function::Read | Function::Put | Function::Write | Function::Append)
        || function.name() == "fetch-append"
}
