//! The `exec` target: its facts, and how its nodes and clients are started.

use std::fs;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use duress_adapter::{HostAddresses, NodePlacement, Program, ProgramAdapter, ScenarioTemplate, TargetAdapter};
use duress_core::plugin::{Group, Opt, OptionError, Opts, Target, TargetFacts};

use crate::launch;
use crate::monitor::{self, NodeMonitor};
use crate::options::OPTIONS;
use crate::plan;
use crate::sidecars::ExitFile;
use crate::templates::SCENARIO_TEMPLATES;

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
        for node in 0..nodes.len() {
            plan::node(&nodes, node, options, ("", ""))?;
        }
        let ready = options.group("ready").map(|ready| ready.duration("within"));
        facts(options, groups, ready.unwrap_or(TargetFacts::default().ready))
    }

    fn stored_facts(&self, options: &Opts) -> Option<TargetFacts> {
        let servers = Group::servers(options.integer("nodes") as u16);
        Some(declared_facts(options, [vec![servers], plan::groups(options).ok()?].concat()))
    }
}

/// Validates the client and quorum options, and derives the target's facts.
pub fn facts(options: &Opts, groups: Vec<Group>, ready: Duration) -> Result<TargetFacts, OptionError> {
    let count = servers(&groups);
    let clients = duress_clients::clients(options, &plan::dummy_hosts(&groups))?;
    if let Some(quorum) = options.maybe_integer("quorum").filter(|quorum| *quorum > count) {
        let message = format!("target.quorum ({quorum}) exceeds the number of nodes ({count})");
        return Err(OptionError::new(&["quorum", "nodes"], message).suggest("lower or remove `quorum`"));
    }
    let (functions, open) = clients.operations(options);
    Ok(TargetFacts { attempt_timeout: clients.timeout, ready, functions, open, ..declared_facts(options, groups) })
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
        promises: text("promises").into(),
        assumes: text("assumes").into(),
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

impl ProgramAdapter for Exec {
    fn node(&self, options: &Opts, placement: &NodePlacement<'_>) -> Result<Program, String> {
        let folder = placement.data.parent().unwrap_or(placement.data);
        let files = folder.join("files");
        let (data, files) = (placement.data.to_string_lossy(), files.to_string_lossy());
        let node = plan::node(placement.hosts.nodes, placement.node, options, (&data, &files));
        let node = node.map_err(|problem| problem.message)?;
        for (name, text) in &node.files {
            write_once(Path::new(&*files), name, text).map_err(|e| format!("cannot write the file {name}: {e}"))?;
        }
        // Keep the programs' temporary files inside the run directory.
        let temporary = folder.join("tmp");
        fs::create_dir_all(&temporary).map_err(|e| format!("cannot create {}: {e}", temporary.display()))?;
        let exits = ExitFile::new(folder);
        let mut argv = launch::command(&node, folder, &exits).into_iter();
        let mut environment = vec![("TMPDIR".to_owned(), temporary.to_string_lossy().into_owned())];
        environment.extend(node.environment);
        let monitor = NodeMonitor {
            environment: environment.clone(),
            sidecars: (!node.sidecars.is_empty()).then_some(exits),
            ..NodeMonitor::new(placement, node.ready, node.setup, node.role)
        };
        Ok(Program {
            program: argv.next().unwrap_or_default().into(),
            args: argv.map(Into::into).collect(),
            env: environment.into_iter().map(|(name, text)| (name.into(), text.into())).collect(),
            working_dir: placement.data.to_path_buf(),
            attendant: serde_json::to_value(monitor).map_err(|e| e.to_string())?,
            stop: node.stop.0,
            stops_within: node.stop.1,
            contained: None,
        })
    }

    fn clients(&self, options: &Opts, hosts: &HostAddresses<'_>) -> Result<serde_json::Value, String> {
        self.workload_clients(options, hosts, hosts.nodes.len(), "")
    }

    fn workload_clients(
        &self,
        options: &Opts,
        hosts: &HostAddresses<'_>,
        _serving: usize,
        workload: &str,
    ) -> Result<serde_json::Value, String> {
        let mut clients = duress_clients::clients(options, hosts.nodes).map_err(|problem| problem.message)?;
        clients.workload = workload.into();
        serde_json::to_value(clients).map_err(|e| e.to_string())
    }

    fn tests_client(&self, options: &Opts) -> bool {
        tests_client(options)
    }

    fn may_end(&self, options: &Opts) -> bool {
        options.choice("ends") == "expected"
    }

    fn attend(&self, config: serde_json::Value, control: UnixStream) -> Result<(), String> {
        monitor::run(serde_json::from_value(config).map_err(|e| e.to_string())?, control).map_err(|e| e.to_string())
    }

    fn run_clients(&self, config: serde_json::Value, control: UnixStream) -> Result<(), String> {
        duress_clients::run(serde_json::from_value(config).map_err(|e| e.to_string())?, control)
            .map_err(|e| e.to_string())
    }
}

/// Writes a file unless it exists, so that a program's own changes survive a restart.
fn write_once(folder: &Path, name: &str, text: &str) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let path = folder.join(name);
    if path.exists() { Ok(()) } else { fs::write(path, text) }
}
