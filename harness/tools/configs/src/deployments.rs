//! Separates the unrelated servers of one input, and compares each deployment with its number of replicas.

use std::collections::BTreeSet;

use crate::Guarantee::{self, Durability, Failover};
use crate::Impact::{Undetermined, Violates, Warning};
use crate::accounting::Part;
use crate::launch::Workload;
use crate::{Analysis, Product, availability, mongodb, mysql, postgresql};

/// The settings that name other servers.
const PEER_SETTINGS: [&str; 6] =
    ["replicaof", "sentinel monitor", "primary_conninfo", "initial-cluster", "$initial-cluster", "server."];

const USAGE: &str = "give one file per node of one product, or a redis.conf and a sentinel.conf";

/// The configurations are not those of one deployment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JoinError {
    #[error("no configuration was given")]
    Empty,
    #[error("more than {0} configurations were given")]
    TooMany(usize),
    /// Two files, each with its product.
    #[error("{} is for {}, but {} is for {}; {USAGE}", .0.0, .0.1.name(), .1.0, .1.1.name())]
    Products((String, Product), (String, Product)),
    #[error("{0} is given twice; {USAGE}")]
    Duplicate(String),
    /// The selected server is not among these.
    #[error("--server: expected one of {}", .0.join(", "))]
    UnknownServer(Vec<String>),
}

impl Analysis {
    /// Joins the related servers of one input, and checks unrelated ones apart. Each deployment must provide the
    /// `selected` guarantees, or else its own default ones. With `only`, the result is the deployment of that server.
    pub fn separate(
        analyses: Vec<Analysis>,
        selected: &[Guarantee],
        only: Option<&str>,
    ) -> Result<Analysis, JoinError> {
        let names: BTreeSet<_> = analyses.iter().map(Analysis::name).collect();
        let mut groups = group(analyses);
        groups.retain(|group| only.is_none_or(|name| group.iter().any(|one| one.name() == name)));
        let mut all = groups.into_iter().map(Analysis::join).collect::<Result<Vec<_>, _>>()?;
        if all.len() <= 1 {
            return all.pop().ok_or_else(|| JoinError::UnknownServer(Vec::from_iter(names)));
        }
        if !selected.is_empty() {
            all.iter_mut().for_each(|one| one.default_guarantees = selected.into());
        }
        let mut combined = Analysis::new(all[0].product);
        let required: BTreeSet<_> = all.iter().flat_map(|one| one.default_guarantees.clone()).collect();
        for (index, one) in all.iter().enumerate() {
            let is_waived = |guarantee| required.contains(&guarantee) && !one.default_guarantees.contains(&guarantee);
            let mut one = one.clone();
            one.findings
                .retain(|finding| !matches!(finding.impact, Violates(about) | Undetermined(about) if is_waived(about)));
            let at = one.launch.workload.as_ref().map(|workload| workload.at.clone());
            one.findings
                .iter_mut()
                .filter(|finding| finding.location.is_none())
                .for_each(|finding| finding.location.clone_from(&at));
            combined.absorb(&one);
            combined.assumption = combined.assumption.or(one.assumption);
            combined
                .settings
                .extend(one.settings.into_iter().map(|(key, setting)| (format!("{index} {key}"), setting)));
        }
        let files = all.iter().flat_map(|one| one.files.clone()).collect();
        (combined.default_guarantees, combined.deployments) = (required.into_iter().collect(), all);
        Ok(combined.finish(files))
    }

    /// Whether the servers of several files need not be one deployment: the files are one project, or the products differ.
    pub fn may_be_unrelated(analyses: &[Analysis]) -> bool {
        let is_other = |one: &Analysis| one.product.family() != analyses[0].product.family();
        analyses.iter().any(|one| one.launch.is_merged || (one.launch.workload.is_some() && is_other(one)))
    }

    /// The name of the server's workload, service or unit, or else of its file.
    pub fn name(&self) -> String {
        self.launch.workload.as_ref().map_or_else(|| self.file_name(), |workload| workload.name.clone())
    }
}

/// The names and addresses of a server's peers, and the name of its cluster.
fn peers(server: &Analysis) -> BTreeSet<String> {
    let names_peers = |key: &str| !key.contains("cluster-") && PEER_SETTINGS.iter().any(|start| key.starts_with(start));
    let values = server.settings.iter().filter(|(key, _)| names_peers(key)).map(|(_, setting)| &setting.value);
    let hosts = values.flat_map(|value| value.split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c)));
    hosts.flat_map(|host| host.split('.').take(2).chain([host])).map(String::from).collect()
}

fn group(analyses: Vec<Analysis>) -> Vec<Vec<Analysis>> {
    let peers: Vec<_> = analyses.iter().map(peers).collect();
    let refers = |from: usize, to: usize| {
        let a = &analyses[from];
        let b = &analyses[to];
        let share_cluster = (a.members.len() > 1 && a.members == b.members)
            || (a.product == Product::Patroni && a.value("scope") == b.value("scope"))
            || mongodb::rules::set_name(a).is_some_and(|name| mongodb::rules::set_name(b) == Some(name))
            // SQL makes one server the replica of another, and only their distinct IDs show that.
            || a.value("server_id").zip(b.value("server_id")).is_some_and(|(own, other)| own != other);
        // A file without a workload can belong to any server.
        let is_named = a.launch.workload.as_ref().zip(b.launch.workload.as_ref()).is_none_or(|(own, other)| {
            own.at == other.at || other.aliases.iter().any(|alias| peers[from].contains(alias))
        });
        a.product.family() == b.product.family() && (share_cluster || is_named)
    };
    let mut labels: Vec<usize> = (0..analyses.len()).collect();
    for (from, to) in (0..analyses.len()).flat_map(|from| (0..from).map(move |to| (from, to))) {
        let old = labels[from];
        let new = labels[to];
        if old != new && (refers(from, to) || refers(to, from)) {
            labels.iter_mut().filter(|label| **label == old).for_each(|label| *label = new);
        }
    }
    let mut groups = vec![Vec::new(); analyses.len()];
    analyses.into_iter().zip(labels).for_each(|(one, label)| groups[label].push(one));
    groups.retain(|group| !group.is_empty());
    groups
}

/// Compares the servers that the input runs with those that their settings count on.
pub(crate) fn check_replicas(joined: &mut Analysis, workloads: &[Option<Workload>]) {
    let Some(workloads) = workloads.iter().map(Option::as_ref).collect::<Option<Vec<_>>>() else { return };
    let (Some(first), Some(total)) =
        (workloads.first(), workloads.iter().map(|one| one.replicas).sum::<Option<usize>>())
    else {
        return;
    };
    if let ([only], Product::Etcd | Product::ZooKeeper | Product::MySql | Product::MariaDb) =
        (&workloads[..], joined.product)
        && let Some(rollout) = only.rollout.as_ref().filter(|_| total == joined.members.len())
    {
        availability::quorum::check(joined, rollout);
    }
    let needed = match joined.product {
        Product::PostgreSql => postgresql::rules::copies(joined),
        Product::Patroni => 2,
        Product::Etcd | Product::ZooKeeper => joined.members.len().max(1),
        Product::MySql | Product::MariaDb => mysql::replication::servers(joined),
        Product::MongoDb if mongodb::rules::set_name(joined).is_some() => total.min(2),
        Product::Redis | Product::Sentinel | Product::MongoDb => 1,
    };
    let is_alone = total == 1 && needed == 1 && joined.value("primary_conninfo").is_none();
    if total < needed {
        let message = format!("The settings count on {needed} servers, but the input runs {total}");
        joined.report_part(&Part::new("replicas", &first.at, message), &[Failover]);
    } else if is_alone
        && [Product::PostgreSql, Product::MySql, Product::MariaDb, Product::MongoDb].contains(&joined.product)
    {
        joined.default_guarantees = vec![Durability];
        if !joined.has(Violates(Failover)) {
            let message = "The input runs one server, which holds the only copy of the data";
            joined.report_at(Violates(Failover), "replicas", &first.at, message, "Run three members");
        }
    } else if needed > 1
        && first.host.is_some()
        && workloads.iter().all(|one| one.host == first.host && one.at.file == first.at.file)
    {
        let message = format!("All {total} servers run on one host and fail together");
        joined.report_at(Violates(Failover), "replicas", &first.at, message, "Run each server on its own host");
    } else if needed > 1 && joined.product == Product::PostgreSql && workloads.len() == 1 {
        let message = "Nothing in the input makes one replica the standby of another";
        joined.report_part(&Part::new("replicas", &first.at, message), &[Failover]);
    } else if needed > 1 {
        joined.assumption = Some(format!("the {total} replicas are scheduled on separate hosts"));
    } else if total > 1 && !joined.default_guarantees.contains(&Failover) && crate::unread(joined).is_none() {
        let message = format!("The {total} replicas are independent servers, each with its own data");
        joined.report_at(Warning, "replicas", &first.at, message, "Configure replication, or run one replica");
    }
}
