//! Requests and injectable anomalies for counters.

use duress_core::history::{Function, Value};
use duress_linearizability::models::counter::{Counter, CounterOp, CounterRet};

use super::STALE;
use crate::AnomalyInfo;
use crate::client::{Draws, EncodedOp, ModelSampler, PHANTOM_VALUE};
use crate::proof::{self, KeyOperations};

pub(super) struct Counters;

impl ModelSampler for Counters {
    type Spec = Counter;

    fn model(&self) -> &'static str {
        "counter"
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        &[("lost-update", "an acknowledged add is lost"), STALE, ("phantom", "a read returns an impossible count")]
    }

    fn initial(&self) -> Counter {
        Counter::default()
    }

    fn draw(&self, draws: &Draws, _: u64, _: u32, _: &Counter) -> CounterOp {
        if draws.below(1, 3) == 0 { CounterOp::Add(draws.below(2, 9) as i64 + 1) } else { CounterOp::Read }
    }

    fn encode(&self, op: &CounterOp, ret: Option<&CounterRet>) -> EncodedOp {
        let count = match ret {
            Some(CounterRet::Count(count)) => Value::Int(i64::try_from(*count).unwrap_or(i64::MAX)),
            _ => Value::Nil,
        };
        match op {
            CounterOp::Add(amount) => EncodedOp::new(Function::Add, Value::Int(*amount), Value::Int(*amount)),
            CounterOp::Read | CounterOp::Forget => EncodedOp::new(Function::Read, Value::Nil, count),
        }
    }

    fn deviate(
        &self,
        anomaly: &str,
        state: &mut Counter,
        older: Option<&Counter>,
        op: &CounterOp,
    ) -> Option<CounterRet> {
        match (anomaly, op) {
            ("lost-update", CounterOp::Add(_)) => Some(CounterRet::Done),
            ("stale-read", CounterOp::Read) => {
                older.filter(|older| *older != state).map(|older| CounterRet::Count(older.0))
            }
            ("phantom", CounterOp::Read) => Some(CounterRet::Count(PHANTOM_VALUE.into())),
            _ => None,
        }
    }

    fn proves(&self, _: &str, ops: &KeyOperations<'_>, planted: usize) -> bool {
        proof::miscounted(ops, planted)
    }

    fn needs_unique(&self, _: &str) -> bool {
        false
    }
}
