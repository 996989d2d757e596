//! Machines on a network that loses nothing and takes no time: for tests of what they say to each other.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use crate::{Effect, Effects, Input, Machine, NodeId, Reading};

/// A few nodes, whose clocks agree and whose disks are quick.
#[derive(Debug)]
pub struct Network<M: Machine> {
    /// The nodes.
    pub nodes: Vec<M>,
    /// What their clocks show.
    pub at: Duration,
    /// Those that hear nothing, and say nothing.
    pub dead: BTreeSet<usize>,
}

impl<M: Machine> Network<M> {
    /// So many nodes, which have yet to be started.
    pub fn new(config: &M::Config, nodes: u16) -> Network<M> {
        let nodes = (0..nodes).map(|node| M::new(config, NodeId(node))).collect();
        Network { nodes, at: Duration::ZERO, dead: BTreeSet::new() }
    }

    /// The present moment.
    pub fn now(&self) -> Reading {
        Reading { wall: self.at, monotonic: self.at }
    }

    /// Does these steps, and everything that follows from them, in the order in which it comes about. Returns all that
    /// the nodes wanted done, messages and syncs included.
    pub fn step(&mut self, inputs: impl IntoIterator<Item = (usize, Input<M>)>) -> Vec<(usize, Effect<M>)> {
        let (mut todo, mut done): (VecDeque<_>, Vec<_>) = (inputs.into_iter().collect(), Vec::new());
        let now = self.now();
        while let Some((node, input)) = todo.pop_front() {
            if self.dead.contains(&node) {
                continue;
            }
            let mut effects = Effects::default();
            self.nodes[node].step(input, now, &mut effects);
            for effect in effects.drain() {
                match &effect {
                    Effect::Send { to, message } => {
                        let message = Input::Message { from: NodeId(node as u16), message: message.clone() };
                        todo.push_back((to.0.into(), message));
                    }
                    Effect::Sync => todo.push_back((node, Input::Durable { through: u64::MAX })),
                    _ => {}
                }
                done.push((node, effect));
            }
        }
        done
    }
}
