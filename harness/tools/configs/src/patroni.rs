//! Patroni: a node's local configuration, or the dynamic configuration that `patronictl show-config` prints.
//!
//! The replication mode is part of the dynamic configuration. A local file supplies its initial value under
//! `bootstrap.dcs`. PostgreSQL parameters come from both, and the local ones take precedence.

use crate::Guarantee::{self, Durability, Failover};
use crate::Impact::{Rejected, Risk, Undetermined, Violates, Warning};
use crate::accounting::Part;
use crate::analysis::on_off;
use crate::catalog::{Kind, closest};
use crate::outages::THREAT;
use crate::postgresql::{self, PARAMETERS};
use crate::shared_rules::{persistent_directory, unreachable, warn_ignored};
use crate::source::{Loader, Source, quote};
use crate::table::matches;
use crate::topology::{LOCAL, assume_separate_standbys, host_of_address, listening_host};
use crate::yaml::{self, Entry, Node};
use crate::{Analysis, Error, Location};

/// Top-level keys that occur only in a local configuration.
pub(crate) const LOCAL_KEYS: [&str; 18] = [
    "scope",
    "name",
    "namespace",
    "bootstrap",
    "restapi",
    "ctl",
    "log",
    "tags",
    "citus",
    "etcd",
    "etcd3",
    "consul",
    "zookeeper",
    "exhibitor",
    "kubernetes",
    "raft",
    "watchdog",
    "thread_pool_size",
];

/// Top-level keys of the dynamic configuration, apart from `postgresql`.
pub(crate) const DYNAMIC_KEYS: [&str; 19] = [
    "ttl",
    "loop_wait",
    "retry_timeout",
    "synchronous_mode",
    "synchronous_mode_strict",
    "synchronous_node_count",
    "maximum_lag_on_failover",
    "maximum_lag_on_syncnode",
    "max_timelines_history",
    "primary_start_timeout",
    "master_start_timeout",
    "primary_stop_timeout",
    "master_stop_timeout",
    "failsafe_mode",
    "check_timeline",
    "standby_cluster",
    "slots",
    "ignore_slots",
    "pause",
];

/// The dynamic keys and parameters that Patroni converts to integers.
pub(crate) const INTEGER_KEYS: &str = "ttl loop_wait retry_timeout maximum_lag_on_* check_timeline *_start_timeout \
    *_stop_timeout synchronous_node_count max_connections max_wal_senders wal_keep_segments max_prepared_transactions \
    max_locks_per_transaction max_replication_slots max_worker_processes";

/// Keys that describe the topology, by the section that holds them.
const TOPOLOGY_KEYS: [(&str, &[&str]); 5] = [
    ("", &LOCAL_KEYS),
    ("bootstrap.dcs.", &DYNAMIC_KEYS),
    ("postgresql.", &["connect_address", "data_dir", "parameters", "authentication"]),
    ("restapi.", &["connect_address"]),
    ("tags.", &["nofailover", "nosync", "nostream", "replicatefrom", "failover_priority", "sync_priority"]),
];

/// The end of the advice for a change of the replication mode.
const LIVE_CHANGE: &str = "with `patronictl edit-config`, once a standby is streaming: commits block without one, and a \
                           running cluster ignores bootstrap.dcs";

/// The prefix of the effective PostgreSQL parameters among the settings.
pub(crate) const PARAMETER: &str = "postgresql.parameters.";

pub(crate) fn analyze(file: &Source, _: &mut Loader, analysis: &mut Analysis) -> Result<(), Error> {
    analysis.mark_replicated();
    let Some(document) = yaml::load(file, analysis)? else { return Ok(()) };
    if let Some(line) = document.next_document {
        analysis.report_at(Rejected, "", &file.at(line), "The file has a second YAML document", "Merge the documents");
    }
    let root = &document.root;
    let local = root.entries().iter().any(|entry| LOCAL_KEYS.contains(&&*entry.key));
    analysis.is_dynamic = !local;
    let mut reader = Reader { file, analysis };
    let dynamic = if local { section(root, &["bootstrap", "dcs"]) } else { Some(root) };
    let prefix = if local { "bootstrap.dcs." } else { "" };
    reader.flatten("", root);
    reader.parameters(prefix, dynamic);
    dynamic.inspect(|dynamic| reader.integers(prefix, dynamic));
    if local {
        reader.parameters("", Some(root));
        reader.misplaced(root);
    }

    apply_variables(analysis);
    listener(analysis);
    let address =
        ["postgresql.connect_address", "restapi.connect_address"].into_iter().find_map(|key| analysis.get(key));
    analysis.own_host = address.filter(|text| !text.contains(['$', '{', '%'])).map(|text| host_of_address(&text));
    assume_separate_standbys(analysis);
    postgresql::rules::single_server(analysis, PARAMETER);
    persistent_directory(analysis, "postgresql.data_dir");
    custom_conf(analysis, prefix);
    let citus = root.get("citus").is_some();
    if dynamic.is_none() && !citus {
        let message = "The file has no bootstrap.dcs, so the replication mode is only stored in the DCS";
        let advice = "Validate the output of `patronictl show-config`";
        analysis.report(Undetermined(Failover), "bootstrap.dcs", message, advice);
    } else {
        let standby = dynamic.and_then(|dynamic| section(dynamic, &["standby_cluster"]));
        let source = |key| standby.and_then(|standby| standby.get(key)).is_some_and(|node| !node.is_null());
        replication(analysis, prefix, citus, ["host", "port", "restore_command"].into_iter().any(source));
        timeouts(analysis, prefix);
        rejoining(analysis, prefix);
    }
    if analysis.get("watchdog.mode").is_some_and(|mode| boolean(&mode) == Some(false)) {
        let message = "The watchdog is off: if Patroni hangs, its primary keeps accepting writes after a failover";
        analysis.report(
            Warning,
            "watchdog.mode",
            message,
            "Give Patroni a watchdog device, then set watchdog.mode to required: a node without one cannot lead",
        );
    }
    Ok(())
}

/// Patroni's variables override its file.
fn apply_variables(analysis: &mut Analysis) {
    for key in [
        "scope",
        "name",
        "postgresql.data_dir",
        "postgresql.listen",
        "postgresql.connect_address",
        "restapi.listen",
        "restapi.connect_address",
    ] {
        let name = format!("PATRONI_{}", key.to_ascii_uppercase().replace('.', "_"));
        if let Some((at, value)) = analysis.launch.variables.get(&name).filter(|(_, value)| !value.is_empty()).cloned()
        {
            analysis.set(key, &name, value, &at);
            analysis.launch.spellings.insert((at, name.to_lowercase()), format!("{name}="));
        }
    }
}

fn listener(analysis: &mut Analysis) {
    let hosts = analysis.value("postgresql.listen").map(|text| text.rsplit_once(':').map_or(text, |(hosts, _)| hosts));
    let is_closed = hosts.and_then(|hosts| listening_host(hosts.split(','))).is_some_and(|host| host == LOCAL);
    if is_closed && analysis.value("postgresql.connect_address").is_some_and(|text| host_of_address(text) != LOCAL) {
        unreachable(analysis, "postgresql.listen", "postgresql.connect_address", &[Failover]);
    }
}

/// The mapping at a path of keys.
fn section<'a>(root: &'a Node, path: &[&str]) -> Option<&'a Node> {
    path.iter().try_fold(root, |node, key| node.get(key)).filter(|node| node.is_map())
}

/// Patroni's booleans, which unlike PostgreSQL's cannot be abbreviated.
fn boolean(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "on" | "true" | "yes" | "1" => Some(true),
        "off" | "false" | "no" | "0" => Some(false),
        _ => None,
    }
}

/// A node's value as text, with YAML's booleans and numbers in canonical form.
fn canonical(node: &Node) -> String {
    node.boolean()
        .map(on_off)
        .or_else(|| yaml::number(node).map(|n| n.to_string()))
        .unwrap_or_else(|| yaml::text(node).into())
}

struct Reader<'a> {
    file: &'a Source,
    analysis: &'a mut Analysis,
}

impl Reader<'_> {
    /// Records every leaf under its dotted path, except for PostgreSQL parameters.
    fn flatten(&mut self, prefix: &str, mapping: &Node) {
        /// Longer paths are recorded as one setting, so that long keys cannot multiply.
        const MAX_PATH_BYTES: usize = 200;
        for Entry { key, location: line, value: node } in mapping.entries() {
            let path = format!("{prefix}{key}");
            let at = self.file.at(*line);
            let section = path.strip_prefix("bootstrap.dcs.").unwrap_or(&path);
            let needs_mapping =
                ["bootstrap", "bootstrap.dcs", "postgresql", "postgresql.parameters"].contains(&section);
            self.misspelled(prefix, key, &at);
            if node.is_null() || (node.is_map() && section == "postgresql.parameters") {
                continue;
            }
            if node.is_map() && path.len() < MAX_PATH_BYTES {
                self.flatten(&format!("{path}."), node);
            } else if needs_mapping {
                let message = format!("{path} is not a mapping");
                self.analysis.report_at(Rejected, &path, &at, message, "Write indented `key: value` lines below it");
            } else if ["bootstrap.initdb", "postgresql.basebackup"].contains(&section) && !node.items().is_empty() {
                // Each item is an option, with or without a value.
                for item in node.items() {
                    self.flatten(&format!("{path}."), item);
                    if let Some(option) = item.as_text().map(|option| format!("{path}.{option}")) {
                        self.analysis.set(&option, &option, "", &self.file.at(item.location));
                    }
                }
            } else if path.ends_with(".pg_hba") && !key.contains('.') {
                let rules: Vec<_> = node.items().iter().map(yaml::text).collect();
                self.analysis.set(&path, &path, rules.join("\n"), &at);
            } else if !key.contains('.') {
                self.analysis.set(&path, &path, canonical(node), &at);
            } else {
                // A dot in a key does not nest, so the key must not be mistaken for a path.
                self.analysis.set(&format!("{prefix}\"{key}\""), &path, canonical(node), &at);
            }
        }
    }

    /// Warns of a key in the section `prefix` that resembles one that describes the topology.
    fn misspelled(&mut self, prefix: &str, key: &str, at: &Location) {
        let section = if self.analysis.is_dynamic && prefix.is_empty() { "bootstrap.dcs." } else { prefix };
        let Some((_, keys)) = TOPOLOGY_KEYS.into_iter().find(|(name, _)| *name == section) else { return };
        let similar = closest(key, keys.iter().copied().chain(["postgresql"]));
        if let Some(known) = similar.filter(|known| *known != key) {
            warn_ignored(self.analysis, &format!("{prefix}{key}"), at, known);
        }
    }

    /// Applies the `postgresql.parameters` of a configuration at `prefix` over those applied earlier.
    fn parameters(&mut self, prefix: &str, configuration: Option<&Node>) {
        let parameters = configuration.and_then(|node| section(node, &["postgresql", "parameters"]));
        for Entry { key, location: line, value: node } in parameters.map_or(&[][..], Node::entries) {
            let name = format!("{prefix}{PARAMETER}{key}");
            let at = self.file.at(*line);
            let value = canonical(node);
            let parameter = key.to_ascii_lowercase();
            let effective = format!("{PARAMETER}{parameter}");
            let normalized = match PARAMETERS.get(&parameter) {
                None if !key.contains('.') => Err("the name of a PostgreSQL parameter".into()),
                Some((_, Kind::Bool)) => boolean(&value).map(on_off).ok_or_else(|| "on or off".into()),
                Some((_, kind @ Kind::Enum(_))) => postgresql::values::normalize(kind, &value),
                _ => Ok(value),
            };
            match normalized {
                Ok(value) => self.analysis.set(&effective, &name, value, &at),
                // Patroni merges the configurations first and then drops invalid entries, which restores the default.
                Err(expected) => {
                    self.analysis.settings.remove(&effective);
                    let message = format!("Patroni drops the invalid parameter {}", quote(key));
                    self.analysis.report_at(Warning, &name, &at, message, format!("Use {expected}"));
                }
            }
        }
    }

    /// Patroni 3 logs an exception for a dynamic value that Python's `int` refuses, and then runs with its defaults.
    fn integers(&mut self, prefix: &str, dynamic: &Node) {
        let parameters = section(dynamic, &["postgresql", "parameters"]).map_or(&[][..], Node::entries);
        let all = dynamic.entries().iter().map(|one| ("", one)).chain(parameters.iter().map(|one| (PARAMETER, one)));
        for (section, Entry { key, location, value }) in all {
            let is_integer = value.boolean().is_some() || canonical(value).trim().parse::<i64>().is_ok();
            if !is_integer && INTEGER_KEYS.split(' ').any(|pattern| matches(pattern, &key.to_ascii_lowercase())) {
                let message =
                    format!("{} is not a whole number, so Patroni may ignore all dynamic settings", quote(key));
                self.analysis.report_part(
                    &Part::new(&format!("{prefix}{section}{key}"), &self.file.at(*location), message),
                    &Guarantee::OF_DATA,
                );
            }
        }
    }

    /// Warns of dynamic settings in the places where they are often written by mistake.
    fn misplaced(&mut self, root: &Node) {
        for path in [&[][..], &["bootstrap"], &["postgresql"], &["bootstrap", "dcs", "postgresql"]] {
            let entries = section(root, path).map_or(&[][..], Node::entries);
            for entry in entries.iter().filter(|entry| DYNAMIC_KEYS.contains(&&*entry.key)) {
                let key = [path, &[&entry.key]].concat().join(".");
                self.analysis.get(&key);
                let message = format!("Patroni ignores {} in this position", entry.key);
                let advice = "Put it directly under bootstrap.dcs, or set it with `patronictl edit-config`";
                self.analysis.report_at(Warning, &key, &self.file.at(entry.location), message, advice);
            }
        }
    }
}

/// `custom_conf` names a file on the server that supplies the parameters which Patroni's configuration leaves unset.
fn custom_conf(analysis: &mut Analysis, prefix: &str) {
    let keys = ["postgresql.custom_conf".into(), format!("{prefix}postgresql.custom_conf")];
    let Some((key, path)) = keys.iter().find_map(|key| Some((key, analysis.get(key)?))) else { return };
    for (guarantee, names) in
        [(Durability, &["fsync", "full_page_writes", "synchronous_commit"][..]), (Failover, &["synchronous_commit"])]
    {
        let unset = names.iter().filter(|name| !analysis.settings.contains_key(&format!("{PARAMETER}{name}")));
        let unset = unset.copied().collect::<Vec<_>>().join(", ");
        if !unset.is_empty() {
            let message = format!("{} can set {unset}", quote(&path));
            analysis.report(Undetermined(guarantee), key, message, "Set these parameters here, or validate that file");
        }
    }
}

pub(crate) fn replication(analysis: &mut Analysis, prefix: &str, citus: bool, standby_cluster: bool) {
    let mode_key = format!("{prefix}synchronous_mode");
    let strict_key = format!("{prefix}synchronous_mode_strict");
    let mode = analysis.text(&mode_key, if citus { "quorum" } else { "off" });
    let strict = boolean(&analysis.text(&strict_key, "off")) == Some(true);
    if standby_cluster {
        let message = "This is a standby cluster, so writes are acknowledged by another cluster's primary";
        analysis.report(Undetermined(Failover), &mode_key, message, "Validate the primary cluster's configuration");
    } else if boolean(&mode) == Some(true) || mode.eq_ignore_ascii_case("quorum") {
        if !strict {
            let message = "While no standby is available, the primary commits alone and holds the only copy";
            analysis.report(
                Violates(Failover),
                &strict_key,
                message,
                format!("Set synchronous_mode_strict to true {LIVE_CHANGE}"),
            );
        }
        postgresql::rules::commit_waits_for_standby(analysis, PARAMETER);
    } else {
        let lag = analysis.text(&format!("{prefix}maximum_lag_on_failover"), "1048576");
        let message = format!(
            "Synchronous mode is off: Patroni can promote a standby that lacks committed transactions \
             (maximum_lag_on_failover is {})",
            quote(&lag)
        );
        analysis.report(
            Violates(Failover),
            &mode_key,
            message,
            format!("Set synchronous_mode and synchronous_mode_strict to true {LIVE_CHANGE}"),
        );
    }
}

/// After a crash, a former primary usually has WAL that the new one lacks.
fn rejoining(analysis: &mut Analysis, prefix: &str) {
    let keys =
        ["use_pg_rewind", "remove_data_directory_on_diverged_timelines"].map(|name| format!("postgresql.{name}"));
    let is_set = |key: &String, wanted| {
        analysis.value(key).or(analysis.value(&format!("{prefix}{key}"))).and_then(boolean) == Some(wanted)
    };
    if !keys.iter().any(|key| is_set(key, true)) {
        let impact = if is_set(&keys[0], false) { THREAT } else { Risk };
        let key =
            if analysis.settings.contains_key(&keys[0]) { keys[0].clone() } else { format!("{prefix}{}", keys[0]) };
        let message = "Without pg_rewind, a former primary that has diverged does not rejoin the cluster";
        analysis.report_availability(impact, &key, None, message, "Set use_pg_rewind to true");
    }
}

fn timeouts(analysis: &mut Analysis, prefix: &str) {
    let [ttl, loop_wait, retry_timeout] =
        [("ttl", 30.0), ("loop_wait", 10.0), ("retry_timeout", 10.0)].map(|(name, default)| {
            analysis.get(&format!("{prefix}{name}")).and_then(|value| value.parse::<f64>().ok()).unwrap_or(default)
        });
    if loop_wait + 2.0 * retry_timeout > ttl {
        let message = format!(
            "The leader lease of {ttl} s is shorter than loop_wait + 2 * retry_timeout ({} s), so it can expire before \
             the primary demotes itself",
            loop_wait + 2.0 * retry_timeout
        );
        let advice = "Raise ttl; recent Patroni releases adjust the timeouts instead";
        analysis.report(Warning, &format!("{prefix}ttl"), message, advice);
    }
}
