//! Deploys a Redis or Valkey server, or a replicated set with a Sentinel on each node.

use std::time::Duration;

use serde_json::{Value, json};

use super::overrides::{Overrides, Reason};
use super::{
    DEFAULT_NODES, DeployError, Deployment, Failover, Programs, is_plain, minority, node_count, node_names, number,
    unsupported, value,
};
use crate::analysis::Directive;
use crate::catalog::Kind;
use crate::redis::DIRECTIVES;
use crate::{Analysis, Product};

/// Text directives that name nothing outside the server.
const HARMLESS_TEXT: &str = "save client-output-buffer-limit client-default-resp dynamic-hz events-per-io-thread \
    ignore-warnings io-threads-do-reads latency-tracking-info-percentiles list-max-ziplist-entries \
    list-max-ziplist-value locale-collate lua-replicate-commands maxmemory-clients notify-keyspace-events \
    oom-score-adj-values proc-title-template shutdown-on-sigint shutdown-on-sigterm";
/// Prefixes of the directives that are removed even though their values are not text.
const REMOVED: &str = "port tls- rdma- syslog- daemonize supervised protected-mode loglevel log-format socket-mark-id \
    replica-announce-port";
/// The Sentinel settings of a primary that are copied. The others are addresses, scripts, passwords or saved state.
const SENTINEL_SETTINGS: &str = "down-after-milliseconds failover-timeout parallel-syncs \
    master-reboot-down-after-period primary-reboot-down-after-period";
/// The name of the monitored primary in the sandbox.
const PRIMARY: &str = "main";

/// A generated configuration file.
#[derive(Default)]
struct File {
    text: String,
    overrides: Overrides,
}

impl File {
    /// Copies the harmless directives in order, because some of them accumulate.
    fn new(directives: &[Directive], port: &str) -> File {
        let mut file = File::default();
        for Directive { name, arguments, at } in directives {
            match (DIRECTIVES.get(name), &arguments[..]) {
                (None, [subcommand, rest @ ..]) if name == "sentinel" => {
                    let subcommand = subcommand.to_ascii_lowercase();
                    let name = format!("sentinel {subcommand}");
                    match rest {
                        [_, value] if SENTINEL_SETTINGS.split(' ').any(|known| known == subcommand) => {
                            file.text += &format!("{name} {PRIMARY} {}\n", quote(value));
                        }
                        _ if subcommand == "myid" || subcommand.ends_with("-epoch") => {
                            file.overrides.remove_at(&name, at, Reason::PerNode);
                        }
                        _ => file.overrides.remove_at(&name, at, Reason::from_name(&name)),
                    }
                }
                (Some(("replica-priority", _)), [priority]) if priority == "0" => {
                    file.overrides.remove_at(name, at, Reason::PerNode);
                }
                (Some((key, kind)), _) if is_harmless(key, kind) => {
                    let arguments: Vec<_> = arguments.iter().map(|argument| quote(argument)).collect();
                    file.text += &format!("{name} {}\n", arguments.join(" "));
                }
                _ => file.overrides.remove_at(name, at, Reason::from_name(name)),
            }
        }
        for (name, value) in [("bind", "{address}"), ("port", port), ("protected-mode", "no"), ("dir", ".")] {
            file.set(name, value);
        }
        file
    }

    /// Prepends a directive, so that `sentinel monitor` precedes the lines that refer to it.
    fn set(&mut self, name: &str, value: &str) {
        self.overrides.set(name, value);
        self.text.insert_str(0, &format!("{name} {value}\n"));
    }
}

fn is_harmless(key: &str, kind: Kind) -> bool {
    match kind {
        Kind::Text | Kind::List => HARMLESS_TEXT.split(' ').any(|known| known == key),
        _ => !REMOVED.split(' ').any(|prefix| key.starts_with(prefix)),
    }
}

/// Quotes an argument. Braces are escaped too, so that they cannot form a placeholder.
fn quote(argument: &str) -> String {
    if is_plain(argument, "-.%") {
        return argument.into();
    }
    let escape = |byte: u8| match byte {
        b' '..=b'~' if !b"\"\\{}".contains(&byte) => char::from(byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    format!("\"{}\"", argument.bytes().map(escape).collect::<String>())
}

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    if value(analysis, "cluster-enabled") == Some("on") {
        let message = "--run does not support cluster mode; adapt the scenario examples/systems/redis-cluster.yaml";
        return Err(unsupported(analysis, "cluster-enabled", message));
    }
    let find = |redis, valkey| {
        let remedy = "install the redis-server or valkey-server package, or add it to PATH";
        programs.find(redis, remedy).or_else(|error| programs.find(valkey, remedy).map_err(|_| error))
    };
    let program = find("redis-server", "valkey-server")?;
    let file = File::new(&analysis.server_directives, "6379");
    let replicas = number(analysis, "min-replicas-to-write", 0) as usize;
    let mut deployment = Deployment {
        description: "One server.".into(),
        target: json!({
            "kind": "exec",
            "nodes": 1,
            "command": [program, "{files}/redis.conf"],
            "files": {"redis.conf": file.text},
            "port": 6379,
            "ready": {"within": "1m"},
            "client": {"redis": {"read": "GET {key}", "write": "SET {key} {value}"}},
        }),
        program,
        failover: Failover::Unsupported("no sentinel.conf was given"),
        minority: Vec::new(),
        failover_window: Duration::ZERO,
        availability_advice: (
            "min-replicas-to-write".into(),
            "Keep min-replicas-to-write and the Sentinel quorum within reach of the remaining nodes",
        ),
        overrides: file.overrides.finish(),
    };
    if let Some(directives) = &analysis.sentinel_directives {
        let cli = find("redis-cli", "valkey-cli")?;
        let wait_for = |port: &str, pattern: &str| {
            let script = r#""$0" -h "$1" -p "$2" info | grep -E "$3""#;
            let command = programs.command(&["sh", "-c", script, &cli, "{address}", port, pattern]);
            json!({"on": "each", "within": "2m", "run": command})
        };
        let nodes = add_sentinels(&mut deployment, analysis, directives, nodes, replicas)?;
        deployment.target["setup"] = json!([
            wait_for("6379", "role:master|master_link_status:up"),
            wait_for("26379", &format!("status=ok.*sentinels={nodes}")),
        ]);
    } else if node_count(Some(1 + replicas), nodes)? > 1 {
        deployment.description = format!("A primary with the replicas that it needs to accept writes ({replicas}).");
        deployment.target["groups"] = json!({"replica": {
            "nodes": replicas,
            "command": [deployment.program, "{files}/redis.conf", "--replicaof", "{n1}", "6379"],
            "files": deployment.target["files"],
            "port": 6379,
        }});
    }
    Ok(deployment)
}

/// Extends a single server to a replicated set under Sentinel, and returns its number of nodes.
fn add_sentinels(
    deployment: &mut Deployment,
    analysis: &Analysis,
    directives: &[Directive],
    nodes: Option<usize>,
    min_replicas: usize,
) -> Result<usize, DeployError> {
    const MONITOR: &str = "sentinel monitor ";
    let monitors: Vec<_> = analysis.settings.iter().filter(|(key, _)| key.starts_with(MONITOR)).collect();
    let [(key, monitor)] = monitors[..] else {
        let message = format!("--run needs exactly one `sentinel monitor` line, and found {}", monitors.len());
        return Err(unsupported(analysis, monitors.last().map_or("", |(key, _)| key.as_str()), &message));
    };
    let quorum = monitor.value.rsplit(' ').next().and_then(|quorum| quorum.parse().ok()).unwrap_or(u16::MAX);
    // By default, the quorum is taken to be a majority.
    let implied = (2 * usize::from(quorum)).saturating_sub(1).max(min_replicas + 1).max(DEFAULT_NODES);
    let nodes = node_count(nodes.is_none().then_some(implied), nodes)?;
    let names = node_names(nodes);
    let mut file = File::new(directives, "26379");
    file.set("sentinel monitor", &format!("{PRIMARY} {{n1}} 6379 {quorum}"));
    let mut prepare: Vec<Value> = Vec::new();
    for replica in &names[1..] {
        // Discovery would take 10 s.
        file.text += &format!("sentinel known-replica {PRIMARY} {{{replica}}} 6379\n");
        // The role must be in the file, which Sentinel has the server rewrite after a failover.
        prepare.push(json!({"on": replica, "run": ["sed", "-i", "1i replicaof {n1} 6379", "{files}/redis.conf"]}));
    }
    let target = &mut deployment.target;
    target["nodes"] = nodes.into();
    target["prepare"] = prepare.into();
    target["files"]["sentinel.conf"] = file.text.into();
    target["sidecars"] = json!({"sentinel": {"command": [deployment.program, "{files}/sentinel.conf", "--sentinel"]}});
    target["role"] =
        json!({"log": r"^\d+:(?<role>[MS]) ", "leader_roles": ["M"], "shards": {PRIMARY: names.join(" ")}});
    target["client"]["sentinel"] = json!({"master": PRIMARY});
    let server = if analysis.product == Product::Sentinel { "a default server" } else { "a server" };
    deployment.description =
        format!("{nodes} nodes, each with {server} and a Sentinel. Clients use the primary that their Sentinel names.");
    let down_after = number(analysis, &format!("sentinel down-after-milliseconds {}", &key[MONITOR.len()..]), 30_000);
    deployment.failover_window = Duration::from_millis(down_after + 12_000);
    // Sentinel watches a returning primary for 8 s, and demotes it at the next INFO, which it sends every 10 s.
    deployment.failover = Failover::Automatic { rejoin: Duration::from_secs(15) };
    deployment.minority = minority(&names);
    deployment.overrides.extend(file.overrides.finish());
    Ok(nodes)
}
