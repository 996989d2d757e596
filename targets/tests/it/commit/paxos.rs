//! Paxos Commit on a lossless network: message counts, and progress despite crashes.

use std::time::Duration;

use duress_commit::paxos::{Config, PaxosCommit, Tick};
use duress_commit::{Refusal, Request, RequestKind, Response};
use duress_target_api::{Effect, Effects, Input, Machine, NodeId, RequestId, TestNetwork};

const RETRY: Duration = Duration::from_millis(100);

type EmittedEffects = Vec<(usize, Effect<PaxosCommit>)>;

fn cluster(nodes: u16, acceptors: u16) -> TestNetwork<PaxosCommit> {
    let config = Config { nodes, acceptors, durable: true, retry_after: RETRY, wait: RETRY * 2 };
    let mut network = TestNetwork::new(&config, nodes + acceptors);
    network.step((0..(nodes + acceptors).into()).map(|node| (node, Input::Started { recovered: Vec::new() })));
    network
}

fn ask(network: &mut TestNetwork<PaxosCommit>, node: usize, ask: RequestKind) -> EmittedEffects {
    network.step([(node, Input::Request { id: RequestId(0), request: Request(ask) })])
}

/// Advances time and ticks all nodes.
fn advance(network: &mut TestNetwork<PaxosCommit>, time: Duration) -> EmittedEffects {
    network.at += time;
    let all = 0..network.nodes.len();
    network.step(all.map(|node| (node, Input::Timer(Tick))).collect::<Vec<_>>())
}

fn answers(done: &EmittedEffects) -> Vec<Result<Vec<(u64, i64)>, Refusal>> {
    let answer = |(_, effect): &(usize, Effect<PaxosCommit>)| match effect {
        Effect::Respond { response: Response { result, .. }, .. } => Some(result.clone()),
        _ => None,
    };
    done.iter().filter_map(answer).collect()
}

#[test]
fn message_count_matches_paper() {
    for (parts, faulty) in [(1, 0), (2, 0), (2, 1), (3, 1), (5, 1), (5, 2), (8, 3)] {
        // Every node except the coordinator participates. Client requests do not count as messages.
        let mut network = cluster(parts + 1, 2 * faulty + 1);
        let done = ask(&mut network, 0, RequestKind::Read((1..=parts.into()).collect()));
        assert!(matches!(&answers(&done)[..], [Ok(held)] if held.len() == usize::from(parts)), "{done:?}");
        let sent = done.iter().filter(|(_, effect)| matches!(effect, Effect::Send { .. })).count();
        assert_eq!(
            sent,
            usize::from((parts + 1) * (faulty + 3) - 2),
            "{parts} participants, {faulty} tolerated failures"
        );
    }
}

/// n1 coordinates a transfer from n2 to n3, and crashes after `Prepare` has reached only `prepared`. Returns the final
/// balances.
fn without_coordinator(prepared: &[NodeId]) -> Result<Vec<(u64, i64)>, Refusal> {
    let mut network = cluster(3, 3);
    let (now, mut effects) = (network.now(), Effects::default());
    let request = Request(RequestKind::Transfer { from: 1, to: 2, amount: 5 });
    network.nodes[0].step(Input::Request { id: RequestId(0), request }, now, &mut effects);
    network.nodes[0].step(Input::Durable { through: u64::MAX }, now, &mut effects);
    network.dead = [0].into();
    let prepares = effects.drain().filter_map(|effect| match effect {
        Effect::Send { to, message } if prepared.contains(&to) => {
            Some((to.0.into(), Input::Message { from: NodeId(0), message }))
        }
        _ => None,
    });
    network.step(prepares.collect::<Vec<_>>());
    let read = RequestKind::Read(prepared.iter().map(|node| node.0.into()).collect());
    assert_eq!(answers(&ask(&mut network, 2, read)), [Err(Refusal::Locked)], "the participants are prepared");
    (0..12).for_each(|_| drop(advance(&mut network, RETRY / 2)));
    answers(&ask(&mut network, 2, RequestKind::Read(vec![1, 2]))).remove(0)
}

#[test]
fn crashed_coordinator_does_not_block() {
    // All participants voted yes, and the acceptors have the votes.
    assert_eq!(without_coordinator(&[NodeId(1), NodeId(2)]), Ok(vec![(1, -5), (2, 5)]));
    // One participant never received `Prepare`.
    assert_eq!(without_coordinator(&[NodeId(1)]), Ok(vec![(1, 0), (2, 0)]));
}

#[test]
fn a_majority_of_acceptors_is_enough() {
    for dead in [3, 4, 5] {
        let mut network = cluster(3, 3);
        network.dead = [dead].into();
        let mut done = ask(&mut network, 0, RequestKind::Transfer { from: 1, to: 2, amount: 5 });
        done.extend(advance(&mut network, RETRY));
        assert_eq!(answers(&done), [Ok(vec![(1, 0), (2, 0)])], "without node {dead}");
    }
}
