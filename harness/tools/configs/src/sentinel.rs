//! Redis Sentinel: the `sentinel` directives and their rules. Each monitored primary has its own settings.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::Guarantee::{Durability, Failover};
use crate::Impact::{Rejected, Undetermined, Violates, Warning};
use crate::analysis::Directive;
use crate::catalog::Kind;
use crate::redis::syntax;
use crate::redis::{self, rules::NO_REMEDY};
use crate::shared_rules::reject_value;
use crate::source::{Loader, Source, quote};
use crate::{Analysis, Error, Location};

/// Whether a subcommand's first argument names a primary, and the valid numbers of arguments.
fn signature(subcommand: &str) -> Option<(bool, &'static [usize])> {
    Some(match subcommand {
        "monitor" => (true, &[4]),
        "down-after-milliseconds" | "failover-timeout" | "parallel-syncs" | "config-epoch" | "leader-epoch" => {
            (true, &[2])
        }
        "notification-script" | "client-reconfig-script" | "auth-pass" | "auth-user" => (true, &[2]),
        "master-reboot-down-after-period" | "primary-reboot-down-after-period" => (true, &[2]),
        "known-replica" | "known-slave" | "rename-command" => (true, &[3]),
        "known-sentinel" => (true, &[3, 4]),
        "myid" | "current-epoch" | "announce-ip" | "announce-port" | "sentinel-user" | "sentinel-pass" => (false, &[1]),
        "deny-scripts-reconfig" | "resolve-hostnames" | "announce-hostnames" => (false, &[1]),
        _ => return None,
    })
}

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
    for primary in &primaries {
        check_primary(primary, analysis);
    }
    Ok(())
}

fn apply(
    subcommand: &str,
    arguments: &[String],
    at: &Location,
    primaries: &mut BTreeSet<String>,
    analysis: &mut Analysis,
) {
    let name = format!("sentinel {subcommand}");
    let Some((per_primary, counts)) = signature(subcommand) else {
        let message = format!("{} is not a Sentinel directive", quote(&name));
        return analysis.report_at(Rejected, &name, at, message, "Correct or remove the line");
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
    text[..sign + digits].parse().unwrap_or(0)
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
