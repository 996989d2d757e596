//! Renders a counterexample as text.

use std::fmt;

use duress_target_api::NodeId;

use crate::cluster::{Action, Cluster};
use crate::describe::is_told;
use crate::model::{AGREEMENT, ONE_LEADER, disagreement};
use crate::state::State;

/// The steps that lead to a violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Story {
    /// The violated property.
    pub broken: &'static str,
    /// A description of the initial state.
    pub start: String,
    /// The steps, in order.
    pub steps: Vec<Step>,
    /// The reason why the final state violates the property.
    pub end: String,
}

/// One step of a [`Story`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The location of the step.
    pub place: Place,
    /// A description of the action.
    pub what: String,
    /// Descriptions of its effects.
    pub then: Vec<String>,
}

/// The location of a [`Step`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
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

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        if !self.then.is_empty() {
            write!(f, " → {}", self.then.join("; "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Broken: {}.", self.broken)?;
        writeln!(f, "{}", self.start)?;
        let width = self.steps.len().to_string().len();
        for (i, step) in self.steps.iter().enumerate() {
            writeln!(f, "{:>width$}. {step}", i + 1)?;
        }
        write!(f, "{}", self.end)
    }
}

/// Replays a path and describes each step.
pub(crate) fn tell(cluster: &Cluster, broken: &'static str, actions: &[Action]) -> Story {
    let mut state = cluster.start();
    let start = start(cluster, &state);
    let mut steps = Vec::new();
    let mut acts = Vec::new();
    for action in actions {
        let mut then = Vec::new();
        let next = cluster.follow(&state, action, Some(&mut then));
        if let Action::Ask { client, .. } = action {
            let again = state.clients.get(usize::from(*client)).is_some_and(|progress| progress.tried > 0);
            if !again {
                acts.push(cluster.words(action, Some(&state)));
            }
        }
        acts.extend(then.iter().filter(|words| is_told(words)).cloned());
        steps.push(Step { place: place(cluster, action), what: cluster.words(action, Some(&state)), then });
        let Some(next) = next else { break };
        state = next;
    }
    let end = end(cluster, broken, &acts, &state);
    Story { broken, start, steps, end }
}

fn place(cluster: &Cluster, action: &Action) -> Place {
    match action {
        Action::Deliver { envelope, .. } => Place::Link {
            from: envelope.from,
            to: envelope.to,
            message: cluster.machines.message_words(&envelope.message),
        },
        Action::TimeOut { node, .. }
        | Action::Synced { node }
        | Action::Crash { node, .. }
        | Action::Fence { node, .. }
        | Action::Ask { node, .. } => Place::Node(*node),
        Action::Hear { .. } => Place::Client,
    }
}

fn start(cluster: &Cluster, state: &State) -> String {
    if !cluster.machines.facts().leads {
        return "At first all nodes are up.".into();
    }
    let statuses = (0..).map(NodeId).zip(state.nodes.iter().map(|at| at.status));
    let leaders: Vec<String> = statuses
        .filter(|(_, status)| status.role.leads())
        .map(|(node, status)| format!("{node} is {} in term {}", status.role, status.term))
        .collect();
    match leaders.is_empty() {
        true => "At first nobody leads.".into(),
        false => format!("At first {}.", leaders.join(" and ")),
    }
}

fn end(cluster: &Cluster, broken: &str, acts: &[String], state: &State) -> String {
    match broken {
        ONE_LEADER => match state.led_twice {
            Some(term) => format!("Two nodes have led in term {term}."),
            None => String::new(),
        },
        AGREEMENT => match disagreement(state) {
            Some((one, other, index)) => {
                format!("{one} and {other} have both applied the log up to {index}, but not the same entries.")
            }
            None => String::new(),
        },
        _ => format!("{}: {}.", cluster.judged.small.broken, acts.join("; ")),
    }
}
