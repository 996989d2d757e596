//! A lossless, zero-latency network for testing message exchanges between machines.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use crate::{ClockReading, Effect, Effects, Input, Machine, NodeId};

/// A test cluster with synchronized clocks and instant syncs.
#[derive(Debug)]
pub struct TestNetwork<M: Machine> {
    /// The nodes.
    pub nodes: Vec<M>,
    /// The current time on all nodes.
    pub at: Duration,
    /// Indexes of the nodes whose inputs are dropped.
    pub dead: BTreeSet<usize>,
}

impl<M: Machine> TestNetwork<M> {
    /// Creates `nodes` nodes without starting them.
    pub fn new(config: &M::Config, nodes: u16) -> TestNetwork<M> {
        let nodes = (0..nodes).map(|node| M::new(config, NodeId(node))).collect();
        TestNetwork { nodes, at: Duration::ZERO, dead: BTreeSet::new() }
    }

    /// The current clock reading.
    pub fn now(&self) -> ClockReading {
        ClockReading { wall: self.at, monotonic: self.at }
    }

    /// Processes `inputs` and all resulting inputs in FIFO order. Returns every effect, including sends and syncs.
    pub fn step(&mut self, inputs: impl IntoIterator<Item = (usize, Input<M>)>) -> Vec<(usize, Effect<M>)> {
        let mut queue: VecDeque<_> = inputs.into_iter().collect();
        let mut emitted: Vec<_> = Vec::new();
        let now = self.now();
        while let Some((node, input)) = queue.pop_front() {
            if self.dead.contains(&node) {
                continue;
            }
            let mut effects = Effects::default();
            self.nodes[node].step(input, now, &mut effects);
            for effect in effects.drain() {
                match &effect {
                    Effect::Send { to, message } => {
                        let message = Input::Message { from: NodeId(node as u16), message: message.clone() };
                        queue.push_back((to.0.into(), message));
                    }
                    Effect::Sync => queue.push_back((node, Input::Durable { through: u64::MAX })),
                    _ => {}
                }
                emitted.push((node, effect));
            }
        }
        emitted
    }
}
