//! Compares the Redis and Sentinel parsers with `CONFIG GET` and `SENTINEL MASTER` of a real server.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use super::{Files, Server, TIMEOUT, assert_agreement, installed, loopback, value};
use crate::Product;
use crate::catalog::Kind;
use crate::redis::DIRECTIVES;

/// Files that the server accepts or rejects. For an accepted one, the value of every directive is compared.
const SERVER_CASES: &[&str] = &[
    "APPENDONLY Yes\r\n\tappendfsync 'ALWAYS'\r\n  # it's a comment\r\nno-appendfsync-on-rewrite \"y\\x65s\"",
    "appendfsync always\nappendfsync no\nmin-replicas-to-write 2\nmin-slaves-to-write 1\nslave-read-only no",
    "maxmemory 100MB\nrepl-backlog-size 2m\nproto-max-bulk-len 1g\nmaxmemory-policy allkeys-LRU",
    "masteruser a#b\nsyslog-ident 'it\\'s \\n'\ndbfilename a\"b c\"\nsave \"900 1\"",
    "appendfsync no\ninclude a.conf\nmaxmemory 1gb\n==> a.conf\nappendfsync always\nmaxmemory 2gb",
    "include d/*.conf\ninclude none/*\n==> d/a.conf\nhz 11\n==> d/b.conf\nhz 12\n==> d/.c.conf\ntimeout 5",
    "include d/a.conf\n==> d/a.conf\ninclude b.conf\n==> b.conf\nhz 11\n==> d/b.conf\nhz 12",
    "dir $DIR/d\ninclude b.conf\n==> b.conf\nhz 11\n==> d/b.conf\nhz 12",
    "appendfsync always # slow",
    "appendfsync = always",
    "appendfsync sometimes\nappendfsync always",
    "appendonly true",
    "appendonly",
    "appendonly \"yes",
    "appendonly \"yes\"#",
    "apendonly yes",
    "hz 10\nno-such-directive /etc/passwd",
    "loglevel chatty",
    "\u{feff}appendonly yes",
    "maxmemory 1.5gb",
    "maxmemory 1 gb",
    "maxmemory 1tb",
    "min-replicas-to-write -1",
    "min-replicas-to-write 01",
    "min-replicas-max-lag 10s",
    "save 900",
    "save 900 1 # often",
    "replicaof 127.0.0.1",
    "include missing.conf",
    "include a b",
    "sentinel announce-port 1",
];

/// `$HOST` is a loopback address on which nothing listens.
const SENTINEL_CASES: &[&str] = &[
    "SENTINEL down-after-milliseconds a 30s\nsentinel MONITOR a $HOST 1 1\nsentinel monitor b $HOST 2 2\n\
     sentinel down-after-milliseconds b 5000\nsentinel down-after-milliseconds b 6000",
    "sentinel monitor a localhost 1 2",
    "sentinel monitor a $HOST 1 0",
    "sentinel monitor a $HOST 70000 2",
    "sentinel monitor a $HOST 1",
    "sentinel monitor a $HOST 1 2 # two",
    "sentinel monitor a $HOST 1 2\nsentinel monitor a $HOST 2 2",
    "sentinel monitor a $HOST 1 2\nsentinel down-after-milliseconds A 5000",
    "sentinel monitor a $HOST 1 2\nsentinel down-after-milliseconds a 0",
    "sentinel monitor a $HOST 1 2\nsentinel down-after a 5000",
    "sentinel monitor a $HOST 1 2\nsentinel resolve-hostnames true",
];

/// Starts a server that listens only on a Unix socket.
fn start(program: &Path, files: &Files, sentinel: bool) -> Result<Server, String> {
    let mut command = Command::new(program);
    command.arg(&files.main).args(["--port", "0", "--unixsocket"]).arg(files.path().join("socket"));
    command.args(sentinel.then_some("--sentinel")).current_dir(files.path());
    Server::start(command, if sentinel { "Sentinel ID is" } else { "Server initialized" })
}

/// Sends a command whose reply is a flat array of names and values.
fn query(files: &Files, command: &str) -> BTreeMap<String, String> {
    let mut socket = UnixStream::connect(files.path().join("socket")).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(socket, "{command}\r\n").unwrap();
    let mut lines = BufReader::new(socket).lines().map(Result::unwrap);
    let header = lines.next().unwrap();
    let length: usize = header.strip_prefix('*').unwrap_or_else(|| panic!("{header}")).parse().unwrap();
    let mut string = || lines.nth(1).unwrap();
    (0..length / 2).map(|_| (string(), string())).collect()
}

#[duress_testkit::requires("userns", "redis-server")]
#[test]
fn effective_values_and_rejections_match_the_server() {
    let program = installed("redis-server");
    let mut disagreements = Vec::new();
    for text in SERVER_CASES {
        let files = Files::new("redis.conf", text);
        match (files.accepted(Product::Redis), start(&program, &files, false)) {
            (Some(ours), Ok(_server)) => {
                let real = query(&files, "CONFIG GET *");
                assert!(!ours.settings.is_empty());
                for (key, setting) in &ours.settings {
                    let expected = match (DIRECTIVES.get(key).unwrap().1, real[&setting.name].as_str()) {
                        (Kind::Bool, "yes") => "on",
                        (Kind::Bool, "no") => "off",
                        (_, other) => other,
                    };
                    if setting.value != expected {
                        disagreements.push(format!("{text:?}: {key} is {:?}, not {expected:?}", setting.value));
                    }
                }
            }
            (None, Err(_)) => {}
            (Some(_), Err(log)) => disagreements.push(format!("{text:?} was accepted, but: {log}")),
            (None, Ok(_)) => disagreements.push(format!("{text:?} was rejected, but the server starts")),
        }
    }
    assert_agreement(&disagreements);
}

#[duress_testkit::requires("userns", "redis-server")]
#[test]
fn the_catalog_accepts_every_default_of_the_server() {
    let program = installed("redis-server");
    let files = Files::new("redis.conf", "");
    let _server = start(&program, &files, false).unwrap();
    let defaults = query(&files, "CONFIG GET *");
    assert!(defaults.len() > 100, "{defaults:?}");
    let set = defaults.iter().filter(|(_, value)| !value.is_empty());
    let text: String = set.map(|(name, value)| format!("{name} \"{value}\"\n")).collect();
    let analysis = Files::new("redis.conf", &text).analyze(Product::Redis).unwrap();
    assert!(!analysis.rejected(), "{:#?}", analysis.findings);
}

#[duress_testkit::requires("userns", "redis-server")]
#[test]
fn monitored_primaries_and_rejections_match_sentinel() {
    let program = installed("redis-server");
    let mut disagreements = Vec::new();
    for text in SENTINEL_CASES {
        let files = Files::new("sentinel.conf", &text.replace("$HOST", &loopback(1).to_string()));
        match (files.accepted(Product::Sentinel), start(&program, &files, true)) {
            (Some(ours), Ok(_server)) => {
                for primary in ["a", "b"] {
                    let real = query(&files, &format!("SENTINEL MASTER {primary}"));
                    let setting = |name| value(&ours, &format!("sentinel {name} {primary}")).unwrap();
                    assert_eq!(setting("monitor"), format!("{} {} {}", real["ip"], real["port"], real["quorum"]));
                    assert_eq!(setting("down-after-milliseconds"), real["down-after-milliseconds"]);
                }
            }
            (None, Err(_)) => {}
            (Some(_), Err(log)) => disagreements.push(format!("{text:?} was accepted, but: {log}")),
            (None, Ok(_)) => disagreements.push(format!("{text:?} was rejected, but Sentinel starts")),
        }
    }
    assert_agreement(&disagreements);
}

/// `CONFIG GET *` omits hidden settings, so the server is asked about every word in its executable.
#[duress_testkit::requires("redis-server", "valkey-server")]
#[test]
fn the_catalog_has_the_hidden_settings_of_the_servers() {
    for program in ["redis-server", "valkey-server"].map(installed) {
        let files = Files::new("redis.conf", "");
        let _server = start(&program, &files, false).unwrap();
        let executable = std::fs::read(&program).unwrap();
        let is_name = |word: &&[u8]| {
            (3..80).contains(&word.len()) && word.iter().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        let words: Vec<_> = executable.split(|byte| *byte == 0).filter(is_name).map(String::from_utf8_lossy).collect();
        let mut settings = BTreeMap::new();
        for words in words.chunks(500) {
            settings.extend(query(&files, &format!("CONFIG GET {}", words.join(" "))));
        }
        assert!(settings.contains_key("key-load-delay"), "a hidden setting of every release is missing");
        settings.retain(|name, _| !DIRECTIVES.contains(name));
        assert_eq!(settings, BTreeMap::new(), "{}", program.display());
    }
}

#[duress_testkit::requires("userns", "redis-server")]
#[test]
fn the_installed_server_decides_an_unknown_name() {
    let mut analysis = Files::new("redis.conf", "hz 10\nno-such-directive 1").analyze(Product::Redis).unwrap();
    assert!(!analysis.rejected());
    // The same question about a name that the server knows, and for which `0` is no valid value.
    let mut known = analysis.clone();
    known.unrecognized[0].name = "activerehashing".into();
    known.server_directives[1].name = "activerehashing".into();
    for (analysis, rejected, expected) in [(&mut analysis, true, "refuses"), (&mut known, false, "accepts")] {
        super::servers().ask(analysis);
        let findings = format!("{:#?}", analysis.findings);
        assert_eq!(analysis.rejected(), rejected, "{findings}");
        assert!(findings.contains("he installed ") && findings.contains(expected), "{findings}");
    }
}
