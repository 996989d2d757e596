//! The nemesis executes the commands of the [fault scheduler](duress_scheduler): it injects, verifies and heals faults.

mod addresses;
mod clocks;
mod crash_loop;
mod deadline;
pub(crate) mod disks;
mod links;
mod processes;
mod suspend;
mod throttle;

use std::collections::{BTreeMap, VecDeque};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Host, Stage};
use duress_core::seed::Seed;
use duress_deploy_api::ProcessId;
use duress_fault::{Effect, Fault, HostHarm, Resolved};
use duress_scheduler::{Conductor, Found, Order, Sight, Wake};
use smol_str::SmolStr;
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinHandle;

use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::{Progress, RunError};
use deadline::Interrupted;

/// The maximum number of network problems listed in an error.
const TOLD: usize = 5;

/// Applies faults to a cluster.
pub(crate) struct Nemesis {
    cluster: Arc<Cluster>,
    clients: Arc<Clients>,
    progress: Progress,
    seed: Seed,
    sabotage: Vec<SmolStr>,
    /// Held while a command and its follow-up commands run, so that a measurement sees one state and nothing intervenes
    /// between choosing a fault's targets and injecting it.
    force: Mutex<Force>,
    /// Held while links are probed. Probes that a heal has interrupted run to their end in the background, and
    /// must not mix with the next ones.
    probing: std::sync::Mutex<()>,
}

/// The state of the active faults. Faults may overlap, so effects are reference-counted.
#[derive(Default)]
struct Force {
    links: links::Force,
    processes: processes::Force,
    disks: disks::Force,
    /// The processes that were suspended last, by host.
    suspended: BTreeMap<Host, ProcessId>,
    /// The number of faults that keep each node's machine suspended.
    standing: BTreeMap<Host, usize>,
    /// The old and the new address of nodes that have come back under another one.
    moved: BTreeMap<Host, (Ipv4Addr, Ipv4Addr)>,
    /// The fault that is being applied.
    applying: u64,
    faults: BTreeMap<u64, Arc<InForce>>,
    /// The first harness error.
    trouble: Option<RunError>,
}

/// An injected fault, with its frame count from before the injection.
struct InForce {
    number: u64,
    resolved: Resolved,
    harmed_before: u64,
}

impl Nemesis {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        clients: Arc<Clients>,
        progress: Progress,
        seed: Seed,
        sabotage: Vec<SmolStr>,
    ) -> Arc<Nemesis> {
        Arc::new(Nemesis {
            cluster,
            clients,
            progress,
            seed,
            sabotage,
            force: Mutex::default(),
            probing: Default::default(),
        })
    }

    /// Checks that all hosts can reach each other before any fault is injected.
    pub(crate) async fn check_network(self: &Arc<Self>) -> Result<(), RunError> {
        let wrong = self.wrong_links(&Force::default()).await?;
        let more = match wrong.len().saturating_sub(TOLD) {
            0 => String::new(),
            more => format!(", and {more} more"),
        };
        let told = wrong.iter().take(TOLD).map(String::as_str).collect::<Vec<_>>().join(", ");
        if wrong.is_empty() { Ok(()) } else { Err(RunError::Network(told + &more)) }
    }

    /// Handles the fault scheduler's timers until the channel closes.
    pub(crate) async fn follow(self: Arc<Self>, mut woken: mpsc::UnboundedReceiver<Wake>) {
        while let Some(wake) = woken.recv().await {
            let mut force = self.force.lock().await;
            self.carry_out(&mut force, |conductor, _| conductor.wake(wake)).await;
        }
    }

    /// Ends the main phase, after which no scheduled fault is injected. If `hold` is true, the nodes outside the quorum
    /// that heals first are kept unavailable.
    pub(crate) async fn main_over(self: &Arc<Self>, hold: bool) {
        let mut force = self.force.lock().await;
        self.carry_out(&mut force, |conductor, now| conductor.main_over(hold, now)).await;
    }

    /// Heals all active faults except those that hold nodes outside the quorum. Returns the first harness error so far.
    pub(crate) async fn heal_all(self: &Arc<Self>) -> Result<(), RunError> {
        let mut force = self.force.lock().await;
        self.carry_out(&mut force, |conductor, _| conductor.heal_all()).await;
        self.carry_out(&mut force, |conductor, _| conductor.quorum()).await;
        force.trouble.take().map_or(Ok(()), Err)
    }

    /// Injects a manual fault and returns its number.
    pub(crate) async fn harm(self: &Arc<Self>, fault: Fault, lasts: Duration) -> u64 {
        let mut force = self.force.lock().await;
        let number = self.cluster.conducting.lock().next_number();
        self.carry_out(&mut force, |conductor, now| conductor.add(number, fault, lasts, now)).await;
        number
    }

    /// Heals the given faults, or all if the list is empty. Returns those that were active.
    pub(crate) async fn heal_these(self: &Arc<Self>, faults: &[u64]) -> Vec<u64> {
        let mut force = self.force.lock().await;
        let there: Vec<u64> = self.cluster.conducting.lock().in_force().iter().map(|one| one.number).collect();
        let wanted: Vec<u64> =
            there.into_iter().filter(|number| faults.is_empty() || faults.contains(number)).collect();
        for number in &wanted {
            self.carry_out(&mut force, |conductor, _| conductor.heal(*number)).await;
        }
        wanted
    }

    /// Heals the faults that hold nodes outside the quorum.
    pub(crate) async fn end_hold(self: &Arc<Self>) -> Result<(), RunError> {
        let mut force = self.force.lock().await;
        self.carry_out(&mut force, |conductor, _| conductor.end_hold()).await;
        force.trouble.take().map_or(Ok(()), Err)
    }

    /// Restarts the nodes that the cluster itself shut down, as an operator would.
    pub(crate) async fn repair(self: &Arc<Self>) -> Result<(), RunError> {
        let mut force = self.force.lock().await;
        self.carry_out(&mut force, |conductor, _| conductor.operator()).await;
        force.trouble.take().map_or(Ok(()), Err)
    }

    /// Stops handling the fault scheduler's timers.
    pub(crate) async fn end(&self, follower: JoinHandle<()>) {
        // Don't abort in the middle of a command.
        let _force = self.force.lock().await;
        follower.abort();
    }

    /// Passes an event to the fault scheduler and executes the resulting commands. A failed command does not stop the
    /// rest, so that other faults are still healed.
    async fn carry_out(
        self: &Arc<Self>,
        force: &mut Force,
        told: impl FnOnce(&mut Conductor, u64) -> Vec<Order> + Send,
    ) {
        let mut orders = VecDeque::from(self.cluster.conducting.ask(told));
        while let Some(order) = orders.pop_front() {
            let more = match self.obey(order.clone(), force).await {
                Ok(more) => more,
                Err(Interrupted::HealDue(number)) => {
                    orders.push_front(order);
                    self.cluster.conducting.ask(|conductor, _| conductor.heal(number))
                }
                Err(Interrupted::Failed(trouble)) => {
                    force.trouble.get_or_insert(trouble);
                    continue;
                }
            };
            // Follow-up commands run before the next command, except for the verification of a heal, which may wait for
            // a node to start and must not delay other heals.
            for order in more.into_iter().rev() {
                match order {
                    Order::Measure { stage: Stage::End, .. } => orders.push_back(order),
                    _ => orders.push_front(order),
                }
            }
        }
    }

    /// Executes one command and returns its follow-up commands.
    async fn obey(self: &Arc<Self>, order: Order, force: &mut Force) -> Result<Vec<Order>, Interrupted> {
        let conducting = &self.cluster.conducting;
        match order {
            Order::Look { number } => {
                let sight = Sight { nodes: self.cluster.sight(), holder: self.clients.holder() };
                Ok(conducting.ask(|conductor, now| conductor.choose(number, &sight, now)))
            }
            Order::Apply { number, resolved } => {
                if let Some(why) = self.refusal(&resolved) {
                    return Ok(conducting.ask(|conductor, now| conductor.refused(number, why, now)));
                }
                // The state that the fault is to cause must not exist already.
                let before = self.until_heal(self.measure_before(&resolved, force)).await?;
                self.apply(number, resolved, force).await?;
                let orders = conducting.ask(|conductor, now| conductor.applied(number, before, now));
                self.note(force, number, Stage::Start);
                Ok(orders)
            }
            Order::Measure { number, stage } => {
                let in_force = of(force, number)?;
                let probes = self.measure(&in_force, force, stage);
                let found = match stage {
                    Stage::Start => self.until_heal(self.verify_in_time(&in_force, force, probes)).await?,
                    Stage::End => self.until_heal(probes).await?,
                };
                if stage == Stage::End {
                    force.faults.remove(&number);
                }
                Ok(conducting.ask(|conductor, now| conductor.measured(number, stage, found, now)))
            }
            Order::Undo { number } => {
                let in_force = of(force, number)?;
                let booting = self.machines_off(&in_force.resolved);
                if !booting.is_empty() {
                    let boot = move || booting.iter().try_for_each(|disk| disk.wait_until_up());
                    self.until_heal(async { Ok(blocking(boot).await??) }).await?;
                }
                self.undo(&in_force, force).await?;
                // The following measurement waits for starting nodes.
                let orders = conducting.ask(|conductor, now| conductor.undone(number, Vec::new(), now));
                self.note(force, number, Stage::End);
                Ok(orders)
            }
            Order::Start { node } => {
                self.until_heal(self.cluster.repair_node(node, self.cluster.patience)).await?;
                Ok(Vec::new())
            }
            // Crash loops run their own timers.
            Order::Strike { .. } => Ok(Vec::new()),
            order => {
                conducting.obey(&order);
                Ok(Vec::new())
            }
        }
    }

    /// The reason why a fault cannot be injected into this cluster, if there is one.
    fn refusal(&self, resolved: &Resolved) -> Option<&'static str> {
        match resolved.effect {
            Effect::Hosts(HostHarm::NewAddress) if !self.can_move(resolved) => {
                Some("nodes of this target can't be told of each other's new addresses")
            }
            Effect::Hosts(fault) if fault.disk_model().is_some_and(|model| model != self.cluster.disk_model) => {
                Some("the disks were mounted with another `model`; only the faults of the scenario can select it")
            }
            _ => None,
        }
    }

    /// Reports a fault's start or end to the site and the progress display.
    fn note(&self, force: &Force, number: u64, stage: Stage) {
        let Some(what) = force.faults.get(&number).map(|one| &one.resolved.what) else { return };
        let (word, now) = if stage == Stage::Start { ("starts", Some(what.clone())) } else { ("ends", None) };
        self.cluster.site.note(&format!("fault {number} {word}: {what}"));
        self.progress.fault(number, now);
    }

    /// Applies a fault.
    async fn apply(self: &Arc<Self>, number: u64, resolved: Resolved, force: &mut Force) -> Result<(), RunError> {
        let harmed_before = self.harmed_frames(&resolved).await?;
        let in_force = Arc::new(InForce { number, resolved, harmed_before });
        force.faults.insert(number, in_force.clone());
        force.applying = number;
        let resolved = &in_force.resolved;
        let real = !self.sabotage.iter().any(|kind| kind == resolved.kind);
        let unstalled = self.lift_stalls(resolved, force).await?;
        match resolved.effect {
            Effect::Links(fault) => self.harm_links(resolved, fault, force, real).await?,
            Effect::Hosts(HostHarm::Clock { clocks, change }) => {
                self.skew_clocks(resolved, (clocks, change), real).await?;
            }
            Effect::Hosts(HostHarm::Suspend) => self.suspend(resolved, force, real).await?,
            Effect::Hosts(fault) if fault.needs_disk() => self.harm_disks(&in_force, fault, force, real).await?,
            Effect::Hosts(HostHarm::NewAddress) => self.harm_processes(resolved, HostHarm::Kill, force, real).await?,
            Effect::Hosts(fault) => self.harm_processes(resolved, fault, force, real).await?,
        }
        self.restore_stalls(unstalled, force).await
    }

    async fn undo(self: &Arc<Self>, in_force: &InForce, force: &mut Force) -> Result<(), RunError> {
        let resolved = &in_force.resolved;
        match resolved.effect {
            Effect::Links(fault) => self.mend_links(resolved, fault, force).await,
            Effect::Hosts(HostHarm::Clock { clocks, change }) => self.mend_clocks(resolved, (clocks, change)).await,
            Effect::Hosts(HostHarm::Suspend) => self.go_on(resolved, force).await,
            Effect::Hosts(fault) if fault.needs_disk() => self.mend_disks(in_force, fault, force).await,
            Effect::Hosts(HostHarm::NewAddress) => self.move_nodes(resolved, force).await,
            Effect::Hosts(fault) => self.mend_processes(resolved, fault, force).await,
        }
    }

    /// Lists the problems that exist before a fault is injected.
    async fn measure_before(self: &Arc<Self>, resolved: &Resolved, force: &Force) -> Result<Vec<String>, RunError> {
        match resolved.effect {
            Effect::Links(_) => {
                let mut wrong = self.wrong_links(force).await?;
                wrong.extend(self.wrong_volley(resolved, force).await?);
                Ok(wrong)
            }
            Effect::Hosts(HostHarm::Clock { clocks, .. }) => Ok(self.wrong_clocks(resolved, clocks).await),
            Effect::Hosts(fault) if fault.needs_disk() => self.wrong_disks(resolved, fault, force).await,
            Effect::Hosts(_) => Ok(self.wrong_processes(resolved, force).await),
        }
    }

    fn node(&self, host: &str) -> Result<usize, RunError> {
        let node = self.cluster.node_index(host);
        node.ok_or_else(|| RunError::Harness(format!("{host} can't be crashed: it is no node")))
    }

    /// Verifies one stage of a fault.
    async fn measure(self: &Arc<Self>, in_force: &InForce, force: &Force, stage: Stage) -> Result<Found, RunError> {
        match in_force.resolved.effect {
            Effect::Links(fault) => self.measure_links(in_force, fault, force, stage).await,
            Effect::Hosts(HostHarm::Clock { clocks, change }) => {
                Ok(self.measure_clocks(in_force, (clocks, change), stage).await)
            }
            Effect::Hosts(HostHarm::Suspend) => Ok(self.measure_suspended(in_force, force, stage).await),
            Effect::Hosts(fault) if fault.needs_disk() => self.measure_disks(in_force, fault, force, stage).await,
            Effect::Hosts(HostHarm::NewAddress) => self.measure_moves(in_force, force, stage).await,
            Effect::Hosts(fault) => Ok(self.measure_processes(in_force, fault, force, stage).await),
        }
    }
}

/// Looks up an active fault.
fn of(force: &Force, number: u64) -> Result<Arc<InForce>, RunError> {
    let known = force.faults.get(&number).cloned();
    known.ok_or_else(|| RunError::Harness(format!("fault {number} is not in force")))
}

fn release<K: Ord + Clone>(counted: &mut BTreeMap<K, usize>, key: &K) {
    if let Some(count) = counted.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counted.remove(key);
        }
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, RunError> {
    tokio::task::spawn_blocking(work).await.map_err(|e| RunError::Harness(format!("a task died: {e}")))
}
