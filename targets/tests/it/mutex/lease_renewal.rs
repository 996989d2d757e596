//! A short renewal must not shorten a longer persisted lease, because the client may never receive the renewal's
//! response.

use std::time::Duration;

use duress_mutex::api::{Granted, Request, RequestKind, Response};
use duress_mutex::{coordinator, maekawa, ricart_agrawala};
use duress_target_api::{Effect, Input, Machine, NodeId, RequestId, RequestOrigin, TestNetwork};

const SECOND: Duration = Duration::from_secs(1);

/// Processes `inputs`, records the first node's log, and returns the granted token, if any.
fn step<M: Machine<Response = Response>>(
    nodes: &mut TestNetwork<M>,
    log: &mut Vec<M::Record>,
    inputs: impl IntoIterator<Item = (usize, Input<M>)>,
) -> Option<u64> {
    let mut granted = None;
    for (node, effect) in nodes.step(inputs) {
        match effect {
            Effect::Append { record } if node == 0 => log.push(record),
            Effect::Rewrite { records } if node == 0 => *log = records,
            Effect::Respond { response: Response { result: Ok(Granted::Token(token)), .. }, .. } => {
                granted = Some(token);
            }
            _ => {}
        }
    }
    granted
}

/// Grants a ten-second lease, renews it for one second and restarts the node. Returns the second at which another
/// client enters.
fn seconds_until_next_grant<M: Machine<Request = Request, Response = Response>>(
    config: &M::Config,
    timer: M::Timer,
) -> u32 {
    let (mut nodes, mut log): (TestNetwork<M>, _) = (TestNetwork::new(config, 2), Vec::new());
    let ask = |client, sequence, ask| {
        let request = Request { who: RequestOrigin { client, sequence }, ask };
        Input::Request { id: RequestId(client * 10 + sequence), request }
    };
    let acquire = |lease| RequestKind::Acquire { lock: "l".into(), lease };
    step(&mut nodes, &mut log, (0..2).map(|node| (node, Input::Started { recovered: Vec::new() })));
    let token =
        step(&mut nodes, &mut log, [(0, ask(1, 1, acquire(SECOND * 10)))]).expect("the first client acquires the lock");
    step(&mut nodes, &mut log, [(0, ask(1, 2, RequestKind::Renew { lock: "l".into(), token, lease: SECOND }))]);

    nodes.nodes[0] = M::new(config, NodeId(0));
    let recovered = std::mem::take(&mut log);
    step(&mut nodes, &mut log, [(0, Input::Started { recovered })]);
    step(&mut nodes, &mut log, [(1, ask(2, 1, acquire(SECOND)))]);
    let entered = |seconds: &u32| {
        nodes.at = SECOND * *seconds;
        step(&mut nodes, &mut log, (0..2).map(|node| (node, Input::Timer(timer)))).is_some()
    };
    (1..60).find(entered).expect("the second client eventually acquires the lock")
}

#[test]
fn short_renewal_does_not_shorten_lease() {
    let (retry_after, wait) = (SECOND, SECOND * 100);
    let entered = [
        seconds_until_next_grant::<coordinator::Coordinator>(
            &coordinator::Config { durable: true, retry_after, wait },
            coordinator::Tick,
        ),
        seconds_until_next_grant::<ricart_agrawala::RicartAgrawala>(
            &ricart_agrawala::Config { nodes: 2, merge_clocks: true, retry_after, wait },
            ricart_agrawala::Tick,
        ),
        seconds_until_next_grant::<maekawa::Maekawa>(
            &maekawa::Config { nodes: 2, inquire: true, retry_after, wait },
            maekawa::Tick,
        ),
    ];
    assert!(entered.iter().all(|seconds| (10..20).contains(seconds)), "{entered:?}");
}
