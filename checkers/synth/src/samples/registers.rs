//! Requests and injectable anomalies for registers.

use duress_checker_api::RegisterOp;
use duress_core::history::{Function, Value};
use duress_linearizability::models::multi_register::{MultiRegister, ReadResults, Step};
use duress_linearizability::models::register::{Register, RegisterRet};

use super::{LOST_WRITE, PHANTOM, PHANTOM_NUMBER, STALE, value};
use crate::AnomalyInfo;
use crate::client::{Draws, EncodedOp, ModelSampler};
use crate::proof::{self, KeyOperations};

pub(super) struct Registers {
    pub(super) cas: bool,
}

impl ModelSampler for Registers {
    type Spec = Register<u32>;

    fn model(&self) -> &'static str {
        if self.cas { "cas-register" } else { "register" }
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        &[STALE, LOST_WRITE, PHANTOM]
    }

    fn initial(&self) -> Register<u32> {
        Register(0)
    }

    fn draw(&self, draws: &Draws, _: u64, _: u32, state: &Register<u32>) -> RegisterOp<u32> {
        match draws.below(1, 3) {
            0 => RegisterOp::Read,
            1 if self.cas && state.0 != 0 => RegisterOp::Cas { from: state.0, to: draws.value() as u32 },
            1 if draws.below(2, 2) == 0 => RegisterOp::Read,
            _ => RegisterOp::Write(draws.value() as u32),
        }
    }

    fn encode(&self, op: &RegisterOp<u32>, ret: Option<&RegisterRet<u32>>) -> EncodedOp {
        let read = match ret {
            Some(RegisterRet::Value(number)) => value(*number),
            _ => Value::Nil,
        };
        let same = |function, argument: Value| EncodedOp::new(function, argument.clone(), argument);
        match op {
            RegisterOp::Read => EncodedOp::new(Function::Read, Value::Nil, read),
            RegisterOp::Write(number) => same(Function::Write, value(*number)),
            RegisterOp::Cas { from, to } => same(Function::Cas, Value::Vector(vec![value(*from), value(*to)])),
        }
    }

    /// A cas that no longer matches blocks, and eventually fails.
    fn blocks(&self, ret: &RegisterRet<u32>) -> bool {
        *ret == RegisterRet::Mismatch
    }

    fn deviate(
        &self,
        anomaly: &str,
        state: &mut Register<u32>,
        older: Option<&Register<u32>>,
        op: &RegisterOp<u32>,
    ) -> Option<RegisterRet<u32>> {
        match (anomaly, op) {
            ("stale-read", RegisterOp::Read) => {
                older.filter(|older| older.0 != 0 && *older != state).map(|older| RegisterRet::Value(older.0))
            }
            ("phantom", RegisterOp::Read) => Some(RegisterRet::Value(PHANTOM_NUMBER)),
            ("lost-write", RegisterOp::Write(_)) => Some(RegisterRet::Done),
            _ => None,
        }
    }

    fn proves(&self, anomaly: &str, ops: &KeyOperations<'_>, planted: usize) -> bool {
        anomaly == "phantom" || proof::overwritten(ops, planted, proof::register)
    }
}

pub(super) struct MultiRegisters;

/// How many registers are read and written together.
const REGISTERS: u64 = 3;

impl ModelSampler for MultiRegisters {
    type Spec = MultiRegister;

    fn model(&self) -> &'static str {
        "multi-register"
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        &[STALE, LOST_WRITE, ("torn-read", "a read of several registers sees only a part of a write"), PHANTOM]
    }

    fn initial(&self) -> MultiRegister {
        MultiRegister::default()
    }

    fn draw(&self, draws: &Draws, _: u64, _: u32, _: &MultiRegister) -> Vec<Step> {
        let number = draws.value() as u32;
        let wanted = |register: &u64| draws.below(3 + register, 3) > 0;
        let mut registers: Vec<u64> = (0..REGISTERS).filter(wanted).collect();
        if registers.is_empty() {
            registers.push(0);
        }
        let writes = draws.below(1, 2) == 0;
        let step = |register: u64| match writes {
            true => Step::Write(register as u32 + 1, number),
            false => Step::Read(register as u32 + 1),
        };
        registers.into_iter().map(step).collect()
    }

    fn encode(&self, op: &Vec<Step>, ret: Option<&ReadResults>) -> EncodedOp {
        let mut seen = ret.into_iter().flatten().copied();
        let step = |kind: &str, register: u32, value: Value| {
            Value::Vector(vec![Value::Keyword(kind.into()), Value::Int(register.into()), value])
        };
        let invoked = op.iter().filter_map(|op| match op {
            Step::Read(register) => Some(step("r", *register, Value::Nil)),
            Step::Write(register, number) => Some(step("w", *register, value(*number))),
            Step::Forget => None,
        });
        let completed = op.iter().filter_map(|op| match op {
            Step::Read(register) => Some(step("r", *register, seen.next().flatten().map_or(Value::Nil, value))),
            Step::Write(register, number) => Some(step("w", *register, value(*number))),
            Step::Forget => None,
        });
        EncodedOp::new(Function::Txn, Value::Vector(invoked.collect()), Value::Vector(completed.collect()))
    }

    fn deviate(
        &self,
        anomaly: &str,
        state: &mut MultiRegister,
        older: Option<&MultiRegister>,
        op: &Vec<Step>,
    ) -> Option<ReadResults> {
        use duress_linearizability::search::SequentialSpec as _;
        let reads = op.iter().all(|step| matches!(step, Step::Read(_)));
        let now = state.clone().invoke(op);
        match anomaly {
            "lost-write" if !reads => Some(Vec::new()),
            "phantom" if reads => Some(now.iter().map(|_| Some(PHANTOM_NUMBER)).collect()),
            "stale-read" | "torn-read" if reads => {
                let then = older?.clone().invoke(op);
                if then == now || then.contains(&Some(0)) {
                    return None;
                }
                if anomaly == "stale-read" {
                    return Some(then);
                }
                // The first that differs is old, the rest is new.
                let torn = then.iter().zip(&now).position(|(then, now)| then != now)?;
                let mut seen = now.clone();
                seen[torn] = then[torn];
                (seen != then).then_some(seen)
            }
            _ => None,
        }
    }

    fn proves(&self, anomaly: &str, ops: &KeyOperations<'_>, planted: usize) -> bool {
        anomaly == "phantom" || proof::overwritten(ops, planted, proof::transaction)
    }
}
