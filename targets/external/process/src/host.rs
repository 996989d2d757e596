//! The `host` target: one node without a server, on which a test runs that needs no service.

use std::io;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use duress_adapter::AdapterError;
use duress_adapter::{Administrator, ClientLauncher, ExitPolicy, MonitorLauncher, NodeLauncher};
use duress_adapter::{HostAddresses, MonitorReport, NodePlacement, Program, ProgramAdapter, TargetAdapter};
use duress_core::history::commands::CommandKind;
use duress_core::plugin::WorkloadScope;
use duress_core::plugin::admin::NodeState;
use duress_core::plugin::admin::{Step, StepRequest};
use duress_core::plugin::{Group, Opt, OptionError, Opts, Target, TargetFacts};
use nix::sys::signal::Signal;
use serde_json::Value as Json;

use crate::monitor::json_frame;
use crate::options::{CPUS, HERE};
use crate::step::{Call, StepRunner};

/// The `host` target.
pub(crate) struct Host;

static OPTIONS: &[Opt] = &[HERE, CPUS, Opt::pairs("environment", "Environment variables to add for the test.")];

impl Target for Host {
    fn name(&self) -> &'static str {
        "host"
    }

    fn about(&self) -> &'static str {
        "one host without a server, for a flaky test (docs/races.md)"
    }

    fn family(&self) -> &'static str {
        "your programs"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, _: &Opts) -> Result<TargetFacts, OptionError> {
        let groups = vec![Group::servers(1)];
        let functions = vec![CommandKind::Singleton.name()].into();
        Ok(TargetFacts { groups, functions, settle: Duration::ZERO, ..TargetFacts::default() })
    }
}

impl TargetAdapter for Host {
    fn target(&self) -> &'static dyn Target {
        &Host
    }

    fn programs(&self) -> Option<&dyn ProgramAdapter> {
        Some(self)
    }
}

/// Blocks until the controller closes a control channel.
fn wait_for_close(mut control: &UnixStream) -> Result<(), AdapterError> {
    Ok(io::copy(&mut control, &mut io::sink()).map(drop)?)
}

impl NodeLauncher for Host {
    /// The node's process is the harness's own, so that the test is the only program that faults and gdb see.
    fn node(&self, _: &Opts, placement: &NodePlacement<'_>, _: &NodeState) -> Result<Program, AdapterError> {
        Ok(Program {
            program: PathBuf::new(),
            args: Vec::new(),
            env: Vec::new(),
            working_dir: placement.data.to_path_buf(),
            monitor: Json::Null,
            stop: Signal::SIGTERM as i32,
            stops_within: Duration::from_secs(1),
            contained: Some(Json::Null),
        })
    }

    fn contained(&self, _: Json, _: Option<String>) -> String {
        loop {
            std::thread::park();
        }
    }
}

impl ExitPolicy for Host {
    fn may_end(&self, _: &Opts) -> bool {
        false
    }
}

impl MonitorLauncher for Host {
    fn monitor_needs_host(&self, _: &Json) -> bool {
        false
    }

    fn run_monitor(&self, _: Json, mut control: UnixStream) -> Result<(), AdapterError> {
        let ready = json_frame(&MonitorReport::Ready)?;
        io::Write::write_all(&mut control, &ready)?;
        wait_for_close(&control)
    }
}

impl ClientLauncher for Host {
    fn clients(&self, _: &Opts, _: &HostAddresses<'_>, _: usize, _: &[WorkloadScope]) -> Result<Json, AdapterError> {
        Ok(Json::Null)
    }

    fn run_clients(&self, _: Json, control: UnixStream) -> Result<(), AdapterError> {
        wait_for_close(&control)
    }
}

impl Administrator for Host {
    fn step(&self, options: &Opts, _: &NodePlacement<'_>, request: &StepRequest) -> Result<Json, AdapterError> {
        let Step::SingleTest { words, directory } = &request.step else {
            return Err("a host runs only the command of the workload `tests`".into());
        };
        let call = Call::Test(words.clone());
        let environment =
            options.pairs("environment").iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let runner = StepRunner { call, pattern: None, compares: false, environment, timeout: request.timeout };
        Ok(serde_json::to_value((runner, directory))?)
    }

    fn run_step(&self, config: Json, control: UnixStream) -> Result<(), AdapterError> {
        let (runner, directory): (StepRunner, PathBuf) = serde_json::from_value(config)?;
        let result = runner.run(control, &|command| {
            command.current_dir(&directory).env("PWD", &directory);
            Ok(())
        });
        Ok(result?)
    }
}

impl ProgramAdapter for Host {}
