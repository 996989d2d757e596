//! Requests and injectable anomalies for sets.

use std::sync::Arc;

use duress_core::history::{Function, Value};
use duress_linearizability::models::set::{Set, SetOp, SetRet};

use super::{PHANTOM_NUMBER, STALE, other};
use crate::AnomalyInfo;
use crate::client::{Draws, EncodedOp, ModelSampler};
use crate::proof::{self, KeyOperations};

pub(super) struct Sets;

/// Full reads are limited to sets below this size, in histories of at most `SMALL` operations.
pub(super) const READ_WHOLE: usize = 64;
const SMALL: u32 = 10_000;

impl ModelSampler for Sets {
    type Spec = Set;

    fn model(&self) -> &'static str {
        "set"
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        &[
            ("lost-add", "an acknowledged add is lost"),
            STALE,
            ("phantom", "a read returns an element that was never added"),
        ]
    }

    fn initial(&self) -> Set {
        Set::default()
    }

    fn draw(&self, draws: &Draws, _: u64, _: u32, state: &Set) -> SetOp {
        let element = draws.value() as u32;
        let known = state.0.iter().nth(draws.below(2, state.0.len().min(READ_WHOLE) as u64) as usize).copied();
        match draws.below(1, 8) {
            0..=2 => SetOp::Add(element),
            3 if state.0.len() > 8 => SetOp::Remove(known.unwrap_or(element)),
            // A large set is never read as a whole, not even while it is small.
            7 if draws.operations <= SMALL && state.0.len() < READ_WHOLE && draws.below(3, 3) == 0 => SetOp::Read,
            _ => SetOp::Contains(known.unwrap_or(element)),
        }
    }

    fn encode(&self, op: &SetOp, ret: Option<&SetRet>) -> EncodedOp {
        let result = match ret {
            Some(SetRet::Holds(holds)) => Value::Bool(*holds),
            Some(SetRet::Changed(changed)) => Value::Bool(*changed),
            Some(SetRet::Elements(elements)) => Value::Set(elements.iter().map(|e| Value::Int((*e).into())).collect()),
            _ => Value::Nil,
        };
        let element = |element: &u32| Value::Int((*element).into());
        match op {
            SetOp::Add(e) => EncodedOp::new(Function::Add, element(e), element(e)),
            SetOp::Remove(e) => EncodedOp::new(other("remove"), element(e), result),
            SetOp::Contains(e) => EncodedOp::new(other("contains"), element(e), result),
            SetOp::Read | SetOp::Forget => EncodedOp::new(Function::Read, Value::Nil, result),
        }
    }

    fn deviate(&self, anomaly: &str, state: &mut Set, older: Option<&Set>, op: &SetOp) -> Option<SetRet> {
        use duress_linearizability::search::SequentialSpec as _;
        match (anomaly, op) {
            ("lost-add", SetOp::Add(element)) if !state.0.contains(element) => Some(SetRet::Done),
            ("stale-read", SetOp::Contains(_) | SetOp::Read) => {
                let then = older?.clone().invoke(op);
                (then != state.clone().invoke(op)).then_some(then)
            }
            ("phantom", SetOp::Read) => {
                let mut elements = state.0.clone();
                elements.insert(PHANTOM_NUMBER);
                Some(SetRet::Elements(Arc::new(elements)))
            }
            _ => None,
        }
    }

    fn proves(&self, anomaly: &str, ops: &KeyOperations<'_>, planted: usize) -> bool {
        anomaly == "phantom" || proof::wrong_element(ops, planted)
    }
}
