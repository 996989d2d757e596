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

use duress_adapter::{Notice, Place, Said};
use duress_core::history::observed::SHARD;
use duress_core::history::{Fact, Host, NodeReport};
use duress_runtime::control;
use procfs_core::net::{TcpNetEntries, TcpState};
use procfs_core::{ExplicitSystemInfo, FromReadSI};
use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::plan::{Look, Role, Step};
use crate::probe::{Environment, Follower, Looker, Seen, run as run_command};
use crate::sidecars::ExitFile;

/// The interval between readiness probes.
const EAGER: Duration = Duration::from_millis(20);
/// The interval between polls of the node's role and sidecars.
const GLANCE: Duration = Duration::from_millis(150);
/// One in this many polls that find the role unchanged is reported, to keep the history small.
const POLLS_PER_CONFIRMATION: u64 = 2;
/// The delay before logging why a node is not ready.
const PATIENCE: Duration = Duration::from_secs(2);
/// The delay before retrying a failed setup command.
const AGAIN: Duration = Duration::from_millis(200);

/// The configuration of one node's monitor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Attendant {
    pub(crate) name: Host,
    pub(crate) address: Ipv4Addr,
    /// The node's log.
    pub(crate) log: PathBuf,
    /// The log offset at which this incarnation starts.
    pub(crate) from: u64,
    pub(crate) ready: Option<Look>,
    pub(crate) setup: Vec<Step>,
    /// A marker file that exists once the node has been set up.
    pub(crate) set_up: PathBuf,
    pub(crate) role: Option<Role>,
    /// The node's variables, which its readiness, setup and role commands get too.
    pub(crate) environment: Environment,
    /// Where the node's sidecars report their exits, if it has any.
    pub(crate) sidecars: Option<ExitFile>,
}

/// Monitors the node until the controller closes the control channel.
pub(crate) fn run(attendant: Attendant, control: UnixStream) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        control.set_nonblocking(true)?;
        let (mut orders, says) = tokio::net::UnixStream::from_std(control)?.into_split();
        let says = Mutex::new(says);
        // The controller sends no commands, so the channel is read only to detect EOF.
        let gone = async {
            let mut ignored = [0; 1024];
            while !matches!(orders.read(&mut ignored).await, Ok(0) | Err(_)) {}
        };
        tokio::select! {
            () = gone => Ok(()),
            end = attendant.attend(&says) => end,
            end = attendant.watch_sidecars(&says) => end,
        }
    })
}

/// The write half of the control channel.
pub(crate) type Says = tokio::net::unix::OwnedWriteHalf;

/// Sends a JSON message to the controller.
///
/// # Errors
/// Fails if the control channel is closed.
pub async fn say(says: &mut Says, said: &impl Serialize) -> io::Result<()> {
    let text = serde_json::to_string(said).map_err(io::Error::other)?;
    control::write(says, &text).await.map_err(io::Error::other)
}

/// Sends a message on a control channel that several tasks share.
async fn send(says: &Mutex<Says>, message: &impl Serialize) -> io::Result<()> {
    say(&mut *says.lock().await, message).await
}

impl Attendant {
    /// Creates the monitor for a node that is about to start.
    pub fn of(place: &Place<'_>, ready: Option<Look>, setup: Vec<Step>, role: Option<Role>) -> Attendant {
        let folder = place.data.parent().unwrap_or(place.data);
        let log = folder.join("log");
        let (name, address) = place.hosts.nodes[place.node].clone();
        // Skip the output of earlier incarnations.
        let from = std::fs::metadata(&log).map_or(0, |log| log.len());
        let set_up = folder.join("set-up");
        Attendant { name, address, log, from, ready, setup, set_up, role, environment: Vec::new(), sidecars: None }
    }

    async fn attend(&self, says: &Mutex<Says>) -> io::Result<()> {
        let log = || Follower::new(self.log.clone(), self.from);
        if let Some(look) = &self.ready {
            let mut looker = Looker::new(look, self.address, log(), &self.environment).map_err(io::Error::other)?;
            let mut tells = Some(Instant::now() + PATIENCE);
            while looker.look().await == Seen::Nothing {
                sleep(EAGER).await;
                if tells.take_if(|at| Instant::now() >= *at).is_some() {
                    self.tell_what_is_missing(look)?;
                }
            }
        }
        let before = self.set_up.exists();
        for step in self.setup.iter().filter(|step| step.again || !before) {
            self.run_setup(step, says).await?;
        }
        File::create(&self.set_up)?;
        send(says, &Said::Ready).await?;
        let Some(role) = &self.role else { return std::future::pending().await };
        let looker = Looker::new(&role.look, self.address, log(), &self.environment).map_err(io::Error::other)?;
        self.poll_role(role, looker, says).await
    }

    /// Reports every change of role, and confirms from time to time that the role is unchanged. A failed poll
    /// confirms nothing, so the split-brain checker never relies on a role that could not be seen.
    async fn poll_role(&self, role: &Role, mut looker: Looker, says: &Mutex<Says>) -> io::Result<()> {
        if let Some(shard) = &role.shard {
            let fact = Fact { node: self.name.clone(), what: SHARD.into(), value: shard.as_str().into() };
            send(says, &Said::Fact(fact)).await?;
        }
        let (mut last, mut confirmations) = (None, 0);
        loop {
            let unchanged = match self.report(role, looker.look().await) {
                Some(report) if last.as_ref() != Some(&report) => {
                    send(says, &Said::Report(report.clone())).await?;
                    last = Some(report);
                    false
                }
                Some(_) => true,
                None => last.is_some() && looker.is_caught_up(),
            };
            confirmations += u64::from(unchanged);
            if unchanged && confirmations.is_multiple_of(POLLS_PER_CONFIRMATION) {
                send(says, &Notice::RoleConfirmed(confirmations)).await?;
            }
            sleep(GLANCE).await;
        }
    }

    /// Reports the exit of each sidecar.
    async fn watch_sidecars(&self, says: &Mutex<Says>) -> io::Result<()> {
        let Some(file) = &self.sidecars else { return std::future::pending().await };
        let mut exits = Follower::new(file.path.clone(), 0);
        loop {
            for notice in exits.news().iter().filter_map(|line| file.parse(line)) {
                send(says, &notice).await?;
            }
            sleep(GLANCE).await;
        }
    }

    /// Writes the probed address, and the addresses that the node actually listens on, to the node's log.
    fn tell_what_is_missing(&self, look: &Look) -> io::Result<()> {
        let (Look::Tcp(port) | Look::Http { port, .. }) = look else { return Ok(()) };
        let found: Vec<String> = listening().iter().map(ToString::to_string).collect();
        let listens =
            if found.is_empty() { "it listens nowhere".into() } else { format!("it listens at {}", found.join(", ")) };
        let mut log = OpenOptions::new().append(true).create(true).open(&self.log)?;
        writeln!(log, "duress: {} is not ready: nobody answers at {}:{port}; {listens}", self.name, self.address)
    }

    /// Repeats a setup command until it succeeds. If its time runs out, the failure is reported and the node never
    /// becomes ready.
    async fn run_setup(&self, step: &Step, says: &Mutex<Says>) -> io::Result<()> {
        send(says, &Notice::SetupStarted(step.within)).await?;
        let deadline = Instant::now() + step.within;
        let mut failure = None;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let Err(why) = run_command(&step.run, &self.environment, left).await else { return Ok(()) };
            // An attempt that the deadline cut short says less than the failure before it.
            let why = failure.take().filter(|_| Instant::now() >= deadline).unwrap_or(why);
            if Instant::now() + AGAIN >= deadline {
                let why = format!("`{}` {why}", step.run.join(" "));
                let mut log = OpenOptions::new().append(true).create(true).open(&self.log)?;
                writeln!(log, "duress: the setup of {} failed: {why}", self.name)?;
                send(says, &Notice::SetupFailed(why.replace(char::is_control, " "))).await?;
                return std::future::pending().await;
            }
            failure = Some(why);
            sleep(AGAIN).await;
        }
    }

    fn report(&self, how: &Role, seen: Seen) -> Option<NodeReport> {
        let (role, term) = match seen {
            Seen::Nothing | Seen::There => return None,
            Seen::Line { role, term } => (role?, term),
            Seen::Says(said) => match serde_json::from_str::<serde_json::Value>(&said) {
                Ok(answer) if how.role.is_some() || how.term.is_some() => {
                    let at = |pointer: &Option<String>| pointer.as_ref().and_then(|at| answer.pointer(at)).map(plain);
                    (at(&how.role)?, at(&how.term))
                }
                _ => {
                    let mut words = said.split_whitespace().map(|word| word.trim_matches('"').to_owned());
                    (words.next()?, words.next())
                }
            },
        };
        let leads = how.leads.iter().any(|leading| leading.to_lowercase() == role.to_lowercase());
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
fn plain(value: &serde_json::Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_read_from_whatever_tells_them() {
        let attendant = Attendant {
            name: "n1".into(),
            address: Ipv4Addr::LOCALHOST,
            log: PathBuf::new(),
            from: 0,
            ready: None,
            setup: Vec::new(),
            set_up: PathBuf::new(),
            role: None,
            environment: Vec::new(),
            sidecars: None,
        };
        let role = |pointer: &str, term: &str| Role {
            look: Look::Tcp(1),
            role: Some(pointer.to_owned()).filter(|p| !p.is_empty()),
            term: Some(term.to_owned()).filter(|p| !p.is_empty()),
            leads: vec!["leader".into(), "true".into()],
            shard: None,
        };
        let json = r#"{"raft": {"role": "leader", "term": 7}, "leads": true}"#;
        for (how, said, wanted) in [
            (role("/raft/role", "/raft/term"), json, Some(("leader", true, Some(7)))),
            (role("/leads", ""), json, Some(("true", true, None))),
            (role("/absent", ""), json, None),
            (role("", ""), "follower 12\n", Some(("follower", false, Some(12)))),
            (role("", ""), "\"leader\"", Some(("leader", true, None))),
            (role("", ""), "LEADER 3", Some(("LEADER", true, Some(3)))),
            (role("", ""), "", None),
        ] {
            let report = attendant.report(&how, Seen::Says(said.into()));
            let found = report.as_ref().and_then(|r| Some((r.role.as_deref()?, r.leads, r.term)));
            assert_eq!(found, wanted, "{said}");
        }
    }
}
