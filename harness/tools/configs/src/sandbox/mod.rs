//! Translates a configuration into an `exec` target that runs the product with the same settings.
//!
//! The sandbox isolates the network but not the file system, so the product never sees the original files. New ones are
//! generated from the parsed settings. Booleans, numbers and enums are copied. Free text is copied only for settings
//! that are known to name no file, host or command, so a setting of a future release is left out by default. Secrets
//! and certificates get substitutes. Every difference is recorded as an [`Override`], with the guarantees that it could
//! change.

pub(crate) mod credentials;
pub(crate) mod etcd;
mod mongodb;
mod mysql;
mod overrides;
mod patroni;
mod postgresql;
mod programs;
pub(crate) mod redis;
#[cfg(test)]
mod tests;
mod zookeeper;

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};

pub use self::overrides::{Override, Reason};
pub use self::programs::Programs;
use crate::{Analysis, Product};

/// The limit on the servers of a deployment.
const MAX_NODES: usize = 9;
/// The number of servers if neither the file nor the user states it.
const DEFAULT_NODES: usize = 3;
/// The limit on the time that a test waits for a failover.
const MAX_FAILOVER_WINDOW: Duration = Duration::from_secs(600);

/// A cluster with the settings of a configuration.
#[derive(Debug)]
pub struct Deployment {
    /// The nodes and the clients' behavior, in a sentence or two.
    pub description: String,
    /// The server program.
    pub program: String,
    /// The `target` of a scenario. Its client reads and writes registers.
    pub target: Value,
    /// How the cluster replaces its leader.
    pub failover: Failover,
    /// Nodes whose loss the cluster should tolerate. Empty if killing the leader already tests that.
    pub minority: Vec<String>,
    /// The time that the cluster gets to serve again after it loses nodes, derived from its timeouts.
    pub failover_window: Duration,
    /// The setting that decides whether writes continue with nodes down, and how to change it.
    pub availability_advice: (String, &'static str),
    /// The differences from the original files.
    pub overrides: Vec<Override>,
    shared_hosts: Vec<Vec<String>>,
    assumption: Option<String>,
}

impl Deployment {
    /// The sets of several nodes that share a machine in the user's deployment, and so fail together.
    pub fn shared_hosts(&self) -> &[Vec<String>] {
        &self.shared_hosts
    }

    /// The part of the topology that the sandbox assumes because the files omit it, and the option that sets it.
    pub fn assumption(&self) -> Option<&str> {
        self.assumption.as_deref()
    }

    /// The overrides that could change whether the guarantee with this identifier holds, such as `availability`.
    pub fn overrides_affecting(&self, guarantee: &str) -> Vec<&Override> {
        self.overrides.iter().filter(|one| one.affects.includes(guarantee)).collect()
    }
}

/// How a cluster replaces its leader.
#[derive(Debug)]
pub enum Failover {
    /// The cluster elects a leader by itself.
    Automatic {
        /// The time that a deposed leader needs to rejoin as a follower.
        rejoin: Duration,
    },
    /// An operator promotes a standby of `n1`.
    Manual {
        /// The target with its standbys.
        target: Value,
        /// The command that promotes a standby. It runs on `n2`.
        promote: Vec<String>,
    },
    /// There is no failover, for this reason.
    Unsupported(&'static str),
}

/// The reason that a configuration cannot be run.
#[derive(Debug, thiserror::Error)]
pub enum DeployError {
    /// The configuration or the number of nodes is not supported.
    #[error("{0}")]
    Unsupported(String),
    /// A program is missing.
    #[error("{program} is not installed; {remedy}")]
    NotInstalled {
        program: &'static str,
        /// How to install it.
        remedy: &'static str,
    },
}

/// Builds the deployment of a configuration that the product accepts. `nodes` is the number of servers, for a
/// configuration that does not state it.
pub fn deploy(analysis: &Analysis, nodes: Option<usize>, programs: &Programs) -> Result<Deployment, DeployError> {
    let build = match analysis.product {
        Product::PostgreSql => postgresql::deploy,
        Product::Patroni => patroni::deploy,
        Product::Redis | Product::Sentinel => redis::deploy,
        Product::Etcd => etcd::deploy,
        Product::ZooKeeper => zookeeper::deploy,
        Product::MySql | Product::MariaDb => mysql::deploy,
        Product::MongoDb => mongodb::deploy,
    };
    let deployment = build(analysis, nodes, programs)?;
    if deployment.failover_window > MAX_FAILOVER_WINDOW {
        let window = deployment.failover_window.as_secs();
        let limit = MAX_FAILOVER_WINDOW.as_secs();
        let message = format!("a failover can take {window} s with these timeouts; --run waits for at most {limit} s");
        return Err(unsupported(analysis, &deployment.availability_advice.0, &message));
    }
    Ok(deployment)
}

/// Refuses a configuration at the line that sets `key`.
fn unsupported(analysis: &Analysis, key: &str, message: &str) -> DeployError {
    let location = analysis.settings.get(key).map(|setting| format!("{}: ", setting.location));
    DeployError::Unsupported(location.unwrap_or_default() + message)
}

/// The number of servers, from the configuration or else from the user.
fn node_count(stated: Option<usize>, requested: Option<usize>) -> Result<usize, DeployError> {
    let refuse = |message| Err(DeployError::Unsupported(message));
    match (stated, requested) {
        (Some(_), Some(_)) => refuse("--nodes cannot be used: the configuration determines the cluster's size".into()),
        (Some(count), _) if count > MAX_NODES => {
            refuse(format!("the configuration needs {count} servers; --run starts at most {MAX_NODES}"))
        }
        (_, Some(count)) if !(2..=MAX_NODES).contains(&count) => {
            refuse(format!("--nodes {count}: expected 2 to {MAX_NODES}"))
        }
        _ => Ok(stated.or(requested).unwrap_or(DEFAULT_NODES)),
    }
}

fn node_names(count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("n{number}")).collect()
}

/// The analysis of each given file.
fn node_files(analysis: &Analysis) -> Vec<&Analysis> {
    if analysis.nodes.is_empty() { vec![analysis] } else { analysis.nodes.iter().collect() }
}

/// The sets of several nodes with the same host.
fn shared_hosts(hosts: impl IntoIterator<Item = (String, Option<String>)>) -> Vec<Vec<String>> {
    let mut sets = BTreeMap::<String, Vec<String>>::new();
    for (node, host) in hosts {
        if let Some(host) = host {
            sets.entry(host).or_default().push(node);
        }
    }
    sets.into_values().filter(|nodes| nodes.len() > 1).collect()
}

/// The assumption about the nodes that have no file of their own, if there are any.
fn copies(files: usize, nodes: usize) -> Option<&'static str> {
    match files {
        _ if files >= nodes => None,
        0 => Some("default settings on the servers"),
        1 => Some("the same settings on every node"),
        _ => Some("a copy of another node's settings on each node without a file"),
    }
}

/// States the assumed `size` of a cluster and the assumed `settings` of its nodes, and how to set them.
fn assumption(size: Option<String>, settings: Option<&str>) -> Option<String> {
    match (size, settings) {
        (Some(size), Some(settings)) => {
            Some(format!("there are {size}, with {settings} (pass --nodes, or one file per node)"))
        }
        (Some(size), None) => Some(format!("there are {size} (pass --nodes, or one file per node)")),
        (None, settings) => {
            settings.map(|settings| format!("the cluster runs with {settings} (pass one file per node)"))
        }
    }
}

/// The largest minority of `voters`, or nothing if that is at most one node.
fn minority(voters: &[String]) -> Vec<String> {
    let size = voters.len().saturating_sub(1) / 2;
    if size > 1 { voters[..size].to_vec() } else { Vec::new() }
}

/// The failover of a consensus group, whose deposed leaders serve nothing until they have rejoined.
fn election(voters: usize) -> Failover {
    match voters {
        0 | 1 => Failover::Unsupported("the cluster has one member"),
        _ => Failover::Automatic { rejoin: Duration::from_secs(1) },
    }
}

fn value<'a>(analysis: &'a Analysis, key: &str) -> Option<&'a str> {
    analysis.settings.get(key).map(|setting| setting.value.as_str()).filter(|value| !value.is_empty())
}

/// A numeric setting, capped so that the product of two cannot overflow.
fn number(analysis: &Analysis, key: &str, default: u64) -> u64 {
    value(analysis, key).and_then(|value| value.parse().ok()).unwrap_or(default).min(1 << 31)
}

/// Whether `word` is in a space-separated list.
fn is_listed(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// Whether `text` has only letters, digits and characters of `punctuation`, and so needs no escaping.
pub(crate) fn is_plain(text: &str, punctuation: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

/// The boolean or integer that `text` spells.
fn scalar(text: &str) -> Option<Value> {
    match text.to_ascii_lowercase().as_str() {
        "on" | "true" | "yes" => Some(true.into()),
        "off" | "false" | "no" => Some(false.into()),
        other => other.parse::<i64>().ok().map(Value::from),
    }
}

/// The `final_checks` of a target whose members have all rejoined once `command` prints a line with `pattern` on each.
/// Products whose members all accept writes need none, because the probes write through each member.
fn rejoin_check(programs: &Programs, pattern: &str, command: &[&str]) -> Value {
    // Starting a client is expensive in a simulation, so a failed attempt pauses.
    let script = r#""$@" | grep -E "$0" || { sleep 2; exit 1; }"#;
    let run = programs.command(&[&["sh", "-c", script, pattern], command].concat());
    json!({"rejoined": {"run": run, "expect": "success", "within": "1m"}})
}
