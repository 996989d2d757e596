//! The part of the model checker that is compiled once per machine type.

use std::time::Duration;

use duress_core::history::Op;
use duress_core::plugin::TargetFacts;
use duress_target_api::{
    ClockReading, Effect, Effects, Input, ModelCheckable, ModelHints, NodeId, RequestId, TimerDelay,
};

use crate::nodes::{ErasedValue, ModelEffect, ModelInput, ModelNode, ModelNodes, ModelStepResult};

/// [`ModelNodes`] of any [`ModelCheckable`] protocol.
pub struct TypedModelNodes<P: ModelCheckable> {
    config: P::Config,
    facts: TargetFacts,
    explored: ModelHints<P>,
}

impl<P: ModelCheckable> TypedModelNodes<P> {
    /// The nodes of one configuration.
    pub fn new(config: &P::Config, facts: &TargetFacts) -> TypedModelNodes<P> {
        let explored = P::explored();
        TypedModelNodes { config: (explored.tamed)(config), facts: facts.clone(), explored }
    }
}

/// A change of the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Write<R> {
    Append(R),
    Rewrite(Vec<R>),
}

/// The complete state of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct NodeState<P: ModelCheckable> {
    machine: P,
    /// The pending timers in order, with their deadlines.
    timers: Vec<(P::Timer, Duration)>,
    /// The durable records.
    log: Vec<P::Record>,
    /// The writes that a crash can lose, oldest first.
    unsynced: Vec<Write<P::Record>>,
    /// The number of writes in this incarnation.
    written: u64,
    /// The number of writes that the latest sync request covers.
    sync_requested: u64,
    /// The number of durable writes.
    durable: u64,
}

impl<P: ModelCheckable> NodeState<P> {
    /// Makes the oldest `count` unsynced writes durable.
    fn persist(&mut self, count: usize) {
        for write in self.unsynced.drain(..count) {
            match write {
                Write::Append(record) => self.log.push(record),
                Write::Rewrite(records) => self.log = records,
            }
        }
    }

    fn timer(&self, index: usize) -> Option<P::Timer> {
        self.timers.get(index).map(|(timer, _)| *timer)
    }

    fn set(&mut self, timer: P::Timer, at: Option<Duration>) {
        self.timers.retain(|(other, _)| *other != timer);
        if let Some(at) = at {
            let index = self.timers.partition_point(|(other, _)| *other < timer);
            self.timers.insert(index, (timer, at));
        }
    }

    fn erase(self, now: ClockReading) -> ModelNode {
        ModelNode {
            status: self.machine.status(now),
            timers: self.timers.iter().map(|(_, at)| *at).collect(),
            unsynced: self.unsynced.len(),
            syncing: self.sync_requested > self.durable,
            state: ErasedValue::new(self),
        }
    }
}

const ZERO_READING: ClockReading = ClockReading { wall: Duration::ZERO, monotonic: Duration::ZERO };

impl<P: ModelCheckable> ModelNodes for TypedModelNodes<P> {
    fn facts(&self) -> &TargetFacts {
        &self.facts
    }

    fn fresh(&self, me: NodeId, crashed: Option<(&ModelNode, usize)>) -> ModelNode {
        let log = crashed.map_or_else(Vec::new, |(node, kept)| {
            let mut state = node.state.get::<NodeState<P>>().clone();
            state.persist(kept.min(state.unsynced.len()));
            state.log
        });
        let machine = P::new(&self.config, me);
        let timers = Vec::new();
        let unsynced = Vec::new();
        NodeState { machine, timers, log, unsynced, written: 0, sync_requested: 0, durable: 0 }.erase(ZERO_READING)
    }

    fn input(
        &self,
        node: &ModelNode,
        event: ModelInput<'_>,
        now: ClockReading,
        op_of: &dyn Fn(RequestId) -> Op,
    ) -> Option<ModelStepResult> {
        let before = node.state.get::<NodeState<P>>();
        let mut state = before.clone();
        let input = match event {
            ModelInput::Started => Input::Started { recovered: state.log.clone() },
            ModelInput::Message { from, message } => {
                Input::Message { from, message: message.get::<P::Message>().clone() }
            }
            ModelInput::Timer(index) => {
                let timer = state.timer(index)?;
                state.set(timer, None);
                Input::Timer(timer)
            }
            ModelInput::Request { id, origin, op } => Input::Request { id, request: P::request(origin, op)? },
            ModelInput::Synced => {
                let count = (state.sync_requested - state.durable) as usize;
                state.durable = state.sync_requested;
                state.persist(count);
                Input::Durable { through: state.durable }
            }
            ModelInput::Fenced(node) => Input::Fenced { node },
        };
        let mut effects = Effects::default();
        state.machine.step(input, now, &mut effects);
        let changed = !effects.as_slice().is_empty() || state.machine != before.machine;
        let mut outputs = Vec::new();
        for effect in effects.drain() {
            match effect {
                Effect::SetTimer { timer, after } => state.set(timer, Some(now.monotonic + after)),
                Effect::CancelTimer { timer } => state.set(timer, None),
                Effect::Append { record } => {
                    state.unsynced.push(Write::Append(record));
                    state.written += 1;
                }
                Effect::Rewrite { records } => {
                    state.unsynced.push(Write::Rewrite(records));
                    state.written += 1;
                }
                Effect::Sync => state.sync_requested = state.written,
                Effect::Observe(_) => {}
                Effect::Send { to, message } => {
                    outputs.push(ModelEffect::Send { to, message: ErasedValue::new(message) })
                }
                Effect::Respond { id, response } => {
                    outputs.push(ModelEffect::Respond { id, reply: P::reply(&op_of(id), &response) });
                }
                Effect::Fence { node } => outputs.push(ModelEffect::Fence(node)),
            }
        }
        Some(ModelStepResult { node: state.erase(now), changed, outputs })
    }

    fn paces(&self, node: &ModelNode, timer: usize) -> &'static [TimerDelay] {
        let state = node.state.get::<NodeState<P>>();
        state.timer(timer).map_or(&[], |timer| (self.explored.paces)(&state.machine, &self.config, timer))
    }

    fn round(&self, term: u64) -> u64 {
        (self.explored.round)(&self.config, term)
    }

    fn wound_up(&self) -> bool {
        self.explored.wound_up
    }

    fn message_words(&self, message: &ErasedValue) -> String {
        (self.explored.message)(&self.config, message.get())
    }

    fn timer_words(&self, node: &ModelNode, timer: usize, pace: TimerDelay) -> String {
        let state = node.state.get::<NodeState<P>>();
        state.timer(timer).map_or_else(String::new, |timer| (self.explored.timer)(&state.machine, timer, pace))
    }
}
