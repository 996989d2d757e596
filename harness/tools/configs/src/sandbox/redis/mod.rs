//! Deploys a Redis or Valkey server, a primary with replicas, or a replicated set under Sentinel.

pub(crate) mod file;
mod layout;

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use self::file::{ACCOUNT, File, PRIMARY, acl_lines, first_argument, last, sentinel_lines};
use self::layout::Layout;
use super::credentials::{Substitutes, add_certificates};
use super::overrides::{Affects, Overrides, Reason};
use super::{
    DeployError, Deployment, Failover, Programs, assumption, copies, minority, node_count, node_files, number,
    rejoin_check, shared_hosts, unsupported, value,
};
use crate::analysis::Directive;
use crate::{Analysis, Product};

/// The plain ports in the sandbox. The TLS port is the next one.
const SERVER_PORT: u16 = 6379;
const SENTINEL_PORT: u16 = 26379;
/// The time for a Sentinel to discover a replica, which takes up to 10 s, or for a replica to connect.
const DISCOVERY_SECONDS: u64 = 20;
/// Runs the command after `$0` and `$1` until its output matches `$0`. Gives up, with success, after `$1` attempts.
const WAIT: &str = r#"pattern=$0 left=$1; shift
until "$@" | grep -E "$pattern"; do left=$((left - 1)); [ $left -gt 0 ] || exit 0; sleep 1; done"#;

/// The ports that a file opens.
#[derive(Clone, Copy, Default)]
struct Ports<'a> {
    plain: Option<&'a str>,
    tls: Option<&'a str>,
    /// Whether connections to other nodes use TLS.
    connects_with_tls: bool,
}

/// The state that the files of one deployment share.
struct Builder<'a> {
    programs: &'a Programs,
    /// `None` if the access settings cannot be kept, because some of the files that they must agree with are missing.
    substitutes: Option<Substitutes>,
    uses_tls: bool,
    /// Whether a node can refuse another, so that the cluster may never form.
    restricts: bool,
    /// The generated files with their node and program.
    files: Vec<(String, &'static str, File)>,
}

impl Builder<'_> {
    fn ports<'a>(&self, directives: &'a [Directive], default: &'a str) -> Ports<'a> {
        let open = |port: &&str| *port != "0";
        let tls = first_argument(directives, "tls-port").filter(open);
        let plain = Some(first_argument(directives, "port").unwrap_or(default)).filter(open);
        let connects_with_tls =
            first_argument(directives, "tls-replication").is_some_and(|word| word.eq_ignore_ascii_case("yes"));
        match self.substitutes {
            Some(_) => Ports { plain: plain.or(tls.is_none().then_some(default)), tls, connects_with_tls },
            None => Ports { plain: Some(default), ..Ports::default() },
        }
    }

    /// Generates the file `PROGRAM-NODE.conf`.
    fn add(
        &mut self,
        program: &'static str,
        node: &str,
        directives: &[Directive],
        ports: Ports<'_>,
        base: u16,
    ) -> &mut File {
        let mut file = File::new(directives, self.substitutes.as_mut());
        for (name, value) in [("bind", "{address}"), ("protected-mode", "no"), ("dir", ".")] {
            file.set(name, value);
        }
        file.set("port", &ports.plain.map_or(0, |_| base).to_string());
        if ports.tls.is_some() {
            file.set("tls-port", &(base + 1).to_string());
        }
        if ports.tls.is_some() || ports.connects_with_tls {
            file.set_certificates(directives);
            self.uses_tls = true;
        }
        self.restricts |= file.restricts;
        let index = self.files.len();
        self.files.push((node.into(), program, file));
        &mut self.files[index].2
    }

    /// The `setup` step that waits until the INFO of a server or Sentinel matches `pattern`. Nodes that refuse each other
    /// never get there, and the experiments must then show the consequences.
    fn wait_for(&self, cli: &str, node: &str, (port, tls): (u16, bool), pattern: &str, seconds: u64) -> Value {
        let attempts = if self.restricts || self.uses_tls { seconds.min(100) } else { 1_000 }.to_string();
        let port = (port + u16::from(tls)).to_string();
        let words = [vec!["sh", "-c", WAIT, pattern, &attempts], self.info_command(cli, &port, tls)].concat();
        json!({"on": node, "within": "3m", "run": self.programs.command(&words)})
    }

    /// The command that prints the `INFO` of a server on the same node.
    fn info_command<'w>(&self, cli: &'w str, port: &'w str, tls: bool) -> Vec<&'w str> {
        let mut words = vec![cli, "-h", "{address}", "-p", port];
        if tls {
            words.extend(["--tls", "--insecure"]);
        }
        if self.restricts {
            words.extend(["--no-auth-warning", "--user", ACCOUNT, "--pass", ACCOUNT]);
        }
        words.push("info");
        words
    }

    /// Writes the files, the certificates and the clients' login into the deployment.
    fn finish(self, deployment: &mut Deployment, originals: &[&[Directive]]) -> Result<(), DeployError> {
        let target = &mut deployment.target;
        let mut overrides = Overrides::default();
        for (node, program, mut file) in self.files {
            if self.restricts {
                file.add_account(program);
            }
            let files = match node.trim_end_matches(|c: char| c.is_ascii_digit()) {
                "n" => &mut target["files"],
                group => &mut target["groups"][group]["files"],
            };
            files[format!("{program}-{node}.conf")] = file.text.into();
            if let Some(acl) = file.acl {
                files[format!("{program}-{node}.acl")] = acl.into();
            }
            overrides.merge(file.overrides);
        }
        if self.uses_tls {
            add_certificates(target, self.programs)?;
            for group in
                target.get_mut("groups").and_then(Value::as_object_mut).into_iter().flat_map(|all| all.values_mut())
            {
                add_certificates(group, self.programs)?;
            }
            // Nodes with different lists may have nothing in common.
            for name in ["tls-protocols", "tls-ciphers", "tls-ciphersuites"] {
                if originals.iter().filter_map(|file| last(file, name)).collect::<BTreeSet<_>>().len() > 1 {
                    overrides.mark(name, Affects::Replication);
                }
            }
        }
        if self.restricts {
            let login = json!(format!("AUTH {ACCOUNT} {ACCOUNT}"));
            if let Some(sentinel) = target["client"].get_mut("sentinel") {
                sentinel["login"] = login.clone();
            }
            target["client"]["login"] = login;
        }
        deployment.overrides = overrides.finish();
        Ok(())
    }
}

/// Whether a connection to the original `port` of a server reaches its TLS port. A port that the server does not open
/// is forwarded, and is taken to suit the connecting side.
fn reaches_tls(port: Option<&String>, server: Ports<'_>, connecting: Ports<'_>) -> bool {
    match port.map(String::as_str) {
        _ if server.plain.is_none() || server.tls.is_none() => server.plain.is_none(),
        port if port == server.tls || port == server.plain => port == server.tls,
        _ => connecting.connects_with_tls,
    }
}

/// The host and port of the primary that a server's file names.
fn replica_of(directives: &[Directive]) -> Option<&[String]> {
    last(directives, "replicaof").filter(|address| !address.join(" ").eq_ignore_ascii_case("no one"))
}

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    let files = node_files(analysis);
    if let Some(file) = files.iter().find(|file| value(file, "cluster-enabled") == Some("on")) {
        let message = "--run does not support cluster mode; adapt the scenario examples/systems/redis-cluster.yaml";
        return Err(unsupported(file, "cluster-enabled", message));
    }
    let mut server_files: Vec<_> = files.iter().filter(|file| file.product == Product::Redis).collect();
    server_files.sort_by_key(|file| replica_of(&file.server_directives).is_some());
    let servers: Vec<_> = server_files.iter().map(|file| &file.server_directives[..]).collect();
    let sentinels: Vec<_> = files.iter().filter_map(|file| file.sentinel_directives.as_deref()).collect();
    let originals = [&servers[..], &sentinels].concat();
    let is_complete = !servers.is_empty() && originals.iter().all(|file| acl_lines(file).is_some());
    let substitutes = is_complete.then(Substitutes::default);
    let mut builder = Builder { programs, substitutes, uses_tls: false, restricts: false, files: Vec::new() };
    let program = find(programs, "redis-server", "valkey-server")?;
    let command = json!([program, "{files}/redis-{name}.conf"]);
    let mut deployment = Deployment {
        description: "One server.".into(),
        target: json!({
            "kind": "exec",
            "nodes": 1,
            "command": command,
            // A server listens before its start can fail, and a node that was once ready is restarted without end.
            "ready": {"log": "Ready to accept connections|Sentinel ID is", "within": "1m"},
            "client": {"redis": {"read": "GET {key}", "write": "SET {key} {value}"}},
        }),
        program,
        failover: Failover::Unsupported("no sentinel.conf was given"),
        minority: Vec::new(),
        failover_window: Duration::ZERO,
        availability_advice: (
            "min-replicas-to-write".into(),
            "Keep min-replicas-to-write and the Sentinel quorum within reach of the remaining nodes, and check the \
             passwords, renamed commands and replica priorities",
        ),
        overrides: Vec::new(),
        shared_hosts: Vec::new(),
        assumption: None,
    };
    let tls = if sentinels.is_empty() {
        let replicas = (number(analysis, "min-replicas-to-write", 0) as usize).max(servers.len() - 1);
        node_count(Some(1 + replicas), nodes)?;
        let names: Vec<_> =
            (0..=replicas).map(|at| if at == 0 { "n1".into() } else { format!("replica{at}") }).collect();
        add_servers(&mut builder, &servers, &names);
        let primary = builder.ports(servers[0], "6379");
        if replicas > 0 {
            deployment.description = format!("A primary with its replicas ({replicas}).");
            // The log shows readiness whichever port a replica opens.
            let ready = json!({"log": "Ready to accept connections", "within": "1m"});
            deployment.target["groups"] = json!({"replica": {"nodes": replicas, "command": command, "ready": ready}});
            deployment.shared_hosts =
                shared_hosts(names.into_iter().zip(server_files.iter().map(|one| one.own_host.clone())));
        }
        if servers.len() <= replicas && replica_of(servers[servers.len() - 1]).is_none() {
            // The file of a primary that is never demoted does not have to say how a replica connects.
            deployment.assumption = Some("the replicas can log in to the primary (pass one file per node)".into());
            for (_, _, file) in &mut builder.files[servers.len()..] {
                if builder.restricts {
                    file.text += &format!("masteruser {ACCOUNT}\nmasterauth {ACCOUNT}\n");
                }
                if primary.plain.is_none() {
                    file.text += "tls-replication yes\n";
                }
            }
        }
        primary.plain.is_none()
    } else {
        add_sentinels(&mut deployment, &mut builder, analysis, &servers, &sentinels, nodes)?
    };
    deployment.target["port"] = (SERVER_PORT + u16::from(tls)).into();
    if tls {
        deployment.target["client"]["tls"] = json!({"verify": false});
    }
    let replicas = builder.files.iter().filter(|(_, program, _)| *program == "redis").count() - 1;
    if replicas > 0 {
        let cli = find(programs, "redis-cli", "valkey-cli")?;
        let port = (SERVER_PORT + u16::from(tls)).to_string();
        let linked = format!("^master_link_status:up|^connected_slaves:{replicas}");
        deployment.target["final_checks"] = rejoin_check(programs, &linked, &builder.info_command(&cli, &port, tls));
    }
    builder.finish(&mut deployment, &originals)?;
    Ok(deployment)
}

fn find(programs: &Programs, redis: &'static str, valkey: &'static str) -> Result<String, DeployError> {
    let remedy = "install the redis-server or valkey-server package, or add it to PATH";
    let [first, second] = if programs.is_valkey { [valkey, redis] } else { [redis, valkey] };
    programs.find(first, remedy).or_else(|error| programs.find(second, remedy).map_err(|_| error))
}

/// The file of the node at `index`. Nodes without their own file get the last one.
fn file_at<'a>(files: &[&'a [Directive]], index: usize) -> &'a [Directive] {
    files.get(index).or(files.last()).copied().unwrap_or_default()
}

/// Generates the files of a primary and its replicas.
fn add_servers(builder: &mut Builder<'_>, servers: &[&[Directive]], names: &[String]) {
    let primary = builder.ports(file_at(servers, 0), "6379");
    for (index, node) in names.iter().enumerate() {
        let directives = file_at(servers, index);
        let ports = builder.ports(directives, "6379");
        let file = builder.add("redis", node, directives, ports, SERVER_PORT);
        if index > 0 {
            let tls = reaches_tls(replica_of(directives).and_then(|address| address.get(1)), primary, ports);
            // The role must be in the file, which Sentinel has the server rewrite after a failover.
            file.set("replicaof", &format!("{{n1}} {}", SERVER_PORT + u16::from(tls)));
        }
    }
}

/// Builds a replicated set under Sentinel, and returns whether its clients use TLS.
fn add_sentinels(
    deployment: &mut Deployment,
    builder: &mut Builder<'_>,
    analysis: &Analysis,
    servers: &[&[Directive]],
    sentinels: &[&[Directive]],
    nodes: Option<usize>,
) -> Result<bool, DeployError> {
    let mut monitors = Vec::new();
    for directives in sentinels {
        match sentinel_lines(directives, "monitor")[..] {
            [line @ [_, _, quorum]] => monitors.push((line, leading_number(quorum))),
            ref all => {
                let message = format!("--run needs exactly one `sentinel monitor` line, and found {}", all.len());
                let key = analysis.settings.keys().rfind(|key| key.starts_with("sentinel monitor "));
                return Err(unsupported(analysis, key.map_or("", String::as_str), &message));
            }
        }
    }
    let quorum = monitors.iter().map(|(_, quorum)| *quorum as usize).max().unwrap_or_default();
    let layout = Layout::new(analysis, servers, sentinels, monitors[0].0, quorum, nodes)?;
    add_servers(builder, servers, &layout.servers);
    let primary = builder.ports(file_at(servers, 0), "6379");
    let tls = reaches_tls(monitors[0].0.get(1), primary, builder.ports(sentinels[0], "26379"));
    // Only a replica that the primary has admitted is ever discovered.
    let is_open = !builder.restricts && !builder.uses_tls;
    for (index, node) in layout.sentinels.iter().enumerate() {
        let directives = file_at(sentinels, index);
        let (monitor, quorum) = monitors[index.min(monitors.len() - 1)];
        let mut ports = builder.ports(directives, "26379");
        let port = SERVER_PORT + u16::from(reaches_tls(monitor.get(1), primary, ports));
        // Duress's clients reach Sentinels and servers in the same way.
        let is_added = if tls { &mut ports.tls } else { &mut ports.plain }.replace("").is_none();
        let file = builder.add("sentinel", node, directives, ports, SENTINEL_PORT);
        if is_added && tls == ports.connects_with_tls {
            let name = if tls { "tls-port" } else { "port" };
            file.overrides.add(name, "opened for clients", Reason::Address, Affects::Replication);
        }
        file.set("sentinel monitor", &format!("{PRIMARY} {{n1}} {port} {quorum}"));
        // Discovery would take 10 s.
        if is_open || !sentinel_lines(directives, "known-replica known-slave").is_empty() {
            for replica in &layout.servers[1..] {
                file.text += &format!("sentinel known-replica {PRIMARY} {{{replica}}} {port}\n");
            }
        }
    }

    let server_count = layout.servers.len();
    let sentinel_count = layout.sentinels.len();
    let beside = layout.sentinels.iter().filter(|node| layout.servers.contains(node)).count();
    let cli = find(builder.programs, "redis-cli", "valkey-cli")?;
    let seconds = DISCOVERY_SECONDS + number(analysis, "repl-diskless-sync-delay", 5);
    let linked = "role:master|master_link_status:up";
    let formed = format!("status=ok.*slaves={},sentinels={sentinel_count}", server_count - 1);
    let mut setup = vec![builder.wait_for(&cli, "each", (SERVER_PORT, tls), linked, seconds)];
    setup.extend(
        layout.sentinels.iter().map(|node| builder.wait_for(&cli, node, (SENTINEL_PORT, tls), &formed, seconds)),
    );
    let port = SENTINEL_PORT + u16::from(tls);
    let command = json!([deployment.program, "{files}/sentinel-{name}.conf", "--sentinel"]);
    let target = &mut deployment.target;
    if beside < sentinel_count {
        target["groups"] = json!({"sentinel": {"nodes": sentinel_count - beside, "command": command, "port": port}});
    }
    if beside == server_count {
        target["sidecars"] = json!({"sentinel": {"command": command}});
    } else if beside > 0 {
        let script = r#"test ! -e "$1" || exec "$0" "$@""#;
        target["sidecars"] = json!({"sentinel": {"command": ["sh", "-c", script, command[0], command[1], command[2]]}});
    }
    target["nodes"] = server_count.into();
    target["setup"] = setup.into();
    target["role"] =
        json!({"log": r"^\d+:(?<role>[MS]) ", "leader_roles": ["M"], "shards": {PRIMARY: layout.servers.join(" ")}});
    target["client"]["sentinel"] = json!({"master": PRIMARY, "port": port, "on": layout.sentinels});
    let kind = if servers.is_empty() { "default servers" } else { "servers" };
    deployment.description = format!(
        "{server_count} {kind} and {sentinel_count} Sentinels, {beside} of them on the servers' nodes. Clients use the \
         primary that their Sentinel names."
    );
    let down_after = sentinels.iter().map(|file| {
        let lines = sentinel_lines(file, "down-after-milliseconds");
        lines.last().and_then(|line| line.first()).map_or(30_000, |text| leading_number(text))
    });
    deployment.failover_window = Duration::from_millis(u64::from(down_after.max().unwrap_or_default()) + 12_000);
    // Sentinel watches a returning primary for 8 s, and demotes it at the next INFO, which it sends every 10 s.
    deployment.failover = Failover::Automatic { rejoin: Duration::from_secs(15) };
    deployment.minority = minority(&layout.servers[..server_count.min(sentinel_count)]);
    let copied = copies(servers.len(), server_count).or(copies(sentinels.len(), sentinel_count));
    deployment.assumption = assumption(layout.assumed, copied);
    deployment.shared_hosts = layout.shared_hosts;
    Ok(tls)
}

/// Sentinel ignores the text after a number.
fn leading_number(text: &str) -> u32 {
    let digits = text.trim_start_matches('+').split(|c: char| !c.is_ascii_digit()).next();
    digits.and_then(|digits| digits.parse().ok()).unwrap_or(u32::MAX)
}
