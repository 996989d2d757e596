//! Requests and injectable anomalies for append-only logs.

use duress_core::history::{Function, Value};
use duress_linearizability::models::log::{Log, LogOp, LogRet};

use super::set::READ_WHOLE;
use super::{PHANTOM, PHANTOM_NUMBER, STALE};
use crate::AnomalyInfo;
use crate::client::{Draws, EncodedOp, ModelSampler};
use crate::proof::{self, KeyOperations};

pub(super) struct Logs;

impl ModelSampler for Logs {
    type Spec = Log;

    fn model(&self) -> &'static str {
        "append-log"
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        &[
            ("lost-append", "an acknowledged append is lost"),
            STALE,
            ("reordered", "a read returns the last two elements in reverse order"),
            ("duplicate-offset", "two appends get the same offset"),
            PHANTOM,
        ]
    }

    fn initial(&self) -> Log {
        Log::default()
    }

    fn draw(&self, draws: &Draws, _: u64, _: u32, state: &Log) -> LogOp {
        let length = state.0.len() as u64;
        match draws.below(1, 8) {
            0..=2 => LogOp::Append(draws.value() as u32),
            // Full reads become rarer as the log grows.
            3 | 4 if draws.below(2, length.max(1)) < READ_WHOLE as u64 => LogOp::Read,
            _ => LogOp::Get(draws.below(3, length + 1)),
        }
    }

    fn encode(&self, op: &LogOp, ret: Option<&LogRet>) -> EncodedOp {
        let element = |number: &u32| Value::Int((*number).into());
        let offset = |offset: u64| Value::Int(offset.try_into().unwrap_or(i64::MAX));
        match op {
            LogOp::Append(number) => {
                let result = match ret {
                    Some(LogRet::Offset(at)) => Value::Vector(vec![offset(*at), element(number)]),
                    _ => element(number),
                };
                EncodedOp::new(Function::Append, element(number), result)
            }
            LogOp::Read => {
                let read = match ret {
                    Some(LogRet::Elements(elements)) => Value::Vector(elements.iter().map(element).collect()),
                    _ => Value::Nil,
                };
                EncodedOp::new(Function::Read, Value::Nil, read)
            }
            LogOp::Get(at) => {
                let got = match ret {
                    Some(LogRet::Element(Some(number))) => element(number),
                    _ => Value::Nil,
                };
                EncodedOp::new(Function::Get, offset(*at), got)
            }
        }
    }

    fn deviate(&self, anomaly: &str, state: &mut Log, older: Option<&Log>, op: &LogOp) -> Option<LogRet> {
        use duress_linearizability::search::SequentialSpec as _;
        let length = state.0.len();
        match (anomaly, op) {
            ("lost-append", LogOp::Append(_)) => Some(LogRet::Offset(length as u64)),
            ("stale-read", LogOp::Read) => {
                older.filter(|older| older.0.len() < length).map(|older| LogRet::Elements(older.0.clone()))
            }
            ("reordered", LogOp::Read) if length > 1 => {
                let mut elements = state.0.clone();
                elements.swap(length - 1, length - 2);
                Some(LogRet::Elements(elements))
            }
            ("duplicate-offset", LogOp::Append(_)) if length > 0 => {
                state.invoke(op);
                Some(LogRet::Offset(length as u64 - 1))
            }
            ("phantom", LogOp::Get(at)) if *at < length as u64 => Some(LogRet::Element(Some(PHANTOM_NUMBER))),
            _ => None,
        }
    }

    fn proves(&self, anomaly: &str, ops: &KeyOperations<'_>, planted: usize) -> bool {
        anomaly == "phantom" || proof::unlogged(ops, planted)
    }
}
