//! Tests the client against a server that breaks connections at every stage. A request that may have taken effect must
//! never be reported as failed.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Barrier, Mutex};
use std::time::Duration;

use duress_core::seed::Seed;
use duress_node_runtime::client::Client;
use duress_node_runtime::server::{HttpPool, Request};
use duress_target_api::client::{Disposition, Event, Outcome, RetryPolicy};
use duress_target_api::{NodeId, Reply};

use crate::support::{call, write};

/// The sequence numbers of all requests that a server has received in full and did not definitely
/// refuse: each of them may have taken effect.
type PossiblyApplied = Arc<Mutex<BTreeSet<u64>>>;

/// Starts a server that fails in random ways.
fn chaotic_server(seed: Seed, effective: PossiblyApplied) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        for (connection, stream) in (0..).zip(listener.incoming()) {
            let seed = seed;
            let effective = Arc::clone(&effective);
            // An error here is a connection that broke, as intended.
            std::thread::spawn(move || serve(stream?, seed, connection, &effective));
        }
    });
    address
}

fn serve(stream: TcpStream, seed: Seed, connection: u64, effective: &PossiblyApplied) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream.try_clone()?);
    let mut stream = stream;
    for exchange in 0.. {
        let failure_mode = seed.decide(&[connection, exchange]).below(13);
        if failure_mode == 0 {
            return Ok(()); // before anything is read, perhaps while it is being written
        }
        let Some(request) = read_request(&mut reader)? else { return Ok(()) };
        if ![2, 3, 5].contains(&failure_mode) {
            effective.lock().unwrap().insert(request);
        }
        let result = match failure_mode {
            1 => return Ok(()), // received, not answered
            2 => Reply::refused(Disposition::Retry, "unavailable"),
            3 => Reply::refused(Disposition::Redirect(NodeId(1)), "not-leader"),
            4 => Reply::refused(Disposition::Unknown, "unknown"),
            5 => Reply::refused(Disposition::Fail, "lock-held"),
            _ => Reply::ok(duress_core::history::Value::Nil),
        };
        let body = serde_json::to_vec(&result.by(NodeId(0), 1))?;
        let head = format!(
            "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nduress-checksum: {:08x}\r\ncontent-length: {}\r\n\r\n",
            crc32fast::hash(&body),
            body.len()
        );
        let mut answer = [head.as_bytes(), &body].concat();
        if failure_mode == 12 {
            // Flip one bit. The client must reject the response even if it still parses.
            effective.lock().unwrap().remove(&request);
            let bit = seed.decide(&[connection, exchange, 1]).below(body.len() as u64 * 8) as usize;
            answer[head.len() + bit / 8] ^= 1 << (bit % 8);
        }
        if failure_mode == 6 {
            return stream.write_all(&answer[..answer.len() / 2]); // a truncated response
        }
        stream.write_all(&answer)?;
        if failure_mode == 7 {
            return Ok(()); // an idle connection closed
        }
    }
    Ok(())
}

/// Reads a request and returns its sequence number.
fn read_request(reader: &mut impl BufRead) -> std::io::Result<Option<u64>> {
    let mut length = 0;
    loop {
        let mut line = String::new();
        if reader.read_line(&mut line)? == 0 {
            return Ok(None);
        }
        if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().map_err(std::io::Error::other)?;
        }
        if line == "\r\n" {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    let request: serde_json::Value = serde_json::from_slice(&body)?;
    request["sequence"].as_u64().map(Some).ok_or_else(|| std::io::Error::other("the request has no sequence number"))
}

#[test]
fn possibly_applied_requests_are_never_reported_as_failed() {
    let policy = RetryPolicy {
        timeout: Duration::from_secs(2),
        attempt_timeout: Duration::from_millis(500),
        max_attempts: 3,
        backoff: Duration::from_millis(1),
        exactly_once: false,
        roam: true,
    };
    let effective = PossiblyApplied::default();
    let nodes = (0..2).map(|node| chaotic_server(Seed(node), Arc::clone(&effective))).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let outcomes = runtime.block_on(async {
        let client = Arc::new(Client::new(nodes, policy));
        let calls = (0..8_u64).map(|worker| {
            let client = Arc::clone(&client);
            tokio::spawn(async move {
                let mut outcomes = Vec::new();
                for i in 0..150 {
                    let sequence = worker * 1000 + i;
                    let outcome = call(&client, worker, sequence, &write("k", "v"), NodeId((i % 2) as u16)).await;
                    outcomes.push((sequence, outcome));
                }
                outcomes
            })
        });
        let mut outcomes = Vec::new();
        for call in calls.collect::<Vec<_>>() {
            outcomes.extend(call.await.unwrap());
        }
        outcomes
    });
    let effective = effective.lock().unwrap();
    let mut ok = 0;
    let mut failed = 0;
    let mut unknown = 0;
    for (sequence, outcome) in outcomes {
        match outcome {
            Outcome::Ok { .. } => {
                assert!(effective.contains(&sequence), "{sequence} is ok though no server has seen it");
                ok += 1;
            }
            Outcome::Failed { .. } => {
                assert!(!effective.contains(&sequence), "{sequence} may have taken effect but was reported as failed");
                failed += 1;
            }
            Outcome::Unknown { .. } => unknown += 1,
        }
    }
    // Every outcome must occur, or the test is vacuous.
    assert!(ok > 300 && failed > 30 && unknown > 100, "{ok} ok, {failed} failed, {unknown} unknown");
}

/// The server acts like a host after a power loss: its old connections look open until the client uses them.
#[test]
fn forgotten_connections_cost_one_request() {
    const FORGOTTEN: usize = 4;
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let pool = Arc::new(HttpPool::new(listener.local_addr().unwrap()));
    let all_open = Arc::new(Barrier::new(FORGOTTEN));
    std::thread::spawn(move || {
        for (connection, stream) in listener.incoming().take(FORGOTTEN + 1).enumerate() {
            let all_open = Arc::clone(&all_open);
            std::thread::spawn(move || {
                let mut stream = BufReader::new(stream?);
                read_request(&mut stream)?;
                if connection < FORGOTTEN {
                    all_open.wait();
                }
                stream.get_mut().write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n")?;
                read_request(&mut stream)
            });
        }
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let send = || {
        let pool = Arc::clone(&pool);
        let request = || Request::new(r#"{"sequence": 1}"#.into());
        runtime.spawn(async move { pool.send(request, Duration::from_secs(60), |_, _| Some(())).await })
    };
    let is_answered = |request| matches!(runtime.block_on(request), Ok(Event::Answered(())));
    assert!([(); FORGOTTEN].map(|()| send()).into_iter().all(is_answered));
    assert_eq!([is_answered(send()), is_answered(send())], [false, true]);
}
