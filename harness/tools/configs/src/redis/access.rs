//! Whether replicas and Sentinels can log in to a server, and run the commands that they need there.

use crate::Impact::Warning;
use crate::analysis::Directive;
use crate::source::quote;
use crate::{Analysis, Product};

/// The commands that Sentinel sends to the servers that it monitors.
const SENTINEL_COMMANDS: [&str; 10] =
    ["auth", "client", "config", "exec", "info", "multi", "ping", "publish", "slaveof", "subscribe"];
/// The commands that a replica sends to its primary.
const REPLICA_COMMANDS: [&str; 3] = ["ping", "psync", "replconf"];
/// The limit on the primaries of one Sentinel that are compared with the servers.
const MAX_PRIMARIES: usize = 50;

fn nonempty<'a>(analysis: &'a Analysis, key: &str) -> Option<&'a str> {
    analysis.value(key).filter(|value| !value.is_empty())
}

/// The ACL rules of a user, in order. `None` if the file does not define the user.
fn acl_rules(server: &Analysis, user: &str) -> Option<Vec<String>> {
    let defines = |line: &&Directive| line.name == "user" && line.arguments.first().is_some_and(|name| name == user);
    match server.server_directives.iter().rfind(defines) {
        Some(line) => Some(line.arguments[1..].to_vec()),
        None if user == "default" => {
            let password = nonempty(server, "requirepass").map_or("nopass".into(), |password| format!(">{password}"));
            Some(vec!["on".into(), "+@all".into(), password])
        }
        None => None,
    }
}

/// Whether `rules` allow `command`. Categories other than those that contain the command are taken to allow it.
fn allows(rules: &[String], command: &str) -> bool {
    let is_admin = ["psync", "replconf", "slaveof", "config"].contains(&command);
    let decision = |rule: &String| match rule.to_ascii_lowercase().as_str() {
        "allcommands" | "+@all" => Some(true),
        "nocommands" | "-@all" | "reset" => Some(false),
        "+@admin" | "+@dangerous" | "+@slow" if is_admin => Some(true),
        "-@admin" | "-@dangerous" | "-@slow" if is_admin => Some(false),
        rule if rule.starts_with("+@") && !is_admin => Some(true),
        rule if rule.strip_prefix('-') == Some(command) => Some(false),
        rule => (rule.strip_prefix('+')?.split('|').next() == Some(command)).then_some(true),
    };
    command == "auth" || rules.iter().rev().find_map(decision).unwrap_or(false)
}

/// The reason why `server` refuses a client. `None` if it accepts the client, or if the file does not tell.
fn refusal(server: &Analysis, user: Option<&str>, password: Option<&str>, commands: &[&str]) -> Option<String> {
    if nonempty(server, "aclfile").is_some() {
        return None;
    }
    // A client without a password does not log in at all.
    let user = password.and(user).unwrap_or("default");
    let Some(rules) = acl_rules(server, user) else { return Some(format!("has no user {}", quote(user))) };
    let mut enabled = false;
    let mut open = false;
    let mut matches = false;
    for rule in &rules {
        match rule.to_ascii_lowercase().as_str() {
            "on" => enabled = true,
            "off" => enabled = false,
            "nopass" => open = true,
            "resetpass" => (open, matches) = (false, false),
            "reset" => (enabled, open, matches) = (false, false, false),
            // A hashed password is taken to match.
            _ if rule.starts_with('#') => (open, matches) = (false, password.is_some()),
            _ if rule.starts_with('>') => (open, matches) = (false, matches || password == Some(&rule[1..])),
            _ => {}
        }
    }
    if !enabled {
        Some(format!("disables the user {}", quote(user)))
    } else if !open && !matches {
        Some(if password.is_some() { "requires another password" } else { "requires a password" }.into())
    } else {
        let denied = commands.iter().find(|command| !allows(&rules, command))?;
        Some(format!("does not allow {} to the user {}", denied.to_uppercase(), quote(user)))
    }
}

/// Whether a server accepts only local clients. The mode is off by default in Sentinel and in the official images.
pub(crate) fn is_protected(server: &Analysis) -> bool {
    let default = server.product == Product::Redis && !server.launch.is_container;
    server.value("protected-mode").map_or(default, |value| value == "on")
        && nonempty(server, "aclfile").is_none()
        && refusal(server, None, None, &[]).is_none()
}

/// The `rename-command` lines of `server` for any of `commands`, with the command and its new name.
fn renamed<'a>(server: &'a Analysis, commands: &[&'static str]) -> Vec<(&'static str, &'a str, &'a Directive)> {
    let find = |command: &&'static str| {
        server.server_directives.iter().find_map(|line| match &line.arguments[..] {
            [old, new] if line.name == "rename-command" && old.eq_ignore_ascii_case(command) => {
                Some((*command, new.as_str(), line))
            }
            _ => None,
        })
    };
    commands.iter().filter_map(find).collect()
}

/// Checks that a server with the file `replica` can replicate from one with the file `primary`. `is_given` is false
/// if the current primary can have another file, and so a password that `primary` lacks.
pub(super) fn check_replication(analysis: &mut Analysis, replica: &Analysis, primary: &Analysis, is_given: bool) {
    for key in ["requirepass", "primaryauth", "primaryuser", "user", "rename-command"] {
        analysis.get(key);
    }
    let user = nonempty(replica, "primaryuser");
    let password = nonempty(replica, "primaryauth");
    // A server without a password answers a replica's AUTH with an error.
    let is_open = ["requirepass", "user", "aclfile"].iter().all(|key| nonempty(primary, key).is_none());
    let needless = (is_given && is_open && user.is_none() && password.is_some()).then(|| "has no password".into());
    if let Some(reason) = refusal(primary, user, password, &REPLICA_COMMANDS).or(needless) {
        let message = format!(
            "A replica cannot synchronize with the masterauth and masteruser of {}: a primary with {} {reason}",
            replica.file_name(),
            primary.file_name()
        );
        let advice = "Set masterauth (primaryauth in Valkey), and masteruser for an ACL user, on every server, \
                      because a failover turns the primary into a replica";
        let key = ["primaryauth", "requirepass", "user"].into_iter().find(|key| replica.value(key).is_some());
        analysis.report_in(replica, Warning, key.unwrap_or("masterauth"), message, advice);
    }
    for (command, _, line) in renamed(primary, &["psync", "replconf"]) {
        let message = format!("Replicas need the command {}, which is renamed", command.to_uppercase());
        analysis.report_at(Warning, &line.name, &line.at, message, "Remove the line, and restrict the command by ACL");
    }
}

/// Checks every pair of servers, since any server can become the primary, and each Sentinel against each server.
pub(crate) fn check_deployment(joined: &mut Analysis, servers: &[Analysis], sentinels: &[Analysis]) {
    for (index, primary) in servers.iter().enumerate() {
        // A single file stands for all servers.
        for (_, replica) in servers.iter().enumerate().filter(|(other, _)| *other != index || servers.len() == 1) {
            check_replication(joined, replica, primary, true);
        }
        for sentinel in sentinels {
            let names = sentinel.settings.keys().filter_map(|key| key.strip_prefix("sentinel monitor "));
            names.take(MAX_PRIMARIES).for_each(|name| check_sentinel(joined, sentinel, name, primary));
        }
    }
}

fn check_sentinel(joined: &mut Analysis, sentinel: &Analysis, name: &str, server: &Analysis) {
    let [user_key, password_key] = ["auth-user", "auth-pass"].map(|key| format!("sentinel {key} {name}"));
    joined.get(&user_key);
    let key =
        if joined.get(&password_key).is_some() { password_key.clone() } else { format!("sentinel monitor {name}") };
    let user = nonempty(sentinel, &user_key);
    let password = nonempty(sentinel, &password_key);
    if let Some(reason) = refusal(server, user, password, &SENTINEL_COMMANDS) {
        let message =
            format!("Sentinel cannot fail over {}: a server with {} {reason}", quote(name), server.file_name());
        let advice = "Set `sentinel auth-pass`, and `sentinel auth-user` for an ACL user, to a login that may run \
                      Sentinel's commands; on a running Sentinel, use SENTINEL SET";
        joined.report_in(sentinel, Warning, &key, message, advice);
    }
    let renamed = renamed(server, &SENTINEL_COMMANDS);
    for command in SENTINEL_COMMANDS {
        let mapping = sentinel.sentinel_directives.iter().flatten().find_map(|line| match &line.arguments[..] {
            [verb, primary, old, new] if verb.eq_ignore_ascii_case("rename-command") && primary == name => {
                old.eq_ignore_ascii_case(command).then_some((new.as_str(), line))
            }
            _ => None,
        });
        let actual = renamed.iter().find(|(old, ..)| *old == command).map(|(_, new, line)| (*new, *line));
        let [sent, known] = [mapping, actual].map(|one| one.map_or(command, |(new, _)| new));
        let Some((_, line)) = actual.or(mapping).filter(|_| known.is_empty() || !sent.eq_ignore_ascii_case(known))
        else {
            continue;
        };
        // The new name is a secret.
        let command = command.to_uppercase();
        let state = if known.is_empty() { "disables" } else { "knows by another name than Sentinel" };
        let message =
            format!("Sentinel needs {command} to fail over {}, which {} {state}", quote(name), server.file_name());
        let advice = format!(
            "Give the command the same name in `rename-command` and in `sentinel rename-command PRIMARY {command} \
             NAME`, or restrict it by ACL instead"
        );
        joined.report_at(Warning, "rename-command", &line.at, message, advice);
    }
}
