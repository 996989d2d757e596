//! Assigns the containers of a project to nodes: `n1`, `n2`, … for the services that clients use, then all others.
//! Without a client, every node is named after its service.

use std::time::Duration;

use duress_clients::placeholders::SERVER_PREFIX;
use duress_clients::settings::{self, SettingResult};
use duress_core::history::Host;
use duress_core::plugin::admin::{Prerequisite, RestartPolicy, Rollout, ServiceNodes, StartCondition};
use duress_core::plugin::{Group, OptionError, Opts, Value};
use duress_deploy_api::container::Release;
use smol_str::SmolStr;

use crate::model::{Condition, Project, Service};
use crate::resolve::{self, invalid};

/// The limit on containers, which is that of a real cluster.
const MAX_NODES: usize = 32;
/// How long a service waits for started dependencies to become ready as well. Compose doesn't wait for that, but many
/// files rely on the time that it takes to start a container.
const START_GRACE: Duration = Duration::from_secs(5);

/// The nodes of a project.
pub(crate) struct ComposeLayout {
    pub(crate) project_name: String,
    pub(crate) project: Project,
    pub(crate) nodes: Vec<Node>,
    pub(crate) groups: Vec<Group>,
    /// The target's options, with `port` defaulted to that of the first node.
    pub(crate) options: Opts,
    /// The release whose [services](Self::service) the nodes have. The nodes themselves are the same in both.
    pub(crate) release: Release,
}

/// One container.
pub(crate) struct Node {
    pub(crate) name: Host,
    /// An index into the project's services.
    pub(crate) service: usize,
    /// Its number among the replicas of its service, starting at 1.
    pub(crate) replica: u16,
    /// Whether clients use it.
    pub(crate) serves: bool,
    /// The port that clients use.
    pub(crate) port: Option<u16>,
    pub(crate) lifetime: Lifetime,
}

/// Whether a service is expected to exit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Lifetime {
    /// It runs until it is stopped.
    Server,
    /// It must exit with status 0 before the workload starts.
    Job,
    /// The file doesn't say: it has no ports and is not restarted after success. It may exit with status 0.
    Unknown,
    /// Only test commands start it, each in a container of its own.
    OnDemand,
}

impl ComposeLayout {
    pub(crate) fn from_options(options: &Opts) -> SettingResult<ComposeLayout> {
        let Some(text) = options.maybe_text("file") else {
            let problem = OptionError::new(&["file"], "a compose target needs `file`: the Compose file");
            return Err(problem.suggest("write it like `file: compose.yaml`"));
        };
        let (project_name, project) = resolve::project(text)?;
        let services = &project.services;
        let previous = project.release(Release::Previous);
        let replicas = |at: usize| services[at].replicas.max(previous[at].replicas);
        let has_client = duress_process::has_client(options);
        let mut jobs = named(options, "jobs", services)?;
        for release in [services, previous] {
            jobs.extend((0..release.len()).filter(|at| is_awaited(release, &release[*at], Condition::Completed)));
        }
        let on_demand = named(options, "on_demand", services)?;
        for name in on_demand.iter().map(|at| &services[*at].name) {
            let waits = |at: &usize| services[*at].depends_on.iter().any(|one| one.service == *name);
            if let Some(other) = (0..services.len()).filter(|at| !on_demand.contains(at)).find(waits) {
                let message =
                    format!("`{name}` cannot run only as a test, because `{}` depends on it", services[other].name);
                let remedy = "to run tests inside it, name their command, as in `--test SERVICE -- pytest`";
                return Err(OptionError::new(&["on_demand"], message).suggest(remedy));
            }
        }
        jobs.extend(&on_demand);
        let mut serving = named(options, "client_services", services)?;
        if let Some(job) = serving.iter().find(|at| jobs.contains(at)) {
            return Err(OptionError::new(
                &["client_services"],
                format!("clients cannot use `{}`: it is a job", services[*job].name),
            ));
        } else if serving.is_empty() {
            serving.extend(
                (0..services.len())
                    .filter(|at| !(jobs.contains(at) || has_client && !services[*at].network.publishes_tcp())),
            );
        }
        serving.retain(|at| services[*at].replicas > 0);
        let Some(first) = serving.first() else {
            if !project.report.errors.is_empty() {
                return Err(invalid(project.report.errors.join("\n")));
            }
            let problem = OptionError::new(
                &["client_services"],
                "no running service publishes a port, so clients have none to use",
            );
            return Err(problem.suggest("name the services, as in `client_services: [web]`"));
        };
        if let Some(at) = serving.iter().find(|at| has_client && services[**at].replicas != previous[**at].replicas) {
            let name = &services[*at].name;
            return Err(invalid(format!("clients use `{name}`, so it needs the same replicas in both releases")));
        }
        let count: usize = (0..services.len()).map(|at| usize::from(replicas(at))).sum();
        if count > MAX_NODES {
            return Err(invalid(format!("the project has {count} containers; at most {MAX_NODES} are allowed")));
        }
        let given_port = settings::port(options);
        let first_port = given_port.or(services[*first].network.ports().next());
        let mut options = options.clone();
        options.set("port", first_port.map_or(Value::Nothing, |port| Value::Integer(port.into())))?;

        let mut groups: Vec<(Group, Vec<Node>)> = vec![(Group { option: None, ..Group::servers(0) }, Vec::new())];
        for at in serving.iter().copied().chain((0..services.len()).filter(|at| !serving.contains(at))) {
            let service = &services[at];
            let serves = serving.contains(&at);
            let prefix = SmolStr::from(if serves && has_client {
                SERVER_PREFIX.into()
            } else {
                group_name(&service.name, if has_client { 12 } else { 32 })
            });
            let known = groups.iter().position(|(group, _)| group.prefix == prefix).unwrap_or_else(|| {
                let group = Group { name: prefix.clone(), prefix: prefix.clone(), count: 0, serves, option: None };
                groups.push((group, Vec::new()));
                groups.len() - 1
            });
            let own_port = service.network.ports().next();
            let shares_port = given_port.is_some() || service.network.ports().any(|port| Some(port) == first_port);
            let port = if shares_port { first_port } else { own_port.or(first_port.filter(|_| has_client)) }
                .filter(|_| serves);
            let lifetime = if on_demand.contains(&at) {
                Lifetime::OnDemand
            } else if jobs.contains(&at) {
                Lifetime::Job
            } else if serves && has_client || own_port.is_some() || service.restart == Some(RestartPolicy::Always) {
                Lifetime::Server
            } else {
                Lifetime::Unknown
            };
            let (group, nodes) = &mut groups[known];
            for replica in 1..=replicas(at) {
                group.count += 1;
                let name = format!("{prefix}{}", group.count).into();
                nodes.push(Node { name, service: at, replica, serves, port, lifetime });
            }
        }
        let (groups, nodes): (Vec<_>, Vec<_>) = groups.into_iter().filter(|(group, _)| group.count > 0).unzip();
        let nodes = nodes.into_iter().flatten().collect();
        Ok(ComposeLayout { project_name, project, nodes, groups, options, release: Release::Current })
    }

    /// The layout of a project that has no invalid or unsupported key.
    pub(crate) fn runnable(options: &Opts) -> Result<ComposeLayout, String> {
        let layout = ComposeLayout::from_options(options).map_err(|problem| problem.message)?;
        if layout.project.report.errors.is_empty() { Ok(layout) } else { Err(layout.project.report.errors.join("\n")) }
    }

    pub(crate) fn service(&self, node: usize) -> &Service {
        self.service_in(self.release, node)
    }

    pub(crate) fn service_in(&self, release: Release, node: usize) -> &Service {
        &self.project.release(release)[self.nodes[node].service]
    }

    /// Whether only the other release has a container for this node.
    pub(crate) fn is_absent(&self, node: usize) -> bool {
        self.nodes[node].replica > self.service(node).replicas
    }

    pub(crate) fn has_changed(&self, node: usize) -> bool {
        self.project.changed.contains(&self.nodes[node].service)
    }

    /// The upgrade from the previous release, if there is one.
    pub(crate) fn rollout(&self) -> Option<Rollout> {
        let all = || 0..self.nodes.len();
        let changed: Vec<usize> = all().filter(|node| self.has_changed(*node)).collect();
        if changed.is_empty() {
            return None;
        }
        // Jobs run as early as they can. Containers are removed once no other needs them, and the tests change last.
        let rank = |node: &usize| match self.nodes[*node].lifetime {
            Lifetime::OnDemand => 4,
            _ if self.is_absent(*node) => 3,
            Lifetime::Server => 2,
            Lifetime::Unknown => 1,
            Lifetime::Job => 0,
        };
        let mut order = Vec::new();
        for _ in all() {
            let is_next = |node: &usize| {
                let mut needed = self.prerequisites(Release::Current, *node).into_iter().map(|other| other.node);
                !order.contains(node) && needed.all(|other| order.contains(&other) || self.is_absent(other))
            };
            order.extend(all().filter(is_next).min_by_key(rank));
        }
        let previous_prerequisites = all().map(|node| self.prerequisites(Release::Previous, node)).collect();
        Some(Rollout { order, changed, previous_prerequisites })
    }

    /// The nodes that a node waits for before its first start.
    pub(crate) fn prerequisites(&self, release: Release, node: usize) -> Vec<Prerequisite> {
        let mut all = Vec::new();
        for dependency in &self.service_in(release, node).depends_on {
            let condition = match dependency.condition {
                Condition::Started => StartCondition::Started(START_GRACE),
                Condition::Healthy => StartCondition::Healthy,
                Condition::Completed => StartCondition::Ready,
            };
            let replicas = (0..self.nodes.len()).filter(|other| self.service(*other).name == dependency.service);
            all.extend(replicas.map(|other| Prerequisite::new(other, condition)));
        }
        all
    }

    /// The services that have nodes.
    pub(crate) fn services(&self) -> Vec<ServiceNodes> {
        let mut all = Vec::new();
        for replicas in self.nodes.chunk_by(|a, b| a.service == b.service) {
            let service = &self.project.services[replicas[0].service];
            let mut entry = ServiceNodes::new(&service.name, replicas.iter().map(|node| node.name.clone()).collect());
            entry.is_job = matches!(replicas[0].lifetime, Lifetime::Job | Lifetime::OnDemand) || service.replicas == 0;
            let mut dependencies = self.project.services.iter().flat_map(|other| &other.depends_on);
            let has_dependents = dependencies.any(|dependency| dependency.service == service.name);
            entry.is_server = replicas[0].lifetime == Lifetime::Server || (has_dependents && !entry.is_job);
            entry.starts_after_others = !service.depends_on.is_empty() && replicas[0].lifetime != Lifetime::OnDemand;
            entry.is_worker = !entry.is_job && !has_dependents && service.network.ports().next().is_none();
            all.push(entry);
        }
        all
    }

    /// The policy of a node that is ever restarted.
    pub(crate) fn restart_policy(&self, node: usize) -> Option<RestartPolicy> {
        match (self.nodes[node].lifetime, self.service(node).restart?) {
            (Lifetime::OnDemand, _) | (_, RestartPolicy::No) => None,
            (Lifetime::Job, RestartPolicy::Always) => Some(RestartPolicy::OnFailure(None)),
            (_, policy) => Some(policy),
        }
    }

    /// Whether another service waits for this node to be healthy.
    pub(crate) fn health_required(&self, node: usize) -> bool {
        is_awaited(self.project.release(self.release), self.service(node), Condition::Healthy)
    }
}

fn is_awaited(services: &[Service], service: &Service, condition: Condition) -> bool {
    let mut dependencies = services.iter().flat_map(|other| &other.depends_on);
    dependencies.any(|dependency| dependency.service == service.name && dependency.condition == condition)
}

/// The indexes of the services that an option names, without repeats.
fn named(options: &Opts, option: &str, services: &[Service]) -> SettingResult<Vec<usize>> {
    let mut indexes = Vec::new();
    for (at, name) in options.words(option).iter().enumerate() {
        let Some(index) = services.iter().position(|service| service.name == *name) else {
            let names: Vec<&str> = services.iter().map(|service| service.name.as_str()).collect();
            let problem = OptionError::at(format!("{option}.{at}"), format!("there is no service {name:?}"));
            return Err(problem.suggest(format!("the services are {}", names.join(", "))));
        };
        indexes.extend(Some(index).filter(|index| !indexes.contains(index)));
    }
    Ok(indexes)
}

/// The group of a service that clients don't use: the letters of its name, so that `proxy1` and `proxy2` form one group.
fn group_name(service: &str, max_letters: usize) -> String {
    let letters: String = service.chars().filter(char::is_ascii_alphabetic).take(max_letters).collect();
    let name = letters.to_ascii_lowercase();
    // One-letter prefixes are taken by serving nodes and client hosts.
    if name.len() < 2 { format!("service{name}") } else { name }
}
