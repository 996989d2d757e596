//! A Maelstrom broadcast node with a task per message, on four tokio workers. See README.md.

use std::collections::HashSet;
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};
use tokio::sync::Mutex;

struct Node {
    id: Value,
    nodes: Value,
    journal: File,
    /// Sent in hash order, which is random.
    seen: Mutex<HashSet<u64>>,
}

fn random() -> u64 {
    RandomState::new().hash_one(0)
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

impl Node {
    fn send(&self, dest: &Value, body: &str) {
        println!(r#"{{"src":{},"dest":{dest},"body":{body}}}"#, self.id);
    }

    fn gossip(&self, values: &Value) {
        let body = format!(r#"{{"type":"gossip","messages":{values}}}"#);
        elements(&self.nodes).filter(|peer| **peer != self.id).for_each(|peer| self.send(peer, &body));
    }

    async fn handle(self: Arc<Self>, message: Value) {
        let body = &message["body"];
        let kind = body["type"].as_str().expect("a message has a type");
        let mut reply = json!({"type": format!("{kind}_ok"), "in_reply_to": body["msg_id"]});
        match kind {
            "gossip" => return self.seen.lock().await.extend(elements(&body["messages"]).filter_map(Value::as_u64)),
            "broadcast" => {
                let value = &body["message"];
                (&self.journal).write_all(format!("{value}\n").as_bytes()).expect("the journal is writable");
                self.seen.lock().await.extend(value.as_u64());
                self.gossip(&json!([value]));
            }
            "read" => reply["messages"] = json!(*self.seen.lock().await),
            _ => {}
        }
        self.send(&message["src"], &reply.to_string());
    }

    async fn anti_entropy(self: Arc<Self>) {
        loop {
            tokio::time::sleep(Duration::from_millis(500 + random() % 500)).await;
            self.gossip(&json!(*self.seen.lock().await));
        }
    }
}

fn main() -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(4).enable_all().build()?;
    let journal = File::options().create(true).append(true).open("journal")?;
    let seen = Mutex::new(fs::read_to_string("journal")?.lines().flat_map(str::parse).collect());
    let mut messages = io::stdin().lines().map(|line| io::Result::Ok(line?.parse::<Value>()?));
    let init = messages.next().ok_or(io::ErrorKind::UnexpectedEof)??;
    let node = Arc::new(Node { id: init["dest"].clone(), nodes: init["body"]["node_ids"].clone(), journal, seen });
    eprintln!("started at {:?} with nonce {}", SystemTime::now(), random());
    runtime.block_on(node.clone().handle(init));
    runtime.spawn(node.clone().anti_entropy());
    for message in messages {
        runtime.spawn(node.clone().handle(message?));
    }
    Ok(())
}
