//! Large values for simulated state machines: pads the integers that clients write, and verifies those that they read.
//!
//! The value 17 travels as `v17_` followed by letters that depend on the value and their position. Histories stay small,
//! and a truncated or torn value reaches the checker as one that was never written.

use duress_core::history::{Function, Op, Value};
use duress_core::plugin;
use duress_core::seed::Seed;
use duress_scenario::{Scenario, Target};
use smol_str::format_smolstr;

/// The option by which a target accepts text in place of integers. Its value is the largest padding in bytes.
const VALUE_PADDING: &str = "value_padding";
/// One value in this many has nearly the largest size. The others have at most this fraction of it, which keeps runs fast.
const LARGE_RATIO: u64 = 12;

/// The number of bytes up to which the target's options pad values. Zero if they do not.
pub fn value_padding(target: &Target) -> u64 {
    let size = target.options().iter().find_map(|(option, value)| match value {
        plugin::Value::Integer(size) if option.name == VALUE_PADDING => Some(*size),
        _ => None,
    });
    size.unwrap_or(0)
}

/// The padding of one run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Padding {
    seed: Seed,
    max_bytes: u64,
}

impl Padding {
    /// `None` unless the target asks for padding and all operations are on registers.
    pub(crate) fn of(scenario: &Scenario, seed: Seed) -> Option<Padding> {
        let max_bytes = value_padding(&scenario.target);
        let workload = &scenario.workload;
        (max_bytes > 0 && workload.kind() == "register" && !workload.is_combined())
            .then(|| Padding { seed: seed.derive("padding"), max_bytes })
    }

    /// The operation to send, if it differs from `op`.
    pub(crate) fn pad(self, op: &Op) -> Option<Op> {
        let pad = |value: &Value| match value {
            Value::Int(number) => Value::Text(self.padded(*number).into()),
            other => other.clone(),
        };
        let value = match (&op.f, &op.value) {
            (Function::Write, value) => pad(value),
            (Function::Cas, Value::Vector(pair)) => Value::Vector(pair.iter().map(pad).collect()),
            _ => return None,
        };
        Some(Op { value, ..op.clone() })
    }

    /// Replaces a padded value with its integer, or with a description of the damage.
    pub(crate) fn verify(self, result: &mut Value) {
        let Value::Text(text) = result else { return };
        let number = text.strip_prefix('v').and_then(|rest| rest.split_once('_')?.0.parse().ok());
        let Some((number, expected)) = number.map(|number| (number, self.padded(number))) else { return };
        *result = match expected == text.as_str() {
            true => Value::Int(number),
            false => format_smolstr!("corrupt value {number}: {} of {} bytes", text.len(), expected.len()).into(),
        };
    }

    fn padded(self, number: i64) -> String {
        let decide = |key| self.seed.decide(&[number as u64, key]);
        let size = match decide(0).below(LARGE_RATIO) {
            0 => self.max_bytes - decide(1).below(self.max_bytes / 4 + 1),
            _ => decide(1).log_uniform(1.0, (self.max_bytes / LARGE_RATIO + 1) as f64) as u64,
        };
        let mut bytes = format!("v{number}_").into_bytes();
        let length = bytes.len() + size as usize;
        let mut word = decide(2).bits() | 1;
        bytes.resize(length.next_multiple_of(8) + 8, 0);
        for letters in bytes[length - size as usize..].chunks_exact_mut(8) {
            word = word.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            // Eight letters from `a` to `p`.
            letters.copy_from_slice(&((word >> 4 & 0x0f0f_0f0f_0f0f_0f0f) + 0x6161_6161_6161_6161).to_le_bytes());
        }
        bytes.truncate(length);
        String::from_utf8(bytes).expect("the padding is ASCII")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_many_sizes_are_restored_unless_they_are_damaged() {
        let padding = Padding { seed: Seed(1), max_bytes: 4_000 };
        let verified = |text: &str| {
            let mut value = Value::Text(text.into());
            padding.verify(&mut value);
            value
        };
        let mut sizes = Vec::new();
        for number in -1..100 {
            let op = padding.pad(&Op::on(Function::Write, "x", number)).unwrap();
            let Value::Text(text) = op.value else { panic!("{op:?}") };
            assert_eq!(verified(&text), Value::Int(number));
            let cut = &text[..text.len() - 1];
            assert!([cut, &format!("{cut}z")].iter().all(|damaged| matches!(verified(damaged), Value::Text(_))));
            sizes.push(text.len());
        }
        sizes.sort_unstable();
        assert!(sizes[0] < 8 && sizes[50] < 400 && (3_000..4_008).contains(&sizes[100]), "{sizes:?}");
    }
}
