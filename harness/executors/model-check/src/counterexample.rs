//! Renders a counterexample as text.

use std::fmt;

use duress_target_api::NodeId;

use crate::cluster::{ModelAction, ModelCluster};
use crate::model::{AGREEMENT, ONE_LEADER, disagreement};
use crate::state::ModelState;

/// The steps that lead to a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViolationPath {
    /// The violated property.
    pub property: &'static str,
    /// A description of the initial state.
    pub start: String,
    /// The steps, in order.
    pub steps: Vec<PathStep>,
    /// The reason why the final state violates the property.
    pub end: String,
}

/// One step of a [`ViolationPath`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathStep {
    /// The location of the step.
    pub location: StepLocation,
    /// A description of the action.
    pub action: String,
    /// Descriptions of its effects.
    pub effects: Vec<String>,
}

/// The location of a [`PathStep`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepLocation {
    /// A message arrives.
    Link {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The formatted message.
        message: String,
    },
    /// An event within one node.
    Node(NodeId),
    /// A client receives a response.
    Client,
}

impl fmt::Display for PathStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.action)?;
        if !self.effects.is_empty() {
            write!(f, " → {}", self.effects.join("; "))?;
        }
        Ok(())
    }
}

impl fmt::Display for ViolationPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // JSON output identifies a property by its name, so the name itself must not change.
        let property = if self.property == AGREEMENT { "all nodes apply the same log entries" } else { self.property };
        writeln!(f, "Violated property: {property}.")?;
        writeln!(f, "{}", self.start)?;
        let width = self.steps.len().to_string().len();
        for (i, step) in self.steps.iter().enumerate() {
            writeln!(f, "{:>width$}. {step}", i + 1)?;
        }
        write!(f, "{}", self.end)
    }
}

/// Replays a path and describes each step.
pub(crate) fn describe_path(cluster: &ModelCluster, property: &'static str, actions: &[ModelAction]) -> ViolationPath {
    let mut state = cluster.start();
    let start = start(cluster, &state);
    let mut steps = Vec::new();
    let mut client_events = Vec::new();
    for action in actions {
        let mut effects = Vec::new();
        let next = cluster.apply(&state, action, Some(&mut effects));
        if let ModelAction::Request { client, .. } = action {
            let again = state.clients.get(usize::from(*client)).is_some_and(|progress| progress.attempts > 0);
            if !again {
                client_events.push(cluster.description(action, Some(&state)));
            }
        }
        client_events.extend(effects.iter().filter(|note| note.is_response).map(|note| note.description.clone()));
        steps.push(PathStep {
            location: location(cluster, action),
            action: cluster.description(action, Some(&state)),
            effects: effects.into_iter().map(|note| note.description).collect(),
        });
        let Some(next) = next else { break };
        state = next;
    }
    let end = end(cluster, property, &client_events, &state);
    ViolationPath { property, start, steps, end }
}

fn location(cluster: &ModelCluster, action: &ModelAction) -> StepLocation {
    match action {
        ModelAction::Deliver { envelope, .. } => StepLocation::Link {
            from: envelope.from,
            to: envelope.to,
            message: cluster.machines.message_words(&envelope.message),
        },
        ModelAction::TimeOut { node, .. }
        | ModelAction::Synced { node }
        | ModelAction::Crash { node, .. }
        | ModelAction::Fence { node, .. }
        | ModelAction::Request { node, .. } => StepLocation::Node(*node),
        ModelAction::Receive { .. } => StepLocation::Client,
    }
}

fn start(cluster: &ModelCluster, state: &ModelState) -> String {
    if !cluster.machines.facts().leads {
        return "Initially all nodes are up.".into();
    }
    let statuses = (0..).map(NodeId).zip(state.nodes.iter().map(|at| at.status));
    let leaders: Vec<String> = statuses
        .filter(|(_, status)| status.role.leads())
        .map(|(node, status)| format!("{node} is {} in term {}", status.role, status.term))
        .collect();
    match leaders.is_empty() {
        true => "Initially there is no leader.".into(),
        false => format!("Initially {}.", leaders.join(" and ")),
    }
}

fn end(cluster: &ModelCluster, property: &str, client_events: &[String], state: &ModelState) -> String {
    match property {
        ONE_LEADER => match state.led_twice {
            Some(term) => format!("Term {term} had two leaders."),
            None => String::new(),
        },
        AGREEMENT => match disagreement(state) {
            Some((one, other, index)) => {
                format!("{one} and {other} applied different log entries up to index {index}.")
            }
            None => String::new(),
        },
        _ => format!("{}: {}.", cluster.checker.small.broken, client_events.join("; ")),
    }
}
