//! The node monitor: waits until a node is ready, runs its setup commands, polls its role and watches its sidecars.
//!
//! The monitor is a separate process on the node's host, so network faults do not affect its probes. It exits when its
//! control channel closes.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use duress_adapter::{MonitorNotice, MonitorReport, NodePlacement};
use duress_core::history::observed::SHARD;
use duress_core::history::{Fact, Host, NodeReport};
use duress_node_runtime::control;
use procfs_core::net::{TcpNetEntries, TcpState};
use procfs_core::{ExplicitSystemInfo, FromReadSI};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::plan::{ProbeMethod, RoleProbe, SetupStep};
use crate::probe::{LogFollower, NodeProber, ProbeOutput};
use crate::sidecars::ExitFile;
use crate::step::Environment;

/// The interval between readiness probes.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The interval between polls of the node's role and sidecars.
const POLL_INTERVAL: Duration = Duration::from_millis(150);
/// One in this many polls that find the role unchanged is reported, to keep the history small.
const POLLS_PER_CONFIRMATION: u64 = 2;
/// The delay before logging why a node is not ready.
const NOT_READY_LOG_DELAY: Duration = Duration::from_secs(2);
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
    /// The node's variables, which its readiness, setup and role commands get too.
    pub(crate) environment: Environment,
    /// Where the node's sidecars report their exits, if it has any.
    pub(crate) sidecars: Option<ExitFile>,
}

/// Monitors the node until the controller closes the control channel.
pub(crate) fn run(monitor: NodeMonitor, control: UnixStream) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        control.set_nonblocking(true)?;
        let (mut reader, writer) = tokio::net::UnixStream::from_std(control)?.into_split();
        let writer = Mutex::new(writer);
        // The controller sends no commands, so the channel is read only to detect EOF.
        let closed = async {
            let mut ignored = [0; 1024];
            while !matches!(reader.read(&mut ignored).await, Ok(0) | Err(_)) {}
        };
        tokio::select! {
            () = closed => Ok(()),
            end = monitor.watch_node(&writer) => end,
            end = monitor.watch_sidecars(&writer) => end,
        }
    })
}

/// The write half of the control channel.
pub(crate) type ControlWriter = tokio::net::unix::OwnedWriteHalf;

/// Sends a JSON message to the controller.
///
/// # Errors
/// Fails if the control channel is closed.
pub async fn send_json(writer: &mut ControlWriter, message: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_string(message).map_err(io::Error::other)?;
    control::write(writer, &text).await.map_err(io::Error::other)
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
            environment: Vec::new(),
            sidecars: None,
        }
    }

    async fn watch_node(&self, writer: &Mutex<ControlWriter>) -> io::Result<()> {
        let log = || LogFollower::new(self.log.clone(), self.log_offset);
        if let Some(probe) = &self.ready {
            let mut prober =
                NodeProber::new(probe, self.address, log(), &self.environment).map_err(io::Error::other)?;
            let mut log_at = Some(Instant::now() + NOT_READY_LOG_DELAY);
            while prober.probe().await == ProbeOutput::Nothing {
                sleep(READY_POLL_INTERVAL).await;
                if log_at.take_if(|at| Instant::now() >= *at).is_some() {
                    self.log_not_ready(probe)?;
                }
            }
        }
        let already_set_up = self.setup_marker.exists();
        for step in self.setup.iter().filter(|step| step.every_start || !already_set_up) {
            self.run_setup(step, writer).await?;
        }
        File::create(&self.setup_marker)?;
        send(writer, &MonitorReport::Ready).await?;
        let Some(role) = &self.role else { return std::future::pending().await };
        let prober = NodeProber::new(&role.probe, self.address, log(), &self.environment).map_err(io::Error::other)?;
        self.poll_role(role, prober, writer).await
    }

    /// Reports every change of role, and confirms from time to time that the role is unchanged. A failed poll
    /// confirms nothing, so the split-brain checker never relies on a role that could not be seen.
    async fn poll_role(
        &self,
        role: &RoleProbe,
        mut prober: NodeProber,
        writer: &Mutex<ControlWriter>,
    ) -> io::Result<()> {
        if let Some(shard) = &role.shard {
            let fact = Fact { node: self.name.clone(), what: SHARD.into(), value: shard.as_str().into() };
            send(writer, &MonitorReport::Fact(fact)).await?;
        }
        let (mut last, mut confirmations) = (None, 0);
        loop {
            let unchanged = match self.report(role, prober.probe().await) {
                Some(report) if last.as_ref() != Some(&report) => {
                    send(writer, &MonitorReport::Report(report.clone())).await?;
                    last = Some(report);
                    false
                }
                Some(_) => true,
                None => last.is_some() && prober.is_caught_up(),
            };
            confirmations += u64::from(unchanged);
            if unchanged && confirmations.is_multiple_of(POLLS_PER_CONFIRMATION) {
                send(writer, &MonitorNotice::RoleConfirmed(confirmations)).await?;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Reports the exit of each sidecar.
    async fn watch_sidecars(&self, writer: &Mutex<ControlWriter>) -> io::Result<()> {
        let Some(file) = &self.sidecars else { return std::future::pending().await };
        let mut exits = LogFollower::new(file.path.clone(), 0);
        loop {
            for notice in exits.new_lines().iter().filter_map(|line| file.parse(line)) {
                send(writer, &notice).await?;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Writes the probed address, and the addresses that the node actually listens on, to the node's log.
    fn log_not_ready(&self, probe: &ProbeMethod) -> io::Result<()> {
        let port = match probe {
            ProbeMethod::Tcp(port) => *port,
            ProbeMethod::Http { server, .. } => server.address.port(),
            ProbeMethod::Log(_) | ProbeMethod::Command(_) => return Ok(()),
        };
        let found: Vec<String> = listening().iter().map(ToString::to_string).collect();
        let listens = if found.is_empty() {
            "the node has no listening socket".into()
        } else {
            format!("the node listens on {}", found.join(", "))
        };
        let mut log = OpenOptions::new().append(true).create(true).open(&self.log)?;
        writeln!(log, "duress: {} is not ready: no response from {}:{port}; {listens}", self.name, self.address)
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

    fn report(&self, config: &RoleProbe, result: ProbeOutput) -> Option<NodeReport> {
        let (role, term) = match result {
            ProbeOutput::Nothing | ProbeOutput::Connected => return None,
            ProbeOutput::Line { role, term } => (role?, term),
            ProbeOutput::Text(output) => match serde_json::from_str::<serde_json::Value>(&output) {
                Ok(answer) if config.role.is_some() || config.term.is_some() => {
                    let at =
                        |pointer: &Option<String>| pointer.as_ref().and_then(|at| answer.pointer(at)).map(unquoted);
                    (at(&config.role)?, at(&config.term))
                }
                _ => {
                    let mut words = output.split_whitespace().map(|word| word.trim_matches('"').to_owned());
                    (words.next()?, words.next())
                }
            },
        };
        let leads = config.leads.iter().any(|leading| leading.to_lowercase() == role.to_lowercase());
        let term = term.and_then(|term| term.parse().ok());
        let (node, role) = (self.name.clone(), Some(role.into()));
        Some(NodeReport { node, role, leads, term, leader: None, index: None, digest: None })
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

/// Formats a JSON value, without quotes if it is a string.
fn unquoted(value: &serde_json::Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_roles_from_json_and_text() {
        let monitor = NodeMonitor {
            name: "n1".into(),
            address: Ipv4Addr::LOCALHOST,
            log: PathBuf::new(),
            log_offset: 0,
            ready: None,
            setup: Vec::new(),
            setup_marker: PathBuf::new(),
            role: None,
            environment: Vec::new(),
            sidecars: None,
        };
        let role = |pointer: &str, term: &str| RoleProbe {
            probe: ProbeMethod::Tcp(1),
            role: Some(pointer.to_owned()).filter(|p| !p.is_empty()),
            term: Some(term.to_owned()).filter(|p| !p.is_empty()),
            leads: vec!["leader".into(), "true".into()],
            shard: None,
        };
        let json = r#"{"raft": {"role": "leader", "term": 7}, "leads": true}"#;
        for (config, output, expected) in [
            (role("/raft/role", "/raft/term"), json, Some(("leader", true, Some(7)))),
            (role("/leads", ""), json, Some(("true", true, None))),
            (role("/absent", ""), json, None),
            (role("", ""), "follower 12\n", Some(("follower", false, Some(12)))),
            (role("", ""), "\"leader\"", Some(("leader", true, None))),
            (role("", ""), "LEADER 3", Some(("LEADER", true, Some(3)))),
            (role("", ""), "", None),
        ] {
            let report = monitor.report(&config, ProbeOutput::Text(output.into()));
            let found = report.as_ref().and_then(|r| Some((r.role.as_deref()?, r.leads, r.term)));
            assert_eq!(found, expected, "{output}");
        }
    }
}
