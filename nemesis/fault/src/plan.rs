//! Drawing a schedule from a seed.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::seed::{Seed, shuffled};

use crate::{
    AdminFault, DataFault, Effect, Fault, Grudge, Kind, Leeway, On, Rounds, Schedule, Selector, Sides, TimedFault,
};

/// The parameters of a random schedule.
///
/// Time is divided into slots of `interval`. One fault starts in each slot, so removing a fault moves no other. Kinds
/// rotate in shuffled rounds, as do the grudges or selectors of each kind, so all are used as evenly as time allows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Plan {
    /// The fault kinds to use. A kind's weight is the number of times that it is listed.
    pub kinds: Vec<Kind>,
    /// Time from one fault to the next, on average. If the run is too short to use every kind
    /// once, the plan is compressed, durations included.
    pub interval: Duration,
    /// How long a fault lasts, on average: each lasts 75 % to 125 % of this, and at most 90 % of
    /// the interval; with overlap, 90 % of the last of the intervals that it may reach into.
    pub duration: Duration,
    /// The maximum number of faults active at once; at least 1.
    pub overlap: u32,
    /// Whether every fault leaves a live, connected majority, so that availability guarantees can be checked. Useful
    /// only without overlap, because two such faults together may leave no majority.
    pub keep_majority: bool,
    /// The grudges for link faults.
    pub grudges: Vec<Grudge>,
    /// The treatment of client hosts in link faults.
    pub clients: Sides,
    /// The port that link faults are limited to.
    pub port: Option<u16>,
    pub kill: Vec<Selector>,
    pub pause: Vec<Selector>,
    /// The selectors for actions, and for faults that remove a node or destroy its data.
    pub admin_selectors: Vec<Selector>,
    /// The number of initially absent nodes, which bounds the number of additions.
    pub spare_nodes: usize,
    /// Whether an upgrade deploys the current release over the previous one. It then happens once and first, so that the
    /// other faults meet the rollout or its result.
    pub has_rollout: bool,
    /// The selectors for all other host faults.
    pub selectors: Vec<Selector>,
    /// Effects that replace a kind's [defaults](Kind::default_effects). They rotate too.
    pub effects: BTreeMap<Kind, Vec<Effect>>,
}

impl Default for Plan {
    /// Partitions, crashes and pauses of 2.5 s every 5 s, in all forms that a cluster must tolerate.
    fn default() -> Plan {
        Plan {
            kinds: vec![Kind::Partition, Kind::Kill, Kind::Pause],
            interval: Duration::from_secs(5),
            duration: Duration::from_millis(2500),
            overlap: 1,
            keep_majority: false,
            grudges: Grudge::ALL
                .iter()
                .map(|(grudge, _)| grudge.clone())
                .filter(|grudge| !grudge.is_opt_in())
                .collect(),
            clients: Sides::Stay,
            kill: vec![Selector::One, Selector::Minority, Selector::Leader, Selector::Majority, Selector::All],
            pause: vec![Selector::One, Selector::Minority, Selector::Leader],
            selectors: vec![Selector::One, Selector::Minority, Selector::Leader, Selector::All],
            admin_selectors: vec![Selector::One, Selector::Leader],
            spare_nodes: 0,
            has_rollout: false,
            port: None,
            effects: BTreeMap::new(),
        }
    }
}

/// Decision topics, used as the first word of a decision's key.
const KINDS: u64 = 1;
const CHOICES: u64 = 2;
const DURATION: u64 = 3;
const STARTS: u64 = 4;
const EFFECTS: u64 = 5;
const ROUNDS: u64 = 6;

/// The maximum number of faults in a schedule.
const MAX_FAULTS: u64 = 100_000;

impl Plan {
    /// Removes the choices that need more than `nodes` nodes or a leader that the target does not have, and those that
    /// violate [`keep_majority`](Plan::keep_majority).
    pub fn fit(mut self, nodes: usize, has_leader: bool) -> Plan {
        let keep = self.keep_majority;
        self.grudges.retain(|grudge| {
            let kept = !keep || grudge.leaves_majority(nodes);
            nodes >= grudge.min_nodes() && (has_leader || !grudge.needs_leader()) && kept
        });
        let fits = |selector: &Selector| {
            nodes >= selector.min_nodes()
                && (has_leader || !selector.needs_leader())
                && (!keep || selector.leaves_majority(nodes))
        };
        self.kill.retain(fits);
        self.pause.retain(fits);
        self.admin_selectors.retain(fits);
        self.selectors.retain(fits);
        self
    }

    /// The schedule that `seed` draws for a main phase of length `total`. The last fault ends
    /// before `total`. Kinds with nothing to draw from are left out; with no kinds the schedule
    /// is empty.
    pub fn schedule(&self, seed: Seed, total: Duration) -> Schedule {
        if !self.has_rollout || !self.drawable_kinds().contains(&Kind::Upgrade) {
            return self.draw_slots(seed, total);
        }
        let others = self.without_upgrade().draw_slots(seed, total);
        let first = others.faults().first().map_or(total / 10, |timed| timed.at);
        let upgrade = TimedFault::new(0, first / 2, Duration::ZERO, self.draw(Kind::Upgrade, 0, seed));
        let all = std::iter::once(upgrade).chain(others.faults().iter().cloned());
        Schedule::new(all.map(|timed| TimedFault { number: timed.number + 1, ..timed }).collect())
    }

    fn without_upgrade(&self) -> Plan {
        let kinds = self.kinds.iter().copied().filter(|kind| *kind != Kind::Upgrade).collect();
        Plan { kinds, ..self.clone() }
    }

    /// One fault for each slot.
    fn draw_slots(&self, seed: Seed, total: Duration) -> Schedule {
        let mut kinds = self.kinds.clone();
        kinds.sort_unstable();
        kinds.retain(|kind| self.choices(*kind) > 0);
        if kinds.is_empty() || self.interval.is_zero() || total.is_zero() {
            return Schedule::default();
        }
        let different = kinds.chunk_by(|a, b| a == b).count();
        let interval = self.interval.min(total / different as u32);
        let mean_duration = self.duration.mul_f64(interval.as_secs_f64() / self.interval.as_secs_f64());
        if interval.is_zero() || mean_duration.is_zero() {
            return Schedule::default();
        }
        let slots = u64::try_from(total.as_nanos() / interval.as_nanos()).unwrap_or(u64::MAX).min(MAX_FAULTS);
        let latest = interval.mul_f64(0.9);
        let longest = latest + interval * (self.overlap.max(1) - 1);
        let faults = (0..slots).map(|slot| {
            let duration = seed
                .decide(&[DURATION, slot])
                .between(mean_duration.mul_f64(0.75), mean_duration.mul_f64(1.25))
                .min(longest);
            let starts = seed.decide(&[STARTS, slot]).between(Duration::ZERO, latest.min(longest - duration));
            let (round, choice) = round_robin(seed, &[KINDS], slot, kinds.len());
            let kind = kinds[choice];
            // How often this kind has been drawn: in the rounds before, and in this one.
            let first = kinds.partition_point(|other| *other < kind);
            let weight = kinds.partition_point(|other| *other <= kind) - first;
            let fault = self.draw(kind, round * weight as u64 + (choice - first) as u64, seed);
            let begins = Duration::from_nanos((interval.as_nanos() as u64).saturating_mul(slot));
            // A tenth of the slot stays free ahead of the fault, so that the target is seen
            // working before the first fault and, without overlap, between any two.
            let at = begins + (interval - latest) + starts;
            let leeway = if self.may_retarget(&fault) { Leeway::TimeAndTarget } else { Leeway::Time };
            TimedFault { leeway, ..TimedFault::fitted(slot + 1, at, duration, fault) }
        });
        let mut additions = 0..self.spare_nodes;
        let faults = faults.filter(|timed| timed.fault.kind() != Kind::AddNode || additions.next().is_some());
        Schedule::new(faults.filter(|timed| timed.end() <= total).collect())
    }

    /// The schedule of several rounds, each of which draws its own faults.
    pub fn schedule_in_rounds(&self, seed: Seed, rounds: Rounds) -> Schedule {
        let mut plan = self.clone();
        let mut all = Vec::new();
        let mut numbers = 1..;
        for round in 0..rounds.count() {
            let own_seed = Seed(seed.decide(&[ROUNDS, round as u64]).bits());
            let mut faults = plan.schedule(own_seed, rounds.duration(round)).faults().to_vec();
            for (timed, number) in faults.iter_mut().zip(&mut numbers) {
                timed.number = number;
                plan.spare_nodes -= usize::from(timed.fault.kind() == Kind::AddNode);
            }
            all.push(faults);
            if plan.has_rollout {
                plan = plan.without_upgrade();
            }
        }
        Schedule::new(rounds.join(all))
    }

    /// The kinds that a schedule can contain, each once.
    pub fn drawable_kinds(&self) -> Vec<Kind> {
        let is_drawable = |kind: &Kind| self.choices(*kind) > 0 && (*kind != Kind::AddNode || self.spare_nodes > 0);
        let mut kinds: Vec<Kind> = self.kinds.iter().copied().filter(is_drawable).collect();
        kinds.sort_unstable();
        kinds.dedup();
        kinds
    }

    /// The effects used for this kind.
    pub fn effects(&self, kind: Kind) -> Vec<Effect> {
        self.effects.get(&kind).cloned().unwrap_or_else(|| kind.default_effects())
    }

    /// The selectors used for this kind of host fault.
    pub fn victims(&self, kind: Kind) -> &[Selector] {
        match kind {
            Kind::Kill => &self.kill,
            Kind::Pause => &self.pause,
            Kind::AddNode => &[Selector::One],
            Kind::Upgrade if self.has_rollout => &[Selector::All],
            // An upgrade stops only one of its nodes at a time.
            _ if kind.is_admin() && kind != Kind::Upgrade => &self.admin_selectors,
            _ => &self.selectors,
        }
    }

    /// Whether a fault depends on the leader and the plan also allows its kind on an arbitrary node.
    fn may_retarget(&self, fault: &Fault) -> bool {
        match fault {
            Fault::Links { grudge, .. } => grudge.needs_leader() && self.grudges.contains(&Grudge::IsolateOne),
            Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } => {
                selector.needs_leader() && self.victims(fault.kind()).contains(&Selector::One)
            }
        }
    }

    fn choices(&self, kind: Kind) -> usize {
        match kind.on() {
            _ if self.effects(kind).is_empty() => 0,
            On::Links => self.grudges.len(),
            On::Hosts => self.victims(kind).len(),
        }
    }

    /// Draws the fault for the given occurrence of a kind, starting at 0.
    fn draw(&self, kind: Kind, occurrence: u64, seed: Seed) -> Fault {
        let (_, choice) = round_robin(seed, &[CHOICES, kind as u64], occurrence, self.choices(kind));
        let effects = self.effects(kind);
        let (_, effect_index) = round_robin(seed, &[EFFECTS, kind as u64], occurrence, effects.len());
        match effects[effect_index].clone() {
            Effect::Links(effect) => {
                let grudge = self.grudges[choice].clone();
                let clients = if grudge.has_sides() { self.clients } else { Sides::Stay };
                Fault::Links { grudge, clients, effect, port: self.port }
            }
            Effect::Hosts(effect) => Fault::Hosts { selector: self.victims(kind)[choice].clone(), effect },
            Effect::Admin(effect) => Fault::Admin { selector: self.victims(kind)[choice].clone(), effect },
        }
    }
}

impl TimedFault {
    /// A fault of any kind in a slot of a schedule. A permanent one gets no duration, and a restore does not reach back
    /// before the main phase.
    #[doc(hidden)]
    pub fn fitted(number: u64, at: Duration, duration: Duration, mut fault: Fault) -> TimedFault {
        if let Fault::Admin { effect: AdminFault::Data(DataFault::Restore { age }), .. } = &mut fault {
            *age = (*age).min(Duration::from_millis(at.as_millis().max(1) as u64));
        }
        let is_instant = fault.kind().is_permanent() || fault.kind() == Kind::ReplaceNode;
        TimedFault::new(number, at, if is_instant { Duration::ZERO } else { duration }, fault)
    }
}

/// The round and the index of the `n`th pick, when `choices` options rotate in shuffled rounds.
fn round_robin(seed: Seed, key: &[u64], n: u64, choices: usize) -> (u64, usize) {
    let choices = choices.max(1);
    let round = n / choices as u64;
    let mut key = key.to_vec();
    key.push(round);
    let order = shuffled(seed, &key, choices);
    (round, order[(n % choices as u64) as usize])
}
