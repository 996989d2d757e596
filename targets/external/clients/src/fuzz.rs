//! The entry points of the fuzz targets in `fuzz/`, one for each protocol whose replies this crate parses itself.
//!
//! The first byte of an input selects an operation. The rest is everything that the server sends, from its greeting on.
//! Each function returns whether the operation succeeded.

use std::io::{self, Cursor};

use duress_core::history::{Function, Op, Value};
use futures_util::FutureExt;
use tokio::io::BufReader;

use crate::call::{Call, Templates};
use crate::endpoint::{Endpoint, Nodes};
use crate::mongodb::{Mongodb, Template};
use crate::mysql::Mysql;
use crate::nats::Nats;
use crate::net::Stream;
use crate::redis::Redis;
use crate::sessions::Session;
use crate::zookeeper::Zookeeper;

/// The workload, name and value of each operation. The first three have a key.
const OPERATIONS: &[(&str, &str, &str)] = &[
    ("register", "read", "null"),
    ("register", "write", "1"),
    ("register", "cas", "[1, 2]"),
    ("set", "read", "null"),
    ("bank", "read", "[0, 1]"),
    ("set-removes", "contains", "0"),
    ("rw-register", "txn", r#"[["w", 1, 2], ["r", 1, null]]"#),
];

/// The names of the templates that each entry point supplies, in order.
const TEMPLATES: [&str; 6] = ["read", "write", "cas", "set/read", "bank/read", "contains"];

fn play<S: Session>(
    input: &[u8],
    start: impl AsyncFnOnce(Stream) -> io::Result<S>,
    templates: [S::Template; 6],
) -> bool {
    let Some((selector, replies)) = input.split_first() else { return false };
    let index = usize::from(*selector) % OPERATIONS.len();
    let (workload, name, value) = OPERATIONS[index];
    let value = Value::from_json(value).unwrap_or_default();
    let op = Op { f: Function::named(name), key: (index < 3).then(|| "k".into()), value };
    let templates = Templates(TEMPLATES.map(String::from).into_iter().zip(templates).collect());
    let stream: Stream = BufReader::new(Box::new(tokio::io::join(Cursor::new(replies.to_vec()), tokio::io::sink())));
    let exchange = async {
        let Ok(mut session) = start(stream).await else { return false };
        let mut call = Call::new(&op, &templates, workload);
        call.transcript = Some(Vec::new());
        session.run(&mut call).await.is_ok()
    };
    exchange.now_or_never().expect("a connection in memory never blocks")
}

/// Plays the replies of a Redis server.
pub fn resp(input: &[u8]) -> bool {
    let templates = ["GET k", "SET k 1", "EVALSHA 0 0", "SMEMBERS s", "HGETALL b", "SISMEMBER s 0"];
    play(input, async |stream| Ok(Redis::new(stream)), templates.map(String::from))
}

/// Plays the replies of a MongoDB server.
pub fn bson(input: &[u8]) -> bool {
    let templates = [
        (r#"{"find": "r"}"#, "/cursor/firstBatch/0/v"),
        (r#"{"bulkWrite": 1, "ops": [{"insert": 0}]}"#, "/n"),
        (r#"{"findAndModify": "r"}"#, "/value"),
        (r#"{"distinct": "s"}"#, "/values"),
        (r#"{"find": "b"}"#, "/cursor/firstBatch/0/v"),
        (r#"{"count": "s"}"#, "/n"),
    ];
    let template = |(command, value): (&str, &str)| Template {
        command: command.into(),
        value: Some(value.into()),
        ..Template::default()
    };
    play(input, async |stream| Ok(Mongodb(stream)), templates.map(template))
}

/// Plays the greeting and the replies of a MySQL server.
pub fn mysql(input: &[u8]) -> bool {
    let nodes = &Nodes::new([]);
    let address = ([127, 0, 0, 1], 0).into();
    let login = "user=me password=secret";
    let endpoint = Endpoint { node: 0, address, nodes, login, tls: None, sentinel: None, keepalive: false };
    let templates = ["SELECT v", "UPDATE r", "UPDATE r; SELECT 1", "SELECT v", "CALL balances()", "SELECT count(*)"];
    play(input, async |stream| Mysql::start(stream, &endpoint).await, templates.map(String::from))
}

/// Plays the greeting and the replies of a NATS server.
pub fn nats(input: &[u8]) -> bool {
    let templates = ["get k", "put k 1", "cas k 1 2", "messages s", "direct b", "direct s"];
    play(input, async |stream| Nats::start(stream, "", "I".into()).await, templates.map(String::from))
}

/// Plays the handshake and the replies of a ZooKeeper server.
pub fn zookeeper(input: &[u8]) -> bool {
    let templates = ["get /k", "set /k 1", "cas /k 1 2", "sync get /s", "get /b", "get /s"];
    play(input, Zookeeper::start, templates.map(String::from))
}

/// Checks a certificate as if it had issued itself. The whole input is its encoding.
pub fn certificate(input: &[u8]) -> bool {
    crate::tls::accepts_as_own_issuer(input)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn every_parser_survives_its_corpus_and_no_truncated_reply_succeeds() {
        let entries = [
            ("resp", resp as fn(&[u8]) -> bool),
            ("bson", bson),
            ("mysql", mysql),
            ("nats", nats),
            ("certificate", certificate),
            ("zookeeper", zookeeper),
        ];
        for (corpus, entry) in entries {
            let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../fuzz/corpus").join(corpus);
            let mut successes = 0;
            for file in directory.read_dir().unwrap().map(Result::unwrap) {
                let name = file.file_name().into_string().unwrap();
                let input = std::fs::read(file.path()).unwrap();
                let succeeded = entry(&input);
                // Inputs that a fuzzer adds have other names, and no expected result.
                if name.starts_with("ok-") {
                    assert!(succeeded, "{corpus}/{name}");
                    assert!((0..input.len()).all(|length| !entry(&input[..length])), "{corpus}/{name}");
                    successes += 1;
                }
                assert!(!(succeeded && name.starts_with("bad-")), "{corpus}/{name}");
            }
            assert!(successes >= 3, "{corpus}");
        }
    }
}
