//! Maelstrom's services, each as weak as the original, so that a node that relies on more is caught.
//!
//! - `lin-kv` is a linearizable key-value store.
//! - `seq-kv` is sequentially consistent. A request that changes nothing runs on a random state between the last one
//!   that its sender saw and the newest. Any other request runs on the newest state.
//! - `lww-kv` has two replicas, and a random one serves each request. Replicas merge at random; the higher Lamport
//!   timestamp wins.
//! - `lin-tso` returns increasing integers, from 0.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;

use duress_core::seed::Seed;
use serde_json::{Value as Json, json};

use crate::link::Link;
use crate::mailbox::Mailbox;
use crate::message::Message;

/// How many states `seq-kv` keeps, including the newest.
const STATES: u64 = 32;

pub(crate) fn is_service(name: &str) -> bool {
    matches!(name, "lin-kv" | "seq-kv" | "lww-kv" | "lin-tso")
}

/// Answers `requests` forever. `links` leads to the nodes, by name.
pub(crate) async fn serve(requests: Arc<Mailbox>, links: HashMap<String, Link>) {
    let mut services = Services::default();
    loop {
        let Ok(request) = Message::parse(&requests.pop().await) else { continue };
        let reply = request.reply(services.handle(&request));
        if let Some(link) = links.get(&reply.dest) {
            link.send(reply.line());
        }
    }
}

#[derive(Debug, Default)]
struct Services {
    linearizable: HashMap<Json, Json>,
    sequential: Sequential,
    replicas: [Replica; 2],
    timestamp: u64,
    /// Counts requests, and keys their random choices.
    requests: u64,
}

#[derive(Debug, Default)]
struct Sequential {
    /// The versions of each key, oldest first, each with the number of the state that introduced it.
    versions: HashMap<Json, VecDeque<(u64, Json)>>,
    newest: u64,
    /// The last state that each node saw.
    seen: HashMap<String, u64>,
}

#[derive(Debug, Default)]
struct Replica {
    clock: u64,
    /// Values with their timestamps. The replica's index breaks ties.
    values: HashMap<Json, ((u64, usize), Json)>,
    /// Keys written since the last merge into the other replica.
    unmerged: HashSet<Json>,
}

fn error(code: u32, text: &str) -> Json {
    json!({"type": "error", "code": code, "text": text})
}

/// Applies a request to a key that holds `current`. Returns the reply, and the value to store if there is one.
fn apply(current: Option<&Json>, body: &Json, may_create: bool) -> (Json, Option<Json>) {
    let creates = may_create && !matches!(body["create_if_not_exists"], Json::Null | Json::Bool(false));
    match (body["type"].as_str().unwrap_or_default(), current) {
        ("read", Some(value)) => (json!({"type": "read_ok", "value": value}), None),
        ("write", _) => (json!({"type": "write_ok"}), Some(body["value"].clone())),
        ("cas", Some(value)) if *value != body["from"] => {
            (error(22, &format!("current value {value} is not {}", body["from"])), None)
        }
        ("cas", _) if current.is_some() || creates => (json!({"type": "cas_ok"}), Some(body["to"].clone())),
        ("read" | "cas", _) => (error(20, "key does not exist"), None),
        _ => (error(10, "this service supports only read, write and cas"), None),
    }
}

impl Services {
    fn handle(&mut self, Message { src, dest, body }: &Message) -> Json {
        self.requests += 1;
        let number = self.requests;
        let random = |choice: u64, below: u64| Seed(0).decide(&[number, choice]).below(below);
        match dest.as_str() {
            "lin-tso" if body["type"] != "ts" => error(10, "this service supports only ts"),
            "lin-tso" => {
                self.timestamp += 1;
                json!({"type": "ts_ok", "ts": self.timestamp - 1})
            }
            "seq-kv" => self.sequential.handle(src, body, |below| random(0, below)),
            "lww-kv" => {
                let [from, to, serving] = [1, 2, 3].map(|choice| random(choice, 2) as usize);
                if let Ok([from, to]) = self.replicas.get_disjoint_mut([from, to]) {
                    from.merge_into(to);
                }
                self.replicas[serving].handle(serving, body)
            }
            _ => {
                let (reply, written) = apply(self.linearizable.get(&body["key"]), body, true);
                self.linearizable.extend(written.map(|value| (body["key"].clone(), value)));
                reply
            }
        }
    }
}

impl Sequential {
    /// `random(n)` returns a number below `n`.
    fn handle(&mut self, node: &str, body: &Json, random: impl Fn(u64) -> u64) -> Json {
        let oldest = self.seen.get(node).copied().unwrap_or(0).max(self.newest.saturating_sub(STATES - 1));
        let state = oldest + random(self.newest - oldest + 1);
        let versions = self.versions.entry(body["key"].clone()).or_default();
        let value_in = |state: u64| versions.iter().rev().find(|(since, _)| *since <= state).map(|(_, value)| value);
        let (reply, written) = apply(value_in(state), body, true);
        // Writing the value that a key already has changes nothing, so it is no barrier against stale reads.
        if written.is_none() || written.as_ref() == value_in(state) {
            self.seen.insert(node.to_owned(), state);
            return reply;
        }
        let (reply, written) = apply(value_in(self.newest), body, true);
        self.newest += 1;
        versions.extend(written.map(|value| (self.newest, value)));
        while versions.get(1).is_some_and(|(since, _)| since + STATES <= self.newest) {
            versions.pop_front();
        }
        self.seen.insert(node.to_owned(), self.newest);
        reply
    }
}

impl Replica {
    fn handle(&mut self, index: usize, body: &Json) -> Json {
        let key = &body["key"];
        // Maelstrom's lww-kv ignores `create_if_not_exists`.
        let (reply, written) = apply(self.values.get(key).map(|(_, value)| value), body, false);
        if let Some(value) = written {
            self.clock += 1;
            self.values.insert(key.clone(), ((self.clock, index), value));
            self.unmerged.insert(key.clone());
        }
        reply
    }

    fn merge_into(&mut self, other: &mut Replica) {
        other.clock = other.clock.max(self.clock);
        for key in self.unmerged.drain() {
            let ours = &self.values[&key];
            if other.values.get(&key).is_none_or(|theirs| theirs.0 < ours.0) {
                other.values.insert(key, ours.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call(services: &mut Services, node: &str, service: &str, body: Json) -> Json {
        services.handle(&Message { src: node.into(), dest: service.into(), body })
    }

    fn write(services: &mut Services, node: &str, service: &str, key: u64, value: u64) {
        let reply = call(services, node, service, json!({"type": "write", "key": key, "value": value}));
        assert_eq!(reply["type"], "write_ok");
    }

    fn read(services: &mut Services, node: &str, service: &str, key: u64) -> Option<u64> {
        call(services, node, service, json!({"type": "read", "key": key}))["value"].as_u64()
    }

    #[test]
    fn replies_have_maelstroms_types_and_codes() {
        let mut services = Services::default();
        let create = json!({"type": "cas", "key": 1, "from": 0, "to": 1, "create_if_not_exists": true});
        for (service, body, field, expected) in [
            ("lin-kv", json!({"type": "read", "key": 1}), "code", json!(20)),
            ("lin-kv", json!({"type": "cas", "key": 1, "from": 0, "to": 1}), "code", json!(20)),
            ("lin-kv", create.clone(), "type", json!("cas_ok")),
            ("lin-kv", create.clone(), "code", json!(22)),
            ("lin-kv", json!({"type": "cas", "key": 1, "from": 1, "to": 2}), "type", json!("cas_ok")),
            ("lin-kv", json!({"type": "read", "key": "1"}), "code", json!(20)),
            ("seq-kv", json!({"type": "read", "key": 1}), "code", json!(20)),
            ("lww-kv", create, "code", json!(20)),
            ("lin-tso", json!({"type": "ts"}), "ts", json!(0)),
            ("lin-tso", json!({"type": "ts"}), "ts", json!(1)),
        ] {
            assert_eq!(call(&mut services, "n0", service, body.clone())[field], expected, "{service} {body}");
        }
    }

    #[test]
    fn seq_kv_reads_are_stale_monotonic_and_converge() {
        let mut services = Services::default();
        let mut last = 0;
        let mut stale = 0;
        for value in 1..=200 {
            write(&mut services, "n0", "seq-kv", 1, value);
            assert_eq!(read(&mut services, "n0", "seq-kv", 1), Some(value));
            let seen = read(&mut services, "n1", "seq-kv", 1).unwrap_or(0);
            assert!((last..=value).contains(&seen), "{last}, then {seen} of {value}");
            stale += u32::from(seen < value);
            last = seen;
        }
        assert!(stale > 50, "{stale}");
        assert!((0..30).any(|_| read(&mut services, "n2", "seq-kv", 1) == Some(200)));
        assert!(services.sequential.versions[&json!(1)].len() <= STATES as usize + 1);
    }

    #[test]
    fn only_a_write_that_changes_seq_kv_is_a_barrier() {
        let stale_reads = |barrier_value: fn(u64) -> u64| {
            let mut services = Services::default();
            let is_stale = |round: &u64| {
                write(&mut services, "n0", "seq-kv", 1, *round);
                write(&mut services, "n1", "seq-kv", 2, barrier_value(*round));
                read(&mut services, "n1", "seq-kv", 1) != Some(*round)
            };
            (1..=100).filter(is_stale).count()
        };
        assert_eq!(stale_reads(|round| round), 0);
        assert!(stale_reads(|_| 7) > 0);
    }

    #[test]
    fn lww_kv_is_stale_and_converges() {
        let mut services = Services::default();
        let mut stale = 0;
        for key in 0..50 {
            write(&mut services, "n0", "lww-kv", key, 1);
            stale += u32::from(read(&mut services, "n0", "lww-kv", key).is_none());
            write(&mut services, "n1", "lww-kv", key, 2);
            let reads: Vec<_> = (0..100).map(|_| read(&mut services, "n0", "lww-kv", key)).collect();
            assert!(reads[70..].iter().all(|seen| seen.is_some() && *seen == reads[99]), "{reads:?}");
        }
        assert!(stale > 5, "{stale}");
    }
}
