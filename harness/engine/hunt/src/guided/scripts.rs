//! Aims faults at programs, whose steps the [explorer](super::explorer) cannot follow.
//!
//! A new run gets a script whose triggers wait for role changes and completed operations. A branch knows its parent's
//! run, so it starts its first faults at the very time of a log line, a sync or a message.

mod handovers;

use std::ops::Range;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{
    DelayDistribution, DiskFault, Fault, Grudge, HostFault, Kind, LinkFault, Plan, Selector, Sides, TimedFault,
    Trigger, TriggerRole,
};
use duress_scenario::{Faults, Scenario};

use super::Repertoire;
use super::cluster::Cluster;
use super::faults::{Aim, Drawn, FaultSource};
use crate::ExtraFaults;
use crate::recipe::random::Random;

/// The number of times that each node's change to a role can start a fault.
const OCCURRENCES: u32 = 3;
/// The maximum number of faults that start at fixed times.
const MAX_TIMED: usize = 40;
/// The shares of the new runs and of the branches that consist of [`handovers`].
const HANDOVER_SHARES: (f64, f64) = (0.45, 0.3);
/// A link fault starts this long before the message that it is to intercept arrives.
const INTERCEPT_LEAD: Duration = Duration::from_micros(600);

/// An event in a run of programs.
#[derive(Clone, Copy, Debug)]
pub struct Landmark {
    /// The time since the start of the main phase.
    pub at: Duration,
    /// The node's position among all nodes.
    pub node: usize,
    /// For a message, the receiving node and the port that only this connection has.
    pub receiver: Option<(usize, u16)>,
}

/// Writes the scripts of one scenario.
pub struct ScriptWriter {
    repertoire: Repertoire,
    scenario: Scenario,
    plan: Plan,
}

impl ScriptWriter {
    /// `None` if the scenario allows no fault to be aimed. With `implies`, a plan that has partitions also gets delays,
    /// and one that has power losses gets slow disks: both only widen the windows in which the others strike.
    pub fn new(scenario: &Scenario, implies: bool) -> Option<ScriptWriter> {
        let Faults::Planned(plan) = &scenario.faults else { return None };
        let slows_disks = implies && !plan.keep_majority && plan.kinds.contains(&Kind::PowerLoss);
        // Any additional kind permits overlapping faults, and `slow` is never aimed.
        let kinds = [Kind::Slow].into_iter().chain(slows_disks.then_some(Kind::SlowDisk)).collect();
        let repertoire = Repertoire::new(scenario, &ExtraFaults { kinds, requested: !implies });
        (!repertoire.kinds.is_empty()).then(|| ScriptWriter {
            repertoire,
            scenario: scenario.clone(),
            plan: plan.clone(),
        })
    }

    /// The kinds of faults that the scripts have.
    pub fn kinds(&self) -> &[Kind] {
        &self.repertoire.kinds
    }

    /// The script of a whole run. `failover` is the time that the target takes to replace a leader, and `rate` the number
    /// of operations per second.
    pub fn start(&self, seed: Seed, failover: Duration, time: Duration, rate: Option<f64>) -> Vec<TimedFault> {
        let mut script = Script::new(self, seed, failover, time, true);
        script.slow_down();
        let first = script.scaled(0.1, 1.0);
        if !script.add_handovers(first..time, HANDOVER_SHARES.0) {
            script.react_to_roles();
            script.add_episodes(first..time, rate);
        }
        script.faults
    }

    /// The faults of a branch from `landmark` until `time`. A run with disk faults uses another file system from its
    /// start, so a branch has them only if its parent `has_disk_faults`.
    pub fn branch(
        &self,
        seed: Seed,
        failover: Duration,
        time: Duration,
        landmark: Landmark,
        has_disk_faults: bool,
    ) -> Vec<TimedFault> {
        let mut script = Script::new(self, seed, failover, time, has_disk_faults);
        let next = script.strike(landmark);
        if !script.add_handovers(next..time, HANDOVER_SHARES.1) {
            script.add_episodes(next..time, None);
        }
        script.faults
    }
}

/// A script in the making. Its faults are not numbered yet.
struct Script<'a> {
    writer: &'a ScriptWriter,
    source: FaultSource<'a>,
    /// The state of the nodes is unknown.
    cluster: Cluster,
    /// The weight of each kind of the repertoire. Each script prefers other kinds, as in swarm testing.
    weights: Vec<f64>,
    random: Random,
    faults: Vec<TimedFault>,
}

impl<'a> Script<'a> {
    fn new(
        writer: &'a ScriptWriter,
        seed: Seed,
        failover: Duration,
        time: Duration,
        may_use_disks: bool,
    ) -> Script<'a> {
        let (ScriptWriter { repertoire, scenario, plan }, mut random) = (writer, Random::new(seed));
        let (mut nodes, mut clients) = (scenario.node_names(), scenario.host_names());
        clients.retain(|host| plan.clients == Sides::Split && !nodes.contains(host));
        nodes.retain(|node| !scenario.target.administration().absent.contains(node));
        let weight = |kind: &Kind| {
            let base = match kind {
                Kind::PowerLoss | Kind::SlowDisk if !may_use_disks => 0.0,
                Kind::Partition | Kind::PowerLoss => 3.0,
                Kind::Crash => 1.5,
                _ => 0.5,
            };
            base * random.pick(&[0.03, 0.3, 1.0, 3.0])
        };
        let weights = repertoire.kinds.iter().map(weight).collect();
        let (cluster, timeout) = (Cluster::new(nodes.len()), failover.mul_f64(0.75));
        let source = FaultSource { repertoire, nodes, clients, timeout, longest_run: time, max_rate_error: 0 };
        Script { writer, source, cluster, weights, random, faults: Vec::new() }
    }

    fn scaled(&mut self, low: f64, high: f64) -> Duration {
        self.random.scaled(self.source.timeout, low, high)
    }

    fn allows(&self, kind: Kind) -> bool {
        self.writer.kinds().iter().zip(&self.weights).any(|(own, weight)| *own == kind && *weight > 0.0)
    }

    fn has_leader(&self) -> bool {
        self.writer.scenario.target.has_leader() && self.source.nodes.len() > 1
    }

    /// Adds a fault unless it starts too late, and returns the time of its end.
    fn push(&mut self, when: Option<Trigger>, at: Duration, Drawn { mut fault, lag, lasts }: Drawn) -> Duration {
        let at = at + lag;
        let lasts = lasts.min(self.source.longest_run.saturating_sub(at));
        if let Fault::Links { port, .. } = &mut fault {
            *port = self.writer.plan.port.or(*port);
        }
        // The plan may allow only one node to be paused at a time.
        let is_paused = |timed: &TimedFault| timed.fault.kind() == Kind::Pause && timed.end() >= at;
        let is_excessive = fault.kind() == Kind::Pause && (when.is_some() || self.faults.iter().any(is_paused));
        if lasts >= Duration::from_millis(1) && !is_excessive {
            self.faults.push(TimedFault { when, ..TimedFault::new(0, at, lasts, fault) });
        }
        at + lasts
    }

    /// Faults of a preferred kind around a node.
    fn draw(&mut self, focus: usize, peer: Option<usize>) -> Vec<Drawn> {
        let Some(index) = self.random.weighted(&self.weights) else { return Vec::new() };
        let (kind, aim) = (self.writer.kinds()[index], Aim { cluster: &self.cluster, focus, peer });
        match kind {
            Kind::Partition if self.random.chance(0.4) => {
                let lasts = self.random.scaled(self.source.timeout, 1.5, 4.0);
                self.source.regroup(aim, &mut self.random).into_iter().map(|one| Drawn { lasts, ..one }).collect()
            }
            _ => self.source.draw(kind, aim, &mut self.random),
        }
    }

    /// Gives some runs a slow network or slow disks throughout, so that messages and syncs are in progress when other
    /// faults strike. The target can still make progress.
    fn slow_down(&mut self) {
        let (lag, lasts) = (Duration::ZERO, self.source.longest_run);
        if self.allows(Kind::Delay) && self.random.chance(0.4) {
            let by = self.scaled(0.005, 0.1);
            let effect = LinkFault::Delay { by, jitter: Duration::ZERO, shape: DelayDistribution::Constant };
            let grudge = Grudge::Between { groups: vec![(Selector::All, Selector::All)], one_way: false };
            self.push(None, lag, Drawn { fault: Fault::links(grudge, effect), lag, lasts });
        }
        if self.allows(Kind::SlowDisk) && self.random.chance(0.4) {
            let (selector, by) = (Selector::Names(self.source.nodes.clone()), self.scaled(0.005, 0.06));
            self.push(None, lag, Drawn { fault: slow_disk(selector, by), lag, lasts });
        }
    }

    /// Lets some role changes start faults around their node.
    fn react_to_roles(&mut self) {
        let eagerness = [
            (TriggerRole::Primary, self.random.pick(&[0.0, 0.5, 1.0, 1.0])),
            (TriggerRole::Candidate, self.random.pick(&[0.0, 0.0, 0.1, 0.4])),
            (TriggerRole::Backup, self.random.pick(&[0.0, 0.0, 0.1, 0.3])),
        ];
        let nodes = if self.has_leader() { self.source.nodes.len() } else { 0 };
        for (focus, nth) in (0..nodes).flat_map(|node| (1..=OCCURRENCES).map(move |nth| (node, nth))) {
            for (role, eagerness) in eagerness {
                if !self.random.chance(eagerness) {
                    continue;
                }
                let when = Trigger::Becomes { node: Some(self.source.nodes[focus].clone()), role, nth };
                let lag = if self.random.chance(0.4) { Duration::ZERO } else { self.scaled(0.005, 0.7) };
                for drawn in self.draw(focus, None) {
                    self.push(Some(when.clone()), lag, drawn);
                }
            }
        }
    }

    /// Adds faults one after the other, some overlapping. With a `rate`, some wait for the end of an operation.
    fn add_episodes(&mut self, Range { start: mut at, end }: Range<Duration>, rate: Option<f64>) {
        let (pause, overlaps) = (self.scaled(0.3, 2.0), self.random.pick(&[0.0, 0.2, 0.5]));
        for _ in 0..MAX_TIMED {
            if at + self.source.timeout > end {
                break;
            }
            let focus = self.random.below(self.source.nodes.len());
            let (follows_leader, mut healed) = (self.has_leader() && self.random.chance(0.6), at);
            for mut drawn in self.draw(focus, None) {
                if follows_leader {
                    drawn.fault = self.aim_at_leader(drawn.fault);
                }
                let is_outage = matches!(drawn.fault.kind(), Kind::Crash | Kind::PowerLoss);
                if let Some(rate) = rate.filter(|_| is_outage && self.random.chance(0.3)) {
                    let completed = Trigger::Operations(1 + (0.7 * rate * at.as_secs_f64()) as u64);
                    healed = healed.max(at + self.push(Some(completed), Duration::ZERO, drawn));
                    continue;
                }
                drawn.lag += self.stall_before(&drawn.fault, at);
                // Slowness matters only together with the faults that follow.
                let is_slowness = matches!(drawn.fault.kind(), Kind::Delay | Kind::SlowDisk);
                let end = self.push(None, at, drawn);
                healed = healed.max(if is_slowness { at } else { end });
            }
            at = match self.random.chance(overlaps) {
                true => at + self.scaled(0.05, 2.0),
                false => {
                    healed + Duration::from_millis(pause.mul_f64(2.0 * self.random.next().unit()).as_millis() as u64)
                }
            };
        }
    }

    /// Sometimes stalls the disks of a power loss from `at`, so that it finds writes that are not synced. Returns the time
    /// for which the power loss must wait.
    fn stall_before(&mut self, fault: &Fault, at: Duration) -> Duration {
        let stalls = fault.kind() == Kind::PowerLoss && self.allows(Kind::SlowDisk) && self.random.chance(0.5);
        let Some(selector) = fault.selector().filter(|_| stalls) else { return Duration::ZERO };
        let wait = self.scaled(0.1, 2.5);
        self.stall(selector.clone(), at, wait);
        wait
    }

    /// Lets no sync complete from `at` until just after `wait` has passed. A slow disk delays writes too, so the delay
    /// usually lets one write through, which a power loss can then tear.
    fn stall(&mut self, selector: Selector, at: Duration, wait: Duration) {
        let lasts = wait + Duration::from_millis(2);
        let by = if self.random.chance(0.8) { self.random.scaled(lasts, 0.52, 0.65) } else { 2 * lasts };
        self.push(None, at, Drawn { fault: slow_disk(selector, by), lag: Duration::ZERO, lasts });
    }

    /// The same effect around the node that leads when the fault starts.
    fn aim_at_leader(&mut self, mut fault: Fault) -> Fault {
        use Selector::{Backup, Backups, Primary, PrimaryAndBackup};
        let (kind, everyone) = (fault.kind(), self.source.nodes.len());
        let between = |from, to, one_way| Grudge::Between { groups: vec![(from, to)], one_way };
        match &mut fault {
            Fault::Hosts { selector: Selector::Names(names), .. } if names.len() == everyone => {}
            Fault::Hosts { selector, .. } if kind == Kind::Pause => *selector = Primary,
            Fault::Hosts { selector, .. } => {
                *selector = [Primary, Primary, PrimaryAndBackup, Backup, Backups][self.random.below(5)].clone();
            }
            Fault::Links { grudge, .. } => {
                *grudge = match self.random.below(8) {
                    0 => between(Primary, Backups, true),
                    1 => between(Backups, Primary, true),
                    2 | 3 => between(Primary, Backup, self.random.chance(0.3)),
                    _ => Grudge::PrimaryAlone,
                }
            }
            Fault::Admin { .. } => {}
        }
        fault
    }

    /// Adds a few faults at a landmark, and returns the time from which others may follow.
    fn strike(&mut self, Landmark { at, node, receiver }: Landmark) -> Duration {
        let names = self.writer.scenario.node_names();
        let position = |node: usize| self.source.nodes.iter().position(|member| Some(member) == names.get(node));
        let (node, peer) = (position(node).unwrap_or_default(), receiver.and_then(|(peer, _)| position(peer)));
        let (early, mut healed) = (at.saturating_sub(INTERCEPT_LEAD), at);
        let holds = self.allows(Kind::Partition) && self.writer.plan.port.is_none() && self.random.chance(0.4);
        if let Some((peer, (_, port))) = peer.zip(receiver).filter(|_| holds) {
            return self.hold_connection(early, (node, peer), port);
        }
        for _ in 0..self.random.pick(&[1, 1, 2, 2, 3]) {
            let any = self.random.below(self.source.nodes.len());
            let focus = self.random.pick(&[node, node, peer.unwrap_or(node), any]);
            for drawn in self.draw(focus, peer) {
                let intercepts = drawn.fault.grudge().is_some() && receiver.is_some();
                healed = healed.max(self.push(None, if intercepts { early } else { at }, drawn));
            }
        }
        if self.random.chance(0.3) { at + self.scaled(0.05, 2.0) } else { healed + self.scaled(0.1, 2.0) }
    }

    /// Holds back the data of one connection while the leader is replaced. TCP delivers it afterwards.
    fn hold_connection(&mut self, at: Duration, (from, to): (usize, usize), port: u16) -> Duration {
        let links = vec![(self.source.nodes[from].clone(), self.source.nodes[to].clone())];
        let (grudge, clients) = (Grudge::Links { links, one_way: true }, Sides::Stay);
        let fault = Fault::Links { grudge, clients, effect: LinkFault::Cut, port: Some(port) };
        let (lag, lasts) = (self.scaled(0.01, 0.5), self.scaled(1.5, 3.0));
        if self.has_leader() {
            self.push(None, at, Drawn { fault: Grudge::PrimaryAlone.into(), lag, lasts });
        }
        let lasts = lag + lasts + self.scaled(0.01, 2.0);
        self.push(None, at, Drawn { fault, lag: Duration::ZERO, lasts })
    }
}

fn slow_disk(selector: Selector, by: Duration) -> Fault {
    Fault::Hosts { selector, effect: HostFault::Disk(DiskFault::Slow(by)) }
}
