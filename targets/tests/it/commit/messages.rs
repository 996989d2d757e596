//! Two-phase commit on a lossless network: message counts, and blocking after a coordinator crash.

use std::time::Duration;

use duress_commit::{Commitment, Config, Message, Record, Refusal, Request, RequestKind, Tick};
use duress_target_api::{Effect, Effects, Input, Machine, NodeId, RequestId, TestNetwork};

struct Cluster {
    network: TestNetwork<Commitment>,
    logs: Vec<Vec<Record>>,
    sent: Vec<&'static str>,
    answers: Vec<Result<Vec<(u64, i64)>, Refusal>>,
}

const RETRY: Duration = Duration::from_millis(100);

fn config(unilateral: bool) -> Config {
    Config { nodes: 3, unilateral, three_phases: false, retry_after: RETRY, wait: RETRY * 2 }
}

impl Cluster {
    fn new(unilateral: bool) -> Cluster {
        let network = TestNetwork::new(&config(unilateral), 3);
        let mut cluster = Cluster { network, logs: vec![Vec::new(); 3], sent: Vec::new(), answers: Vec::new() };
        (0..3).for_each(|node| cluster.step(node, Input::Started { recovered: Vec::new() }));
        cluster
    }

    fn step(&mut self, node: usize, input: Input<Commitment>) {
        for (node, effect) in self.network.step([(node, input)]) {
            match effect {
                Effect::Send { message, .. } => self.sent.push(match message {
                    Message::Prepare { .. } => "prepare",
                    Message::Yes { .. } | Message::No { .. } => "vote",
                    Message::Decide { .. } => "decide",
                    Message::Done { .. } => "done",
                    Message::Outcome { .. } => "outcome",
                    Message::Ready { .. } | Message::IsReady { .. } => "ready",
                    Message::State { .. } | Message::Stands { .. } => "state",
                }),
                Effect::Append { record } => self.logs[node].push(record),
                Effect::Rewrite { records } => self.logs[node] = records,
                Effect::Respond { response, .. } => self.answers.push(response.result),
                _ => {}
            }
        }
    }

    fn ask(&mut self, node: usize, ask: RequestKind) {
        self.step(node, Input::Request { id: RequestId(self.answers.len() as u64), request: Request(ask) });
    }

    /// Advances time and ticks all nodes.
    fn advance(&mut self, time: Duration) {
        self.network.at += time;
        (0..3).for_each(|node| self.step(node, Input::Timer(Tick)));
    }

    /// Restarts a node from its log.
    fn restart(&mut self, node: usize, unilateral: bool) {
        self.network.dead.remove(&node);
        self.network.nodes[node] = Commitment::new(&config(unilateral), NodeId(node as u16));
        let recovered = self.logs[node].clone();
        self.step(node, Input::Started { recovered });
    }
}

const TRANSFER: RequestKind = RequestKind::Transfer { from: 1, to: 2, amount: 5 };

fn all() -> RequestKind {
    RequestKind::Read(vec![0, 1, 2])
}

#[test]
fn transfer_costs_four_messages_per_participant() {
    let mut cluster = Cluster::new(false);
    // Accounts 1 and 2 are on n2 and n3; n1 coordinates.
    cluster.ask(0, TRANSFER);
    for kind in ["prepare", "vote", "decide", "done"] {
        assert_eq!(cluster.sent.iter().filter(|sent| **sent == kind).count(), 2, "{kind}: {:?}", cluster.sent);
    }
    cluster.ask(2, all());
    assert_eq!(cluster.answers, [Ok(vec![(1, 0), (2, 0)]), Ok(vec![(0, 0), (1, -5), (2, 5)])]);
}

/// Runs a transfer in which one vote is delayed. Returns the result of the next read, and the final sum of the
/// balances.
fn transfer_with_late_vote(unilateral: bool) -> (Result<Vec<(u64, i64)>, Refusal>, i64) {
    let mut cluster = Cluster::new(unilateral);
    // n3 coordinates, and n2 misses the first `Prepare`.
    cluster.network.dead = [1].into();
    cluster.ask(2, TRANSFER);
    cluster.network.dead.clear();
    cluster.advance(RETRY);
    cluster.answers.clear();
    cluster.sent.clear();
    cluster.ask(0, all());
    let read_result = cluster.answers.remove(0);
    cluster.advance(RETRY * 5);
    let sum = |cluster: &Cluster| match cluster.answers.last() {
        Some(Ok(held)) => held.iter().map(|(_, balance)| balance).sum(),
        other => panic!("{other:?}"),
    };
    cluster.ask(0, all());
    (read_result, sum(&cluster))
}

#[test]
fn nothing_is_lost_when_votes_are_late() {
    let (read_result, sum) = transfer_with_late_vote(false);
    assert!(read_result.is_ok(), "{read_result:?}");
    assert_eq!(sum, 0);
}

#[test]
fn crashed_coordinator_blocks_unless_participant_aborts() {
    for (unilateral, expected) in [(false, 0), (true, 5)] {
        let mut cluster = Cluster::new(unilateral);
        // n1 coordinates and owns account 0. Both nodes vote, and n1 crashes after deciding but before notifying n2.
        let now = cluster.network.now();
        let mut effects = Effects::default();
        let ask = Request(RequestKind::Transfer { from: 1, to: 0, amount: 5 });
        cluster.network.nodes[0].step(Input::Request { id: RequestId(9), request: ask }, now, &mut effects);
        let mut prepare = None;
        for effect in effects.drain() {
            match effect {
                Effect::Append { record } => cluster.logs[0].push(record),
                Effect::Send { message, .. } => prepare = Some(message),
                _ => {}
            }
        }
        // Messages are held until the log is durable.
        cluster.network.nodes[0].step(Input::Durable { through: u64::MAX }, now, &mut effects);
        for effect in effects.drain() {
            if let Effect::Send { message, .. } = effect {
                prepare = Some(message);
            }
        }
        let Some(Message::Prepare { transaction, steps, settled, parts }) = prepare else { panic!("{prepare:?}") };
        cluster.network.dead = [0].into();
        let held = steps.iter().map(|step| (step.account, 0)).collect();
        cluster.step(
            1,
            Input::Message { from: NodeId(0), message: Message::Prepare { transaction, steps, settled, parts } },
        );
        cluster.network.nodes[0].step(
            Input::Message { from: NodeId(1), message: Message::Yes { transaction, held } },
            now,
            &mut effects,
        );
        for effect in effects.drain() {
            if let Effect::Append { record } = effect {
                cluster.logs[0].push(record);
            }
        }
        cluster.answers.clear();
        cluster.ask(2, RequestKind::Read(vec![1]));
        assert_eq!(cluster.answers.pop(), Some(Err(Refusal::Locked)), "n2 is prepared");
        cluster.advance(RETRY);
        cluster.advance(RETRY * 4);
        cluster.ask(2, RequestKind::Read(vec![1]));
        assert_eq!(
            cluster.answers.pop().unwrap().is_ok(),
            unilateral,
            "n2 stays prepared unless it aborts unilaterally"
        );
        cluster.restart(0, unilateral);
        cluster.advance(RETRY * 2);
        cluster.advance(RETRY * 2);
        cluster.answers.clear();
        cluster.ask(2, all());
        let sum: i64 = cluster.answers[0].as_ref().unwrap().iter().map(|(_, balance)| balance).sum();
        assert_eq!(sum, expected, "unilateral: {unilateral}");
    }
}
