//! Starts and stops the incarnations of a node, and applies the active faults to each new one.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_core::history::exits::ExitReason;
use duress_core::history::fault_details::{Ending, NodeExit};
use duress_deploy_api::{Exit, Process, ProcessState, Resource};
use duress_logs::assertions::Writer;
use tokio::sync::oneshot;

use super::excuses::ExitKind;
use super::{Cluster, Hazard, MemberStatus, SetupState, control, data_directory, monitors, spawn};
use crate::error::LogTail;
use crate::tasks;
use crate::{GracefulStop, RunError, clock_skew, frames};

/// How often to check that a starting node is still running.
const READY_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long after its time limit the outcome of a setup command may arrive.
const SETUP_GRACE: Duration = Duration::from_secs(2);
/// How long to wait for a process to exit before checking that its handle is still in use.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Signals the exit of a process that has no control channel of its own.
fn watch_exit(process: &Arc<dyn Process>) -> oneshot::Receiver<()> {
    let (notify, exit_signal) = oneshot::channel();
    let process = Arc::downgrade(process);
    // The waiting thread must not keep the process alive or block the runtime's shutdown.
    std::thread::spawn(move || {
        while let Some(process) = process.upgrade() {
            if !matches!(process.wait(EXIT_POLL_INTERVAL), Ok(None)) {
                break;
            }
        }
        let _ = notify.send(());
    });
    exit_signal
}

impl Cluster {
    /// Starts a client host that is not running.
    pub(crate) fn start_client_host(&self, client: usize) -> Result<(), RunError> {
        let hosts = &self.client_hosts;
        if hosts.process(client).is_some() {
            return Ok(());
        }
        let name = &hosts.names[client];
        let is_skewed = self.skews.prepare(&*self.site, name);
        let plan =
            self.target.client_host(&self.addresses.lock())?.reporting_as(&Writer::Client, &hosts.directory(client));
        let process = spawn(&*self.site, name, &plan, &hosts.log(client), None)?;
        if !is_skewed {
            self.skew(name, &*process);
        }
        hosts.attach(client, process)
    }

    /// Starts a node that is not running, unless it is absent or a fault holds it down.
    pub(crate) fn start_node(self: &Arc<Self>, node: usize) -> Result<(), RunError> {
        self.replace_process(node, None)
    }

    /// Starts a node's process in place of the incarnation `exited`, so that the node never appears to be down. Does
    /// nothing unless that is the current incarnation; `None` stands for a node without a process.
    pub(super) fn replace_process(self: &Arc<Self>, node: usize, exited: Option<u64>) -> Result<(), RunError> {
        let name = &self.node_names[node];
        let directory = self.directory.join("nodes").join(name.as_str());
        let data = data_directory(&self.directory, name);
        let _power = self.power.lock();
        let unready = self.unready_prerequisites(node);
        let mut state = self.nodes[node].lock();
        let is_blocked =
            state.holds > 0 || state.stopping.is_some() || self.members.status(node) == MemberStatus::Absent;
        if is_blocked || state.process.is_some().then_some(state.incarnation) != exited {
            return Ok(());
        }
        let node_state = self.members.node_state(node);
        let mut plan = self.target.incarnation(node, &self.addresses.lock(), &data, &node_state)?;
        self.observe_next_incarnation(node, &mut state, plan.observer.take(), plan.checks_output)?;
        state.restarts.prepare(&mut plan, unready);
        state.log_start = self.log_length(node);
        if plan.monitor.is_some() {
            plan = plan.reporting_as(&Writer::Node { incarnation: state.incarnation + 1, sidecar: None }, &directory);
        }
        if let Some(disk) = self.disks.get(node).filter(|_| self.disks.may_lose_power && plan.monitor.is_some()) {
            disk.watch_outside_files()?;
        }
        let failed_before = self.failed_calls(node);
        let prepared = self.skews.prepare(&*self.site, name);
        let process = spawn(&*self.site, name, &plan, &directory.join("log"), Some(data))?;
        if !prepared {
            self.skew(name, &*process);
        }
        for (resource, limit) in &state.limits {
            process.set_limit(*resource, Some(*limit))?;
        }
        if state.slowness.is_some() {
            process.slow(state.slowness)?;
        }
        if state.paused {
            process.pause()?;
        }
        let has_monitor = plan.monitor.is_some();
        let (channel, monitor) = match plan.monitor {
            Some(monitor) => monitors::start(&*self.site, name, monitor, &directory)?,
            None => (control(name, &*process)?, None),
        };
        let (sender, receiver) = frames::open(channel)?;
        if let Some(tamper) = &state.tamper {
            sender.send(tamper.clone());
        }
        state.incarnation += 1;
        state.excused_exit = None;
        state.first_started.get_or_insert_with(Instant::now);
        let incarnation = state.incarnation;
        let exit_signal = has_monitor.then(|| watch_exit(&process));
        state.monitor = monitor;
        state.process = Some(process);
        state.control = Some(sender);
        state.stop = plan.stop;
        state.failed_before = failed_before;
        drop(state);
        tasks::spawn(super::messages::listen(self.clone(), node, incarnation, receiver, exit_signal));
        Ok(())
    }

    /// Applies the active clock faults to a new process, for backends that can't do so before it starts.
    pub(super) fn skew(&self, host: &str, process: &dyn Process) {
        let skews = self.skews.active_on(host);
        if skews.is_empty() {
            return;
        }
        let skewed = process.pause().and_then(|()| clock_skew::apply_all(&*self.site, host, process.id(), &skews));
        let resumed = process.resume();
        // If the process has already exited, its control channel reports that.
        if let Err(error) = skewed.and(resumed) {
            tracing::warn!(host, "cannot skew the clocks at start-up: {error}");
        }
    }

    /// Whether a node may come back under another address.
    pub(crate) fn can_move(&self, node: usize) -> bool {
        self.target.moved(node, &self.addresses.lock()).is_some()
    }

    /// Gives a node's host a new address and notifies all running processes. Returns the old and the new address.
    pub(crate) fn renumber(&self, node: usize) -> Result<(Ipv4Addr, Ipv4Addr), RunError> {
        let new = self.site.renumber(&self.node_names[node])?;
        self.dns.iter().for_each(|dns| dns.lock().set_address(&self.node_names[node], new));
        let mut addresses = self.addresses.lock();
        let old = std::mem::replace(&mut addresses[node], new);
        let moved = self.target.moved(node, &addresses);
        // A starting node holds its own lock and needs this one. By the time we lock that node, it has either read the
        // new address or can be notified.
        drop(addresses);
        if let Some(moved) = moved {
            for (_, other) in self.nodes.iter().enumerate().filter(|(other, _)| *other != node) {
                if let (Some(control), Some(frame)) = (&other.lock().control, &moved.for_nodes) {
                    control.send(frame.clone());
                }
            }
            for client in 0..self.client_hosts.names.len() {
                self.client_hosts.send(client, moved.for_clients.clone());
            }
        }
        Ok((old, new))
    }

    /// Waits until the current incarnation of a node is ready. Fails if the node exits, a setup command fails, or
    /// `within` passes. A setup command that is running then still gets its own time limit.
    pub(crate) async fn wait_ready(&self, node: usize, timeout: Duration) -> Result<(), RunError> {
        let incarnation = self.nodes[node].lock().incarnation;
        let mut ready = self.ready[node].subscribe();
        let deadline = Instant::now() + timeout;
        let name = self.node_names[node].clone();
        let log = self.log(node);
        let fails = async {
            while self.is_up(node) {
                let setup = self.nodes[node].lock().setup.clone();
                match setup {
                    SetupState::Failed(why) => return RunError::Setup { node: name, why },
                    SetupState::Running(until) if Instant::now() < until + self.timeouts.scaled(SETUP_GRACE) => {}
                    _ if Instant::now() >= deadline => {
                        // This node may have been waiting for the setup of another one.
                        let not_ready =
                            || RunError::NotReady { node: name, within: timeout, end: LogTail::read(&log), log };
                        return self.failed_setup().unwrap_or_else(not_ready);
                    }
                    _ => {}
                }
                tokio::time::sleep(READY_POLL_INTERVAL).await;
            }
            RunError::Ended { node: name, end: LogTail::read(&log), log }
        };
        tokio::select! {
            Ok(_) = ready.wait_for(|ready| *ready >= incarnation) => Ok(()),
            error = fails => Err(error),
        }
    }

    /// The first node whose setup has failed, as an error.
    fn failed_setup(&self) -> Option<RunError> {
        self.nodes.iter().zip(&self.node_names).find_map(|(node, name)| match &node.lock().setup {
            SetupState::Failed(why) => Some(RunError::Setup { node: name.clone(), why: why.clone() }),
            _ => None,
        })
    }

    /// The path of a node's log.
    pub(crate) fn log(&self, node: usize) -> PathBuf {
        self.directory.join("nodes").join(self.node_names[node].as_str()).join("log")
    }

    /// Kills a node with SIGKILL and waits until it is gone. Returns whether it [was up](Self::is_up).
    pub(crate) fn kill_node(&self, node: usize) -> Result<bool, RunError> {
        let mut state = self.nodes[node].lock();
        let was_up = state.process.is_some();
        self.end_leadership(node, &state);
        // The monitor must outlive the node: a program whose input closes may run its shutdown code.
        let _held = (state.control.take(), state.monitor.take());
        if let Some(process) = state.take_process().or_else(|| state.stopping.clone()) {
            process.kill()?;
            self.scheduler.down(node);
        }
        Ok(was_up)
    }

    /// Stops a node gracefully, killing it after a timeout. Returns a description of the outcome.
    pub(crate) fn stop_node(&self, node: usize) -> Result<String, RunError> {
        let name = &self.node_names[node];
        let (process, stop, _held) = {
            let mut state = self.nodes[node].lock();
            self.end_leadership(node, &state);
            // The monitor must outlive the node.
            let held = (state.control.take(), state.monitor.take());
            let Some(process) = state.take_process() else { return Ok(format!("{name} was not running")) };
            self.scheduler.down(node);
            state.stopping = Some(process.clone());
            (process, state.stop, held)
        };
        let stopped = self.shut_down(node, &*process, stop);
        let mut state = self.nodes[node].lock();
        state.stopping = None;
        let (outcome, exit) = stopped?;
        if let Some(exit) = exit.filter(|exit| self.crashed_while_stopping(node, &state, ExitKind::of(*exit))) {
            self.record_crash(
                node,
                &state,
                NodeExit::from(Ending::CrashedWhileStopping(exit.0)).with_backtrace(process.backtrace()),
            );
        } else if let Some(kind) = exit.map(ExitKind::of).filter(|kind| *kind != ExitKind::Orderly)
            && let Some(excuse) = self.excuse(node, &state, kind)
        {
            self.record_excused(node, excuse.reason(), None);
        }
        Ok(outcome)
    }

    /// Returns a description of the outcome, and the exit status unless the process had to be killed.
    fn shut_down(
        &self,
        node: usize,
        process: &dyn Process,
        stop: GracefulStop,
    ) -> Result<(String, Option<Exit>), RunError> {
        let name = &self.node_names[node];
        if process.state() == ProcessState::Stopped {
            process.kill()?;
            return Ok((format!("{name} was paused and was killed"), None));
        }
        let began = Instant::now();
        process.ask_to_end(stop.signal)?;
        let exit = process.wait(stop.timeout)?;
        let outcome = match exit {
            Some(status) => {
                format!("{name} exited {} ms after the stop signal ({status})", began.elapsed().as_millis())
            }
            None => {
                process.kill()?;
                self.record_excused(node, ExitReason::ForcedStop, None);
                format!("{name} did not exit within {:?} and was killed", stop.timeout)
            }
        };
        Ok((outcome, exit))
    }

    /// Whether a node has a process, running or paused.
    pub(crate) fn is_up(&self, node: usize) -> bool {
        self.nodes[node].lock().process.is_some()
    }

    /// Whether a node's process has got its stop signal, and has yet to exit.
    pub(crate) fn is_stopping(&self, node: usize) -> bool {
        self.nodes[node].lock().stopping.is_some()
    }

    /// Whether a node has a process that has become ready.
    pub(crate) fn is_ready(&self, node: usize) -> bool {
        let ready = *self.ready[node].borrow();
        self.nodes[node].lock().is_running(ready)
    }

    /// Whether a node has ever had a process.
    pub(crate) fn has_started(&self, node: usize) -> bool {
        self.nodes[node].lock().incarnation > 0
    }

    /// How often a node has exited on its own, for any reason.
    pub(crate) fn exits(&self, node: usize) -> u64 {
        self.nodes[node].lock().exits
    }

    /// Registers or unregisters a fault that keeps a node from starting.
    pub(crate) fn set_held(&self, node: usize, held: bool) {
        let holds = &mut self.nodes[node].lock().holds;
        *holds = if held { *holds + 1 } else { holds.saturating_sub(1) };
    }

    /// Registers or unregisters a fault that may end the node's process. After an exit that it explains, the node stays
    /// down until it is explicitly restarted.
    pub(crate) fn set_hazard(&self, node: usize, hazard: Hazard, active: bool) {
        let mut state = self.nodes[node].lock();
        if active {
            return state.hazards.push(hazard);
        }
        // The node may have exited without the closed control channel being noticed yet.
        if state.process.as_ref().is_some_and(|process| process.state() == ProcessState::Gone) {
            let incarnation = state.incarnation;
            drop(state);
            self.handle_channel_closed(node, incarnation);
            state = self.nodes[node].lock();
        }
        if let Some(at) = state.hazards.iter().position(|other| *other == hazard) {
            state.hazards.swap_remove(at);
        }
    }

    /// The number of exits attributed to faults so far.
    pub(crate) fn deaths(&self, node: usize) -> u64 {
        self.nodes[node].lock().deaths
    }

    /// Sets or removes a resource limit for the current and future incarnations of a node.
    pub(crate) fn set_limit(&self, node: usize, resource: Resource, limit: Option<u64>) -> Result<(), RunError> {
        let mut state = self.nodes[node].lock();
        state.limits.retain(|(other, _)| *other != resource);
        state.limits.extend(limit.map(|limit| (resource, limit)));
        match &state.process {
            // A process that has just exited needs no limits.
            Some(process) if process.state() != ProcessState::Gone => Ok(process.set_limit(resource, limit)?),
            _ => Ok(()),
        }
    }
}
