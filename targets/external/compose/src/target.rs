//! The `compose` target: its facts, and how its nodes and clients are started.

use std::fs::File;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use duress_adapter::AdapterError;
use duress_adapter::{Administrator, ClientLauncher, ExitPolicy, MonitorLauncher, NodeLauncher};
use duress_adapter::{HostAddresses, LogObserver, NodePlacement, Program, ProgramAdapter, TargetAdapter};
use duress_clients::clients_with_ports;
use duress_clients::placeholders::{Addressing, NodePlaceholders};
use duress_core::history::Host;
use duress_core::plugin::admin::{
    ActionPlan, FinalCheckPlan, NodeState, Prerequisite, RestartPolicy, Rollout, ServiceNodes, Step, StepRequest,
};
use duress_core::plugin::{Administration, Opt, OptionError, Opts, Target, TargetFacts, Value, WorkloadScope};
use duress_deploy_api::container::{ContainerSpec, Release};
use duress_process::{
    Exec, NodeMonitor, Observations, RoleProbe, check_steps, dummy_hosts, facts, has_client, plan_step,
};
use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::container::{Launch, Readiness, ReadinessWatch, Routes, ServiceStep, Task};
use crate::layout::{ComposeLayout, Lifetime};
use crate::model::Service;
use crate::options::COMPOSE_OPTIONS;
use crate::published::{self, Forward};
use crate::{container, exits, names, resolve, specs, storage};

/// Compose's default `stop_grace_period`.
const STOP_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The services of a Compose file.
pub(crate) struct Compose;

/// The configuration of a client host.
#[derive(Serialize, Deserialize)]
struct ClientHost {
    routes: Routes,
    /// Lines for its `/etc/hosts`.
    names: String,
    published: Vec<Forward>,
    clients: Json,
}

impl Target for Compose {
    fn name(&self) -> &'static str {
        "compose"
    }

    fn about(&self) -> &'static str {
        "the services of a Docker Compose file (docs/compose.md)"
    }

    fn family(&self) -> &'static str {
        "your programs"
    }

    fn options(&self) -> &'static [Opt] {
        COMPOSE_OPTIONS
    }

    fn resolve(&self, options: &mut Opts, base: &Path) -> Result<(), OptionError> {
        // A variable that is not UTF-8 cannot be part of a Compose file.
        let utf8 =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        resolve::resolve(options, base, utf8.collect())
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let layout = ComposeLayout::from_options(options)?;
        let hosts = dummy_hosts(&layout.groups);
        check_steps(&placeholders(&layout, &hosts, 0), options)?;
        Observations::plan(&placeholders(&layout, &hosts, 0), &layout.options)?;
        facts(&layout.options, layout.groups, options.duration("within"))
    }

    fn administration(&self, options: &Opts) -> Administration {
        let mut administration = Exec.administration(options);
        if ComposeLayout::from_options(options).is_ok_and(|layout| !layout.project.changed.is_empty()) {
            administration.has_previous_release = true;
            administration.variants.push(Administration::CURRENT_RELEASE.into());
        }
        administration
    }

    fn services(&self, options: &Opts) -> Vec<ServiceNodes> {
        ComposeLayout::from_options(options).map(|layout| layout.services()).unwrap_or_default()
    }

    fn stored_facts(&self, options: &Opts) -> Option<TargetFacts> {
        let layout = ComposeLayout::from_options(options).ok()?;
        Some(duress_process::declared_facts(&layout.options, layout.groups))
    }
}

impl TargetAdapter for Compose {
    fn target(&self) -> &'static dyn Target {
        &Compose
    }

    fn programs(&self) -> Option<&dyn ProgramAdapter> {
        Some(self)
    }
}

impl NodeLauncher for Compose {
    fn node(&self, options: &Opts, placement: &NodePlacement<'_>, state: &NodeState) -> Result<Program, AdapterError> {
        let mut layout = ComposeLayout::runnable(options)?;
        layout.release = if state.is_previous_release { Release::Previous } else { Release::Current };
        let node = &layout.nodes[placement.node];
        let service = layout.service(placement.node);
        let directory = placement.data.parent().unwrap_or(placement.data);
        let hosts = names::advertised(&layout, placement.hosts.nodes);
        let generated = names::files(&layout, &hosts, placement.node);
        let is_absent = layout.is_absent(placement.node);
        let is_idle = is_absent || node.lifetime == Lifetime::OnDemand;
        let (stage, incarnation) = exits::next_start(directory, state.deployments, is_idle)?;
        let launch = Launch {
            node: node.name.to_string(),
            incarnation,
            stage,
            hostname: names::hostname(&layout, placement.node),
            domain: service.network.domain.clone(),
            routes: names::routes(&layout, placement.hosts.nodes, Some(placement.node)),
            disk: placement.data.into(),
            mounts: storage::prepare(&layout, placement.node, &generated, placement.data)?,
            process: service.process.clone(),
            healthcheck: service.healthcheck.clone(),
            health_required: layout.health_required(placement.node),
            image_defaults: (*options.get("image_defaults") != Value::Nothing).then(|| options.flag("image_defaults")),
        };
        let advertised = NodePlacement { hosts: HostAddresses { nodes: &hosts, ..placement.hosts }, ..*placement };
        let monitor = NodeMonitor::new(&advertised, None, Vec::new(), role(&layout, &hosts, placement.node)?);
        let observations =
            node.serves.then(|| Observations::plan(&placeholders(&layout, &hosts, placement.node), &layout.options));
        let monitor =
            monitor.observing(observations.transpose().map_err(|problem| problem.message)?.unwrap_or_default());
        let watch = ReadinessWatch {
            node: launch.node.clone(),
            incarnation,
            deployment: state.deployments,
            is_absent,
            address: hosts[placement.node].1,
            log: directory.join("log"),
            post_start: service.post_start.clone(),
            has_stop_signal: service.stop_signal.is_some(),
            readiness: readiness(&layout, placement.node),
            is_health_awaited: (launch.health_required || placement.runs_commands) && state.deployments == 0,
            within: options.duration("within"),
            zone: names::zone(&layout, &hosts, placement.node),
            monitor: to_json(monitor)?,
        };
        Ok(Program {
            program: Default::default(),
            args: Vec::new(),
            env: launch.variables(),
            working_dir: placement.data.into(),
            monitor: to_json(watch)?,
            stop: service.stop_signal.unwrap_or(Signal::SIGTERM) as i32,
            stops_within: service.stop_grace_period.unwrap_or(STOP_GRACE_PERIOD),
            contained: Some(to_json(launch)?),
        })
    }

    fn prerequisites(&self, options: &Opts, _nodes: &[Host], node: usize) -> Vec<Prerequisite> {
        // An invalid project is reported by `images`.
        ComposeLayout::runnable(options).map(|layout| layout.prerequisites(Release::Current, node)).unwrap_or_default()
    }

    fn rollout(&self, options: &Opts) -> Option<Rollout> {
        ComposeLayout::runnable(options).ok()?.rollout()
    }

    fn containers(&self, options: &Opts) -> Result<Vec<ContainerSpec>, AdapterError> {
        let layout = ComposeLayout::runnable(options)?;
        storage::check_sources(&layout)?;
        Ok(specs::containers(&layout))
    }

    fn initializes_once(&self, _options: &Opts) -> bool {
        true
    }

    fn contained(&self, config: Json, image: Option<String>) -> String {
        let Some(image) = image else { return "the node has no image".into() };
        let Err(error) = from_json::<Launch>(config).and_then(|launch| Ok(launch.run(&image)?));
        error.to_string()
    }
}

impl ExitPolicy for Compose {
    fn restart_policy(&self, options: &Opts, node: &Host) -> Option<RestartPolicy> {
        let layout = ComposeLayout::runnable(options).ok()?;
        layout.restart_policy(layout.nodes.iter().position(|one| one.name == *node)?)
    }

    fn may_end(&self, options: &Opts) -> bool {
        Exec.may_end(options)
    }

    fn restarts(&self, options: &Opts, node: usize, data: &Path, success: bool, starting: bool) -> bool {
        let Ok(layout) = ComposeLayout::runnable(options) else { return false };
        let exit = exits::Exit { success, starting };
        // If the decision cannot be stored, the exit is reported like any other.
        exit.handle(layout.nodes[node].lifetime, data.parent().unwrap_or(data)).unwrap_or(false)
    }
}

impl MonitorLauncher for Compose {
    fn observed_values(&self, options: &Opts) -> Vec<String> {
        Exec.observed_values(options)
    }

    fn observer(&self, monitor: &Json) -> Result<Option<LogObserver>, AdapterError> {
        Exec.observer(&from_json::<ReadinessWatch>(monitor.clone())?.monitor)
    }

    fn run_monitor(&self, config: Json, control: UnixStream) -> Result<(), AdapterError> {
        let mut watch: ReadinessWatch = from_json(config)?;
        let _registration =
            watch.wait_until_ready(&control).map_err(|e| format!("cannot watch {}: {e}", watch.node))?;
        Exec.run_monitor(watch.monitor, control)
    }
}

impl ClientLauncher for Compose {
    fn clients(
        &self,
        options: &Opts,
        hosts: &HostAddresses<'_>,
        _serving: usize,
        workloads: &[WorkloadScope],
    ) -> Result<Json, AdapterError> {
        let layout = ComposeLayout::runnable(options)?;
        let ports: Vec<u16> = layout.nodes.iter().map_while(|node| node.port).collect();
        let clients = has_client(options)
            .then(|| clients_with_ports(&layout.options, &names::advertised(&layout, hosts.nodes), &ports));
        let mut clients = clients.transpose().map_err(|problem| problem.message)?;
        clients.iter_mut().for_each(|clients| clients.workloads = workloads.into());
        let routes = names::routes(&layout, hosts.nodes, None);
        let names = names::client_hosts(&layout, hosts.nodes);
        let published = published::plan(&layout, &names::advertised(&layout, hosts.nodes));
        to_json(ClientHost { routes, names, published, clients: to_json(clients)? })
    }

    fn tests_client(&self, options: &Opts) -> bool {
        Exec.tests_client(options)
    }

    fn paging_time(&self) -> Duration {
        Exec.paging_time()
    }

    fn configures_client_hosts(&self) -> bool {
        true
    }

    fn run_clients(&self, config: Json, control: UnixStream) -> Result<(), AdapterError> {
        let host: ClientHost = from_json(config)?;
        host.routes.apply().map_err(|e| format!("cannot add routes to the static addresses: {e}"))?;
        let addresses = File::open("/etc/hosts").map_err(|e| format!("cannot open /etc/hosts: {e}"))?;
        container::add_host_names(&host.names).map_err(|e| format!("cannot add the services to /etc/hosts: {e}"))?;
        duress_view::drop_root().map_err(|e| format!("cannot become the user of the clients: {e}"))?;
        published::start(host.published, addresses).map_err(|e| format!("cannot publish a port: {e}"))?;
        Exec.run_clients(host.clients, control)
    }
}

impl Administrator for Compose {
    fn action(&self, options: &Opts, name: &str) -> Option<ActionPlan> {
        Exec.action(options, name)
    }

    fn final_checks(&self, options: &Opts) -> Vec<FinalCheckPlan> {
        Exec.final_checks(options)
    }

    fn step(&self, options: &Opts, placement: &NodePlacement<'_>, request: &StepRequest) -> Result<Json, AdapterError> {
        let layout = ComposeLayout::runnable(options)?;
        let hosts = names::advertised(&layout, placement.hosts.nodes);
        let runner = || {
            plan_step(&placeholders(&layout, &hosts, placement.node), options, request)
                .map_err(|problem| problem.message)
        };
        let task = match &request.step {
            Step::ListTemplates => Task::ListTemplates,
            Step::ClientTest(_) => Task::OnClient(runner()?, names::client_hosts(&layout, placement.hosts.nodes)),
            Step::ProjectTest { directory, .. } => {
                Task::InDirectory(runner()?, names::client_hosts(&layout, placement.hosts.nodes), directory.clone())
            }
            Step::Health => Task::Health(hosts[placement.node].1),
            _ => Task::InService(runner()?),
        };
        to_json(ServiceStep {
            node: layout.nodes[placement.node].name.to_string(),
            incarnation: exits::latest_start(placement.data.parent().unwrap_or(placement.data))?,
            task,
        })
    }

    fn run_step(&self, config: Json, control: UnixStream) -> Result<(), AdapterError> {
        Ok(from_json::<ServiceStep>(config)?.run(control)?)
    }
}

impl ProgramAdapter for Compose {
    /// Clients, name servers and routes to static addresses keep the addresses that they were started with.
    fn allows_new_addresses(&self, options: &Opts) -> bool {
        let Ok(layout) = ComposeLayout::runnable(options) else { return false };
        let is_dynamic = |service: &Service| service.network.addresses().is_empty() && !service.network.serves_dns();
        !has_client(options) && layout.project.both_releases().all(is_dynamic)
    }

    fn warnings(&self, options: &Opts) -> Vec<String> {
        // An invalid project is reported by `images`.
        let Ok(layout) = ComposeLayout::runnable(options) else { return Vec::new() };
        [layout.project.report.warnings(), storage::warnings(&layout), names::warnings(&layout), Exec.warnings(options)]
            .concat()
    }

    fn backend_warnings(&self, options: &Opts, backend: &str) -> Vec<String> {
        let Ok(layout) = ComposeLayout::runnable(options) else { return Vec::new() };
        specs::warnings(&layout, backend)
    }
}

fn to_json(value: impl Serialize) -> Result<Json, AdapterError> {
    Ok(serde_json::to_value(value)?)
}

fn from_json<T: serde::de::DeserializeOwned>(json: Json) -> Result<T, AdapterError> {
    Ok(serde_json::from_value(json)?)
}

/// How a node shows that it is ready, if it has no health check.
fn readiness(layout: &ComposeLayout, index: usize) -> Readiness {
    let node = &layout.nodes[index];
    match node.lifetime {
        Lifetime::Job | Lifetime::OnDemand => Readiness::Completion,
        Lifetime::Unknown => Readiness::Settled,
        Lifetime::Server => {
            Readiness::AnyPort(node.port.into_iter().chain(layout.service(index).network.ports()).collect())
        }
    }
}

fn placeholders<'a>(layout: &'a ComposeLayout, nodes: &'a [(Host, Ipv4Addr)], node: usize) -> NodePlaceholders<'a> {
    let here = layout.options.text("here");
    let port = layout.nodes.get(node).and_then(|node| node.port);
    NodePlaceholders { nodes, node, here, port, directories: None, membership: None, addressing: Addressing::Numeric }
}

/// How the role of a serving node is observed.
fn role(layout: &ComposeLayout, nodes: &[(Host, Ipv4Addr)], node: usize) -> Result<Option<RoleProbe>, AdapterError> {
    let options = &layout.options;
    let own = &layout.nodes[node];
    let placeholders = placeholders(layout, nodes, node);
    let role_options = options.group("role").filter(|_| own.serves);
    Ok(role_options
        .map(|role_options| duress_process::role(&placeholders, options, role_options))
        .transpose()
        .map_err(|problem| problem.message)?)
}
