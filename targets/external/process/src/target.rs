//! The `exec` target: its facts, and how its nodes and clients are started.

use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use duress_adapter::AdapterError;
use duress_adapter::{Administrator, ClientLauncher, ExitPolicy, MonitorLauncher, NodeLauncher};
use duress_adapter::{
    HostAddresses, LogObserver, NodePlacement, Program, ProgramAdapter, ScenarioTemplate, TargetAdapter,
};
use duress_clients::placeholders::NodePlaceholders;
use duress_core::history::Host;
use duress_core::plugin::admin::{
    ActionPlan, FinalCheckPlan, MembershipPlan, NodeState, Prerequisite, RestartPolicy, StartCondition, Step,
    StepRequest,
};
use duress_core::plugin::{Administration, Group, Opt, OptionError, Opts, Target, TargetFacts, WorkloadScope};
use duress_deploy_api::container::ContainerSpec;

use crate::monitor::NodeMonitor;
use crate::monitor::{self};
use crate::options::OPTIONS;
use crate::sidecars::ExitFile;
use crate::step::{Call, StepRunner};
use crate::templates::SCENARIO_TEMPLATES;
use crate::{admin, images, launch, observe, order, plan};

/// The `exec` target, which runs an arbitrary program on each node.
pub struct Exec;

impl Target for Exec {
    fn name(&self) -> &'static str {
        "exec"
    }

    fn about(&self) -> &'static str {
        "your own server, with a built-in client or a client program (docs/own-system.md)"
    }

    fn family(&self) -> &'static str {
        "your programs"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let count = options.integer("nodes");
        let groups = [vec![Group::servers(count as u16)], plan::groups(options)?].concat();
        let nodes = plan::dummy_hosts(&groups);
        admin::check_absent(options)?;
        order::check(options, &groups.iter().flat_map(Group::names).collect::<Vec<_>>())?;
        crate::vary::check(options)?;
        images::of_nodes(options)?;
        let initial = initial_state(options, &nodes);
        for node in 0..nodes.len() {
            plan::node(&plan::placeholders(&nodes, node, options, &initial, ("", "")), options, &initial)?;
        }
        let placeholders = plan::placeholders(&nodes, 0, options, &initial, ("", ""));
        for variant in options.groups("variants").iter().map(|(name, _)| Some(name.clone())).chain([None]) {
            plan::node(&placeholders, options, &NodeState { joins: 1, variant, ..initial.clone() })?;
        }
        admin::check_steps(&placeholders, options)?;
        let ready = options.group("ready").map(|ready| ready.duration("within"));
        facts(options, groups, ready.unwrap_or(TargetFacts::default().ready))
    }

    fn administration(&self, options: &Opts) -> Administration {
        admin::administration(options)
    }

    fn stored_facts(&self, options: &Opts) -> Option<TargetFacts> {
        let servers = Group::servers(options.integer("nodes") as u16);
        Some(declared_facts(options, [vec![servers], plan::groups(options).ok()?].concat()))
    }
}

/// Validates the client and quorum options, and derives the target's facts.
pub fn facts(options: &Opts, groups: Vec<Group>, ready: Duration) -> Result<TargetFacts, OptionError> {
    let count = servers(&groups);
    let clients =
        has_client(options).then(|| duress_clients::clients(options, &plan::dummy_hosts(&groups))).transpose()?;
    if let Some(quorum) = options.maybe_integer("quorum").filter(|quorum| *quorum > count) {
        let message = format!("target.quorum ({quorum}) exceeds the number of nodes ({count})");
        return Err(OptionError::new(&["quorum", "nodes"], message).suggest("lower or remove `quorum`"));
    }
    let Some(clients) = clients else { return Ok(TargetFacts { ready, ..declared_facts(options, groups) }) };
    let (functions, open) = clients.operations(options);
    Ok(TargetFacts { attempt_timeout: clients.timeout, ready, functions, open, ..declared_facts(options, groups) })
}

/// Whether the target declares operations. A workload of test commands needs none.
pub fn has_client(options: &Opts) -> bool {
    options.group("client").is_some()
}

fn servers(groups: &[Group]) -> u64 {
    groups.iter().filter(|group| group.serves).map(|group| u64::from(group.count)).sum()
}

/// The facts that the options state directly, without validating the commands and the client.
pub fn declared_facts(options: &Opts, groups: Vec<Group>) -> TargetFacts {
    let text = |name| options.maybe_text(name).map(|text| text.to_string()).unwrap_or_default();
    TargetFacts {
        quorum: options.maybe_integer("quorum").filter(|quorum| *quorum < servers(&groups)).map(|quorum| quorum as u16),
        groups,
        leads: options.group("role").is_some(),
        settle: options.duration("settle"),
        probe: match options.group("client").map(|client| client.choice("probe")) {
            Some("read") => "read",
            _ => "write",
        },
        open: true,
        promises: text("guarantees").into(),
        assumes: text("assumptions").into(),
        ..TargetFacts::default()
    }
}

/// Whether the scenario wants its client tested before the workload.
pub(crate) fn tests_client(options: &Opts) -> bool {
    options.group("client").is_some_and(|client| client.flag("self_test"))
}

impl TargetAdapter for Exec {
    fn target(&self) -> &'static dyn Target {
        &Exec
    }

    fn programs(&self) -> Option<&dyn ProgramAdapter> {
        Some(self)
    }

    fn starts(&self) -> &'static [ScenarioTemplate] {
        SCENARIO_TEMPLATES
    }
}

impl NodeLauncher for Exec {
    fn node(&self, options: &Opts, placement: &NodePlacement<'_>, state: &NodeState) -> Result<Program, AdapterError> {
        let folder = placement.data.parent().unwrap_or(placement.data);
        let (data, files) = directories(options, placement, state);
        let placeholders = plan::placeholders(placement.hosts.nodes, placement.node, options, state, (&data, &files));
        let node = plan_node(&placeholders, options, state, placement)?;
        for (name, text) in &node.files {
            write_once(Path::new(&files), name, text).map_err(|e| format!("cannot write the file {name}: {e}"))?;
        }
        let exits = ExitFile::new(folder);
        let mut argv = launch::command(&node, folder, &exits).into_iter();
        let environment = node.environment;
        let monitor = NodeMonitor {
            environment: environment.clone(),
            sidecars: (!node.sidecars.is_empty()).then_some(exits),
            ..NodeMonitor::new(placement, node.ready, node.setup, node.role).observing(node.observations)
        };
        Ok(Program {
            program: argv.next().unwrap_or_default().into(),
            args: argv.map(Into::into).collect(),
            env: environment.into_iter().map(|(name, text)| (name.into(), text.into())).collect(),
            working_dir: placement.data.to_path_buf(),
            monitor: serde_json::to_value(monitor)?,
            stop: node.stop.0,
            stops_within: node.stop.1,
            contained: None,
        })
    }

    /// A container has a writable layer and owners of files, which a copy would lack.
    fn has_preparation(&self, options: &Opts) -> bool {
        let mut programs = options.groups("groups").iter().map(|(_, group)| group).chain([options]);
        let has_images = !images::of_nodes(options).is_ok_and(|images| images.is_empty());
        !has_images && programs.any(|program| !program.list("prepare").is_empty() && program.words("after").is_empty())
    }

    fn preparation(&self, options: &Opts, placement: &NodePlacement<'_>) -> Result<Option<Program>, AdapterError> {
        let state = initial_state(options, placement.hosts.nodes);
        let folder = placement.data.parent().unwrap_or(placement.data);
        let (data, files) = directories(options, placement, &state);
        let placeholders = plan::placeholders(placement.hosts.nodes, placement.node, options, &state, (&data, &files));
        let node = plan_node(&placeholders, options, &state, placement)?;
        let names: Vec<Host> = placement.hosts.nodes.iter().map(|(name, _)| name.clone()).collect();
        let starts_at_once =
            state.members.contains(&placement.node) && order::prerequisites(options, &names, placement.node).is_empty();
        if node.prepare.is_empty() || !starts_at_once {
            return Ok(None);
        }
        let mut program = self.node(options, placement, &state)?;
        let mut argv = launch::preparation(&node, folder).into_iter();
        program.program = argv.next().unwrap_or_default().into();
        program.args = argv.map(Into::into).collect();
        Ok(Some(program))
    }

    fn prerequisites(&self, options: &Opts, nodes: &[Host], node: usize) -> Vec<Prerequisite> {
        let others = order::prerequisites(options, nodes, node).into_iter();
        others.map(|other| Prerequisite::new(other, StartCondition::Ready).excusing_exits()).collect()
    }

    fn needs_root(&self, options: &Opts, node: &Host) -> bool {
        let own = admin::entry(options, "groups", duress_clients::placeholders::group(node)).unwrap_or(options);
        plan::root(own) == Some(true)
    }

    fn containers(&self, options: &Opts) -> Result<Vec<ContainerSpec>, AdapterError> {
        Ok(images::of_nodes(options).map_err(|problem| problem.message)?)
    }
}

impl ExitPolicy for Exec {
    fn restart_policy(&self, options: &Opts, node: &Host) -> Option<RestartPolicy> {
        let own = admin::entry(options, "groups", duress_clients::placeholders::group(node)).unwrap_or(options);
        RestartPolicy::parse(own.maybe_text("restart")?)
    }

    fn may_end(&self, options: &Opts) -> bool {
        options.choice("on_exit") == "expected"
    }
}

impl MonitorLauncher for Exec {
    fn observed_values(&self, options: &Opts) -> Vec<String> {
        observe::names(options)
    }

    fn observer(&self, monitor: &serde_json::Value) -> Result<Option<LogObserver>, AdapterError> {
        let monitor: NodeMonitor = serde_json::from_value(monitor.clone())?;
        Ok(monitor.observer().map(Some)?)
    }

    fn monitor_needs_host(&self, monitor: &serde_json::Value) -> bool {
        serde_json::from_value::<NodeMonitor>(monitor.clone()).ok().is_none_or(|monitor| monitor.needs_host())
    }

    fn run_monitor(&self, config: serde_json::Value, control: UnixStream) -> Result<(), AdapterError> {
        Ok(monitor::run(serde_json::from_value(config)?, control)?)
    }
}

impl ClientLauncher for Exec {
    fn paging_time(&self) -> Duration {
        duress_clients::MAX_PAGING_TIME
    }

    fn clients(
        &self,
        options: &Opts,
        hosts: &HostAddresses<'_>,
        _serving: usize,
        workloads: &[WorkloadScope],
    ) -> Result<serde_json::Value, AdapterError> {
        if !has_client(options) {
            return Ok(serde_json::Value::Null);
        }
        let mut clients = duress_clients::clients(options, hosts.nodes).map_err(|problem| problem.message)?;
        clients.workloads = workloads.into();
        Ok(serde_json::to_value(clients)?)
    }

    fn tests_client(&self, options: &Opts) -> bool {
        tests_client(options)
    }

    fn run_clients(&self, config: serde_json::Value, control: UnixStream) -> Result<(), AdapterError> {
        if config.is_null() {
            return Ok(io::copy(&mut &control, &mut io::sink()).map(drop)?);
        }
        Ok(duress_clients::run(serde_json::from_value(config)?, control)?)
    }
}

impl Administrator for Exec {
    fn action(&self, options: &Opts, name: &str) -> Option<ActionPlan> {
        admin::action(options, name)
    }

    fn membership(&self, options: &Opts) -> Option<MembershipPlan> {
        admin::membership(options)
    }

    fn final_checks(&self, options: &Opts) -> Vec<FinalCheckPlan> {
        admin::final_checks(options)
    }

    fn step(
        &self,
        options: &Opts,
        placement: &NodePlacement<'_>,
        request: &StepRequest,
    ) -> Result<serde_json::Value, AdapterError> {
        let state = &request.state;
        let (data, files) = directories(options, placement, state);
        let placeholders = plan::placeholders(placement.hosts.nodes, placement.node, options, state, (&data, &files));
        let node = plan_node(&placeholders, options, state, placement)?;
        let mut runner = admin::plan_step(&placeholders, options, request).map_err(|problem| problem.message)?;
        if matches!(request.step, Step::ClientTest(_)) {
            return Ok(serde_json::to_value(runner)?);
        } else if let Call::Command(command) | Call::Test(command) = &mut runner.call {
            *command = launch::as_node_user(&node, command);
        }
        runner.environment = node.environment;
        Ok(serde_json::to_value(runner)?)
    }

    fn run_step(&self, config: serde_json::Value, control: UnixStream) -> Result<(), AdapterError> {
        let runner: StepRunner = serde_json::from_value(config)?;
        Ok(runner.run(control, &|_| Ok(()))?)
    }
}

impl ProgramAdapter for Exec {
    fn dns_ttl(&self, options: &Opts) -> Option<Duration> {
        options.group("dns").map(|dns| dns.duration("ttl"))
    }

    fn warnings(&self, options: &Opts) -> Vec<String> {
        [duress_clients::warnings(options), observe::warnings(options), admin::warnings(options)].concat()
    }
}

/// The state of every node at the start of a run.
fn initial_state(options: &Opts, nodes: &[(Host, Ipv4Addr)]) -> NodeState {
    let members = (0..nodes.len()).filter(|node| !options.words("absent").contains(&nodes[*node].0));
    NodeState { members: members.collect(), ..NodeState::default() }
}

/// The values of `{data}` and `{files}`.
fn directories(options: &Opts, placement: &NodePlacement<'_>, state: &NodeState) -> (String, String) {
    let files = placement.data.with_file_name(plan::files_directory(options, state));
    (placement.data.to_string_lossy().into_owned(), files.to_string_lossy().into_owned())
}

/// Writes a file unless it exists, so that a program's own changes survive a restart.
fn write_once(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let path = folder.join(name);
    if path.exists() { Ok(()) } else { fs::write(path, text) }
}

fn plan_node(
    placeholders: &NodePlaceholders<'_>,
    options: &Opts,
    state: &NodeState,
    placement: &NodePlacement<'_>,
) -> Result<plan::NodePlan, AdapterError> {
    let mut node = plan::node(placeholders, options, state).map_err(|problem| problem.message)?;
    if !placement.is_root {
        // The host already starts the programs as the ordinary user who runs Duress.
        node.root = None;
    }
    Ok(node)
}
