//! The node monitor: waits until a node is ready, runs its setup commands, polls its role and its values, and watches its
//! sidecars. The controller reads roles and values from the node's log, with the [observer](NodeMonitor::observer).
//!
//! The monitor runs on the node's host, so network faults do not affect its probes. It ends when its control channel
//! closes.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use duress_adapter::{LogObserver, MonitorNotice, MonitorReport, NodePlacement};
use duress_core::history::observed::SHARD;
use duress_core::history::{Fact, Host};
use duress_invariants::observed::{ready_fact, start_fact};
use duress_node_runtime::control::{self, Writer as ControlWriter};
use procfs_core::net::{TcpNetEntries, TcpState};
use procfs_core::{ExplicitSystemInfo, FromReadSI};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::sync::{Mutex, watch};
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, sleep};

use crate::collect::{Collector, line_reader};
use crate::observe::Observations;
use crate::pattern::Pattern;
use crate::plan::{ProbeMethod, RoleProbe, SetupStep};
use crate::polling::{Pacer, poll_values};
use crate::probe::{LogFollower, NodeProber};
use crate::sidecars::ExitFile;
use crate::step::{Call, Environment, output_pattern};

/// The interval between readiness probes.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The interval between polls of the node's role and sidecars.
const POLL_INTERVAL: Duration = Duration::from_millis(150);
/// One in this many polls that find the role unchanged is reported, to keep the history small.
const POLLS_PER_CONFIRMATION: u64 = 2;
/// The delay before logging why a node is not ready.
const NOT_READY_LOG_DELAY: Duration = Duration::from_secs(2);
/// The delay before warning that a node listens, but not where it is probed.
const WRONG_PORT_DELAY: Duration = Duration::from_secs(8);
/// The delay before retrying a failed setup command.
const SETUP_RETRY_DELAY: Duration = Duration::from_millis(200);

/// The configuration of one node's monitor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeMonitor {
    pub(crate) name: Host,
    pub(crate) address: Ipv4Addr,
    pub(crate) log: PathBuf,
    /// The log offset at which this incarnation starts.
    pub(crate) log_offset: u64,
    pub(crate) ready: Option<ProbeMethod>,
    pub(crate) setup: Vec<SetupStep>,
    /// A marker file that exists once the node has been set up.
    pub(crate) setup_marker: PathBuf,
    pub(crate) role: Option<RoleProbe>,
    pub(crate) observations: Observations,
    /// The node's variables, which its readiness, setup and role commands get too.
    pub(crate) environment: Environment,
    /// Where the node's sidecars report their exits, if it has any.
    pub(crate) sidecars: Option<ExitFile>,
}

/// Monitors the node until the controller closes the control channel.
pub(crate) fn run(monitor: NodeMonitor, control: UnixStream) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    LocalSet::new().block_on(&runtime, async {
        let (mut reader, writer) = control::split(control)?;
        let writer = Rc::new(Mutex::new(writer));
        let (request, is_requested) = watch::channel(false);
        let (pacer, mut all_answered) = Pacer::new(is_requested);
        // The controller's only command is the request for the last poll.
        let closed = async {
            let mut command = [0; 1024];
            while !matches!(reader.read(&mut command).await, Ok(0) | Err(_)) {
                request.send_replace(true);
            }
        };
        if monitor.has_polls() {
            let writer = writer.clone();
            spawn_local(async move {
                all_answered.recv().await;
                send(&writer, &MonitorNotice::LastPollAnswered).await
            });
        }
        tokio::select! {
            () = closed => Ok(()),
            end = monitor.watch_node(&writer, pacer) => end,
            end = monitor.watch_sidecars(&writer) => end,
        }
    })
}

/// Sends a JSON message to the controller.
///
/// # Errors
/// Fails if the control channel is closed.
pub async fn send_json(writer: &mut ControlWriter, message: &impl Serialize) -> io::Result<()> {
    writer.write_all(&json_frame(message)?).await
}

/// The frame of a JSON message to the controller.
#[doc(hidden)]
pub fn json_frame(message: &impl Serialize) -> io::Result<Vec<u8>> {
    control::encode(&serde_json::to_string(message)?).map_err(io::Error::other)
}

/// Sends a message on a control channel that several tasks share.
async fn send(writer: &Mutex<ControlWriter>, message: &impl Serialize) -> io::Result<()> {
    send_json(&mut *writer.lock().await, message).await
}

impl NodeMonitor {
    /// Creates the monitor for a node that is about to start.
    pub fn new(
        placement: &NodePlacement<'_>,
        ready: Option<ProbeMethod>,
        setup: Vec<SetupStep>,
        role: Option<RoleProbe>,
    ) -> NodeMonitor {
        let folder = placement.data.parent().unwrap_or(placement.data);
        let log = folder.join("log");
        let (name, address) = placement.hosts.nodes[placement.node].clone();
        // Skip the output of earlier incarnations.
        let log_offset = std::fs::metadata(&log).map_or(0, |log| log.len());
        let setup_marker = folder.join("set-up");
        NodeMonitor {
            name,
            address,
            log,
            log_offset,
            ready,
            setup,
            setup_marker,
            role,
            observations: Observations::default(),
            environment: Vec::new(),
            sidecars: None,
        }
    }

    /// Also collects the values for the target's invariants.
    pub fn observing(self, observations: Observations) -> NodeMonitor {
        NodeMonitor { observations, ..self }
    }

    fn is_role_polled(&self) -> bool {
        self.role.as_ref().is_some_and(|role| role.log_pattern().is_none())
    }

    /// Whether an invariant needs a poll.
    fn has_polls(&self) -> bool {
        self.observations.entries(self.is_role_polled()).iter().any(|entry| entry.is_polled)
    }

    /// Whether a probe, a poll or a setup step needs the host's processes or files.
    pub(crate) fn needs_host(&self) -> bool {
        let mut probes = self.ready.iter().chain(self.role.iter().map(|role| &role.probe));
        let polls = self.observations.polls.iter().map(|poll| &poll.call);
        let probe_needs_host = |probe: &ProbeMethod| match probe {
            ProbeMethod::Tcp(_) | ProbeMethod::Log(_) => false,
            ProbeMethod::Http { server, .. } => server.uses_tls(),
            ProbeMethod::Command(_) => true,
        };
        probes.any(probe_needs_host) || self.setup.iter().map(|step| &step.run).chain(polls).any(Call::needs_host)
    }

    /// The controller's part in observing this incarnation.
    pub(crate) fn observer(self) -> Result<LogObserver, regex_lite::Error> {
        let shard = self.role.as_ref().and_then(|role| role.shard.as_deref());
        let shard = shard.map(|shard| Fact { node: self.name.clone(), what: SHARD.into(), value: shard.into() });
        let start = (!self.observations.is_empty()).then(|| start_fact(self.name.clone()));
        let has_roles = self.role.as_ref().is_some_and(|role| role.log_pattern().is_some());
        let entries = self.observations.entries(self.is_role_polled());
        let facts = shard.into_iter().chain(start).chain(entries.iter().map(|entry| entry.to_fact(self.name.clone())));
        let facts = facts.collect();
        let has_polls = self.has_polls();
        let mut observer = LogObserver::new(facts, line_reader(self.name, self.role, &self.observations)?, has_roles);
        observer.has_polls = has_polls;
        Ok(observer)
    }

    async fn watch_node(&self, writer: &Rc<Mutex<ControlWriter>>, mut pacer: Pacer) -> io::Result<()> {
        let log = || LogFollower::new(self.log.clone(), self.log_offset);
        if let Some(probe) = &self.ready {
            let mut prober =
                NodeProber::new(probe, self.address, log(), &self.environment).map_err(io::Error::other)?;
            let [mut log_at, mut warn_at] =
                [NOT_READY_LOG_DELAY, WRONG_PORT_DELAY].map(|delay| Some(Instant::now() + delay));
            while prober.probe().await.is_none() {
                sleep(READY_POLL_INTERVAL).await;
                let is_due = |at: &mut Option<Instant>| at.take_if(|at| Instant::now() >= *at).is_some();
                if is_due(&mut log_at)
                    && let Some((reason, _)) = self.why_not_ready(probe)
                {
                    writeln!(OpenOptions::new().append(true).create(true).open(&self.log)?, "duress: {reason}")?;
                }
                if is_due(&mut warn_at)
                    && let Some((reason, true)) = self.why_not_ready(probe)
                {
                    send(writer, &MonitorNotice::NotReady(reason)).await?;
                }
            }
        }
        let already_set_up = self.setup_marker.exists();
        for step in self.setup.iter().filter(|step| step.every_start || !already_set_up) {
            self.run_setup(step, writer).await?;
        }
        File::create(&self.setup_marker)?;
        if !self.observations.is_empty() {
            send(writer, &MonitorReport::Fact(ready_fact(self.name.clone()))).await?;
        }
        send(writer, &MonitorReport::Ready).await?;
        for poll in &self.observations.polls {
            let pattern = poll.pattern.as_deref().map(output_pattern).transpose().map_err(io::Error::other)?;
            let collector = Collector::new(&self.name, poll.entry());
            let prober = NodeProber::of_call(poll.call.clone(), &self.environment);
            let writer = writer.clone();
            let report = async move |fact| send(&writer, &fact).await;
            spawn_local(poll_values(poll.clone(), pattern.map(Pattern::new), prober, collector, pacer.clone(), report));
        }
        if !(self.observations.is_role_needed && self.is_role_polled()) {
            pacer.waive_last_answer();
        }
        let polled = self.role.as_ref().filter(|role| role.log_pattern().is_none());
        let Some(role) = polled else { return std::future::pending().await };
        let prober = NodeProber::new(&role.probe, self.address, log(), &self.environment).map_err(io::Error::other)?;
        self.poll_role(role, prober, pacer, writer).await
    }

    /// Reports every change of role, and confirms from time to time that the role is unchanged. A failed poll
    /// confirms nothing, so the split-brain checker never relies on a role that could not be seen.
    async fn poll_role(
        &self,
        role: &RoleProbe,
        mut prober: NodeProber,
        mut pacer: Pacer,
        writer: &Mutex<ControlWriter>,
    ) -> io::Result<()> {
        let mut collector = Collector::new(&self.name, self.observations.role_entry(true));
        let mut last = None;
        let mut confirmations = 0;
        loop {
            let is_last = pacer.is_last();
            let output = prober.probe().await.unwrap_or_default();
            let values = role.parse(&output);
            let report = role.report(&self.name, &values);
            let unchanged = report.is_some() && report == last;
            if let Some(report) = report {
                if !unchanged {
                    send(writer, &MonitorReport::Report(report.clone())).await?;
                }
                for fact in collector.collect_answer(vec![(values, output.trim())], Some(report.leads), is_last) {
                    send(writer, &fact).await?;
                }
                pacer.answered(is_last);
                last = Some(report);
            }
            confirmations += u64::from(unchanged);
            if unchanged && confirmations.is_multiple_of(POLLS_PER_CONFIRMATION) {
                send(writer, &MonitorNotice::RoleConfirmed(confirmations)).await?;
            }
            pacer.wait(POLL_INTERVAL).await;
        }
    }

    /// Reports the exit of each sidecar.
    async fn watch_sidecars(&self, writer: &Mutex<ControlWriter>) -> io::Result<()> {
        let Some(file) = &self.sidecars else { return std::future::pending().await };
        let mut exits = LogFollower::new(file.path.clone(), 0);
        loop {
            for notice in exits.new_lines().iter().filter_map(|line| file.parse(line.raw())) {
                send(writer, &notice).await?;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The probed address and those that the node listens on, and whether it listens only elsewhere.
    fn why_not_ready(&self, probe: &ProbeMethod) -> Option<(String, bool)> {
        let port = match probe {
            ProbeMethod::Tcp(port) => *port,
            ProbeMethod::Http { server, .. } => server.address.port(),
            ProbeMethod::Log(_) | ProbeMethod::Command(_) => return None,
        };
        let sockets = listening();
        let is_elsewhere = |socket: &SocketAddr| socket.port() != port || socket.ip().is_loopback();
        let found: Vec<String> = sockets.iter().map(ToString::to_string).collect();
        let listens = if found.is_empty() {
            "the node has no listening socket".into()
        } else {
            format!("the node listens on {}", found.join(", "))
        };
        let reason = format!("{} is not ready: no response from {}:{port}; {listens}", self.name, self.address);
        Some((reason, !sockets.is_empty() && sockets.iter().all(is_elsewhere)))
    }

    /// Repeats a setup command until it succeeds. If its time runs out, the failure is reported and the node never
    /// becomes ready.
    async fn run_setup(&self, step: &SetupStep, writer: &Mutex<ControlWriter>) -> io::Result<()> {
        send(writer, &MonitorNotice::SetupStarted(step.timeout)).await?;
        let deadline = Instant::now() + step.timeout;
        let mut failure = None;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let result = step.run.execute(&self.environment, left).await;
            if result.is_success() {
                return Ok(());
            }
            // An attempt that the deadline cut short says less than the failure before it.
            let reason = failure.take().filter(|_| Instant::now() >= deadline).unwrap_or(result.description);
            if Instant::now() + SETUP_RETRY_DELAY >= deadline {
                let mut log = OpenOptions::new().append(true).create(true).open(&self.log)?;
                writeln!(log, "duress: the setup of {} failed: {reason}", self.name)?;
                send(writer, &MonitorNotice::SetupFailed(reason.replace(char::is_control, " "))).await?;
                return std::future::pending().await;
            }
            failure = Some(reason);
            sleep(SETUP_RETRY_DELAY).await;
        }
    }
}

/// The addresses of all listening TCP sockets in this network namespace.
pub fn listening() -> Vec<SocketAddr> {
    // Socket tables depend only on the byte order.
    let system = ExplicitSystemInfo {
        is_little_endian: cfg!(target_endian = "little"),
        boot_time_secs: 0,
        ticks_per_second: 0,
        page_size: 0,
    };
    let tables = ["/proc/self/net/tcp", "/proc/self/net/tcp6"].map(|path| TcpNetEntries::from_file(path, &system));
    let sockets = tables.into_iter().flatten().flat_map(|table| table.0);
    sockets.filter(|socket| socket.state == TcpState::Listen).map(|socket| socket.local_address).collect()
}
