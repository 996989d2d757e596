//! The operations that the split-brain checker counts as writes.

use duress_core::history::{Function, Op, Value};
use duress_invariants::split_brain::is_mutation;

#[test]
fn unknown_operations_are_not_evidence_of_a_write() {
    for (name, expected) in [("increment", true), ("remove", true), ("access", false), ("read-at", false)] {
        assert_eq!(
            is_mutation((&Op { f: Function::named(name), key: None, value: Value::Nil }).into()),
            expected,
            "{name}"
        );
    }
}
