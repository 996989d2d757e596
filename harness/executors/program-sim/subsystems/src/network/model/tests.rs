//! Tests of TCP under link faults.

use std::time::Duration;

use duress_deploy_api::flows::FlowRule;
use duress_deploy_api::links::{DelayDistribution, Rule};

use super::*;

const PORT: u16 = 80;

/// A client on host 1 that has sent its SYN to a listener on host 2.
struct Pair {
    model: Model,
    client: SocketId,
}

impl Pair {
    fn connecting(seed: u64) -> Pair {
        let mut model = Model::new(Seed(seed));
        for name in ["a", "b"] {
            model.wire.add_host(name.into()).unwrap();
        }
        let address = (model.wire.address(2), PORT).into();
        let client = model.create(1, Protocol::Tcp, false);
        let listener = model.create(2, Protocol::Tcp, false);
        model.bind(listener, address).unwrap();
        model.listen(listener, 1).unwrap();
        model.connect(client, address).unwrap();
        Pair { model, client }
    }

    fn connected(seed: u64) -> Pair {
        let mut pair = Pair::connecting(seed);
        pair.run();
        pair
    }

    fn set(&mut self, rule: Rule) {
        for link in [(1, 2), (2, 1)] {
            self.model.wire.link(link).active.change(rule, self.model.now);
        }
    }

    /// Runs until the network is idle, and returns the bytes that the server read.
    fn run(&mut self) -> Vec<u8> {
        let mut read = Vec::new();
        for _ in 0..100_000 {
            read.extend(self.model.socket(self.client.peer()).map(Socket::take_received).unwrap_or_default());
            self.model.set_unread(self.client.peer(), 0);
            let Some(at) = self.model.next_event() else { return read };
            self.model.advance(at);
        }
        panic!("the network is still busy after {} bytes", read.len());
    }

    /// The client's error, and the time in whole seconds.
    fn outcome(&mut self) -> (Option<Errno>, u64) {
        self.run();
        (self.model.socket(self.client).unwrap().error, self.model.now / SECOND)
    }
}

#[test]
fn a_stream_arrives_intact_unless_corruption_is_undetected() {
    let millis = Duration::from_millis;
    let share = 100_000;
    let mut rules = vec![
        Rule { loss: share, ..Rule::OPEN },
        Rule { duplicate: share, corrupt: share, ..Rule::OPEN },
        Rule { reorder: share, reorder_by: millis(30), ..Rule::OPEN },
        Rule { jitter: millis(20), shape: DelayDistribution::Uniform, ..Rule::delayed(millis(20)) },
        Rule { rate: Some(1_000_000), ..Rule::OPEN },
    ];
    rules.push(rules.iter().copied().fold(Rule::OPEN, Rule::combine));
    rules.push(Rule { flap: Some(millis(330)), ..Rule::OPEN });
    rules.push(Rule { corrupt_unnoticed: 5 * share, ..Rule::OPEN });
    let data: Vec<u8> = (0..400_000).map(|index| (index % 251) as u8).collect();
    for (rule, seed) in rules.into_iter().flat_map(|rule| (0..5).map(move |seed| (rule, seed))) {
        let mut pair = Pair::connected(seed);
        pair.set(rule);
        pair.model.write(pair.client, &data);
        pair.model.shut_down(pair.client, false, true).unwrap();
        assert_eq!(pair.run() == data, rule.corrupt_unnoticed == 0, "{rule}, seed {seed}");
        assert!(pair.model.socket(pair.client.peer()).unwrap().peer_finished(), "{rule}, seed {seed}");
    }
}

/// tcp(7) gives about 127 s for `tcp_syn_retries`, and 13 to 30 minutes for `tcp_retries2`.
#[test]
fn a_partition_times_connections_out_as_in_linux() {
    let mut pair = Pair::connecting(0);
    pair.set(Rule::CUT);
    assert_eq!(pair.outcome(), (Some(Errno::ETIMEDOUT), 127));
    for (level, name, value, data, seconds) in [
        (libc::IPPROTO_TCP, libc::TCP_NODELAY, 1, "data", 924),
        (libc::IPPROTO_TCP, libc::TCP_USER_TIMEOUT, 5000, "data", 5),
        (libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1, "", 7200 + 9 * 75),
    ] {
        let mut pair = Pair::connected(0);
        pair.set(Rule::CUT);
        pair.model.set_option(pair.client, level, name, i32::to_ne_bytes(value).into()).unwrap();
        pair.model.write(pair.client, data.as_bytes());
        assert_eq!(pair.outcome(), (Some(Errno::ETIMEDOUT), seconds));
    }
}

#[test]
fn keep_alive_waits_for_answers_on_a_connection_that_was_idle_before() {
    let mut pair = Pair::connected(0);
    pair.model.advance(86_400 * SECOND);
    pair.model.set_option(pair.client, libc::SOL_SOCKET, libc::SO_KEEPALIVE, 1_i32.to_ne_bytes().into()).unwrap();
    pair.model.advance(2 * 86_400 * SECOND);
    assert_eq!(pair.model.socket(pair.client).unwrap().error, None);
}

#[test]
fn a_closed_window_reopens_although_the_update_is_lost() {
    let mut pair = Pair::connected(0);
    pair.model.write(pair.client, &vec![0; 1 << 20]);
    pair.model.advance(3600 * SECOND);
    assert_eq!(pair.model.socket(pair.client).unwrap().room(), 0);
    pair.set(Rule::CUT);
    pair.model.socket(pair.client.peer()).unwrap().take_received();
    pair.model.set_unread(pair.client.peer(), 0);
    pair.set(Rule::OPEN);
    assert_eq!(pair.run().len(), 768 << 10);
}

#[test]
fn a_byte_limit_resets_connections_of_its_port_only() {
    for (port, delivered, error) in [(PORT, "abc", Some(Errno::ECONNRESET)), (PORT + 1, "abcdef", None)] {
        let mut pair = Pair::connected(0);
        pair.model
            .wire
            .link((1, 2))
            .set_flows(&[FlowRule { port: Some(port), rule: Rule::OPEN, reset_after: Some(3) }], 0);
        pair.model.write(pair.client, b"abcdef");
        assert_eq!((pair.run(), pair.outcome().0), (delivered.into(), error));
    }
}
