//! Requests and injectable anomalies for queues, stacks, priority queues, deques and bags.

use duress_core::history::{Function, Value};
use duress_linearizability::models::containers::{self, Container, ContainerOp, ContainerRet};

use super::other;
use crate::AnomalyInfo;
use crate::client::{Draws, EncodedOp, ModelSampler, PHANTOM_VALUE};
use crate::proof::{self, KeyOperations, RemovalOrder};

pub(super) struct Containers(pub(super) containers::Discipline);

impl ModelSampler for Containers {
    type Spec = Container;

    fn model(&self) -> &'static str {
        match self.0 {
            containers::Discipline::Queue => "queue",
            containers::Discipline::Stack => "stack",
            containers::Discipline::Priority => "priority-queue",
            containers::Discipline::Greatest => "max-priority-queue",
            containers::Discipline::Deque => "deque",
            containers::Discipline::Bag => "bag",
        }
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        &[
            ("reordered", "an element is removed out of order"),
            ("duplicate", "an element is returned but not removed"),
            ("lost-element", "an acknowledged element is lost"),
            ("false-empty", "a non-empty container appears empty"),
            ("phantom", "a removal returns an element that was never inserted"),
        ]
    }

    fn initial(&self) -> Container {
        Container::new(self.0)
    }

    fn draw(&self, draws: &Draws, _: u64, _: u32, state: &Container) -> ContainerOp {
        // Balance insertions and removals, and bound the size.
        let inserts = if state.items().len() > 1_000 { 4 } else { 8 };
        if draws.below(1, 16) < inserts {
            // Randomize priorities, so that they differ from the insertion order.
            let ordered = self.0 == containers::Discipline::Priority && draws.unique();
            let spread = if ordered { draws.below(2, 1 << 20) as i64 } else { 0 };
            let unique = spread << 20 | draws.value() & 0xf_ffff;
            ContainerOp::Insert(if spread == 0 { draws.value() } else { unique })
        } else {
            ContainerOp::Remove
        }
    }

    fn encode(&self, op: &ContainerOp, ret: Option<&ContainerRet>) -> EncodedOp {
        let taken = match ret {
            Some(ContainerRet::Taken(Some(item))) => Value::Int(*item),
            _ => Value::Nil,
        };
        match (op, self.0) {
            (ContainerOp::Insert(item), discipline) => {
                let function = match discipline {
                    containers::Discipline::Queue => Function::Enqueue,
                    containers::Discipline::Stack => other("push"),
                    containers::Discipline::Priority | containers::Discipline::Greatest => other("insert"),
                    containers::Discipline::Deque => other("push-back"),
                    containers::Discipline::Bag => Function::Add,
                };
                EncodedOp::new(function, Value::Int(*item), Value::Int(*item))
            }
            (_, containers::Discipline::Queue) => EncodedOp::new(Function::Dequeue, Value::Nil, taken),
            (_, containers::Discipline::Stack) => EncodedOp::new(other("pop"), Value::Nil, taken),
            (_, containers::Discipline::Priority) => EncodedOp::new(other("extract-min"), Value::Nil, taken),
            (_, containers::Discipline::Greatest) => EncodedOp::new(other("extract-max"), Value::Nil, taken),
            (_, containers::Discipline::Deque) => EncodedOp::new(other("pop-front"), Value::Nil, taken),
            (_, containers::Discipline::Bag) => EncodedOp::new(other("take"), Value::Nil, taken),
        }
    }

    fn deviate(
        &self,
        anomaly: &str,
        state: &mut Container,
        _: Option<&Container>,
        op: &ContainerOp,
    ) -> Option<ContainerRet> {
        let items = state.items().len();
        let (next, second) = match self.0 {
            containers::Discipline::Stack => (items.checked_sub(1), items.checked_sub(2)),
            _ => (Some(0), Some(1)),
        };
        match (anomaly, op) {
            ("lost-element", ContainerOp::Insert(_)) => Some(ContainerRet::Done),
            ("reordered", ContainerOp::Remove) if items > 1 => {
                second.and_then(|at| state.take(at)).map(|item| ContainerRet::Taken(Some(item)))
            }
            ("duplicate", ContainerOp::Remove) if items > 0 => {
                let item = next.and_then(|at| state.items().get(at).copied())?;
                Some(ContainerRet::Taken(Some(item)))
            }
            ("false-empty", ContainerOp::Remove) if items > 0 => Some(ContainerRet::Taken(None)),
            ("phantom", ContainerOp::Remove) => Some(ContainerRet::Taken(Some(PHANTOM_VALUE + 1))),
            _ => None,
        }
    }

    fn proves(&self, anomaly: &str, ops: &KeyOperations<'_>, planted: usize) -> bool {
        let first = match self.0 {
            containers::Discipline::Queue | containers::Discipline::Deque => RemovalOrder::Earlier,
            containers::Discipline::Stack => RemovalOrder::Later,
            containers::Discipline::Priority => RemovalOrder::Smaller,
            containers::Discipline::Greatest | containers::Discipline::Bag => return anomaly == "phantom",
        };
        anomaly == "phantom" || proof::misplaced(ops, planted, first)
    }
}
