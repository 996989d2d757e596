//! Unit tests of the target.

use std::time::Duration;

use duress_core::history::{Function, Op};
use duress_target_api::{ClockReading, Effect, Effects, Input, Machine, NodeId, RequestId};

use crate::{Config, Node};

#[test]
fn a_write_is_answered_when_it_is_durable() {
    let mut primary = Node::new(&Config { nodes: 2 }, NodeId(0));
    let now = ClockReading { wall: Duration::ZERO, monotonic: Duration::ZERO };
    let mut effects = Effects::default();
    let answers = |effects: &mut Effects<Node>| effects.drain().any(|one| matches!(one, Effect::Respond { .. }));
    let request = Op::on(Function::Write, "x", 1);
    primary.step(Input::Request { id: RequestId(1), request }, now, &mut effects);
    assert!(!answers(&mut effects));
    primary.step(Input::Durable { through: 1 }, now, &mut effects);
    assert!(answers(&mut effects));
}
