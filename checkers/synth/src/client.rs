//! Clients of an object, simulated step by step.

use duress_core::history::{Conventions, Format, Function, Imported, Moment, Operation, Outcome, Process, Value};
use duress_core::seed::Seed;
use duress_linearizability::search::SequentialSpec;

use crate::proof::KeyOperations;
use crate::registers::Label;
use crate::{AnomalyInfo, HistoryRequest, Labelled};

/// The random decisions for one operation.
pub(crate) struct Draws {
    seed: Seed,
    /// Its number among all operations, from zero.
    pub(crate) number: u32,
    values: Option<u32>,
    /// How many operations there will be.
    pub(crate) operations: u32,
}

impl Draws {
    /// A number below `bound`, independent for each `key`.
    pub(crate) fn below(&self, key: u64, bound: u64) -> u64 {
        self.seed.decide(&[20 + key, self.number.into()]).below(bound)
    }

    /// Whether every value is used once.
    pub(crate) fn unique(&self) -> bool {
        self.values.is_none()
    }

    /// A value to write, starting at 1: either from the bounded domain, or unique.
    pub(crate) fn value(&self) -> i64 {
        match self.values {
            Some(values) => self.below(0, values.max(1).into()) as i64 + 1,
            None => i64::from(self.number) + 1,
        }
    }
}

/// An operation as history values.
pub(crate) struct EncodedOp {
    pub(crate) function: Function,
    pub(crate) argument: Value,
    /// The result if the operation succeeds.
    pub(crate) result: Value,
}

impl EncodedOp {
    pub(crate) fn new(function: Function, argument: Value, result: Value) -> EncodedOp {
        EncodedOp { function, argument, result }
    }
}

/// A value that is larger than any written value.
pub(crate) const PHANTOM_VALUE: i64 = 1 << 40;

/// A model for which histories can be generated.
pub(crate) trait ModelSampler: Sync {
    /// The sequential specification.
    type Spec: SequentialSpec<Op: Clone> + Clone + PartialEq;

    /// The model's name.
    fn model(&self) -> &'static str;

    /// The anomalies that can be planted.
    fn anomalies(&self) -> &'static [AnomalyInfo];

    /// The initial state.
    fn initial(&self) -> Self::Spec;

    /// Draws the next operation of a process, which holds `held` lock grants.
    fn draw(&self, draws: &Draws, process: u64, held: u32, state: &Self::Spec) -> <Self::Spec as SequentialSpec>::Op;

    /// Encodes an operation. If `ret` is `None`, the encoded result is meaningless.
    fn encode(
        &self,
        op: &<Self::Spec as SequentialSpec>::Op,
        ret: Option<&<Self::Spec as SequentialSpec>::Ret>,
    ) -> EncodedOp;

    /// Whether the operation can't be done now and has to wait.
    fn blocks(&self, _: &<Self::Spec as SequentialSpec>::Ret) -> bool {
        false
    }

    /// How an operation changes the number of its process's grants when it has succeeded.
    fn grants(&self, _: &<Self::Spec as SequentialSpec>::Op) -> i32 {
        0
    }

    /// Whether an indeterminate operation must take effect. `None` leaves it to chance.
    fn forced(&self, _: &<Self::Spec as SequentialSpec>::Op) -> Option<bool> {
        None
    }

    /// Executes `op` with the anomaly, if the anomaly applies to it. `older` is a state that had definitely been
    /// replaced before the invocation.
    fn deviate(
        &self,
        anomaly: &str,
        state: &mut Self::Spec,
        older: Option<&Self::Spec>,
        op: &<Self::Spec as SequentialSpec>::Op,
    ) -> Option<<Self::Spec as SequentialSpec>::Ret>;

    /// Whether real-time order proves the anomaly, assuming unique values.
    fn proves(&self, anomaly: &str, ops: &KeyOperations<'_>, planted: usize) -> bool;

    /// Whether the proof of this anomaly requires unique values.
    fn needs_unique(&self, anomaly: &str) -> bool {
        anomaly != "phantom"
    }

    /// The format whose conventions the history has.
    fn format(&self) -> Format {
        Format::Edn
    }
}

/// The object-safe form of [`ModelSampler`].
pub(crate) trait ErasedSampler: Sync {
    fn model(&self) -> &'static str;
    fn anomalies(&self) -> &'static [AnomalyInfo];
    fn generate(&self, seed: Seed, request: &HistoryRequest) -> Labelled;
}

impl<S: ModelSampler> ErasedSampler for S {
    fn model(&self) -> &'static str {
        ModelSampler::model(self)
    }

    fn anomalies(&self) -> &'static [AnomalyInfo] {
        ModelSampler::anomalies(self)
    }

    fn generate(&self, seed: Seed, request: &HistoryRequest) -> Labelled {
        Generation::new(self, seed, request).run()
    }
}

type Op<S> = <<S as ModelSampler>::Spec as SequentialSpec>::Op;
type Ret<S> = <<S as ModelSampler>::Spec as SequentialSpec>::Ret;

/// The number of past states that are kept per object.
const MAX_PAST_STATES: usize = 4;

struct PendingOp<S: ModelSampler> {
    key: usize,
    op: Op<S>,
    /// The result, or `None` until the operation takes effect.
    ret: Option<Ret<S>>,
}

#[derive(Clone, Copy)]
enum Client {
    Idle,
    Busy(usize),
}

struct Generation<'s, S: ModelSampler> {
    sample: &'s S,
    seed: Seed,
    request: &'s HistoryRequest,
    objects: Vec<S::Spec>,
    /// For each object, its recent states and the operations that replaced them.
    past: Vec<Vec<(S::Spec, usize)>>,
    invocations: Vec<PendingOp<S>>,
    operations: Vec<Operation>,
    entries: u64,
    planted: Option<usize>,
}

impl<'s, S: ModelSampler> Generation<'s, S> {
    fn new(sample: &'s S, seed: Seed, request: &'s HistoryRequest) -> Self {
        let keys = request.keys.max(1) as usize;
        Generation {
            sample,
            seed,
            request,
            objects: vec![sample.initial(); keys],
            past: vec![Vec::new(); keys],
            invocations: Vec::with_capacity(request.operations as usize),
            operations: Vec::with_capacity(request.operations as usize),
            entries: 0,
            planted: None,
        }
    }

    fn run(mut self) -> Labelled {
        let clients = self.request.clients.max(1) as usize;
        let mut client = vec![Client::Idle; clients];
        let mut process: Vec<u64> = (0..clients as u64).collect();
        let mut held = vec![0u32; clients];
        // Indeterminate operations that are yet to take effect.
        let mut floating: Vec<usize> = Vec::new();
        let mut step = 0u64;
        let mut busy = 0;
        let mut idle_steps = 0u32;
        while (self.invocations.len() as u32) < self.request.operations || busy > 0 {
            step += 1;
            let draw = self.seed.decide(&[1, step]).bits();
            if !floating.is_empty() && draw >> 54 == 0 {
                let at = (draw % floating.len() as u64) as usize;
                if self.effect(floating[at]) {
                    floating.swap_remove(at);
                }
            }
            let slot = ((u64::from(draw as u32) * clients as u64) >> 32) as usize;
            match client[slot] {
                Client::Idle if (self.invocations.len() as u32) < self.request.operations => {
                    client[slot] = Client::Busy(self.invoke(process[slot], held[slot]));
                    busy += 1;
                }
                Client::Idle => {}
                Client::Busy(op) if self.invocations[op].ret.is_some() => {
                    let outcome = Outcome::Ok;
                    self.complete(op, outcome);
                    held[slot] = held[slot].saturating_add_signed(self.sample.grants(&self.invocations[op].op));
                    (client[slot], busy, idle_steps) = (Client::Idle, busy - 1, 0);
                }
                Client::Busy(op) => {
                    let ended = if self.chance(3, op, self.request.failed) {
                        Some(Outcome::Fail)
                    } else if self.may_be_indeterminate(op, held[slot])
                        && self.chance(4, op, self.request.indeterminate)
                    {
                        Some(Outcome::Info)
                    } else if self.effect(op) {
                        None
                    } else {
                        // The operation blocks. It fails if no client makes progress.
                        idle_steps += 1;
                        (idle_steps as usize > clients * 8).then_some(Outcome::Fail)
                    };
                    let Some(outcome) = ended else { continue };
                    self.complete(op, outcome);
                    (client[slot], busy, idle_steps) = (Client::Idle, busy - 1, 0);
                    if outcome == Outcome::Info {
                        process[slot] += clients as u64;
                        held[slot] = 0;
                        if self.sample.forced(&self.invocations[op].op).unwrap_or_else(|| self.chance(5, op, 0.5)) {
                            floating.push(op);
                        }
                    }
                }
            }
        }
        self.finish()
    }

    /// Whether the operation may be indeterminate. Its process then retires, so it must not be left holding a lock.
    fn may_be_indeterminate(&self, op: usize, held: u32) -> bool {
        let op = &self.invocations[op].op;
        let takes_effect = self.sample.forced(op) == Some(true);
        held.saturating_add_signed(if takes_effect { self.sample.grants(op) } else { 0 }) == 0
    }

    fn chance(&self, key: u64, op: usize, share: f64) -> bool {
        share > 0.0 && self.seed.decide(&[key, op as u64]).chance(share)
    }

    fn moment(&mut self) -> Moment {
        let index = self.entries;
        self.entries += 1;
        Moment { index, time_ns: Some(index as i64 * 1_000), line: index as usize + 1 }
    }

    fn invoke(&mut self, process: u64, held: u32) -> usize {
        let number = self.invocations.len();
        let keys = self.request.keys.max(1);
        let key = self.seed.decide(&[6, number as u64]).below(keys.into()) as usize;
        // A process that holds a lock stays on that key.
        let last = (held > 0).then(|| self.operations.iter().rposition(|o| o.process.0 == process)).flatten();
        let key = last.map_or(key, |last| self.invocations[last].key);
        let HistoryRequest { values, operations, .. } = *self.request;
        let draws = Draws { seed: self.seed, number: number as u32, values, operations };
        let op = self.sample.draw(&draws, process, held, &self.objects[key]);
        let encoded = self.sample.encode(&op, None);
        let invoked = self.moment();
        let name = match self.sample.format() {
            Format::Porcupine => Some(Value::Text(key.to_string().into())),
            _ => (keys > 1).then_some(Value::Int(key as i64)),
        };
        self.invocations.push(PendingOp { key, op, ret: None });
        self.operations.push(Operation {
            process: Process(process),
            client: None,
            op: duress_core::history::Op { f: encoded.function, key: name, value: encoded.argument },
            result: None,
            invoked,
            completed: None,
            outcome: Outcome::Info,
            error: None,
            node: None,
            term: None,
            committed: None,
        });
        number
    }

    fn complete(&mut self, op: usize, outcome: Outcome) {
        let completed = Some(self.moment());
        let pending = &self.invocations[op];
        let result = (outcome == Outcome::Ok).then(|| self.sample.encode(&pending.op, pending.ret.as_ref()).result);
        let operation = &mut self.operations[op];
        (operation.completed, operation.outcome, operation.result) = (completed, outcome, result);
        operation.error = match outcome {
            Outcome::Ok => None,
            Outcome::Fail => Some(Value::Keyword("refused".into())),
            Outcome::Info => Some(Value::Keyword("timed-out".into())),
        };
    }

    /// Applies an operation. Returns false if it blocks.
    fn effect(&mut self, op: usize) -> bool {
        let PendingOp { key, op: input, .. } = &self.invocations[op];
        let key = *key;
        let invoked = self.operations[op].invoked.index;
        let late = op >= self.request.operations as usize / 2;
        let planting = self.request.anomaly.as_deref().filter(|_| late && self.planted.is_none());
        let before = planting.map(|_| self.objects[key].clone());
        if let (Some(anomaly), Some(before)) = (planting, &before) {
            let over = |by: usize| self.operations[by].completed.is_some_and(|end| end.index < invoked);
            let older = self.past[key].iter().find(|(_, by)| over(*by)).map(|(state, _)| state);
            let mut state = before.clone();
            if let Some(ret) = self.sample.deviate(anomaly, &mut state, older, input) {
                self.planted = Some(op);
                self.objects[key] = state;
                self.invocations[op].ret = Some(ret);
                return true;
            }
        }
        let ret = self.objects[key].invoke(input);
        if self.sample.blocks(&ret) {
            return false;
        }
        if let Some(before) = before.filter(|before| *before != self.objects[key]) {
            let past = &mut self.past[key];
            past.push((before, op));
            if past.len() > MAX_PAST_STATES {
                past.remove(0);
            }
        }
        self.invocations[op].ret = Some(ret);
        true
    }

    fn finish(self) -> Labelled {
        let format = self.sample.format();
        let history = Imported {
            format,
            conventions: Conventions::for_format(format),
            operations: self.operations,
            nemesis: Vec::new(),
            entries: self.entries,
            independent: format != Format::Porcupine && self.request.keys > 1,
            events: Vec::new(),
            truncated: false,
            account: Default::default(),
        };
        let label = match (&self.request.anomaly, self.planted) {
            (None, _) | (_, None) => Label::Valid,
            (Some(anomaly), Some(planted)) => {
                let unique = self.request.values.is_none() || !self.sample.needs_unique(anomaly);
                let ops = KeyOperations::for_operation(&history, planted);
                if unique && self.sample.proves(anomaly, &ops, planted) { Label::Invalid } else { Label::Perhaps }
            }
        };
        Labelled { history, label, planted: self.planted }
    }
}
