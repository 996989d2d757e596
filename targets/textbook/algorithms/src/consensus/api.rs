//! The clients' proposals, and the parts that the consensus targets share.

use std::collections::BTreeMap;

use duress_core::history::Value;
use duress_core::plugin::{OptionError, Opts, TargetFacts};
use duress_target_api::client::Disposition;
use duress_target_api::{NodeId, Observation, Reply, RequestId};
use duress_textbook_common::{Context, Request};
use smol_str::SmolStr;

/// The name of a consensus instance.
pub(crate) type InstanceId = SmolStr;

/// The instance and the value of a `propose` operation, whose result is the decision.
pub(crate) fn proposal(Request { op, .. }: &Request) -> Option<(InstanceId, i64)> {
    Some((op.key_text()?.clone(), op.value.as_int()?)).filter(|_| op.name() == "propose")
}

/// The decisions that a node knows, which may be the null value, and the requests that wait for others.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Decisions {
    pub(crate) decided: BTreeMap<InstanceId, Option<i64>>,
    waiting: Vec<(RequestId, InstanceId)>,
}

impl Decisions {
    pub(crate) fn contains(&self, instance: &InstanceId) -> bool {
        self.decided.contains_key(instance)
    }

    /// Completes a request if the instance is decided. Otherwise the request waits, and the result is true.
    pub(crate) fn wait<M: Clone, R, C>(
        &mut self,
        id: RequestId,
        instance: &InstanceId,
        cx: &mut Context<M, R, C>,
    ) -> bool {
        match self.decided.get(instance) {
            Some(decision) => cx.ok(id, decision.map_or(Value::Nil, Value::Int)),
            None => self.waiting.push((id, instance.clone())),
        }
        cx.is_open(id)
    }

    pub(crate) fn decide<M: Clone, R, C>(
        &mut self,
        instance: &InstanceId,
        decision: Option<i64>,
        cx: &mut Context<M, R, C>,
    ) {
        self.decided.insert(instance.clone(), decision);
        for (id, _) in self.waiting.extract_if(.., |(_, awaited)| awaited == instance) {
            cx.ok(id, decision.map_or(Value::Nil, Value::Int));
        }
    }

    /// Ends a request as indeterminate, because its proposal may still be chosen.
    pub(crate) fn expire<M: Clone, R, C>(&mut self, id: RequestId, cx: &mut Context<M, R, C>) {
        self.waiting.retain(|(request, _)| *request != id);
        cx.respond(id, Reply::refused(Disposition::Unknown, "undecided"));
    }
}

/// The observation that a node decided after `rounds` rounds.
pub(crate) fn decided_in(rounds: u32) -> Observation {
    Observation::Fact { what: SmolStr::new_static("decides-in-rounds"), value: i64::from(rounds).into() }
}

/// The leader of an instance in a given turn. The first leader depends on the instance, and leadership then rotates.
pub(crate) fn rotating_leader(instance: &InstanceId, turn: u32, nodes: u16) -> NodeId {
    let digits = instance.bytes().filter(u8::is_ascii_digit);
    let number = digits.fold(0u64, |n, digit| (n * 10 + u64::from(digit - b'0')) % 1_000_000);
    NodeId(((number + u64::from(turn)) % u64::from(nodes)) as u16)
}

/// Validates and returns the numbers of nodes and traitors.
pub(crate) fn node_and_traitor_counts(options: &Opts) -> Result<(u16, u16), OptionError> {
    let [nodes, traitors] = ["nodes", "traitors"].map(|name| options.integer(name) as u16);
    if traitors < nodes {
        return Ok((nodes, traitors));
    }
    let message = format!("target.traitors is {traitors} and target.nodes is {nodes}, so no node would serve clients");
    Err(OptionError::new(&["traitors", "nodes"], message).suggest("use fewer traitors than nodes"))
}

/// The facts shared by all consensus targets.
pub(crate) fn facts(options: &Opts) -> TargetFacts {
    TargetFacts {
        // Proposals are idempotent: a retry gets the same decision.
        exactly_once: true,
        attempt_timeout: options.duration("attempt_timeout"),
        probe: "ping",
        functions: (&["propose", "ping"]).into(),
        promises: "all clients learn the same value for a key (agreement), and that value was proposed (validity)"
            .into(),
        ..TargetFacts::default()
    }
}
