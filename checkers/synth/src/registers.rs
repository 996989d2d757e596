//! Generates labelled register histories in the engine's packed form.

use duress_core::history::registers::{Action, History, Operation, PENDING};
use duress_core::seed::Seed;

/// The parameters of a generated register history.
#[derive(Clone, Debug, PartialEq)]
pub struct RegisterOptions {
    /// The number of operations.
    pub operations: u32,
    /// The number of clients. Each has at most one pending operation, not counting indeterminate ones.
    pub clients: u32,
    /// The number of registers, which clients choose at random.
    pub keys: u32,
    /// The number of distinct values, including 0, or `None` for unique values.
    pub values: Option<u32>,
    /// The share of cas among the operations; what is left is half reads, half writes.
    pub cas: f64,
    /// The share of indeterminate operations. Half of them take effect.
    pub indeterminate: f64,
    /// The share of operations that fail before they take effect. They aren't in the history.
    pub failed: f64,
    /// The anomaly to plant.
    pub anomaly: Option<RegisterAnomaly>,
}

impl Default for RegisterOptions {
    /// 1,000 operations of 5 clients on one key, with values 0 to 4, a third of each kind.
    fn default() -> Self {
        RegisterOptions {
            operations: 1_000,
            clients: 5,
            keys: 1,
            values: Some(5),
            cas: 1.0 / 3.0,
            indeterminate: 0.0,
            failed: 0.0,
            anomaly: None,
        }
    }
}

/// An anomaly of registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegisterAnomaly {
    /// One read returned a value that had been overwritten before.
    StaleRead,
    /// One confirmed write never took effect.
    LostWrite,
    /// One read returned a value that was never written.
    Phantom,
}

/// The expected verdict of a generated history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    /// Linearizable by construction.
    Valid,
    /// Provably not linearizable.
    Invalid,
    /// An anomaly was planted, but a legal order may still exist, for example if another write has the same value.
    Perhaps,
}

/// A register history and its expected verdict.
#[derive(Clone, Debug, PartialEq)]
pub struct Generated {
    pub history: History,
    /// The expected verdict.
    pub label: Label,
    /// The index of the operation with the anomaly, or `None` if no operation was suitable.
    pub planted: Option<usize>,
}

/// Clients' progress.
#[derive(Clone, Copy)]
enum Client {
    Idle,
    /// The pending operation, and whether it has taken effect.
    Busy(usize, bool),
}

/// Generates a history: a function of the seed and the options.
pub fn registers(seed: Seed, options: &RegisterOptions) -> Generated {
    let mut generation = RegisterGeneration {
        seed,
        options,
        operations: Vec::with_capacity(options.operations as usize),
        held: vec![(0, None); options.keys.max(1) as usize],
        previous_writer: Vec::new(),
        lost: None,
        planted: None,
        certain: false,
    };
    generation.run();
    let label = match (options.anomaly, generation.planted) {
        (None, _) | (_, None) => Label::Valid,
        (Some(_), Some(_)) if generation.certain => Label::Invalid,
        _ => Label::Perhaps,
    };
    let operations = generation.operations;
    let history = History { operations, keys: options.keys.max(1), initial: 0 };
    Generated { history, label, planted: generation.planted }
}

struct RegisterGeneration<'o> {
    seed: Seed,
    options: &'o RegisterOptions,
    operations: Vec<Operation>,
    /// Each register's value, and which operation set it.
    held: Vec<(u32, Option<usize>)>,
    /// For each operation, the writer of the value that it read or overwrote.
    previous_writer: Vec<Option<usize>>,
    /// The write that is lost.
    lost: Option<usize>,
    planted: Option<usize>,
    certain: bool,
}

impl RegisterGeneration<'_> {
    fn run(&mut self) {
        let clients = self.options.clients.max(1) as usize;
        let mut client = vec![Client::Idle; clients];
        // Indeterminate operations that are yet to take effect.
        let mut floating: Vec<usize> = Vec::new();
        let mut started = 0;
        let mut step = 0u64;
        let mut position = 0u32;
        let mut busy = 0;
        while started < self.options.operations || busy > 0 {
            step += 1;
            let draw = self.seed.decide(&[1, step]).bits();
            if !floating.is_empty() && draw >> 54 == 0 {
                let op = floating.swap_remove((draw % floating.len() as u64) as usize);
                self.effect(op);
            }
            let slot = ((u64::from(draw as u32) * clients as u64) >> 32) as usize;
            match client[slot] {
                Client::Idle if started < self.options.operations => {
                    started += 1;
                    if let Some(op) = self.invoke(started, position) {
                        position += 1;
                        busy += 1;
                        client[slot] = Client::Busy(op, false);
                    }
                }
                Client::Idle => {}
                Client::Busy(op, false) => {
                    let pending = self.chance(4, op, self.options.indeterminate);
                    if pending {
                        client[slot] = Client::Idle;
                        busy -= 1;
                        if self.chance(5, op, 0.5) {
                            floating.push(op);
                        }
                    } else {
                        client[slot] = Client::Busy(op, true);
                        self.effect(op);
                    }
                }
                Client::Busy(op, true) => {
                    self.operations[op].returned = position;
                    position += 1;
                    busy -= 1;
                    client[slot] = Client::Idle;
                    self.plant_at_return(op);
                }
            }
        }
    }

    fn chance(&self, key: u64, op: usize, share: f64) -> bool {
        share > 0.0 && self.seed.decide(&[key, op as u64]).chance(share)
    }

    fn invoke(&mut self, number: u32, position: u32) -> Option<usize> {
        if self.chance(3, number as usize, self.options.failed) {
            return None;
        }
        let op = self.operations.len();
        let draw = self.seed.decide(&[2, op as u64]);
        let bits = draw.bits().wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let value = match self.options.values {
            Some(values) => ((u64::from(bits as u32) * u64::from(values)) >> 32) as u32,
            None => op as u32 + 1,
        };
        let key = self.seed.decide(&[6, op as u64]).below(u64::from(self.options.keys)) as u32;
        let action = if draw.chance(self.options.cas) {
            Action::Cas { from: 0, to: value }
        } else if bits >> 63 == 0 {
            Action::Read(0)
        } else {
            Action::Write(value)
        };
        self.operations.push(Operation { key, action, invoked: position, returned: PENDING });
        self.previous_writer.push(None);
        Some(op)
    }

    fn effect(&mut self, op: usize) {
        let key = self.operations[op].key as usize;
        let (held, setter) = self.held[key];
        self.previous_writer[op] = setter;
        let is_late = op >= self.options.operations as usize / 2;
        match &mut self.operations[op].action {
            Action::Read(value) => *value = held,
            Action::Write(_)
                if self.options.anomaly == Some(RegisterAnomaly::LostWrite) && is_late && self.lost.is_none() =>
            {
                self.lost = Some(op);
                self.planted = Some(op);
            }
            Action::Write(value) => self.held[key] = (*value, Some(op)),
            // Always expect the current value, because a failed cas adds no constraint.
            Action::Cas { from, to } => {
                *from = held;
                self.held[key] = (*to, Some(op));
            }
            Action::Differs(_) => {}
        }
    }

    /// Whether operation `a` returned before `b` was invoked; the initial value's "write" did.
    fn precedes(&self, a: Option<usize>, b: usize) -> bool {
        a.is_none_or(|a| self.operations[a].returned < self.operations[b].invoked)
    }

    fn plant_at_return(&mut self, op: usize) {
        let Action::Read(_) = self.operations[op].action else { return };
        let unique = self.options.values.is_none();
        let setter = self.previous_writer[op];
        match self.options.anomaly {
            Some(RegisterAnomaly::Phantom) if self.planted.is_none() && op >= self.options.operations as usize / 2 => {
                self.operations[op].action = Action::Read(self.options.values.unwrap_or(u32::MAX / 2));
                (self.planted, self.certain) = (Some(op), true);
            }
            Some(RegisterAnomaly::StaleRead)
                if self.planted.is_none() && op >= self.options.operations as usize / 2 =>
            {
                // Return the previous value, if it had definitely been overwritten.
                let Some(setter) = setter.filter(|setter| self.precedes(Some(*setter), op)) else { return };
                let before = self.previous_writer[setter];
                let old = before.map_or(0, |before| match self.operations[before].action {
                    Action::Write(to) | Action::Cas { to, .. } => to,
                    _ => 0,
                });
                if !self.precedes(before, setter) || self.operations[op].action == Action::Read(old) {
                    return;
                }
                self.operations[op].action = Action::Read(old);
                (self.planted, self.certain) = (Some(op), unique);
            }
            Some(RegisterAnomaly::LostWrite) => {
                // The loss is proven when a later read returns the value that the write should have replaced.
                let Some(lost) = self.lost else { return };
                self.certain |= unique
                    && self.operations[lost].key == self.operations[op].key
                    && setter == self.previous_writer[lost]
                    && self.precedes(setter, lost)
                    && self.precedes(Some(lost), op);
            }
            _ => {}
        }
    }
}
