//! Runs the workload's test commands, and records each execution as an operation and as a fact for its checker.

mod drivers;
mod holds;
mod project;
mod schedule;
mod single;
mod templates;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use duress_core::history::commands::{CommandKind, CommandRecord, CommandStatus};
use duress_core::history::{EventKind, Function, Op, Outcome, Value};
use duress_core::plugin::admin::{Step, StepStatus};
use duress_core::seed::Seed;
use duress_deploy_api::ProcessId;
use duress_lifecycle::Done;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use self::holds::Holds;
pub(crate) use self::project::StepVerdict;
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::error::LogTail;
use crate::{CommandPlan, CommandSource, Progress, RunError, TestCommand, tasks};

const INJECTION_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// An injection never ends if the harness fails during it.
const INJECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The test commands of one run.
pub(crate) struct Commands {
    plan: CommandPlan,
    all: Vec<TestCommand>,
    cluster: Arc<Cluster>,
    clients: Arc<Clients>,
    progress: Progress,
    seed: Seed,
    results: Mutex<Results>,
    holds: Mutex<Holds>,
}

#[derive(Default)]
struct Results {
    executions: usize,
    /// The commands that have succeeded at least once, each with the duration of its latest success.
    succeeded: BTreeMap<usize, Duration>,
    /// The number of times that a project's tests have run without being held.
    executions_of_tests: usize,
    /// Whether an execution did not run to its end, which rules out the `finally` commands.
    has_incomplete: bool,
    /// The state in which a single test hangs, and its duration until then. It may exit once it has printed its stacks.
    hang: Option<(CommandStatus, Duration)>,
}

impl Commands {
    /// Finds the commands of a cluster that is ready, and runs the first ones.
    pub(crate) async fn set_up(
        plan: CommandPlan,
        clients: Arc<Clients>,
        progress: Progress,
        seed: Seed,
    ) -> Result<Commands, RunError> {
        let cluster = clients.cluster.clone();
        let seed = seed.derive("commands");
        let all = match &plan.source {
            CommandSource::Listed(listed) | CommandSource::Project { commands: listed, .. } => listed.clone(),
            CommandSource::Single(test) => vec![test.clone()],
            CommandSource::Templates { name, awaits_setup, required } => {
                if *awaits_setup {
                    tokio::select! {
                        biased;
                        reported = templates::wait_for_setup(&cluster) => reported?,
                        failed = cluster.failed_start() => return Err(failed),
                    }
                }
                let found = templates::discover(&cluster).await?;
                templates::choose(found, name.as_deref(), required, seed).map_err(RunError::Commands)?
            }
        };
        let commands = Commands {
            plan,
            all,
            cluster,
            clients,
            progress,
            seed,
            results: Mutex::default(),
            holds: Mutex::default(),
        };
        if let CommandSource::Project { is_trial, .. } = commands.plan.source {
            tasks::boxed(commands.begin_project(is_trial)).await?;
            return Ok(commands);
        }
        for first in commands.of_kind(|kind| kind == CommandKind::First) {
            // A failure without any fault or load is a mistake in the test's setup.
            let CommandRecord { name, host, status, description, .. } = commands.execute_alone(first).await;
            if status != CommandStatus::Succeeded {
                return Err(RunError::Commands(format!("the first command {name} failed on {host}: {description}")));
            }
        }
        Ok(commands)
    }

    /// Fails if the latest execution has run no test, as when its filter has a typo.
    fn require_tests(&self, record: &CommandRecord) -> Result<(), RunError> {
        let log = self.cluster.directory.join(log_name(&record.host, self.results.lock().executions));
        let output = LogTail::read(&log);
        if !matches!(record.status, CommandStatus::Succeeded | CommandStatus::Failed) || !output.has_no_tests() {
            return Ok(());
        }
        Err(RunError::Commands(format!("the command has run no test, so check its filter and its directory:{output}")))
    }

    fn of_kind(&self, is_wanted: impl Fn(CommandKind) -> bool) -> Vec<usize> {
        (0..self.all.len()).filter(|command| is_wanted(self.all[*command].kind)).collect()
    }

    fn is_ruled_out(&self, command: usize) -> bool {
        self.all[command].kind == CommandKind::Finally && self.results.lock().has_incomplete
    }

    /// A template's final commands may destroy the state, so a run has only one.
    fn final_commands(&self) -> Vec<usize> {
        let all = self.of_kind(CommandKind::is_final);
        let rank = |command: &usize| {
            (self.is_ruled_out(*command), self.seed.derive("final").decide(&[*command as u64]).bits())
        };
        if self.plan.has_templates() { Vec::from_iter(all.into_iter().min_by_key(rank)) } else { all }
    }

    /// Runs the final commands on the healed cluster.
    pub(crate) async fn finish(self: &Arc<Self>) {
        if self.plan.is_for_project() {
            return tasks::boxed(self.finish_project()).await;
        }
        let chosen = self.final_commands();
        for command in (0..self.all.len()).filter(|command| self.is_ruled_out(*command) && !chosen.contains(command)) {
            let TestCommand { name, nodes, .. } = &self.all[command];
            templates::record_skipped(&self.cluster, nodes[0], name, "an earlier command did not run to its end");
        }
        for command in chosen {
            let mut record = self.planned(command);
            if self.is_ruled_out(command) {
                (record.status, record.description) =
                    (CommandStatus::Unfinished, "an earlier command did not run to its end.".into());
            }
            self.record(&record);
            if record.status == CommandStatus::Planned {
                self.execute_alone(command).await;
            }
        }
    }

    fn planned(&self, command: usize) -> CommandRecord {
        let TestCommand { name, kind, nodes, .. } = &self.all[command];
        CommandRecord::planned(self.cluster.node_names[nodes[0]].clone(), name.clone(), *kind)
    }

    fn record(&self, record: &CommandRecord) {
        self.cluster.recorder.record(EventKind::Fact(record.to_fact()));
    }

    fn available_nodes(&self, command: usize) -> Vec<usize> {
        let TestCommand { step, nodes, .. } = &self.all[command];
        let is_available = |node: &usize| {
            if step.runs_on_client() {
                self.cluster.members.contains(*node)
            } else {
                self.cluster.accepts_commands(*node)
            }
        };
        nodes.iter().copied().filter(is_available).collect()
    }

    async fn execute_alone(&self, command: usize) -> CommandRecord {
        let late = async {
            sleep(self.cluster.timeouts.scaled(self.plan.timeout)).await;
            CommandStatus::Unfinished
        };
        self.execute(command, late).await
    }

    /// A fault can end a command before the fault itself is recorded. The history must have the cause first.
    async fn wait_for_injection(&self) {
        let deadline = Instant::now() + INJECTION_TIMEOUT;
        while self.cluster.scheduler.is_injecting() && Instant::now() < deadline {
            sleep(INJECTION_POLL_INTERVAL).await;
        }
    }

    /// Executes a command once. If `interruption` comes first, the command is killed and gets that status.
    async fn execute(&self, command: usize, interruption: impl Future<Output = CommandStatus>) -> CommandRecord {
        let TestCommand { kind, .. } = self.all[command];
        let watched = OnceLock::new();
        let on_start = |process| {
            if kind == CommandKind::First && self.is_project_test(command) {
                self.watch_requests(*watched.get_or_init(|| process));
            }
        };
        let began = Instant::now();
        let record = self.record_execution(command, interruption, &on_start).await;
        let outcome = outcome_of(record.status);
        self.progress.operation(outcome, began.elapsed());
        if kind.meets_faults() {
            self.cluster.scheduler.operation();
        }
        if let Some(process) = watched.get().filter(|_| outcome == Outcome::Ok) {
            self.learn_requests(*process);
        }
        let mut results = self.results.lock();
        if outcome == Outcome::Ok {
            results.succeeded.insert(command, began.elapsed());
        }
        results.executions_of_tests += usize::from(self.is_project_test(command));
        results.has_incomplete |= outcome == Outcome::Info;
        record
    }

    /// Like [`execute`](Self::execute), without an effect on later executions. `on_start` gets the command's process.
    async fn record_execution(
        &self,
        command: usize,
        interruption: impl Future<Output = CommandStatus>,
        on_start: &(dyn Fn(ProcessId) + Sync),
    ) -> CommandRecord {
        let TestCommand { name, kind, step, nodes } = &self.all[command];
        let cluster = &self.cluster;
        let number = {
            let executions = &mut self.results.lock().executions;
            *executions += 1;
            *executions
        };
        let node = *self
            .seed
            .derive("node")
            .decide(&[number as u64])
            .pick(&self.available_nodes(command))
            .unwrap_or(&nodes[0]);
        let mut session = self.clients.sessions().open(number, node);
        session.assign(node);
        let mut record = self.planned(command);
        let host =
            if step.runs_on_client() { &cluster.client_hosts.names[session.client] } else { &cluster.node_names[node] };
        record.host = host.clone();
        let op = Op::on(Function::other(kind.name()), name.clone(), Value::Nil);
        let began = Instant::now();
        let invocation = session.invocation(op.clone(), &cluster.client_hosts.names, &cluster.node_names);
        record.started = cluster.recorder.record(EventKind::Invoke(invocation));
        let log = log_name(host, number);
        let (status, ending) = tokio::select! {
            biased;
            result = tasks::boxed(cluster.run_test(step.clone(), node, &record.host, &log, on_start)) => match result {
                None => (CommandStatus::Killed, "its node stopped".into()),
                Some(result) if result.is_success() => (CommandStatus::Succeeded, result.description),
                Some(result) if result.status == StepStatus::Failed => (CommandStatus::Failed, result.description),
                Some(result) => (CommandStatus::Unfinished, result.description),
            },
            status = interruption => (status, format!("it was still running after {:.1?}", began.elapsed())),
        };
        let (status, ending) = match self.results.lock().hang.take() {
            Some((hang, duration)) => (hang, format!("it was still running after {duration:.1?}")),
            None => (status, ending),
        };
        record.status = status;
        let outcome = outcome_of(status);
        let error = (outcome != Outcome::Ok).then(|| status.name().into());
        if error.is_some() {
            self.wait_for_injection().await;
            let last = LogTail::read(&cluster.directory.join(&log))
                .last_line()
                .map(|line| format!(". {log} ends with: {line}"));
            record.description = format!("{ending}{}", last.as_deref().unwrap_or(".")).into();
        } else if *step == Step::Health {
            record.description = ending.into();
        }
        let done = Done { outcome, result: Value::Nil, error, node: Some(node), term: None };
        cluster.recorder.record(EventKind::Complete(session.complete(op, done, false, &cluster.node_names)));
        self.record(&record);
        record
    }
}

fn outcome_of(status: CommandStatus) -> Outcome {
    match status {
        CommandStatus::Succeeded => Outcome::Ok,
        CommandStatus::Failed => Outcome::Fail,
        _ => Outcome::Info,
    }
}

/// The output of an execution, relative to the run directory.
fn log_name(host: &str, execution: usize) -> String {
    format!("actions/{host}/test-{execution}.log")
}
