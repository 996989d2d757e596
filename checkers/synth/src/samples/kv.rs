//! Requests and injectable anomalies for string values with get, put and append.

use duress_core::history::{Format, Function, Value};
use duress_linearizability::models::kv::{KvOp, KvRet, Text};

use crate::AnomalyInfo;
use crate::client::{Draws, EncodedOp, ModelSampler};
use crate::proof::{self, KeyOperations};

pub(super) struct KeyValue;

impl ModelSampler for KeyValue {
    type Spec = Text;

    fn model(&self) -> &'static str {
        "kv"
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        &[
            ("stale-get", "a get returns an overwritten value"),
            ("lost-append", "an acknowledged append is lost"),
            ("phantom", "a get returns a string that was never written"),
        ]
    }

    fn initial(&self) -> Text {
        Text::default()
    }

    fn draw(&self, draws: &Draws, process: u64, _: u32, state: &Text) -> KvOp {
        let number = draws.value();
        let text = || match draws.unique() {
            true => format!("x {process} {number} y").into(),
            false => format!("x {number} y").into(),
        };
        // Long texts are replaced before they take too much room.
        let puts = if state.0.len() > 4_000 { 50 } else { 5 };
        match draws.below(1, 100) {
            draw if draw < puts => KvOp::Put(text()),
            50.. => KvOp::Get,
            _ => KvOp::Append(text()),
        }
    }

    fn encode(&self, op: &KvOp, ret: Option<&KvRet>) -> EncodedOp {
        let text = |text: &smol_str::SmolStr| Value::Text(text.clone());
        let read = match ret {
            Some(KvRet::Text(read)) => text(read),
            _ => Value::Nil,
        };
        match op {
            KvOp::Get => EncodedOp::new(Function::Get, Value::Nil, read),
            KvOp::Put(written) => EncodedOp::new(Function::Put, text(written), text(written)),
            KvOp::Append(written) => EncodedOp::new(Function::Append, text(written), text(written)),
        }
    }

    fn deviate(&self, anomaly: &str, state: &mut Text, older: Option<&Text>, op: &KvOp) -> Option<KvRet> {
        match (anomaly, op) {
            ("stale-get", KvOp::Get) => {
                older.filter(|older| *older != state).map(|older| KvRet::Text(older.0.as_str().into()))
            }
            ("lost-append", KvOp::Append(_)) => Some(KvRet::Done),
            ("phantom", KvOp::Get) => Some(KvRet::Text(format!("{}z", state.0).into())),
            _ => None,
        }
    }

    fn proves(&self, anomaly: &str, ops: &KeyOperations<'_>, planted: usize) -> bool {
        anomaly == "phantom" || proof::unread_append(ops, planted)
    }

    fn format(&self) -> Format {
        Format::Porcupine
    }
}
