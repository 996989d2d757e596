//! Drives a single machine step by step. The test supplies every input and inspects every effect.

use std::time::Duration;

use duress_core::seed::{Seed, Stream};
use duress_target_api::{ClockReading, Effect, Effects, Input, Machine, NodeId};
use rand::RngExt as _;

/// A machine whose syncs complete under the test's control.
pub(crate) struct Stepper<M: Machine> {
    pub machine: M,
    config: M::Config,
    me: NodeId,
    now: Duration,
    writes: u64,
    /// Everything written.
    records: Vec<M::Record>,
    /// The durable records.
    synced: Vec<M::Record>,
}

impl<M: Machine> Stepper<M> {
    /// A started node with an empty disk.
    pub(crate) fn new(config: M::Config, me: u16) -> Self {
        let me = NodeId(me);
        let machine = M::new(&config, me);
        let now = Duration::from_secs(1000);
        let mut stepper = Stepper { machine, config, me, now, writes: 0, records: Vec::new(), synced: Vec::new() };
        stepper.input(Input::Started { recovered: Vec::new() });
        stepper.durable();
        stepper
    }

    /// Restarts the node, keeping all writes.
    pub(crate) fn restart(&mut self) -> Vec<Effect<M>> {
        self.machine = M::new(&self.config, self.me);
        self.writes = 0;
        let recovered = self.records.clone();
        let mut effects = self.input(Input::Started { recovered });
        effects.extend(self.durable());
        effects
    }

    /// Restarts the node, losing unsynced writes.
    pub(crate) fn power_loss(&mut self) -> Vec<Effect<M>> {
        self.records.clone_from(&self.synced);
        self.restart()
    }

    pub(crate) fn input(&mut self, input: Input<M>) -> Vec<Effect<M>> {
        let mut effects = Effects::default();
        let now = self.reading();
        self.machine.step(input, now, &mut effects);
        let effects: Vec<_> = effects.drain().collect();
        for effect in &effects {
            match effect {
                Effect::Append { record } => self.records.push(record.clone()),
                Effect::Rewrite { records } => self.records.clone_from(records),
                _ => continue,
            }
            self.writes += 1;
        }
        effects
    }

    pub(crate) fn message(&mut self, from: u16, message: M::Message) -> Vec<Effect<M>> {
        self.input(Input::Message { from: NodeId(from), message })
    }

    /// Makes all writes durable.
    pub(crate) fn durable(&mut self) -> Vec<Effect<M>> {
        let through = self.writes;
        self.synced.clone_from(&self.records);
        self.input(Input::Durable { through })
    }

    /// Advances time in small steps, firing `timer` at each.
    pub(crate) fn advance(&mut self, time: Duration, timer: M::Timer) -> Vec<Effect<M>> {
        let mut all = Vec::new();
        let end = self.now + time;
        while self.now < end {
            self.now += Duration::from_millis(50);
            all.extend(self.input(Input::Timer(timer)));
        }
        all
    }

    pub(crate) fn reading(&self) -> ClockReading {
        ClockReading { wall: Duration::from_secs(1_700_000_000) + self.now, monotonic: self.now }
    }
}

/// The messages among effects, with their receivers.
pub(crate) fn sent<M: Machine>(effects: &[Effect<M>]) -> Vec<(u16, M::Message)> {
    effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Send { to, message } => Some((to.0, message.clone())),
            _ => None,
        })
        .collect()
}

/// The nodes that `effects` request to fence.
pub(crate) fn fences<M: Machine>(effects: &[Effect<M>]) -> Vec<u16> {
    effects.iter().filter_map(|e| if let Effect::Fence { node } = e { Some(node.0) } else { None }).collect()
}

/// The answers to clients among effects.
pub(crate) fn answers<M: Machine>(effects: &[Effect<M>]) -> Vec<M::Response> {
    effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Respond { response, .. } => Some(response.clone()),
            _ => None,
        })
        .collect()
}

/// Random numbers for fuzzing messages, biased towards small and boundary values.
pub(crate) struct FuzzNumbers(Stream);

impl FuzzNumbers {
    pub(crate) fn new(seed: u64) -> Self {
        FuzzNumbers(Seed(seed).decide(&[]).stream())
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0.random_range(0..bound)
    }

    pub(crate) fn any(&mut self) -> u64 {
        match self.below(8) {
            0 => u64::MAX - self.below(3),
            1 => u64::MAX / 2 + self.below(3),
            2 => 0,
            _ => self.below(12),
        }
    }

    pub(crate) fn flag(&mut self) -> bool {
        self.0.random()
    }
}
