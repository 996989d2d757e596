//! Texts such as `NA` that tables use for a missing value, but that a test could also have written.

use std::collections::BTreeSet;

use duress_core::history::conventions::takes_no_argument;
use duress_core::history::{Operation, Value};

/// In lower case.
const PLACEHOLDERS: [&str; 12] =
    ["na", "n/a", "#n/a", "<na>", "nan", "-", "nil", "null", "none", "<none>", "undefined", "nothing"];

fn placeholder(value: &Value) -> Option<&'static str> {
    let text = value.as_text()?;
    PLACEHOLDERS.into_iter().find(|known| text.eq_ignore_ascii_case(known))
}

/// Makes a read's result nil if it is a placeholder that no operation writes, and calls `changed` with the read's line.
pub(super) fn replace<'a>(operations: impl Iterator<Item = &'a mut Operation>, mut changed: impl FnMut(usize)) {
    let (mut reads, mut written) = (Vec::new(), BTreeSet::new());
    for operation in operations {
        if !takes_no_argument(&operation.op.f) {
            let value = &operation.op.value;
            written.extend(value.as_sequence().unwrap_or(std::slice::from_ref(value)).iter().filter_map(placeholder));
        } else if let Some(text) = operation.result.as_ref().and_then(placeholder) {
            reads.push((operation, text));
        }
    }
    for (read, _) in reads.into_iter().filter(|(_, text)| !written.contains(text)) {
        read.result = Some(Value::Nil);
        if placeholder(&read.op.value).is_some() {
            read.op.value = Value::Nil;
        }
        changed(read.invoked.line);
    }
}
