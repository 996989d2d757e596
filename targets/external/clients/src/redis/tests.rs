//! Tests of the Redis client against real servers.

use std::net::SocketAddr;
use std::path::Path;
use std::process;
use std::time::Duration;

use super::command::{COMMAND_REJECTIONS, REJECTIONS, WRITE_REJECTIONS};
use super::*;
use crate::config::{Config, Sentinel, TlsOptions};
use crate::test_servers::{Client, Server, TEXTS, block_on, certificates, config, eventually, free_address};

const CAS: &str = r#"EVAL "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end
    redis.call('set', KEYS[1], ARGV[2]) return 1" 1 {key} {from} {to}"#;
const REGISTER: &[(&str, &str)] = &[("read", "GET {key}"), ("write", "SET {key} {value}"), ("cas", CAS)];

/// Starts a server on 127.0.0.`host`.
fn server_at(host: u8, port: u16, folder: &Path, options: &[&str]) -> Server {
    let address = SocketAddr::from(([127, 0, 0, host], port));
    let ip = address.ip().to_string();
    let port = port.to_string();
    let mut command = process::Command::new("redis-server");
    command.args(["--port", &port, "--bind", &ip, "--bind-source-addr", &ip, "--protected-mode", "no", "--save", ""]);
    command.args(options).current_dir(folder);
    Server::start_at(address, command)
}

fn server(folder: &Path, options: &[&str]) -> Server {
    server_at(1, free_address().port(), folder, options)
}

/// Sends commands on one connection, and returns the reply to the last.
async fn send(server: &Server, commands: &[&str]) -> Result<Value, Failure> {
    let mut redis = server.open::<Redis>("").await?;
    let mut last = Ok(Value::Nil);
    for template in commands {
        let command = command(template, &Op::new(Function::Read, Value::Nil))?;
        last = command.check(redis.connection.request(&command.0).await?);
    }
    last
}

/// Repeats commands until the last is rejected with `code`, which must count as definite.
async fn rejected(server: &Server, commands: &[&str], code: &'static str) -> &'static str {
    let failure = eventually(async || match send(server, commands).await {
        Err(failure) if failure.message.starts_with(&format!("{code}:")) => Ok(failure),
        other => Err(other),
    });
    assert!(failure.await.definite, "{code}");
    code
}

/// Runs a test in a new directory.
fn with_redis(test: impl AsyncFnOnce(&Path)) {
    block_on(test(tempfile::tempdir().unwrap().path()));
}

#[duress_testkit::requires("redis-server")]
#[test]
fn every_definite_error_comes_from_a_real_server() {
    with_redis(async |folder| {
        let mut proven = Vec::new();
        let replica = ["--replicaof", "127.0.0.1", &free_address().port().to_string(), "--replica-serve-stale-data"]
            .map(String::from);
        let replica: Vec<&str> = replica.iter().map(String::as_str).collect();
        let cases: [(&[&str], &[&str], &str); 9] = [
            (&[], &["RPUSH x 1", "GET x"], "WRONGTYPE"),
            (&[], &["MULTI", "NOSUCH", "EXEC"], "EXECABORT"),
            (&[], &["EVALSHA 0000000000000000000000000000000000000000 0"], "NOSCRIPT"),
            (&["--requirepass", "secret"], &["GET x"], "NOAUTH"),
            (&["--user", "me", "on", ">secret", "~*", "+get"], &["AUTH me secret", "SET x 1"], "NOPERM"),
            (&["--min-replicas-to-write", "1"], &["SET x 1"], "NOREPLICAS"),
            (&["--maxmemory", "1"], &["SET x 1"], "OOM"),
            (&[&replica[..], &["yes"]].concat(), &["SET x 1"], "READONLY"),
            (&[&replica[..], &["no"]].concat(), &["GET x"], "MASTERDOWN"),
        ];
        for (options, commands, code) in cases {
            proven.push(rejected(&server(folder, options), commands, code).await);
        }
        proven.extend(check_cluster(folder).await);

        // A snapshot cannot be written any more, and then takes long to load.
        std::fs::create_dir(folder.join("data")).unwrap();
        let saves = ["--save", "3600 1000000", "--dir", "data", "--enable-protected-configs", "yes"];
        let saving = server(folder, &saves);
        let many: Vec<String> = (0..100).map(|key| format!("SET {key} {}", "x".repeat(1000))).collect();
        send(&saving, &many.iter().map(String::as_str).collect::<Vec<_>>()).await.unwrap();
        send(&saving, &["SAVE", "CONFIG SET dir /proc", "BGSAVE"]).await.unwrap();
        proven.push(rejected(&saving, &["SET x 1"], "MISCONF").await);
        drop(saving);
        let slowly = ["--key-load-delay", "100000", "--loading-process-events-interval-bytes", "1024"];
        proven.push(rejected(&server(folder, &[&saves[..], &slowly].concat()), &["GET x"], "LOADING").await);

        let mut table = [REJECTIONS, WRITE_REJECTIONS, COMMAND_REJECTIONS].concat();
        table.sort_unstable();
        proven.sort_unstable();
        assert_eq!(proven, table);
    });
}

/// Checks redirects in a cluster of two, in which n2 owns every slot. Returns the errors that it provoked.
async fn check_cluster(folder: &Path) -> Vec<&'static str> {
    let port = free_address().port();
    let node = |host, file| server_at(host, port, folder, &["--cluster-enabled", "yes", "--cluster-config-file", file]);
    let n1 = node(1, "n1.conf");
    let n2 = node(2, "n2.conf");
    let mut proven = vec![rejected(&n1, &["GET x"], "CLUSTERDOWN").await];
    send(&n2, &["CLUSTER ADDSLOTSRANGE 0 16383"]).await.unwrap();
    send(&n1, &[&format!("CLUSTER MEET 127.0.0.2 {port}")]).await.unwrap();
    proven.push(rejected(&n1, &["GET x"], "MOVED").await);
    eventually(async || send(&n2, &["GET x"]).await).await;
    proven.push(rejected(&n2, &["MGET x y"], "CROSSSLOT").await);

    let client = Client::<Redis>::with_config(&[&n1, &n2], "register", config(&n1, "", REGISTER));
    assert_eq!(client.check("write {a}old 1", "ok").await, Some(1));
    assert_eq!(client.check(r#"txn - [["w","x",2],["r","x",null]]"#, r#"ok [["w","x",2],["r","x",2]]"#).await, Some(1));
    let without_n2 = Client::<Redis>::with_config(&[&n1], "register", config(&n1, "", REGISTER));
    without_n2.check("write x 1", "fail MOVED").await;

    // While the slot migrates to n1, its old keys are on n2 and its new keys on n1.
    let slot = send(&n1, &["CLUSTER KEYSLOT a"]).await.unwrap();
    for (server, other, state) in [(&n1, &n2, "IMPORTING"), (&n2, &n1, "MIGRATING")] {
        let id = send(other, &["CLUSTER MYID"]).await.unwrap();
        eventually(async || send(server, &[&format!("CLUSTER SETSLOT {slot} {state} {id}")]).await).await;
    }
    proven.push(rejected(&n2, &["GET a"], "ASK").await);
    proven.push(rejected(&n1, &["ASKING", "MGET {{a}}1 {{a}}2"], "TRYAGAIN").await);
    assert_eq!(client.check("write {a}new 3", "ok").await, Some(0));
    assert_eq!(client.check("read {a}new", "ok 3").await, Some(0));
    assert_eq!(client.check("read {a}old", "ok 1").await, Some(1));
    proven
}

#[duress_testkit::requires("redis-server")]
#[test]
fn replies_are_read_by_their_command() {
    with_redis(async |folder| {
        let server = server(folder, &[]);
        Client::<Redis>::new(&server, "", "register", REGISTER).check_table(&["register"]).await;
        let script = |source: &str| format!("EVAL \"{source}\" 1 {{key}} {{value}}");
        let passing_on = |command: &str| script(&format!("return redis.call('{command}', KEYS[1], ARGV[1])"));
        for [add, remove, contains] in [
            ["SADD {key} {value}", "SREM {key} {value}", "SISMEMBER {key} {value}"].map(String::from),
            ["HSET {key} {value} {value}", "HDEL {key} {value}", "HGET {key} {value}"].map(String::from),
            ["ZADD {key} 0 {value}", "ZREM {key} {value}", "ZRANK {key} {value}"].map(String::from),
            ["sadd", "srem", "sismember"].map(passing_on),
        ] {
            let enqueue = ("enqueue", "RPUSH {key} {value}");
            let dequeue = ("dequeue", "LPOP {key}");
            let templates = [("add", add.as_str()), ("remove", &remove), ("contains", &contains), enqueue, dequeue];
            Client::<Redis>::new(&server, "", "set-removes", &templates).check_table(&["set", "queue"]).await;
        }
        let set = "redis.call('set', KEYS[1], ARGV[1])";
        let declines =
            "if redis.call('get', KEYS[1]) == '{from}' then redis.call('set', KEYS[1], {to}) else return 0 end";
        // The key `k` holds 1 before each operation.
        for (template, op, expected, afterwards) in [
            (script(set), "write k 2", "ok", 2),
            (script(declines), "cas k [1,2]", "ok", 2),
            (script(declines), "cas k [3,2]", "fail not-done", 1),
            (script(&format!("{set} return false")), "write k 2", "info unexpected-reply", 2),
            (script("redis.call('set', KEYS[1], {to})"), "cas k [1,2]", "info unexpected-reply", 2),
            (script(&format!("{set} redis.call('lpush', KEYS[1], 1)")), "write k 2", "info WRONGTYPE: Operation", 2),
            ("LPUSH {key} {value}".into(), "write k 2", "fail WRONGTYPE: Operation", 1),
            ("SET {key} {value} NX".into(), "write k 2", "fail not-done", 1),
            ("SETNX {key} {value}".into(), "write k 2", "fail not-done", 1),
            ("SET {key} {value} GET".into(), "write new 2", "ok", 1),
            ("RPUSHX {key} {value}".into(), "append missing 2", "info no-match", 1),
            (script("if ARGV[1] == '5' then return 0 end return 1"), "add s 5", "fail not-done", 1),
            (script("if ARGV[1] == '5' then return -1 end return 1"), "add s 5", "info unexpected-reply", 1),
            (script(&format!("if false then return -1 end {set} return 0")), "write k 2", "info unexpected-reply", 2),
            (script("return redis.call('incrby', KEYS[1], ARGV[1])"), "add k -1", "ok", 0),
            (script("local n = redis.call('incrby', KEYS[1], ARGV[1]) return n"), "add k -1", "info", 0),
            (script(&format!("{set} return redis.error_reply('TRYAGAIN later')")), "write k 2", "info TRYAGAIN", 2),
        ] {
            send(&server, &["FLUSHALL", "SET k 1"]).await.unwrap();
            let templates = [(op.split(' ').next().unwrap(), template.as_str()), ("read", "GET {key}")];
            let client = Client::<Redis>::new(&server, "", "register", &templates);
            client.check(op, expected).await;
            client.check("read k", &format!("ok {afterwards}")).await;
        }
        for source in ["redis.call('set', KEYS[1], '{value}')", "-- it's\nredis.call('set', KEYS[1], {value})"] {
            let client = Client::<Redis>::new(&server, "", "register", &[("write", &script(source)), REGISTER[0]]);
            for text in TEXTS.iter().map(|text| serde_json::json!(text)) {
                client.check(&format!("write k {text}"), "ok").await;
                client.check("read k", &format!("ok {text}")).await;
            }
        }

        let templates = [("read", "LRANGE {key} 0 -1"), ("append", "RPUSH {key} {value}")];
        let lists = Client::<Redis>::new(&server, "", "list-append", &templates);
        lists.check(r#"txn - [["append",1,7],["r",1,null]]"#, r#"ok [["append",1,7],["r",1,[7]]]"#).await;
        // EXEC does not roll back the other commands.
        lists.check(r#"txn - [["append","k",8],["append",1,8]]"#, "info WRONGTYPE").await;
        lists.check("read 1", "ok [7,8]").await;
        lists.check("enqueue q 1", "fail not-declared: enqueue").await;
        send(&server, &["HSET accounts 0 95 1 105"]).await.unwrap();
        let bank = Client::<Redis>::new(&server, "", "bank", &[("read", "HGETALL accounts")]);
        bank.check("read", r#"ok {"0":95,"1":105}"#).await;

        // A message is delivered even if the write after it is rejected.
        send(&server, &["CONFIG SET min-replicas-to-write 1"]).await.unwrap();
        for (before, expected) in [("", "fail NOREPLICAS"), ("redis.call('publish', 'c', 1)", "info NOREPLICAS")] {
            let write = script(&format!("{before} {set} return 1"));
            Client::<Redis>::new(&server, "", "register", &[("write", &write)]).check("write k 1", expected).await;
        }
    });
}

#[duress_testkit::requires("redis-server")]
#[test]
fn the_master_is_found_through_a_sentinel() {
    with_redis(async |folder| {
        let port = free_address().port();
        let sentinel_port = free_address().port();
        let n1 = server_at(1, port, folder, &[]);
        let n2 = server_at(2, port, folder, &[]);
        let settings = format!(
            "port {sentinel_port}\nbind 127.0.0.2\nprotected-mode no\nsentinel monitor main 127.0.0.2 {port} 1\n"
        );
        std::fs::write(folder.join("sentinel.conf"), settings).unwrap();
        let mut command = process::Command::new("redis-server");
        command.args(["sentinel.conf", "--sentinel"]).current_dir(folder);
        let sentinel = Server::start_at(([127, 0, 0, 2], sentinel_port).into(), command);
        let client = |master: &str| {
            // The sentinel of n1 is down.
            let timeout = Duration::from_secs(10);
            let sentinel = Sentinel {
                master: master.into(),
                nodes: vec![0, 1],
                port: sentinel_port,
                login: String::new(),
                timeout,
            };
            Client::<Redis>::with_config(
                &[&n1, &n2],
                "register",
                Config { sentinel: Some(sentinel), ..config(&n1, "", REGISTER) },
            )
        };
        client("other").check("write k 1", "fail unreachable: through the sentinel on n2: no master is named").await;
        let client = client("main");
        assert_eq!(client.check("write k 1", "ok").await, Some(1));

        send(&n2, &[&format!("REPLICAOF 127.0.0.1 {port}")]).await.unwrap();
        client.check("write k 2", "fail READONLY").await;
        client.check("write k 2", "fail unreachable: through the sentinel on n2: 127.0.0.2 is not a master").await;
        send(&sentinel, &["SENTINEL REMOVE main", &format!("SENTINEL MONITOR main 127.0.0.1 {port} 1")]).await.unwrap();
        assert_eq!(client.check("write k 2", "ok").await, Some(0));
    });
}

#[duress_testkit::requires("redis-server", "openssl")]
#[test]
fn tls_verifies_the_server_and_presents_a_certificate() {
    with_redis(async |folder| {
        let tls = certificates(folder);
        let stranger = tempfile::tempdir().unwrap();
        let port = free_address().port();
        let files = ["--tls-cert-file", "cert.pem", "--tls-key-file", "key.pem", "--tls-ca-cert-file", "ca.pem"];
        let server =
            server_at(1, port, folder, &[&["--port", "0", "--tls-port", &port.to_string()], &files[..]].concat());
        let invalid = "fail unreachable: TLS handshake: invalid peer certificate";
        for (tls, expected) in [
            (tls.clone(), "ok"),
            (TlsOptions { names: Vec::new(), ..tls.clone() }, "ok"),
            (TlsOptions { ca: None, names: Vec::new(), ..tls.clone() }, "ok"),
            (TlsOptions { names: vec!["other.test".into()], ..tls.clone() }, invalid),
            (TlsOptions { ca: certificates(stranger.path()).ca, ..tls.clone() }, invalid),
            (TlsOptions { identity: None, ..tls }, "fail unreachable"),
        ] {
            let config = Config { tls: Some(tls), ..config(&server, "PING", REGISTER) };
            Client::<Redis>::with_config(&[&server], "register", config).check("write k 1", expected).await;
        }
    });
}

#[duress_testkit::requires("redis-server")]
#[test]
fn each_line_of_a_template_is_a_command() {
    with_redis(async |folder| {
        let server = server(folder, &[]);
        for (template, op, expected) in [
            ("SADD s {value}\nWAIT 0 100", "add - 1", "ok"),
            ("SADD s {value}\nWAIT 1 10", "add - 2", "info unconfirmed"),
            ("MULTI\nSADD t {value}\nSADD s {value}\nEXEC\nWAIT 0 10", "add - 3", "ok"),
            ("MULTI\nSADD s {value}\nSADD s\nEXEC", "add - 4", "info ERR"),
            ("LPUSH s {value}\nSADD s {value}", "add - 5", "fail WRONGTYPE"),
            // The first command has taken effect.
            ("SADD t {value}\nLPUSH s {value}", "add - 6", "info WRONGTYPE"),
            ("SELECT 0\nSMEMBERS s", "read", "ok [1,2,3]"),
        ] {
            let name = op.split(' ').next().unwrap();
            Client::<Redis>::new(&server, "", "set", &[(name, template)]).check(op, expected).await;
        }
    });
}
