//! The victims, effects and durations that a scenario's plan allows for each kind of fault.

use std::time::Duration;

use duress_fault::{
    ClockChange, Clocks, DelayDistribution, DiskFault, Effect, Fault, Grudge, Host, HostFault, Kind, LinkFault, On,
    Plan, Selector, Sides, TimedFault,
};
use duress_scenario::{Scenario, Target};

use crate::Tuning;
use crate::recipe::random::Random;

/// The nodes of a fault, as far as they decide which events follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Victim {
    Leader,
    Follower,
    /// So many nodes that no quorum may be left.
    Many,
    Other,
}

impl Victim {
    pub(super) fn of(fault: &Fault) -> Victim {
        let selector = match fault {
            Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } => selector,
            Fault::Links { grudge: Grudge::Between { groups, .. }, .. } => match &groups[..] {
                [(Selector::Backup, _) | (_, Selector::Backup)] => &Selector::Backup,
                [(Selector::Primary, _) | (_, Selector::Primary)] => &Selector::Primary,
                _ => &Selector::One,
            },
            Fault::Links { grudge, .. } => {
                if grudge.needs_primary() {
                    &Selector::Primary
                } else {
                    &Selector::One
                }
            }
        };
        match selector {
            Selector::Primary => Victim::Leader,
            Selector::Backup => Victim::Follower,
            Selector::All | Selector::Majority | Selector::Backups | Selector::PrimaryAndBackup => Victim::Many,
            _ => Victim::Other,
        }
    }
}

/// Whether a kind of fault can destroy data that a node has synced.
pub(super) fn loses_data(kind: Kind) -> bool {
    use Kind::{BitFlip, Damage, Restore, SyncFails, SyncLies, Wipe};
    matches!(kind, BitFlip | SyncLies | SyncFails | Wipe | Restore | Damage)
}

/// Whether a fault only slows the whole run down.
pub(super) fn is_background(timed: &TimedFault, time: Duration) -> bool {
    timed.when.is_none() && timed.at.is_zero() && timed.lasts >= time
}

pub(super) struct Moves {
    pub(super) tuning: Tuning,
    pub(super) plan: Plan,
    /// Every kind that can be aimed.
    pub(super) kinds: Vec<Kind>,
    /// The kinds that may hit any nodes at any time. The others keep the plan's victims, effects and overlap.
    free: Vec<Kind>,
    pub(super) nodes: Vec<Host>,
    /// The nodes that serve clients from the start.
    pub(super) members: Vec<Host>,
    target: Target,
    /// The error of a clock's rate that the target tolerates, in parts per million. Zero if hunts leave the clocks alone.
    pub(super) max_drift: i32,
    /// Whether the plan's overlap also keeps free faults away from administrative ones, whose commands they could break.
    pub(super) limits_admin: bool,
}

impl Moves {
    pub(super) fn new(scenario: &Scenario, plan: &Plan, free: Vec<Kind>, tuning: Tuning) -> Moves {
        let mut kinds = free.clone();
        // A restore needs a copy from before its event.
        kinds.extend(plan.drawable_kinds().into_iter().filter(|kind| !free.contains(kind) && *kind != Kind::Restore));
        let (nodes, target) = (scenario.node_names(), scenario.target.clone());
        let serving = nodes.iter().take(target.facts().serving_nodes().into());
        let members = serving.filter(|node| !target.administration().absent.contains(node)).cloned().collect();
        Moves { tuning, plan: plan.clone(), kinds, free, nodes, members, target, max_drift: 0, limits_admin: true }
    }

    pub(super) fn is_free(&self, kind: Kind) -> bool {
        self.free.contains(&kind)
    }

    /// Whether faults of this kind need a rest before and after them.
    pub(super) fn is_exclusive(&self, kind: Kind) -> bool {
        loses_data(kind) || (self.limits_admin && kind.is_admin() && self.plan.overlap == 1)
    }

    pub(super) fn needs_disk(&self, kind: Kind) -> bool {
        self.plan.effects(kind).iter().any(|effect| matches!(effect, Effect::Hosts(effect) if effect.needs_disk()))
    }

    /// A fault and its duration. `focus` is the node of the fault's event, which is hit in the `focused` share of cases.
    pub(super) fn draw(
        &self,
        kind: Kind,
        (focus, focused): (&Selector, f64),
        failover: Duration,
        random: &mut Random,
    ) -> Option<(Fault, Duration)> {
        let focus = Some(focus.clone()).filter(|_| random.chance(focused));
        let fault = match self.effect(kind, failover, random)? {
            Effect::Links(effect) => {
                let grudge = self.grudge(kind, focus, random)?;
                let clients = match grudge.has_sides() {
                    true if self.is_free(kind) && random.uses(self.tuning.client_share) => Sides::Split,
                    true => self.plan.clients,
                    false => Sides::Stay,
                };
                Fault::Links { grudge, clients, effect, port: self.plan.port }
            }
            Effect::Hosts(effect) => Fault::Hosts { selector: self.selector(kind, focus, random)?, effect },
            Effect::Admin(effect) => Fault::Admin { selector: self.selector(kind, focus, random)?, effect },
        };
        let Tuning { max_brief, min_lasting, max_lasting, .. } = self.tuning;
        let brief_share = match (kind, Victim::of(&fault)) {
            // A brief one would meet hardly any request.
            (Kind::LostReply, _) => 0.0,
            (Kind::Crash | Kind::PowerLoss, _) | (_, Victim::Many) => self.tuning.brief_outage_share,
            (Kind::Delay, _) => self.tuning.brief_delay_share,
            _ => self.tuning.brief_share,
        };
        let lasts = match random.chance(brief_share) {
            _ if kind.is_permanent() || kind == Kind::ReplaceNode => Duration::ZERO,
            _ if kind == Kind::Action && !self.target.needs_duration(&fault) => Duration::from_millis(1),
            true => random.scaled(failover, max_brief / 50.0, max_brief),
            false => random.scaled(failover, min_lasting, max_lasting),
        };
        Some((fault, lasts))
    }

    fn effect(&self, kind: Kind, failover: Duration, random: &mut Random) -> Option<Effect> {
        // A free latency ranges from that of the background to one that outlasts a failover.
        let latency = random.scaled(failover, self.tuning.max_background, self.tuning.max_lasting);
        match kind {
            Kind::Delay if self.is_free(kind) => Some(Effect::Links(constant_delay(latency))),
            Kind::SlowDisk if self.is_free(kind) => Some(Effect::Hosts(HostFault::Disk(DiskFault::Slow(latency)))),
            _ => random.next().pick(&self.plan.effects(kind)).cloned(),
        }
    }

    pub(super) fn has_leader(&self) -> bool {
        self.target.has_leader() && self.members.len() > 1
    }

    fn selector(&self, kind: Kind, focus: Option<Selector>, random: &mut Random) -> Option<Selector> {
        use Selector::{All, Backup, Backups, Majority, Minority, One, Primary, PrimaryAndBackup};
        let (planned, is_free) = (self.plan.victims(kind), self.is_free(kind) && kind != Kind::Pause);
        // The node of an event may be one that an administrative fault cannot select.
        let focus = focus.filter(|_| (is_free || planned.contains(&One)) && !kind.is_admin());
        let choices: &[Selector] = match (is_free, self.has_leader()) {
            (true, true) => &[Primary, Primary, Backup, Backups, PrimaryAndBackup, All, All],
            (true, false) if self.nodes.len() > 2 => &[One, Minority, Majority, All],
            (true, false) => &[One, All],
            (false, _) => planned,
        };
        focus.or_else(|| random.next().pick(choices).cloned())
    }

    fn grudge(&self, kind: Kind, focus: Option<Selector>, random: &mut Random) -> Option<Grudge> {
        use Selector::{All, Backup, Backups, Majority, Minority, One, Primary};
        let between = |from, to, one_way| Grudge::Between { groups: vec![(from, to)], one_way };
        let around = |node: Selector, others: Selector, random: &mut Random| match random.below(4) {
            0 if self.is_free(kind) => between(node, others, true),
            1 if self.is_free(kind) => between(others, node, true),
            _ => between(node, others, false),
        };
        let may_isolate = self.is_free(kind) || self.plan.grudges.contains(&Grudge::IsolateOne);
        let (is_tiny, is_small) = (self.nodes.len() < 3, self.nodes.len() < 5);
        match (focus.filter(|_| may_isolate), random.below(8)) {
            (Some(focus), choice) if self.is_free(kind) && !is_tiny && random.uses(self.tuning.partial_share) => {
                Some(around(focus, [One, One, Minority, Majority][choice % 4].clone(), random))
            }
            (Some(focus), _) => Some(around(focus, All, random)),
            (None, choice @ 0..6) if self.is_free(kind) && self.has_leader() => Some(match choice {
                0 | 1 => self.deposition(),
                2 => around(Primary, Backups, random),
                3 => around(Primary, Backup, random),
                _ if is_small => between(Backup, All, false),
                _ => Grudge::BareMajority,
            }),
            (None, _) => random.next().pick(&self.plan.grudges).cloned(),
        }
    }

    /// A partition that leaves the leader in a minority, and the others with a bare majority.
    pub(super) fn deposition(&self) -> Grudge {
        if self.nodes.len() < 5 { Grudge::PrimaryAlone } else { Grudge::PrimaryMinority }
    }

    /// A fault on links in one direction.
    pub(super) fn one_way(&self, from: Selector, to: Selector, effect: LinkFault) -> Fault {
        let grudge = Grudge::Between { groups: vec![(from, to)], one_way: true };
        Fault::Links { grudge, clients: Sides::Stay, effect, port: self.plan.port }
    }

    /// Makes the clock of the leader, or those of all other nodes, as fast or as slow as the target tolerates.
    pub(super) fn drift(&self, random: &mut Random) -> Fault {
        let selector = match self.has_leader() {
            true if random.chance(0.5) => Selector::Primary,
            true => Selector::Backups,
            false => Selector::One,
        };
        let change = ClockChange::Rate(self.max_drift * random.pick(&[-1, 1]));
        Fault::Hosts { selector, effect: HostFault::Clock { clocks: Clocks::All, change } }
    }

    /// A slow network or slow disks that still let the target work.
    pub(super) fn background(&self, kind: Kind, failover: Duration, random: &mut Random) -> Fault {
        let max = if kind.on() == On::Hosts { self.tuning.max_background } else { self.tuning.max_latency };
        let by = random.scaled(failover, max / 15.0, max);
        if kind.on() == On::Hosts {
            return slow_disk(Selector::All, by);
        }
        let grudge = Grudge::Between { groups: vec![(Selector::All, Selector::All)], one_way: false };
        Fault::Links { grudge, clients: Sides::Stay, effect: constant_delay(by), port: self.plan.port }
    }
}

pub(super) fn slow_disk(selector: Selector, by: Duration) -> Fault {
    Fault::Hosts { selector, effect: HostFault::Disk(DiskFault::Slow(by)) }
}

pub(super) fn constant_delay(by: Duration) -> LinkFault {
    LinkFault::Delay { by, jitter: Duration::ZERO, shape: DelayDistribution::Constant }
}
