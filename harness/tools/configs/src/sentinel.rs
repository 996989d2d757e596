//! Redis Sentinel: the `sentinel` directives and their rules. Each monitored primary has its own settings.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::Guarantee::{self, Durability, Failover};
use crate::Impact::{Rejected, Undetermined, Violates, Warning};
use crate::analysis::Directive;
use crate::catalog::Kind;
use crate::redis::syntax;
use crate::redis::{self, rules::NO_REMEDY};
use crate::shared_rules::reject_value;
use crate::source::{Loader, Source, quote};
use crate::topology::{self, LOCAL, Needs};
use crate::{Analysis, Error, Location, Member, unrecognized};

/// The limit on the primaries whose topology is checked.
const MAX_PRIMARIES: usize = 100;

/// Groups of subcommands, whether their first argument names a primary, and the valid numbers of arguments.
const SIGNATURES: [(&str, bool, &[usize]); 5] = [
    ("monitor", true, &[4]),
    (
        "down-after-milliseconds failover-timeout parallel-syncs config-epoch leader-epoch notification-script \
         client-reconfig-script auth-pass auth-user master-reboot-down-after-period primary-reboot-down-after-period",
        true,
        &[2],
    ),
    ("known-replica known-slave rename-command", true, &[3]),
    ("known-sentinel", true, &[3, 4]),
    (
        "myid current-epoch announce-ip announce-port sentinel-user sentinel-pass deny-scripts-reconfig \
         resolve-hostnames announce-hostnames",
        false,
        &[1],
    ),
];

pub(crate) fn analyze(file: &Source, loader: &mut Loader, analysis: &mut Analysis) -> Result<(), Error> {
    let directives = syntax::read(file, loader, analysis)?;
    analysis.sentinel_directives = Some(directives.clone());
    let (mut own, server): (Vec<_>, Vec<_>) =
        directives.into_iter().partition(|directive| directive.name == "sentinel");
    redis::apply_all(&server, analysis);
    // Sentinel processes `monitor` lines before the lines that refer to them, wherever they are in the file.
    own.sort_by_key(|directive| !directive.arguments.first().is_some_and(|word| word.eq_ignore_ascii_case("monitor")));
    let mut primaries = BTreeSet::new();
    for Directive { arguments, at, .. } in &own {
        if let Some((subcommand, arguments)) = arguments.split_first() {
            apply(&subcommand.to_ascii_lowercase(), arguments, at, &mut primaries, analysis);
        }
    }
    analysis.default_guarantees = vec![Failover];
    let message = "Sentinel stores no data, so durability depends on the monitored servers";
    let monitor = primaries.first().map_or("sentinel monitor".into(), |primary| format!("sentinel monitor {primary}"));
    analysis.report(Undetermined(Durability), &monitor, message, "Validate their redis.conf");
    if primaries.is_empty() {
        analysis.report(
            Undetermined(Failover),
            "sentinel monitor",
            "No primary is monitored",
            "Add `sentinel monitor`",
        );
    }
    analysis.own_host = redis::own_host(analysis, "sentinel announce-ip");
    for primary in &primaries {
        check_primary(primary, analysis);
    }
    for (index, primary) in primaries.iter().take(MAX_PRIMARIES).enumerate() {
        let members = sentinels(primary, &own, analysis);
        check_quorum(primary, &members, analysis);
        check_replicas(primary, &own, analysis);
        if index == 0 {
            analysis.members = members;
        }
    }
    Ok(())
}

/// The distinct peers of `primary` that lines with one of these subcommands list.
fn known(subcommands: &[&str], primary: &str, directives: &[Directive]) -> Vec<Member> {
    let addresses = directives.iter().filter_map(|directive| match &directive.arguments[..] {
        [verb, name, host, port, ..] if name == primary && subcommands.contains(&&*verb.to_ascii_lowercase()) => {
            Some((host, port))
        }
        _ => None,
    });
    let member = |(host, port): (&String, &String)| Member {
        name: format!("{host}:{port}"),
        host: Some(topology::host(host)),
        votes: true,
    };
    addresses.collect::<BTreeSet<_>>().into_iter().map(member).collect()
}

/// This Sentinel and the ones that it knows. Empty if it knows none, as before its first start.
fn sentinels(primary: &str, directives: &[Directive], analysis: &mut Analysis) -> Vec<Member> {
    let mut members = known(&["known-sentinel"], primary, directives);
    if analysis.get(&format!("sentinel known-sentinel {primary}")).is_some() {
        // A peer at a loopback address shares this Sentinel's host.
        let local = members.iter().any(|member| member.host.as_deref() == Some(LOCAL)).then(|| LOCAL.into());
        let host = local.or_else(|| analysis.own_host.clone());
        members.insert(0, Member { name: "this Sentinel".into(), host, votes: true });
    }
    members
}

/// Checks the quorum of every primary against the Sentinels of several files.
pub(crate) fn check_quorums(analysis: &mut Analysis, members: &[Member]) {
    let names = analysis.settings.keys().filter_map(|key| key.strip_prefix("sentinel monitor ")).map(String::from);
    for primary in names.take(MAX_PRIMARIES).collect::<Vec<_>>() {
        check_quorum(&primary, members, analysis);
    }
}

/// A failover needs the quorum to declare the primary down, and a majority to elect the Sentinel that performs it.
fn check_quorum(primary: &str, members: &[Member], analysis: &mut Analysis) {
    let monitor = format!("sentinel monitor {primary}");
    let quorum = analysis.value(&monitor).and_then(|definition| definition.rsplit(' ').next()?.parse::<usize>().ok());
    let Some(quorum) = quorum.filter(|_| !members.is_empty()) else { return };
    let count = members.len();
    let majority = members.len() / 2 + 1;
    let needed = quorum.max(majority);
    // A quorum of all Sentinels has its own finding, whose remedy is a majority.
    let reachable = if needed < count { needed } else { majority };
    topology::host_loss(analysis, &monitor, members, Needs { copies: None, quorum: reachable });
    if needed < count {
        return;
    }
    let message = format!(
        "A failover of {} needs {needed} Sentinels, and there are {count}: none happens after the loss of a \
         Sentinel's host",
        quote(primary)
    );
    let advice = match count {
        ..3 => "No setting prevents this; run at least three Sentinels on separate hosts".into(),
        _ => format!("Set the quorum to {majority} on every Sentinel, with SENTINEL SET"),
    };
    analysis.report(Violates(Guarantee::Availability), &monitor, message, advice);
}

/// Checks that a replica survives the loss of the primary's host.
fn check_replicas(primary: &str, directives: &[Directive], analysis: &mut Analysis) {
    let monitor = format!("sentinel monitor {primary}");
    let mut servers = known(&["known-replica", "known-slave"], primary, directives);
    let host = analysis.value(&monitor).and_then(|definition| definition.split(' ').next()).map(topology::host);
    servers.push(Member { name: primary.into(), host, votes: true });
    let keys = ["known-replica", "known-slave"].map(|verb| format!("sentinel {verb} {primary}"));
    if let Some(key) = keys.iter().find(|key| analysis.get(key).is_some()) {
        topology::host_loss(analysis, key, &servers, Needs { copies: None, quorum: 1 });
    }
}

fn apply(
    subcommand: &str,
    arguments: &[String],
    at: &Location,
    primaries: &mut BTreeSet<String>,
    analysis: &mut Analysis,
) {
    let name = format!("sentinel {subcommand}");
    let signature = SIGNATURES.into_iter().find(|(group, ..)| group.split(' ').any(|known| known == subcommand));
    let Some((_, per_primary, counts)) = signature else {
        let known: Vec<_> = SIGNATURES.into_iter().flat_map(|(group, ..)| group.split(' ')).collect();
        return unrecognized::subcommand(analysis, &known, subcommand, arguments.len(), at);
    };
    if !counts.contains(&arguments.len()) {
        return redis::reject_argument_count(analysis, &name, arguments, at);
    }
    let (key, values) = match per_primary {
        true => (format!("{name} {}", arguments[0]), &arguments[1..]),
        false => (name.clone(), arguments),
    };
    if subcommand == "monitor" && !primaries.insert(arguments[0].clone()) {
        let message = format!("{} is monitored twice", quote(&arguments[0]));
        return analysis.report_at(Rejected, &name, at, message, "Give each primary its own name");
    }
    if per_primary && !primaries.contains(&arguments[0]) {
        let message = format!("No `sentinel monitor` line defines {}", quote(&arguments[0]));
        return analysis.report_at(Rejected, &name, at, message, "Use the name of a monitored primary");
    }
    let value = values.join(" ");
    let normalized = match subcommand {
        "monitor" => match (atoi(&values[1]), atoi(&values[2])) {
            (port @ 0..=65_535, quorum @ 1..) => Ok(format!("{} {port} {quorum}", values[0])),
            _ => Err("a host, a port and a quorum of at least 1".into()),
        },
        "down-after-milliseconds" | "failover-timeout" => match atoi(&value) {
            milliseconds @ 1.. => Ok(milliseconds.to_string()),
            _ => Err("a positive number of milliseconds".into()),
        },
        "deny-scripts-reconfig" | "resolve-hostnames" | "announce-hostnames" => redis::normalize(Kind::Bool, &value),
        _ => Ok(value.clone()),
    };
    match normalized {
        Ok(value) => analysis.set(&key, &key, value, at),
        Err(expected) => reject_value(analysis, &name, &value, at, &expected),
    }
}

/// Sentinel reads numbers with C's `atoi`, which ignores trailing text: `30s` means 30 milliseconds.
fn atoi(text: &str) -> i64 {
    let sign = usize::from(text.starts_with(['+', '-']));
    let digits = text[sign..].bytes().take_while(u8::is_ascii_digit).count();
    i64::from(text[..sign + digits].parse::<i64>().unwrap_or(0) as i32)
}

fn check_primary(primary: &str, analysis: &mut Analysis) {
    let monitor = format!("sentinel monitor {primary}");
    let Some(definition) = analysis.get(&monitor) else { return };
    let (host, _) = definition.split_once(' ').unwrap_or_default();
    let name = quote(primary);
    if host.parse::<IpAddr>().is_err() && !analysis.flag("sentinel resolve-hostnames", false) {
        let message =
            format!("{} is not an IP address, and host names are off by default since Redis 6.2", quote(host));
        analysis.report(Rejected, &monitor, message, "Add `sentinel resolve-hostnames yes`");
    }
    let message = format!("A failover of {name} promotes an asynchronous replica, which can lack acknowledged writes");
    analysis.report(Violates(Failover), &monitor, message, NO_REMEDY);
    if definition.ends_with(" 1") {
        let message = format!("The quorum of {name} is 1: one Sentinel with a faulty link can start a failover");
        analysis.report(Warning, &monitor, message, "Run at least three Sentinels with a quorum of 2");
    }
    let down_after = format!("sentinel down-after-milliseconds {primary}");
    let milliseconds = analysis.get_or(&down_after, 30_000_i64);
    if milliseconds < 1_000 {
        let message = format!("{name} counts as down after {milliseconds} ms, so a short pause causes a failover");
        analysis.report(Warning, &down_after, message, "Allow at least 1000 ms");
    }
}
