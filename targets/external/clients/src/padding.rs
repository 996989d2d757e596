//! Large values: pads a workload's integers on the wire, and verifies and strips the padding of results.
//!
//! The value 17 is stored as `v17_` followed by letters that depend on the key, the value and their position. Histories
//! stay small, and a truncated, torn or misplaced value reaches the checker as one that was never written.

use std::borrow::Cow;

use duress_core::history::{Function, Op, Value};
use duress_core::plugin::WorkloadScope;
use duress_core::seed::Seed;
use smol_str::format_smolstr;

/// The smallest and the largest size in bytes to which the values of an operation are padded, if any.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Padding(Option<(usize, usize)>);

impl Padding {
    /// Probes and the self-test are padded too, so that a client that cannot store large values fails early.
    pub(crate) fn of(scope: Option<&WorkloadScope>, op: &Op, max: Option<usize>) -> Padding {
        let applies = |scope: &&WorkloadScope| scope.workload == "register" || scope.contains(op);
        Padding(scope.filter(applies).and_then(|scope| scope.value_size).map(|min| (min, max.unwrap_or(min))))
    }

    /// The operation to send.
    pub(crate) fn pad(self, op: &Op) -> Cow<'_, Op> {
        let Some(sizes) = self.0.filter(|_| op.is_write_only()) else { return Cow::Borrowed(op) };
        let pad = |value: &Value| match value {
            Value::Int(number) => Value::Text(padded(op.key.as_ref(), *number, sizes).into()),
            other => other.clone(),
        };
        let value = match (&op.f, &op.value) {
            (Function::Cas, Value::Vector(pair)) => Value::Vector(pair.iter().map(pad).collect()),
            (_, value) => pad(value),
        };
        Cow::Owned(Op { value, ..op.clone() })
    }

    /// Strips the padding from the result of `op`.
    pub(crate) fn verify(self, op: &Op, result: &mut Value) {
        let key = op.key.as_ref();
        let ("watch", Value::Map(entries)) = (op.name(), &mut *result) else { return self.restore(key, result) };
        // A watch returns `{events: [[revision, value], ...]}`.
        for event in entries.iter_mut().flat_map(|(_, events)| elements(events)) {
            if let [_, value] = elements(event) {
                self.restore(key, value);
            }
        }
    }

    /// Replaces a padded value of `key` with its integer, or with a description of the damage.
    fn restore(self, key: Option<&Value>, value: &mut Value) {
        let (Some(sizes), Value::Text(text)) = (self.0, &*value) else { return };
        let number = text.strip_prefix('v').and_then(|rest| rest.split_once('_')?.0.parse::<i64>().ok());
        let length = text.len();
        *value = match number.map(|number| (number, padded(key, number, sizes))) {
            Some((number, expected)) if expected == text.as_str() => Value::Int(number),
            Some((number, expected)) => {
                let size = expected.len();
                let intact = expected.bytes().zip(text.bytes()).take_while(|(a, b)| a == b).count();
                format_smolstr!("corrupt value {number}: {length} of {size} bytes, differs at byte {intact}").into()
            }
            None if length >= sizes.0.max(MAX_VERBATIM) => format_smolstr!("corrupt value of {length} bytes").into(),
            None => return,
        };
    }
}

/// Unrecognized text up to this length is recorded as it was read. A manual operation may have written it.
const MAX_VERBATIM: usize = 1024;

fn elements(value: &mut Value) -> &mut [Value] {
    if let Value::Vector(items) = value { items } else { &mut [] }
}

fn padded(key: Option<&Value>, number: i64, (min, max): (usize, usize)) -> String {
    let mut text = format!("v{number}_");
    let seed = Seed(number as u64).derive(&key.map(Value::to_string).unwrap_or_default());
    // Small and large values are about equally likely.
    let size = if min < max { (seed.decide(&[0]).log_uniform(min as f64, max as f64) as usize).max(min) } else { min };
    text.reserve(size);
    while text.len() < size {
        let bits = seed.decide(&[text.len() as u64]).below(u64::MAX);
        text.extend((0..16).map(|nibble| char::from(b'a' + ((bits >> (4 * nibble)) & 15) as u8)));
    }
    text.truncate(size);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_intact_value_of_the_same_key_is_restored() {
        let padding = Padding(Some((2_000, 2_000)));
        let stored = |key: &str| padding.pad(&Op::on(Function::Write, key, 17)).value.as_text().unwrap().to_string();
        let whole = stored("r0");
        let flipped = format!("{}!{}", &whole[..900], &whole[901..]);
        let restored = |text: &str| {
            let mut result = text.into();
            padding.verify(&Op::on(Function::Read, "r0", Value::Nil), &mut result);
            result
        };
        assert_eq!((whole.len(), restored(&whole)), (2_000, Value::Int(17)));
        assert_eq!(restored(&whole[..512]), "corrupt value 17: 512 of 2000 bytes, differs at byte 512".into());
        assert_eq!(restored(&flipped), "corrupt value 17: 2000 of 2000 bytes, differs at byte 900".into());
        assert_eq!(restored(&"\0".repeat(2_000)), "corrupt value of 2000 bytes".into());
        assert_ne!(restored(&stored("r1")), Value::Int(17));
    }

    #[test]
    fn values_of_varied_sizes_are_restored() {
        let padding = Padding(Some((32, 4_000)));
        let mut sizes = Vec::new();
        for number in 0..100 {
            let mut value = padding.pad(&Op::on(Function::Write, "r0", number)).value.clone();
            sizes.push(value.as_text().unwrap().len());
            padding.verify(&Op::on(Function::Read, "r0", Value::Nil), &mut value);
            assert_eq!(value, Value::Int(number));
        }
        sizes.sort_unstable();
        assert!((32..50).contains(&sizes[0]) && (3_000..=4_000).contains(&sizes[99]), "{sizes:?}");
    }
}
