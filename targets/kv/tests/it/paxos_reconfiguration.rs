//! Membership changes of Paxos, in interleavings and at sizes that hunts rarely reach.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_kv::api::{ClientId, Op, Refusal, Reply, Request};
use duress_kv::paxos::{Ballot, Config, Message, Paxos, Round, Timer};
use duress_kv::store::{Command, Membership, Outcome};
use duress_target_api::{Effect, Input, Machine, MembershipChange, NodeId, RequestId, Role, Status};

use crate::stepper::{Stepper, answers, sent};

/// Nodes on an instant network. Messages to a node that is not running are lost.
struct Cluster {
    config: Config,
    nodes: Vec<Option<Stepper<Paxos>>>,
    requests: u64,
}

impl Cluster {
    /// A cluster in which n1 is the leader and the only member, and n2 and n3 are absent.
    fn of_one() -> Cluster {
        let config = Config { absent: vec![NodeId(1), NodeId(2)], ..Config::new(3, Seed(1)) };
        Cluster { nodes: vec![Some(Stepper::new(config.clone(), 0)), None, None], config, requests: 0 }
    }

    fn node(&mut self, node: u16) -> &mut Stepper<Paxos> {
        self.nodes[usize::from(node)].as_mut().expect("the node is running")
    }

    fn status(&mut self, node: u16) -> Status {
        let node = self.node(node);
        node.machine.status(node.reading())
    }

    /// Delivers messages until none is left. Returns the last response to a client.
    fn settle(&mut self, node: u16, effects: Vec<Effect<Paxos>>) -> Option<Outcome> {
        let mut queue = VecDeque::from([(node, effects)]);
        let mut outcome = None;
        for _ in 0..1000 {
            let Some((from, effects)) = queue.pop_front() else { return outcome };
            outcome = answers(&effects).pop().map(|response| response.result).or(outcome);
            for (to, message) in sent(&effects) {
                queue.extend(self.nodes[usize::from(to)].as_mut().map(|node| (to, node.message(from, message))));
            }
            if effects.contains(&Effect::Sync) {
                queue.push_back((from, self.node(from).durable()));
            }
        }
        panic!("the nodes keep sending messages");
    }

    fn request(&mut self, node: u16, op: Op) -> Option<Outcome> {
        self.requests += 1;
        let request = Request { client: ClientId(1), sequence: self.requests, op };
        let input = Input::Request { id: RequestId(self.requests), request };
        let effects = self.node(node).input(input);
        self.settle(node, effects)
    }

    /// Starts n2 with an empty disk, and lets n1 retransmit its vote requests.
    fn start_n2(&mut self, generation: u32) {
        let mut node = Stepper::new(self.config.clone(), 1);
        node.machine = Paxos::joining(&self.config, NodeId(1), generation);
        node.input(Input::Started { recovered: Vec::new() });
        self.nodes[1] = Some(node);
        for _ in 0..2 {
            let effects = self.node(0).input(Input::Timer(Timer::Tick));
            self.settle(0, effects);
        }
    }
}

fn change(node: u16, generation: u32, add: bool) -> Op {
    Op::Reconfigure(MembershipChange { node: NodeId(node), generation, add })
}

fn text(text: &str) -> Option<Outcome> {
    Some(Ok(Reply::Value(Some(text.into()))))
}

#[test]
fn a_state_of_several_chunks_moves_to_a_disjoint_membership() {
    let mut cluster = Cluster::of_one();
    let value = "x".repeat(5 << 19);
    cluster.request(0, Op::Write { key: "k".into(), value: value.as_str().into() });
    // The repetition succeeds although there is no leader until n2 runs.
    for _ in 0..2 {
        assert_eq!(cluster.request(0, change(1, 1, true)), text("n1 n2 (epoch 1)"));
    }
    cluster.start_n2(1);
    assert_eq!(cluster.request(0, change(0, 0, false)), Some(Err(Refusal::Unknown)), "only the next epoch confirms");
    assert_eq!(cluster.request(0, Op::Read { key: "k".into() }), Some(Err(Refusal::Unavailable)));
    let effects = cluster.node(1).input(Input::Timer(Timer::Election));
    cluster.settle(1, effects);
    assert_eq!(cluster.request(1, change(0, 0, false)), text("n2 (epoch 2)"));
    assert!(cluster.request(1, Op::Read { key: "k".into() }) == text(&value));
    assert_eq!(cluster.request(1, change(1, 1, false)), Some(Err(Refusal::NotSupported)), "the last member stays");
}

#[test]
fn an_addition_to_an_odd_size_is_acknowledged_by_the_next_epoch() {
    let mut cluster = Cluster::of_one();
    cluster.request(0, change(1, 1, true));
    cluster.start_n2(1);
    // If n1 acknowledged this alone and crashed, n2 and n3 would be a majority that cannot learn of the change.
    assert_eq!(cluster.request(0, change(2, 1, true)), Some(Err(Refusal::Unknown)));
    let n2 = cluster.nodes[1].take();
    assert_eq!(cluster.request(0, change(2, 1, true)), None, "one member is no majority");
    cluster.nodes[1] = n2;
    assert_eq!(cluster.request(0, change(2, 1, true)), text("n1 n2 n3 (epoch 2)"), "n3 need not run");
}

#[test]
fn a_node_of_another_generation_does_not_vote() {
    for (generation, roles) in [(1, [Role::Leader, Role::Follower]), (2, [Role::Candidate, Role::Recovering])] {
        let mut cluster = Cluster::of_one();
        cluster.request(0, change(1, 1, true));
        cluster.start_n2(generation);
        assert_eq!([0, 1].map(|node| cluster.status(node).role), roles);
    }
}

#[test]
fn a_delayed_request_does_not_undo_a_later_change() {
    let mut cluster = Cluster::of_one();
    cluster.request(0, change(1, 1, true));
    cluster.start_n2(1);
    assert_eq!(cluster.request(0, change(1, 0, false)), text("n1 n2 (epoch 1)"));
    cluster.request(0, change(1, 1, false));
    assert_eq!(cluster.request(0, change(1, 1, true)), text("n1 (epoch 2)"));
}

#[test]
fn a_leader_sends_nothing_after_a_recovered_stop_sign() {
    let ballot = |round, node| Ballot { round, node: NodeId(node) };
    let mut n2 = Stepper::<Paxos>::new(Config::new(3, Seed(1)), 1);
    let round = Round::default();
    let commands = Arc::new(vec![Command::Noop; 3]);
    n2.message(0, Message::Accept { ballot: ballot(1, 0), round, commit: 0, first: 1, commands });
    let removal = MembershipChange { node: NodeId(0), generation: 0, add: false };
    let stop = Command::Reconfigure {
        request: Request { client: ClientId(1), sequence: 1, op: Op::Reconfigure(removal) },
        next: Box::new(Membership::founding(3, &[]).after(removal).unwrap()),
    };
    n2.advance(Duration::from_millis(650), Timer::Election);
    n2.message(2, Message::PreVoted { ballot: ballot(2, 1), highest_round: 1, granted: true });
    n2.durable();
    let entries = vec![(ballot(1, 2), stop.clone())];
    let mut effects = n2.message(2, Message::Promise { ballot: ballot(2, 1), first: 1, commit: 0, entries });
    effects.extend(n2.message(2, Message::Accepted { ballot: ballot(2, 1), round, through: 0, missing_from: Some(0) }));
    let proposals = sent(&effects).into_iter().filter_map(|(_, message)| match message {
        Message::Accept { commands, .. } => Some(commands.to_vec()),
        _ => None,
    });
    assert_eq!(proposals.collect::<Vec<_>>(), vec![vec![stop]; 3], "two proposals and one retransmission");
}
