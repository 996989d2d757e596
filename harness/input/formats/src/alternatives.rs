//! Other plausible readings of a history. A violation that one of them removes may be a misreading.

use std::collections::BTreeSet;

use duress_core::history::syntax::quote;
use duress_core::history::{Format, Function, Imported, Value};
use smol_str::SmolStr;

use crate::columns::{Directive, MapEntry, map_flag};
use crate::pairing::unused_columns::is_annotation;
use crate::{Field, Options, nil_spellings};

/// A way to read a history that its text does not rule out.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OtherReading {
    /// A clause such as "the column path is the key".
    pub assumption: String,
    /// The flags that confirm the assumption.
    pub accept: String,
    /// The flag that rejects the assumption.
    pub reject: String,
    /// The plan that reads the history this way.
    pub plan: Options,
    role: Role,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Nil,
    Key,
    KeyPart,
}

impl OtherReading {
    /// Whether the history that was read with [`Self::plan`] supports the assumption. A column that never repeats
    /// is an ID or a measurement, unless it holds names and nothing else can be the key.
    pub fn is_plausible(&self, history: &Imported) -> bool {
        let keys = history.operations.iter().map(|operation| operation.op.key.as_ref());
        let distinct: BTreeSet<Option<&Value>> = keys.collect();
        let are_names = || distinct.iter().all(|key| matches!(key, Some(Value::Text(_) | Value::Keyword(_))));
        let repeats = distinct.len() < history.operations.len();
        match self.role {
            Role::Nil => true,
            Role::Key => !distinct.contains(&None) && (repeats || are_names()),
            Role::KeyPart => repeats,
        }
    }
}

/// The alternatives to the reading that `options` gave. `empty_is_nil` says that the model treats `""` as nil anyway.
pub fn other_readings(
    history: &Imported,
    unused_columns: &[SmolStr],
    options: &Options,
    empty_is_nil: bool,
) -> Vec<OtherReading> {
    let Imported { format, operations, .. } = history;
    let mut all = Vec::new();
    let mut base = options.clone();
    let is_open = options.columns.arguments(Directive::Nil).next().is_none();
    let mut spellings = if is_open { nil_spellings::suspects(*format, operations) } else { Vec::new() };
    spellings.retain(|spelling| !(empty_is_nil && spelling == "\"\""));
    base.columns.directives.extend(spellings.iter().map(|spelling| (Directive::Nil, spelling.to_string())));
    if !base.columns.apply_to(*format) {
        return all;
    }
    let nil_flags: Vec<String> = spellings.iter().take(3).map(|spelling| map_flag("nil", spelling)).collect();
    if let Some(first) = spellings.first() {
        all.push(OtherReading {
            assumption: format!("{}, which no operation writes, means nil", quote(first).replace("\\\"", "\"")),
            accept: nil_flags.join(" "),
            reject: map_flag("nil", ""),
            plan: base.clone(),
            role: Role::Nil,
        });
    }
    // Transactions and tuples name their own keys.
    let has_inner_keys = history.independent || operations.iter().any(|operation| operation.op.f == Function::Txn);
    if has_inner_keys || options.columns.decides(Field::Key) || *format == Format::JsonLines {
        return all;
    }
    let has_keys = operations.iter().any(|operation| operation.op.key.is_some());
    for column in unused_columns.iter().map(SmolStr::as_str).filter(|column| !is_annotation(column)) {
        let (role, name, entry, part) = match has_keys {
            true => (
                Role::KeyPart,
                Directive::KeyPart.name(),
                MapEntry::Directive(Directive::KeyPart, column.into()),
                "part of ",
            ),
            false => (Role::Key, "key", MapEntry::Field(Field::Key, column.into()), ""),
        };
        let mut plan = base.clone();
        plan.columns.push(entry);
        all.push(OtherReading {
            assumption: format!("the unused column {} is {part}the key", quote(column)),
            accept: [&[map_flag(name, column)], &nil_flags[..]].concat().join(" "),
            reject: map_flag("ignore", column),
            plan,
            role,
        });
    }
    all
}
