//! The cluster as a stateright model, and its properties.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_target_api::NodeId;
use stateright::{Expectation, Model, Property};

use crate::cluster::{ModelAction, ModelCluster};
use crate::state::ModelState;

/// No two nodes ever led in the same term.
pub(crate) const ONE_LEADER: &str = "at most one node leads in a term";
/// Two nodes that have applied as many log entries have applied the same.
pub(crate) const AGREEMENT: &str = "nodes that have applied equally much have applied the same";
/// Some node leads.
pub(crate) const SOME_LEADER: &str = "a node leads";
/// Every client comes to the end of its script, and nothing was refused.
pub(crate) const ALL_DONE: &str = "every operation succeeds";

/// A cluster with its properties.
pub(crate) struct ClusterModel {
    pub cluster: ModelCluster,
    /// The first discovery for each property. stateright keeps running briefly after a discovery and would replace it
    /// with a longer path, so later discoveries are hidden. `None` reports every state.
    firsts: Option<BTreeMap<&'static str, OnceLock<ModelState>>>,
    /// Whether all actions are disabled.
    stopped: AtomicBool,
}

impl ClusterModel {
    pub(crate) fn new(cluster: ModelCluster, firsts_only: bool) -> Self {
        let names = [cluster.checker.small.promise, ONE_LEADER, AGREEMENT, SOME_LEADER, ALL_DONE];
        let firsts = firsts_only.then(|| names.into_iter().map(|name| (name, OnceLock::new())).collect());
        ClusterModel { cluster, firsts, stopped: AtomicBool::new(false) }
    }

    /// Disables all actions, so that the search drains.
    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Undoes [`stop`](ClusterModel::stop).
    pub(crate) fn resume(&self) {
        self.stopped.store(false, Ordering::Relaxed);
    }

    /// Whether `state` is the first discovery for the property.
    fn is_first(&self, name: &str, state: &ModelState) -> bool {
        let Some(first) = self.firsts.as_ref().and_then(|firsts| firsts.get(name)) else { return true };
        first.get_or_init(|| state.clone()) == state
    }

    /// The value of an invariant, with all violations after the first hidden.
    fn holds(&self, name: &str, holds: bool, state: &ModelState) -> bool {
        holds || !self.is_first(name, state)
    }

    /// Whether `state` is the first example of `property`.
    fn shows(&self, name: &str, shows: bool, state: &ModelState) -> bool {
        shows && self.is_first(name, state)
    }
}

/// Two nodes that have applied the same number of entries, but not the same ones.
pub(crate) fn disagreement(state: &ModelState) -> Option<(NodeId, NodeId, u64)> {
    let mut seen: BTreeMap<u64, (NodeId, u64)> = BTreeMap::new();
    for (node, at) in state.nodes.iter().enumerate() {
        let node = NodeId(node as u16);
        let status = at.status;
        let (other, digest) = *seen.entry(status.commit_index).or_insert((node, status.digest));
        // Leaderless nodes have no common log, and say so by an index of zero.
        if status.commit_index > 0 && digest != status.digest {
            return Some((other, node, status.commit_index));
        }
    }
    None
}

fn all_done(model: &ClusterModel, state: &ModelState) -> bool {
    let scripts = &model.cluster.bounds.clients;
    state.clients.iter().zip(scripts).all(|(client, script)| usize::from(client.succeeded) == script.len())
}

impl Model for ClusterModel {
    type State = ModelState;
    type Action = ModelAction;

    fn init_states(&self) -> Vec<ModelState> {
        vec![self.cluster.start()]
    }

    fn actions(&self, state: &ModelState, actions: &mut Vec<ModelAction>) {
        if !self.stopped.load(Ordering::Relaxed) {
            self.cluster.enabled_actions(state, actions);
        }
    }

    fn next_state(&self, state: &ModelState, action: ModelAction) -> Option<ModelState> {
        self.cluster.apply(state, &action, None)
    }

    fn within_boundary(&self, state: &ModelState) -> bool {
        let ModelCluster { machines, bounds, .. } = &self.cluster;
        state.nodes.iter().all(|at| machines.round(at.status.term) <= bounds.terms)
    }

    fn format_action(&self, action: &ModelAction) -> String {
        self.cluster.description(action, None)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let guarantee = self.cluster.checker.small.promise;
        let facts = self.cluster.machines.facts();
        let mut properties = vec![
            Property::always(guarantee, |model: &Self, state: &ModelState| {
                model.holds(model.cluster.checker.small.promise, state.history.is_valid, state)
            }),
            Property::sometimes(ALL_DONE, |model: &Self, state: &ModelState| {
                model.shows(ALL_DONE, all_done(model, state), state)
            }),
        ];
        if facts.leads {
            properties.extend([
                Property::always(ONE_LEADER, |model: &Self, state: &ModelState| {
                    model.holds(ONE_LEADER, state.led_twice.is_none(), state)
                }),
                Property::sometimes(SOME_LEADER, |model: &Self, state: &ModelState| {
                    model.shows(SOME_LEADER, !state.led.is_empty(), state)
                }),
            ]);
        }
        if facts.has_log {
            properties.push(Property::always(AGREEMENT, |model: &Self, state: &ModelState| {
                model.holds(AGREEMENT, disagreement(state).is_none(), state)
            }));
        }
        properties
    }
}

/// Whether a discovery for this kind of property is a violation.
pub(crate) fn is_failure(expectation: &Expectation) -> bool {
    *expectation == Expectation::Always
}
