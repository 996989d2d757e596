//! The coordinator: drives each client request through its rounds of replica requests.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use duress_target_api::{ClockReading, Effect, Effects, NodeId, RequestId};

use super::config::Timestamps;
use super::message::{Answer, Ask, Message, RoundId, Tag};
use super::operation::{Operation, RoundPhase};
use super::{Quorum, Tick};
use crate::api::{Key, Op, Refusal, Reply, Request, Response, Token, Value};
use crate::bugs::Bug;

/// The maximum size of a scan's keys and values, excluding the last page. Larger scans fail with
/// [`Unavailable`](Refusal::Unavailable).
const MAX_SCAN_BYTES: usize = 32 << 20;

/// An operation's transition after a replica responds.
enum RoundTransition {
    /// Wait for more responses.
    Wait,
    /// Respond to the client and finish.
    Finish(Result<Reply, Refusal>),
    /// Respond to the client, then repair stale replicas.
    RespondAndRepair(Value, Tag),
    /// Start another round.
    Round(RoundPhase, Ask, Vec<NodeId>),
    /// Fail a lock acquisition and revoke its partial grants.
    Abandon(Refusal),
}

impl Quorum {
    /// A client's request.
    pub(super) fn request(&mut self, id: RequestId, request: Request, now: ClockReading, effects: &mut Effects<Self>) {
        if !self.ready || self.operations.len() >= self.config.max_pending {
            return self.respond(Some(id), Err(Refusal::Unavailable), effects);
        }
        let all = self.config.all();
        let (phase, ask, targets) = match request.op {
            Op::Cas { .. } | Op::Txn { .. } | Op::Reconfigure(_) => {
                return self.respond(Some(id), Err(Refusal::NotSupported), effects);
            }
            Op::Read { key } => {
                let mut targets = self.config.placement(&key);
                // The local replica always responds first, so R = 1 needs no other replica.
                if self.config.reads() == 1 && !self.config.read_repair && targets.contains(&self.me) {
                    targets = vec![self.me];
                }
                (RoundPhase::ReadQuery { key: key.clone() }, Ask::Query { key }, targets)
            }
            Op::Write { key, value } => {
                let targets = self.config.placement(&key);
                match self.config.timestamps {
                    Timestamps::Logical => {
                        (RoundPhase::WriteQuery { key: key.clone(), value }, Ask::Query { key }, targets)
                    }
                    Timestamps::Wall => {
                        let mut time = u64::try_from(now.wall.as_nanos()).unwrap_or(u64::MAX);
                        if self.config.bug == Some(Bug::TieBrokenByArrival) {
                            // Truncate to milliseconds so that ties can occur.
                            time -= time % 1_000_000;
                        }
                        let tag = Tag { time, round: self.next_round() };
                        (RoundPhase::WriteStore, Ask::Store { key, tag, value }, targets)
                    }
                }
            }
            Op::Scan { prefix } => {
                let ask = Ask::Scan { prefix: prefix.clone(), after: None };
                (RoundPhase::Scan { prefix, found: Vec::new(), bytes: 0 }, ask, all)
            }
            Op::Acquire { lock, lease } => {
                (RoundPhase::AcquireToken { lock: lock.clone(), lease }, Ask::Token { lock }, all)
            }
            Op::Renew { lock, token, lease } => {
                (RoundPhase::UpdateLease, Ask::Extend { lock, token: token.0, client: request.client, lease }, all)
            }
            Op::Release { lock, token } => {
                (RoundPhase::UpdateLease, Ask::Free { lock, token: token.0, client: request.client }, all)
            }
        };
        let operation = Operation {
            request: Some(id),
            client: request.client,
            started: now.monotonic,
            sent: now.monotonic,
            ask,
            targets,
            answers: BTreeMap::new(),
            phase,
        };
        self.begin(operation, now, effects);
    }

    /// The round that the next [`begin`](Self::begin) starts.
    fn next_round(&self) -> RoundId {
        RoundId { node: self.me, life: self.incarnation, number: self.rounds + 1 }
    }

    /// Starts a round by sending the operation's request to its replicas.
    fn begin(&mut self, operation: Operation, now: ClockReading, effects: &mut Effects<Self>) {
        let round = self.next_round();
        self.rounds += 1;
        for to in &operation.targets {
            self.send_request(*to, round, &operation.ask, now, effects);
        }
        self.operations.insert(round.number, operation);
        if !self.ticking {
            self.ticking = true;
            effects.set_timer(Tick, self.config.retransmit());
        }
    }

    /// Sends a request to one replica, which may be local.
    fn send_request(&mut self, to: NodeId, round: RoundId, ask: &Ask, now: ClockReading, effects: &mut Effects<Self>) {
        if to != self.me {
            return effects.send(to, Message::Ask { round, ask: ask.clone() });
        }
        let (answer, position) = self.serve(ask, round, now, effects);
        if position <= self.journal.durable_position() {
            self.local_responses.push_back((round.number, answer));
        } else {
            self.journal.sync(effects);
            self.unsynced_responses.push_back((self.journal.written(), round.number, answer));
        }
    }

    /// Delivers the local replica's durable responses. Loops because a delivery may start a round that completes
    /// immediately. Terminates because operations have few rounds and scans have a size limit.
    pub(super) fn deliver_local_responses(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        loop {
            let durable = self.journal.durable_position();
            if let Some((number, answer)) = self.local_responses.pop_front() {
                self.deliver(number, self.me, answer, now, effects);
            } else if self.unsynced_responses.front().is_some_and(|(position, ..)| *position <= durable) {
                if let Some((_, number, answer)) = self.unsynced_responses.pop_front() {
                    self.deliver(number, self.me, answer, now, effects);
                }
            } else {
                return;
            }
        }
    }

    /// A replica has answered a round.
    pub(super) fn deliver(
        &mut self,
        number: u64,
        from: NodeId,
        answer: Answer,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        let Some(mut operation) = self.operations.remove(&number) else { return };
        if !operation.targets.contains(&from) || operation.answers.contains_key(&from) {
            self.operations.insert(number, operation);
            return;
        }
        if let RoundPhase::Repair { key, tag, value } = &operation.phase {
            let key = key.clone();
            let tag = *tag;
            let value = value.clone();
            self.repair(from, &answer, key, tag, value, effects);
        }
        operation.answers.insert(from, answer);
        match self.next(&operation, now) {
            RoundTransition::Wait => {
                self.operations.insert(number, operation);
            }
            RoundTransition::Finish(result) => self.respond(operation.request, result, effects),
            RoundTransition::RespondAndRepair(value, tag) => {
                self.respond_and_repair(number, operation, value, tag, effects)
            }
            RoundTransition::Round(phase, ask, targets) => {
                let next =
                    Operation { ask, targets, phase, answers: BTreeMap::new(), sent: now.monotonic, ..operation };
                self.begin(next, now, effects);
            }
            RoundTransition::Abandon(refusal) => self.abandon(number, operation, refusal, now, effects),
        }
    }

    /// Computes an operation's transition from the responses so far.
    fn next(&self, operation: &Operation, now: ClockReading) -> RoundTransition {
        let answered = operation.answers.len();
        match &operation.phase {
            RoundPhase::WriteQuery { key, value } => {
                if answered < self.config.reads() {
                    return RoundTransition::Wait;
                }
                let time = operation.newest().map_or(0, |(tag, ..)| tag.time).saturating_add(1);
                let tag = Tag { time, round: self.next_round() };
                let ask = Ask::Store { key: key.clone(), tag, value: value.clone() };
                RoundTransition::Round(RoundPhase::WriteStore, ask, operation.targets.clone())
            }
            RoundPhase::WriteStore if answered < self.config.writes() => RoundTransition::Wait,
            RoundPhase::WriteStore => RoundTransition::Finish(Ok(Reply::Done)),
            RoundPhase::ReadQuery { .. } if answered < self.config.reads() => RoundTransition::Wait,
            RoundPhase::ReadQuery { key } => self.after_read(operation, key),
            RoundPhase::WriteBack { holders, .. } if answered + holders < self.config.writes() => RoundTransition::Wait,
            RoundPhase::WriteBack { value, .. } => RoundTransition::Finish(Ok(Reply::Value(Some(value.clone())))),
            RoundPhase::Repair { .. } if answered < operation.targets.len() => RoundTransition::Wait,
            // The client already has its response.
            RoundPhase::Repair { .. } => RoundTransition::Finish(Ok(Reply::Done)),
            RoundPhase::Scan { prefix, found, bytes } => self.after_page(operation, prefix, found, *bytes),
            RoundPhase::AcquireToken { lock, lease } => {
                let mut highest = 0;
                let mut free = 0;
                for answer in operation.answers.values() {
                    if let Answer::Token { highest: h, held } = answer {
                        highest = highest.max(*h);
                        free += usize::from(!held);
                    }
                }
                let held = answered - free;
                if held > usize::from(self.config.nodes) - self.config.majority() {
                    return RoundTransition::Finish(Err(Refusal::LockHeld));
                }
                if free < self.config.majority() {
                    return RoundTransition::Wait;
                }
                let token = highest.saturating_add(1);
                let ask = Ask::Grant { lock: lock.clone(), token, client: operation.client, lease: *lease };
                let phase = RoundPhase::AcquireGrant { lock: lock.clone(), token, lease: *lease };
                RoundTransition::Round(phase, ask, operation.targets.clone())
            }
            RoundPhase::AcquireGrant { token, lease, .. } => {
                let (granted, refused) = operation.votes();
                if refused > usize::from(self.config.nodes) - self.config.majority() {
                    return RoundTransition::Abandon(Refusal::LockHeld);
                }
                if granted < self.config.majority() {
                    return RoundTransition::Wait;
                }
                // The holder measures its lease from the request, so the lease has already expired.
                if now.monotonic.saturating_sub(operation.started) >= *lease {
                    return RoundTransition::Abandon(Refusal::Unknown);
                }
                RoundTransition::Finish(Ok(Reply::Granted(Token(*token))))
            }
            RoundPhase::UpdateLease => {
                let (granted, refused) = operation.votes();
                if granted >= self.config.majority() {
                    RoundTransition::Finish(Ok(Reply::Done))
                } else if refused > usize::from(self.config.nodes) - self.config.majority() {
                    RoundTransition::Finish(Err(Refusal::NotHolder))
                } else {
                    RoundTransition::Wait
                }
            }
        }
    }

    /// R replicas have answered a read.
    fn after_read(&self, operation: &Operation, key: &Key) -> RoundTransition {
        let Some((tag, value, holders)) = operation.newest() else {
            // No write of this key has completed, so no write-back is needed.
            return RoundTransition::Finish(Ok(Reply::Value(None)));
        };
        if !self.config.write_back || holders >= self.config.writes() {
            if self.config.read_repair && self.operations.len() < self.config.max_pending / 2 {
                return RoundTransition::RespondAndRepair(value, tag);
            }
            return RoundTransition::Finish(Ok(Reply::Value(Some(value))));
        }
        let holds =
            |node: &NodeId| matches!(operation.answers.get(node), Some(Answer::Value(Some((t, _)))) if *t == tag);
        let targets = operation.targets.iter().copied().filter(|node| !holds(node)).collect();
        let ask = Ask::Store { key: key.clone(), tag, value: value.clone() };
        RoundTransition::Round(RoundPhase::WriteBack { value, holders }, ask, targets)
    }

    /// Merges the pages of a scan once, for every group of replicas, R have answered.
    fn after_page(&self, operation: &Operation, prefix: &Key, found: &[(Key, Value)], bytes: usize) -> RoundTransition {
        let answered = |group: Vec<NodeId>| group.iter().filter(|n| operation.answers.contains_key(n)).count();
        if (0..self.config.nodes).any(|first| answered(self.config.group(first)) < self.config.reads()) {
            return RoundTransition::Wait;
        }
        // A truncated page gives no information about the keys after its last entry.
        let mut end: Option<&Key> = None;
        let mut merged: BTreeMap<&Key, (Tag, &Value)> = BTreeMap::new();
        for answer in operation.answers.values() {
            let Answer::Page { entries, more } = answer else { continue };
            if let (true, Some((last, ..))) = (*more, entries.last()) {
                end = Some(end.map_or(last, |e| e.min(last)));
            }
            for (key, tag, value) in entries {
                let newest = merged.entry(key).or_insert((*tag, value));
                if *tag > newest.0 {
                    *newest = (*tag, value);
                }
            }
        }
        let upper = end.map_or(Bound::Unbounded, Bound::Included);
        let mut found = found.to_vec();
        let page = merged.range::<&Key, _>((Bound::Unbounded, upper.as_ref()));
        found.extend(page.map(|(key, (_, value))| ((*key).clone(), (*value).clone())));
        let Some(end) = end.cloned() else { return RoundTransition::Finish(Ok(Reply::Entries(found))) };
        let bytes = bytes.max(found.iter().map(|(k, v)| k.len() + v.len()).sum());
        if bytes > MAX_SCAN_BYTES {
            return RoundTransition::Finish(Err(Refusal::Unavailable));
        }
        let ask = Ask::Scan { prefix: prefix.clone(), after: Some(end) };
        RoundTransition::Round(
            RoundPhase::Scan { prefix: prefix.clone(), found, bytes },
            ask,
            operation.targets.clone(),
        )
    }

    /// Responds to a read, repairs the stale replicas, and keeps the operation open for late responses.
    fn respond_and_repair(
        &mut self,
        number: u64,
        mut operation: Operation,
        value: Value,
        tag: Tag,
        effects: &mut Effects<Self>,
    ) {
        let RoundPhase::ReadQuery { key } = operation.phase else { return };
        self.respond(operation.request.take(), Ok(Reply::Value(Some(value.clone()))), effects);
        for (node, answer) in &operation.answers {
            self.repair(*node, answer, key.clone(), tag, value.clone(), effects);
        }
        if operation.answers.len() < operation.targets.len() {
            operation.phase = RoundPhase::Repair { key, tag, value };
            self.operations.insert(number, operation);
        }
    }

    /// Sends `value` to a replica whose response was stale. If the response was newer, stores it locally instead.
    fn repair(&mut self, to: NodeId, answer: &Answer, key: Key, tag: Tag, value: Value, effects: &mut Effects<Self>) {
        let Answer::Value(replica_value) = answer else { return };
        match replica_value {
            Some((t, v)) if *t > tag && self.config.bug != Some(Bug::ReadRepairWritesOlderTag) => {
                self.store_locally(key, *t, v.clone(), effects)
            }
            Some((t, _)) if *t == tag => {}
            _ if to == self.me => self.store_locally(key, tag, value, effects),
            _ => effects.send(to, Message::Repair { key, tag, value }),
        }
    }

    /// Stores a repaired value locally, if this node is a replica of the key.
    fn store_locally(&mut self, key: Key, tag: Tag, value: Value, effects: &mut Effects<Self>) {
        if !self.config.placement(&key).contains(&self.me) {
            return;
        }
        if let Some(record) = self.replica.store(key, tag, value, self.journal.written() + 1) {
            self.append(record, effects);
        }
    }

    /// Fails an acquisition and asks all replicas once to revoke their grants. If that message is lost, the lease
    /// simply expires.
    fn abandon(
        &mut self,
        number: u64,
        operation: Operation,
        refusal: Refusal,
        now: ClockReading,
        effects: &mut Effects<Self>,
    ) {
        if let RoundPhase::AcquireGrant { lock, .. } = &operation.phase {
            let granted = RoundId { number, ..self.next_round() };
            let ask = Ask::Abandon { lock: lock.clone(), granted };
            let round = self.next_round();
            self.rounds += 1;
            for to in self.config.all() {
                // No operation has this round number, so the responses are ignored.
                self.send_request(to, round, &ask, now, effects);
            }
        }
        self.respond(operation.request, Err(refusal), effects);
    }

    /// Times out expired operations and retransmits to unresponsive replicas.
    pub(super) fn tick(&mut self, now: ClockReading, effects: &mut Effects<Self>) {
        self.ticking = false;
        let age = |since: Duration| now.monotonic.saturating_sub(since);
        let late = |o: &Operation| age(o.started) >= self.config.request_timeout;
        let expired: Vec<u64> = self.operations.iter().filter(|(_, o)| late(o)).map(|(n, _)| *n).collect();
        for number in expired {
            if let Some(operation) = self.operations.remove(&number) {
                self.time_out(number, operation, now, effects);
            }
        }
        let interval = self.config.retransmit();
        for (number, operation) in self.operations.iter_mut() {
            // A completed read does not retransmit for read repair.
            if operation.request.is_none() || age(operation.sent) < interval {
                continue;
            }
            operation.sent = now.monotonic;
            let round = RoundId { node: self.me, life: self.incarnation, number: *number };
            for to in &operation.targets {
                // Requests to the local replica are never lost.
                if *to != self.me && !operation.answers.contains_key(to) {
                    effects.push(Effect::Send { to: *to, message: Message::Ask { round, ask: operation.ask.clone() } });
                }
            }
        }
        if !self.operations.is_empty() {
            self.ticking = true;
            effects.set_timer(Tick, interval);
        }
    }

    fn time_out(&mut self, number: u64, operation: Operation, now: ClockReading, effects: &mut Effects<Self>) {
        match operation.phase {
            RoundPhase::AcquireGrant { .. } => self.abandon(number, operation, Refusal::Unknown, now, effects),
            // A replica may have applied the request.
            RoundPhase::WriteStore | RoundPhase::UpdateLease => {
                self.respond(operation.request, Err(Refusal::Unknown), effects)
            }
            RoundPhase::WriteBack { value, .. } if self.config.bug == Some(Bug::WriteBackTimeoutIgnored) => {
                self.respond(operation.request, Ok(Reply::Value(Some(value))), effects)
            }
            // Only queries were sent, or a write-back that propagates an existing write.
            _ => self.respond(operation.request, Err(Refusal::Unavailable), effects),
        }
    }

    fn respond(&self, id: Option<RequestId>, result: Result<Reply, Refusal>, effects: &mut Effects<Self>) {
        if let Some(id) = id {
            effects.respond(id, Response { node: self.me, term: 0, result });
        }
    }
}
