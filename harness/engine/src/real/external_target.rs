//! Adapts external programs to a real run. Each node has a monitor that reports for it.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use duress_adapter::{HostAddresses, MonitorNotice, MonitorReport, NodePlacement, Program, ProgramAdapter};
use duress_core::history::{Function, Host, Op, Process};
use duress_core::plugin::admin::{
    ActionPlan, FinalCheckPlan, MembershipPlan, NodeState, Prerequisite, RestartPolicy, Rollout, Step, StepRequest,
    StepResult,
};
use duress_core::plugin::{Opts, WorkloadScope};
use duress_core::seed::Seed;
use duress_fault::{TimedFault, Trigger};
use duress_logs::assertions::SEED_VARIABLE;
use duress_logs::buffering::LINE_BUFFERED;
use duress_node_runtime::control;
use duress_real_run::{
    AddressChange, ClientReport, GracefulStop, LineReader, LogObserver, MonitorFunction, MonitorPlan, NodeMessage,
    ProcessPlan, Target, TargetError,
};
use duress_scenario::{Faults, Scenario};

use super::control_frames::{arguments, client_report, invoke, moved, resource_answer};

/// A cluster of programs.
pub(super) struct ExternalTarget {
    kind: &'static str,
    adapter: &'static dyn ProgramAdapter,
    options: Opts,
    names: Vec<Host>,
    /// The number of serving nodes, which come first.
    serving: usize,
    sticky: bool,
    /// Whether the client has a `delete` operation.
    deletes: bool,
    workloads: Vec<WorkloadScope>,
    runs_commands: bool,
    /// Whether the scenario adds patterns that make a run invalid.
    has_added_patterns: bool,
    /// Whether a mark or a trigger waits for a log line.
    awaits_lines: bool,
    /// The seed of the Antithesis SDKs, in a run of test templates.
    sdk_seed: Option<Seed>,
}

impl ExternalTarget {
    /// The target of a scenario.
    pub(super) fn new(scenario: &Scenario, adapter: &'static dyn ProgramAdapter) -> ExternalTarget {
        let target = &scenario.target;
        let options = target.options().clone();
        let facts = target.facts();
        // A hunt adds triggers with a timeout to an earlier run, which must repeat until then.
        let is_log_trigger = |fault: &TimedFault| {
            matches!(fault.when.as_ref().map(Trigger::event), Some(Trigger::Logs { .. })) && !fault.has_timeout()
        };
        let has_log_trigger = matches!(&scenario.faults, Faults::Scripted(faults) if faults.iter().any(is_log_trigger));
        let has_templates =
            scenario.workload.parts().iter().any(|part| part.runs_commands() && part.kind() == "templates");
        ExternalTarget {
            runs_commands: scenario.workload.runs_commands(),
            has_added_patterns: !scenario.log_patterns.add.is_empty(),
            awaits_lines: has_log_trigger || !scenario.log_patterns.marks.is_empty(),
            sdk_seed: has_templates.then(|| Seed(scenario.seed.unwrap_or_default()).derive("antithesis")),
            kind: target.kind(),
            adapter,
            options,
            names: facts.names(),
            serving: facts.serving_nodes().into(),
            sticky: facts.sticky,
            deletes: facts.serves("delete"),
            workloads: scenario.workload.scopes(),
        }
    }

    /// Checks the placeholders of a command in the schedule or the workload, before any host exists.
    pub(super) fn check_step(&self, step: Step) -> Result<(), TargetError> {
        let state = NodeState { members: (0..self.names.len()).collect(), ..NodeState::default() };
        let request = StepRequest { step, node: 0, host: 0, id: None, state, timeout: Duration::ZERO };
        self.step(&request, &vec![Ipv4Addr::LOCALHOST; self.names.len()], Path::new("/nonexistent/data")).map(drop)
    }

    fn nodes(&self, addresses: &[Ipv4Addr]) -> Vec<(Host, Ipv4Addr)> {
        self.names.iter().cloned().zip(addresses.iter().copied()).collect()
    }

    fn placement<'a>(&self, hosts: HostAddresses<'a>, node: usize, data: &'a Path) -> NodePlacement<'a> {
        let is_root = !duress_view::has_ordinary_user(&self.names[node]);
        NodePlacement { hosts, node, data, is_root, runs_commands: self.runs_commands }
    }

    /// The arguments for an internal subcommand, with the target's name and a configuration.
    fn internal_args(&self, command: &str, config: &serde_json::Value) -> Vec<std::ffi::OsString> {
        arguments(command, serde_json::json!([self.kind, config]).to_string())
    }
}

fn node_message(report: MonitorReport) -> NodeMessage {
    match report {
        MonitorReport::Ready => NodeMessage::Ready,
        MonitorReport::Report(report) => NodeMessage::Report(report),
        MonitorReport::Fact(fact) => NodeMessage::Fact(fact),
        MonitorReport::Sent(messages) => NodeMessage::Sent { messages, bytes: None },
    }
}

impl Target for ExternalTarget {
    fn node(&self, node: usize, addresses: &[Ipv4Addr], data_dir: &Path) -> Result<ProcessPlan, TargetError> {
        let state = NodeState { members: (0..self.names.len()).collect(), ..NodeState::default() };
        self.incarnation(node, addresses, data_dir, &state)
    }

    fn incarnation(
        &self,
        node: usize,
        addresses: &[Ipv4Addr],
        data_dir: &Path,
        state: &NodeState,
    ) -> Result<ProcessPlan, TargetError> {
        let nodes = self.nodes(addresses);
        let hosts = HostAddresses { nodes: &nodes, clients: &addresses[nodes.len()..] };
        let program = self.adapter.node(&self.options, &self.placement(hosts, node, data_dir), state);
        let Program { program, args, mut env, working_dir, monitor, stop, stops_within, contained } =
            program.map_err(|error| TargetError(error.to_string()))?;
        let stop = GracefulStop { signal: stop, timeout: stops_within };
        let observer =
            self.adapter.observer(&monitor).map_err(|error| TargetError(error.to_string()))?.map(|observer| {
                let reader = observer.reader.map(|mut read| {
                    Box::new(move |line: &str| read(line).into_iter().map(node_message).collect()) as LineReader
                });
                LogObserver {
                    facts: observer.facts,
                    reader,
                    has_roles: observer.has_roles,
                    has_polls: observer.has_polls,
                }
            });
        let checks_output = self.has_added_patterns || observer.as_ref().is_some_and(|one| one.reader.is_some());
        if checks_output || self.awaits_lines {
            // First, so that the target's own setting wins.
            env.insert(0, (LINE_BUFFERED.into(), "1".into()));
        }
        env.extend(
            self.sdk_seed.map(|seed| (SEED_VARIABLE.into(), seed.derive(&self.names[node]).0.to_string().into())),
        );
        let adapter = self.adapter;
        let monitor_args = self.internal_args("attend", &monitor);
        let function = (!adapter.monitor_needs_host(&monitor))
            .then(|| Box::new(move |control| adapter.run_monitor(monitor, control)) as MonitorFunction);
        let monitor = Some(MonitorPlan { args: monitor_args, function });
        let (program, args) = match contained {
            Some(config) => (None, self.internal_args("contained", &config)),
            None => (Some(program), args),
        };
        Ok(ProcessPlan { program, args, env, working_dir: Some(working_dir), monitor, observer, checks_output, stop })
    }

    fn preparation(
        &self,
        node: usize,
        addresses: &[Ipv4Addr],
        data_dir: &Path,
    ) -> Result<Option<ProcessPlan>, TargetError> {
        let nodes = self.nodes(addresses);
        let hosts = HostAddresses { nodes: &nodes, clients: &addresses[nodes.len()..] };
        let program = self.adapter.preparation(&self.options, &self.placement(hosts, node, data_dir));
        let Some(Program { program, args, env, working_dir, stop, stops_within, .. }) =
            program.map_err(|error| TargetError(error.to_string()))?
        else {
            return Ok(None);
        };
        Ok(Some(ProcessPlan {
            program: Some(program),
            args,
            env,
            working_dir: Some(working_dir),
            monitor: None,
            observer: None,
            checks_output: false,
            stop: GracefulStop { signal: stop, timeout: stops_within },
        }))
    }

    fn prerequisites(&self, node: usize) -> Vec<Prerequisite> {
        self.adapter.prerequisites(&self.options, &self.names, node)
    }

    fn rollout(&self) -> Option<Rollout> {
        self.adapter.rollout(&self.options)
    }

    fn restart_policy(&self, node: usize) -> Option<RestartPolicy> {
        self.adapter.restart_policy(&self.options, &self.names[node])
    }

    fn paging_time(&self) -> Duration {
        self.adapter.paging_time()
    }

    fn dns_ttl(&self) -> Option<Duration> {
        self.adapter.dns_ttl(&self.options)
    }

    /// The clients have their ports from the scenario.
    fn moved(&self, node: usize, addresses: &[Ipv4Addr]) -> Option<AddressChange> {
        self.adapter
            .allows_new_addresses(&self.options)
            .then(|| AddressChange { for_nodes: None, for_clients: moved(node, (addresses[node], 0).into()) })
    }

    fn action(&self, name: &str) -> Option<ActionPlan> {
        self.adapter.action(&self.options, name)
    }

    fn membership(&self) -> Option<MembershipPlan> {
        self.adapter.membership(&self.options)
    }

    fn final_checks(&self) -> Vec<FinalCheckPlan> {
        self.adapter.final_checks(&self.options)
    }

    fn step(&self, request: &StepRequest, addresses: &[Ipv4Addr], data_dir: &Path) -> Result<ProcessPlan, TargetError> {
        let nodes = self.nodes(addresses);
        let hosts = HostAddresses { nodes: &nodes, clients: &addresses[nodes.len()..] };
        let placement = self.placement(hosts, request.node, data_dir);
        let config =
            self.adapter.step(&self.options, &placement, request).map_err(|error| TargetError(error.to_string()))?;
        Ok(ProcessPlan::this_program(self.internal_args("run-step", &config)))
    }

    fn step_result(&self, frame: &[u8]) -> Result<StepResult, TargetError> {
        let text: String =
            control::decode(frame).map_err(|e| TargetError(format!("malformed frame from a step: {e}")))?;
        serde_json::from_slice(text.as_bytes())
            .map_err(|e| TargetError(format!("malformed result of a step, {text:?}: {e}")))
    }

    fn client_host(&self, addresses: &[Ipv4Addr]) -> Result<ProcessPlan, TargetError> {
        let nodes = self.nodes(addresses);
        let hosts = HostAddresses { nodes: &nodes, clients: &addresses[nodes.len()..] };
        let config = self
            .adapter
            .clients(&self.options, &hosts, self.serving, &self.workloads)
            .map_err(|error| TargetError(error.to_string()))?;
        Ok(ProcessPlan::this_program(self.internal_args("clients", &config)))
    }

    fn node_message(&self, _node: usize, frame: &[u8]) -> Result<Option<NodeMessage>, TargetError> {
        let text: String =
            control::decode(frame).map_err(|e| TargetError(format!("malformed frame from a node monitor: {e}")))?;
        if let Ok(notice) = serde_json::from_slice(text.as_bytes()) {
            return Ok(match notice {
                MonitorNotice::SetupStarted(within) => Some(NodeMessage::SetupStarted(within)),
                MonitorNotice::SetupFailed(reason) => Some(NodeMessage::SetupFailed(reason)),
                MonitorNotice::RoleConfirmed(count) => Some(NodeMessage::RoleConfirmed(count)),
                MonitorNotice::StopSignal(signal) => Some(NodeMessage::StopSignal(signal)),
                MonitorNotice::Healthy => Some(NodeMessage::Healthy),
                MonitorNotice::NotReady(reason) => Some(NodeMessage::NotReady(reason)),
                MonitorNotice::LastPollAnswered => Some(NodeMessage::LastPollAnswered),
                MonitorNotice::SidecarExited { name, status } => Some(NodeMessage::SidecarExited { name, status }),
                _ => None,
            });
        }
        let message = serde_json::from_slice(text.as_bytes())
            .map_err(|e| TargetError(format!("malformed message from a node monitor, {text:?}: {e}")))?;
        Ok(Some(node_message(message)))
    }

    /// External programs never request fencing.
    fn fenced(&self, _node: usize) -> Vec<u8> {
        Vec::new()
    }

    fn invoke(&self, call: u64, process: Process, sequence: u64, op: &Op, first: usize) -> Vec<u8> {
        if self.deletes && crate::assemble::is_deletion(op) {
            return invoke(call, process, sequence, &Op { f: Function::other("delete"), ..op.clone() }, first);
        }
        invoke(call, process, sequence, op, first)
    }

    fn resource_answer(&self, call: u64, refused: Option<&str>) -> Vec<u8> {
        resource_answer(call, refused)
    }

    fn client_report(&self, frame: &[u8]) -> Result<ClientReport, TargetError> {
        client_report(frame)
    }

    fn sticky(&self) -> bool {
        self.sticky
    }

    fn may_end(&self) -> bool {
        self.adapter.may_end(&self.options)
    }

    fn restarts(&self, node: usize, data_dir: &Path, success: bool, starting: bool) -> bool {
        self.adapter.restarts(&self.options, node, data_dir, success, starting)
    }

    fn has_log(&self) -> bool {
        false
    }
}
