//! Tests of `duress-consensus`.

mod adversary;
mod messages;

use duress_core::history::{Function, Op};

fn proposal(instance: &str, value: i64) -> Op {
    Op::on(Function::named("propose"), instance, value)
}
