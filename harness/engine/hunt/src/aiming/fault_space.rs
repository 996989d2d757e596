//! The victims, effects and durations that a scenario's plan allows for each kind of fault.

use std::time::Duration;

use duress_fault::{
    DelayDistribution, DiskFault, Effect, Fault, Grudge, Host, HostFault, Kind, LinkFault, Plan, Selector, Sides,
};
use duress_scenario::{Scenario, Target};

use crate::Tuning;
use crate::recipe::random::Random;

/// The longest brief fault is this many times the shortest.
const BRIEF_RANGE: f64 = 50.0;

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
        match fault {
            Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } => match selector {
                Selector::Leader => Victim::Leader,
                Selector::Follower => Victim::Follower,
                Selector::All | Selector::Majority | Selector::Followers | Selector::LeaderAndFollower => Victim::Many,
                _ => Victim::Other,
            },
            Fault::Links { grudge: Grudge::Between { groups, .. }, .. } => match &groups[..] {
                [(Selector::Follower, _) | (_, Selector::Follower)] => Victim::Follower,
                [(Selector::Leader, _) | (_, Selector::Leader)] => Victim::Leader,
                _ => Victim::Other,
            },
            Fault::Links { grudge, .. } if grudge.needs_leader() => Victim::Leader,
            Fault::Links { .. } => Victim::Other,
        }
    }
}

/// Whether a kind of fault can destroy data that a node has synced.
pub(super) fn loses_data(kind: Kind) -> bool {
    use Kind::{BitFlip, Damage, Restore, SyncFails, SyncLies, Wipe};
    matches!(kind, BitFlip | SyncLies | SyncFails | Wipe | Restore | Damage)
}

pub(super) struct FaultSpace {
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

impl FaultSpace {
    pub(super) fn new(scenario: &Scenario, plan: &Plan, free: Vec<Kind>, tuning: Tuning) -> FaultSpace {
        let mut kinds = free.clone();
        // A restore needs a copy from before its event.
        kinds.extend(plan.drawable_kinds().into_iter().filter(|kind| !free.contains(kind) && *kind != Kind::Restore));
        let nodes = scenario.node_names();
        let target = scenario.target.clone();
        let serving = nodes.iter().take(target.facts().serving_nodes().into());
        let members = serving.filter(|node| !target.administration().absent.contains(node)).cloned().collect();
        FaultSpace { tuning, plan: plan.clone(), kinds, free, nodes, members, target, max_drift: 0, limits_admin: true }
    }

    pub(super) fn is_free(&self, kind: Kind) -> bool {
        self.free.contains(&kind)
    }

    /// Whether faults of this kind need a rest before and after them.
    pub(super) fn is_exclusive(&self, kind: Kind) -> bool {
        loses_data(kind) || (self.limits_admin && kind.is_admin() && self.plan.overlap == 1)
    }

    pub(super) fn has_leader(&self) -> bool {
        self.target.has_leader() && self.members.len() > 1
    }

    /// A fault and its duration. It hits the node `focus`, if its kind allows that. `None` if the plan has no victim or no
    /// effect for its kind.
    pub(super) fn draw(
        &self,
        kind: Kind,
        focus: Option<Selector>,
        failover: Duration,
        random: &mut Random,
    ) -> Option<(Fault, Duration)> {
        let fault = match self.draw_effect(kind, failover, random)? {
            Effect::Links(effect) => {
                let grudge = self.draw_grudge(kind, focus, random)?;
                let clients = if grudge.has_sides() { self.plan.clients } else { Sides::Stay };
                Fault::Links { grudge, clients, effect, port: self.plan.port }
            }
            Effect::Hosts(effect) => Fault::Hosts { selector: self.draw_selector(kind, focus, random)?, effect },
            Effect::Admin(effect) => Fault::Admin { selector: self.draw_selector(kind, focus, random)?, effect },
        };
        let duration = self.draw_duration(&fault, failover, random);
        Some((fault, duration))
    }

    fn draw_duration(&self, fault: &Fault, failover: Duration, random: &mut Random) -> Duration {
        let kind = fault.kind();
        let tuning = &self.tuning;
        let is_brief = random.chance(match (kind, Victim::of(fault)) {
            // A brief one would meet hardly any request.
            (Kind::LostReply, _) => 0.0,
            (Kind::Kill | Kind::PowerLoss, _) | (_, Victim::Many) => tuning.brief_outage_share,
            _ => tuning.brief_share,
        });
        if kind.is_permanent() || kind == Kind::ReplaceNode {
            Duration::ZERO
        } else if kind == Kind::Action && !self.target.needs_duration(fault) {
            Duration::from_millis(1)
        } else if is_brief {
            self.brief_duration(failover, random)
        } else {
            random.scaled(failover, tuning.min_lasting, tuning.max_lasting)
        }
    }

    /// A duration that ends before a failure detector notices.
    pub(super) fn brief_duration(&self, failover: Duration, random: &mut Random) -> Duration {
        random.scaled(failover, self.tuning.max_brief / BRIEF_RANGE, self.tuning.max_brief)
    }

    fn draw_effect(&self, kind: Kind, failover: Duration, random: &mut Random) -> Option<Effect> {
        // A free latency ranges from that of the background to one that outlasts a failover.
        let latency = random.scaled(failover, self.tuning.max_disk_latency, self.tuning.max_lasting);
        match kind {
            Kind::Delay if self.is_free(kind) => Some(Effect::Links(constant_delay(latency))),
            Kind::SlowDisk if self.is_free(kind) => Some(Effect::Hosts(HostFault::Disk(DiskFault::Slow(latency)))),
            _ => random.next().pick(&self.plan.effects(kind)).cloned(),
        }
    }

    fn draw_selector(&self, kind: Kind, focus: Option<Selector>, random: &mut Random) -> Option<Selector> {
        use Selector::{All, Follower, Followers, Leader, LeaderAndFollower, Majority, Minority, One};
        let planned = self.plan.victims(kind);
        let is_free = self.is_free(kind) && kind != Kind::Pause;
        // The node of an event may be one that an administrative fault cannot select.
        if focus.is_some() && (is_free || planned.contains(&One)) && !kind.is_admin() {
            return focus;
        }
        let choices: &[Selector] = if !is_free {
            planned
        } else if self.has_leader() {
            &[Leader, Leader, Follower, Followers, LeaderAndFollower, All, All]
        } else if self.nodes.len() > 2 {
            &[One, Minority, Majority, All]
        } else {
            &[One, All]
        };
        random.next().pick(choices).cloned()
    }

    fn draw_grudge(&self, kind: Kind, focus: Option<Selector>, random: &mut Random) -> Option<Grudge> {
        use Selector::{All, Follower, Followers, Leader};
        let is_free = self.is_free(kind);
        let choice = random.below(8);
        if let Some(node) = focus
            && (is_free || self.plan.grudges.contains(&Grudge::IsolateOne))
        {
            return Some(self.draw_direction(kind, node, All, random));
        }
        if !is_free || !self.has_leader() || choice >= 6 {
            return random.next().pick(&self.plan.grudges).cloned();
        }
        Some(match choice {
            0 | 1 if self.nodes.len() < 5 => Grudge::LeaderAlone,
            0 | 1 => Grudge::LeaderMinority,
            2 => self.draw_direction(kind, Leader, Followers, random),
            3 => self.draw_direction(kind, Leader, Follower, random),
            _ if self.nodes.len() < 5 => Grudge::Between { groups: vec![(Follower, All)], one_way: false },
            _ => Grudge::BareMajority,
        })
    }

    /// The links between a node and others. For a free kind, half of the grudges have only one direction.
    fn draw_direction(&self, kind: Kind, node: Selector, others: Selector, random: &mut Random) -> Grudge {
        let (group, one_way) = match random.below(4) {
            0 if self.is_free(kind) => ((node, others), true),
            1 if self.is_free(kind) => ((others, node), true),
            _ => ((node, others), false),
        };
        Grudge::Between { groups: vec![group], one_way }
    }

    /// A fault on links in one direction.
    pub(super) fn one_way(&self, from: Selector, to: Selector, effect: LinkFault) -> Fault {
        let grudge = Grudge::Between { groups: vec![(from, to)], one_way: true };
        Fault::Links { grudge, clients: Sides::Stay, effect, port: self.plan.port }
    }
}

pub(super) fn slow_disk(selector: Selector, by: Duration) -> Fault {
    Fault::Hosts { selector, effect: HostFault::Disk(DiskFault::Slow(by)) }
}

pub(super) fn constant_delay(by: Duration) -> LinkFault {
    LinkFault::Delay { by, jitter: Duration::ZERO, shape: DelayDistribution::Constant }
}
