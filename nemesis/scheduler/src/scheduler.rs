//! The state machine of scheduled faults, from trigger to heal.

mod unscheduled;

use std::collections::BTreeSet;
use std::time::Duration;

use duress_core::history::{Evidence, FaultEvent, Stage};
use duress_core::seed::Seed;
use duress_fault::{Effect, Fault, Host, HostHarm, Leeway, Lookout, Resolved, Timed, Turn, Unresolvable};
use smol_str::SmolStr;

use crate::{AGAIN, Course, Found, HeldBack, Order, PATIENCE, Sight, Wake};
use unscheduled::Unscheduled;
pub use unscheduled::{Departure, Fencing};

/// Schedules the faults of one run; see [the crate documentation](crate). An event takes time linear in the number of
/// faults, and negligible time if no trigger is pending.
#[derive(Debug)]
pub struct Conductor {
    nodes: Vec<Host>,
    clients: Vec<Host>,
    planned: Vec<Planned>,
    seed: Seed,
    heal_first: Option<usize>,
    lookout: Lookout,
    in_force: Vec<InForce>,
    held: Option<(u64, HeldBack)>,
    main: bool,
    unscheduled: Unscheduled,
}

/// A fault of the schedule.
#[derive(Debug)]
struct Planned {
    timed: Timed,
    fate: Fate,
    /// The reason why the last attempt found no target.
    in_vain: Option<Unresolvable>,
}

/// The progress of a scheduled fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// The trigger has not fired, or the main phase has not begun.
    Waits,
    /// Due at `at`, and abandoned if there is still no target at `until`.
    Comes { at: u64, until: u64 },
    /// The fault was injected.
    Applied,
    /// The fault was abandoned.
    GivenUp,
}

/// A fault that is active, or being injected or healed.
#[derive(Clone, Debug)]
pub struct InForce {
    /// The fault's number.
    pub number: u64,
    /// The effect and its targets.
    pub resolved: Resolved,
    /// The time of the heal; 0 until then.
    pub undone_at: u64,
    step: Step,
    /// The duration; `None` if the fault stays until it is explicitly healed.
    lasts: Option<u64>,
    /// When it is due to be healed. Set when it is applied, if it has a duration.
    due: Option<u64>,
    /// The problems found before injection.
    before: Vec<String>,
    /// Whether to heal the fault as soon as it is verified.
    unwanted: bool,
    /// The nodes that must start before the heal is verified.
    awaiting: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Applying,
    /// Injected and being verified.
    Applied,
    Standing,
    Undoing,
    /// Healed and waiting for nodes to start.
    Undone,
    /// Healed and being verified.
    Measuring,
}

impl InForce {
    /// When the fault is due to be healed: its duration after it was applied, however long verification takes.
    pub fn due(&self) -> Option<u64> {
        self.due
    }

    /// Whether the fault has been injected and not yet healed.
    pub fn is_standing(&self) -> bool {
        (Step::Applied..=Step::Undoing).contains(&self.step)
    }

    /// Whether the fault keeps this host killed, paused or in a crash loop.
    fn holds_down(&self, host: &str) -> bool {
        let Effect::Hosts(harm) = self.resolved.effect else { return false };
        let down = harm.takes_down() || matches!(harm, HostHarm::Stop | HostHarm::Suspend | HostHarm::CrashLoop { .. });
        down && self.step < Step::Undone && self.resolved.hosts.iter().any(|hit| hit == host)
    }

    fn event(&self, stage: Stage) -> Order {
        Order::Fault(FaultEvent {
            fault: self.number,
            stage,
            kind: SmolStr::new_static(self.resolved.kind),
            what: self.resolved.what.clone(),
            hosts: self.resolved.hosts.clone(),
            links: self.resolved.links.iter().cloned().collect(),
        })
    }
}

/// A summary of the active faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// Faults are active, or being injected or healed.
    Faults,
    /// Only the fault that holds nodes outside the quorum is active.
    Rest,
    /// No fault is active.
    Nothing,
}

impl Default for Conductor {
    /// A scheduler with an empty schedule.
    fn default() -> Conductor {
        Conductor::new(&Course::default())
    }
}

impl Conductor {
    /// Creates a scheduler for one run.
    pub fn new(course: &Course) -> Conductor {
        let Course { nodes, clients, schedule, seed, heal_first, .. } = course;
        Conductor {
            lookout: Lookout::over(schedule),
            planned: schedule
                .iter()
                .map(|timed| Planned { timed: timed.clone(), fate: Fate::Waits, in_vain: None })
                .collect(),
            unscheduled: Unscheduled::new(nodes.len()),
            nodes: nodes.clone(),
            clients: clients.clone(),
            seed: *seed,
            heal_first: *heal_first,
            in_force: Vec::new(),
            held: None,
            main: false,
        }
    }

    /// The main phase begins: the schedule's times are counted from now.
    pub fn begin(&mut self, now: u64) -> Vec<Order> {
        self.main = true;
        self.lookout.begin();
        let untriggered = (0..self.planned.len()).filter(|place| self.planned[*place].timed.when.is_none());
        untriggered.collect::<Vec<_>>().into_iter().flat_map(|place| self.comes(place, now)).collect()
    }

    /// Reports a node's role.
    pub fn role(&mut self, node: usize, role: &str, leads: bool, term: u64, now: u64) -> Vec<Order> {
        self.sees(now, |lookout, nodes| lookout.role(&nodes[node], role, leads, term))
    }

    /// A node has no process any more.
    pub fn down(&mut self, node: usize, now: u64) -> Vec<Order> {
        self.sees(now, |lookout, nodes| lookout.down(&nodes[node]))
    }

    /// An operation has ended.
    pub fn operation(&mut self, now: u64) -> Vec<Order> {
        self.sees(now, |lookout, _| lookout.operation())
    }

    fn sees(&mut self, now: u64, what: impl FnOnce(&mut Lookout, &[Host]) -> Vec<u64>) -> Vec<Order> {
        if self.lookout.is_idle() {
            return Vec::new();
        }
        let fired = what(&mut self.lookout, &self.nodes);
        let places: Vec<usize> = fired.into_iter().filter_map(|number| self.place(number)).collect();
        places.into_iter().flat_map(|place| self.comes(place, now)).collect()
    }

    fn turns(&mut self, number: u64, turn: Turn, now: u64) -> Vec<Order> {
        self.sees(now, |lookout, _| lookout.fault(number, turn))
    }

    fn place(&self, number: u64) -> Option<usize> {
        self.planned.iter().position(|planned| planned.timed.number == number)
    }

    /// Schedules a fault for its delay after `since`, or as soon afterwards as it has a target.
    fn comes(&mut self, place: usize, since: u64) -> Option<Order> {
        let Planned { timed, fate, .. } = &mut self.planned[place];
        if *fate != Fate::Waits {
            return None;
        }
        let at = since.saturating_add(nanos(timed.at));
        *fate = Fate::Comes { at, until: at.saturating_add(nanos(timed.lasts.max(PATIENCE))) };
        // After the main phase, only record that the trigger fired.
        self.main.then_some(Order::Wait { at, wake: Wake::Comes { number: timed.number } })
    }

    /// Handles an expired timer.
    pub fn wake(&mut self, wake: Wake) -> Vec<Order> {
        match wake {
            Wake::Comes { number } if self.coming(number).is_some() => vec![Order::Look { number }],
            Wake::Comes { .. } => Vec::new(),
            Wake::Ends { number } => self.heal(number),
            Wake::Strikes { number, node } => match self.strikes(number) {
                Some(_) => vec![Order::Strike { number, node }],
                None => Vec::new(),
            },
            Wake::Operator => self.operator(),
        }
    }

    /// The index of a pending fault and the time at which it is abandoned.
    fn coming(&self, number: u64) -> Option<(usize, u64)> {
        let place = self.place(number)?;
        match self.planned[place].fate {
            Fate::Comes { until, .. } if self.main => Some((place, until)),
            _ => None,
        }
    }

    /// Resolves a due fault against a snapshot of the cluster.
    pub fn choose(&mut self, number: u64, sight: &Sight, now: u64) -> Vec<Order> {
        let Some((place, until)) = self.coming(number) else { return Vec::new() };
        let hosts = self.nodes.iter().chain(&self.clients);
        let held = hosts.filter(|host| self.in_force.iter().any(|one| one.holds_down(host)));
        let down: BTreeSet<Host> = held.cloned().collect();
        let view = sight.view(&self.nodes, &self.clients, down);
        let timed = &self.planned[place].timed;
        let resolve = |fault: &Fault| fault.resolve(&view, self.seed.derive("nemesis"), number);
        let resolved = match resolve(&timed.fault) {
            Err(Unresolvable::NoPrimary) if timed.leeway == Leeway::TimeAndAim && now >= until => {
                resolve(&timed.fault.at_anybody())
            }
            resolved => resolved,
        };
        let waits_for_heal = timed.leeway != Leeway::None && resolved == Err(Unresolvable::NobodyLeft);
        match resolved {
            Ok(resolved) => {
                let lasts = Some(nanos(timed.lasts));
                self.planned[place].fate = Fate::Applied;
                vec![self.apply(number, resolved, lasts)]
            }
            // A primary or a lock holder may appear shortly.
            Err(why) if waits_for_heal || (why.may_pass() && now < until) => {
                self.planned[place].in_vain = Some(why);
                vec![Order::Wait { at: now.saturating_add(nanos(AGAIN)), wake: Wake::Comes { number } }]
            }
            Err(why) => self.give_up(place, &why.to_string(), now),
        }
    }

    fn apply(&mut self, number: u64, resolved: Resolved, lasts: Option<u64>) -> Order {
        self.in_force.push(InForce {
            number,
            resolved: resolved.clone(),
            undone_at: 0,
            step: Step::Applying,
            lasts,
            due: None,
            before: Vec::new(),
            unwanted: false,
            awaiting: Vec::new(),
        });
        Order::Apply { number, resolved }
    }

    /// Abandons a fault that can't be injected, and records it as unverified.
    fn give_up(&mut self, place: usize, why: &str, now: u64) -> Vec<Order> {
        let Planned { timed, fate, .. } = &mut self.planned[place];
        *fate = Fate::GivenUp;
        let (fault, kind) = (timed.number, timed.fault.kind().name());
        let what = format!("{kind}: not injected: {why}");
        let mut orders = Vec::new();
        for (stage, turn) in [(Stage::Start, Turn::Starts), (Stage::End, Turn::Ends)] {
            orders.extend(self.turns(fault, turn, now));
            let (what, hosts, links) = (what.clone(), Vec::new(), Vec::new());
            orders.push(Order::Fault(FaultEvent { fault, stage, kind: kind.into(), what, hosts, links }));
        }
        let measured = Default::default();
        orders.push(Order::Evidence(Evidence { fault, stage: Stage::Start, proven: false, what, measured }));
        orders.push(Order::GaveUp { kind });
        orders
    }

    /// Records a fault whose time the main phase never reached. It gets evidence but no fault events: nothing
    /// happened at any time, and fault events are part of a simulated run's trace hash.
    fn never_due(&mut self, place: usize) -> [Order; 2] {
        let Planned { timed, fate, .. } = &mut self.planned[place];
        *fate = Fate::GivenUp;
        let (fault, kind) = (timed.number, timed.fault.kind().name());
        let what = format!("{kind}: not injected: it was due at {:?}, but the main phase ended earlier", timed.at);
        let evidence = Evidence { fault, stage: Stage::Start, proven: false, what, measured: Default::default() };
        [Order::Evidence(evidence), Order::GaveUp { kind }]
    }

    /// Reports that the driver can't inject a fault and has changed nothing.
    pub fn refused(&mut self, number: u64, why: &str, now: u64) -> Vec<Order> {
        self.in_force.retain(|one| one.number != number || one.step != Step::Applying);
        match self.place(number) {
            Some(place) => self.give_up(place, why, now),
            None => Vec::new(),
        }
    }

    /// Reports an injection. `before` lists the problems that its targets already had.
    pub fn applied(&mut self, number: u64, before: Vec<String>, now: u64) -> Vec<Order> {
        let Some(one) = self.at(number, Step::Applying) else { return Vec::new() };
        one.before = before;
        one.step = Step::Applied;
        one.due = one.lasts.map(|lasts| now.saturating_add(lasts));
        let event = one.event(Stage::Start);
        let mut orders = self.turns(number, Turn::Starts, now);
        orders.extend([event, Order::Measure { number, stage: Stage::Start }]);
        orders
    }

    /// Reports the measurement of a fault.
    pub fn measured(&mut self, number: u64, stage: Stage, found: Found, now: u64) -> Vec<Order> {
        let (step, words) = (if stage == Stage::Start { Step::Applied } else { Step::Measuring }, found.words());
        let Some(one) = self.at(number, step) else { return Vec::new() };
        let (proven, what) = match (stage, &one.before[..]) {
            (Stage::End, _) => (found.holds(), words),
            (Stage::Start, []) => (found.holds(), format!("before: as it should be; {words}")),
            (Stage::Start, before) => (false, format!("before: {}; {words}", before.join(", "))),
        };
        let evidence = Evidence { fault: number, stage, proven, what, measured: found.figures };
        let mut orders = vec![Order::Evidence(evidence)];
        if stage == Stage::Start {
            one.step = Step::Standing;
            let wait = |due: u64| Order::Wait { at: due.max(now), wake: Wake::Ends { number } };
            let (unwanted, wait) = (one.unwanted, one.due.map(wait));
            if unwanted { orders.extend(self.heal(number)) } else { orders.extend(wait) }
        } else {
            self.in_force.retain(|one| one.number != number);
            // Restart the nodes that were fenced or have exited.
            orders.extend(self.operator());
        }
        orders
    }

    /// The due time and number of the next verified fault to heal. A driver with slow probes interrupts them at that
    /// time and calls [`heal`](Self::heal).
    pub fn next_heal(&self) -> Option<(u64, u64)> {
        let verified = self.in_force.iter().filter(|one| one.step == Step::Standing);
        verified.filter_map(|one| Some((one.due?, one.number))).min()
    }

    /// The fault with this number, if it is at this step.
    fn at(&mut self, number: u64, step: Step) -> Option<&mut InForce> {
        self.in_force.iter_mut().find(|one| one.number == number && one.step == step)
    }

    /// The number of the next fault that is [added](Self::add).
    pub fn next_number(&self) -> u64 {
        self.planned.iter().map(|planned| planned.timed.number + 1).max().unwrap_or(1)
    }

    /// Adds a fault that is injected now and healed after `lasts`.
    pub fn add(&mut self, number: u64, fault: Fault, lasts: Duration, now: u64) -> Vec<Order> {
        let timed = Timed::new(number, Duration::ZERO, lasts, fault);
        let fate = Fate::Comes { at: now, until: now.saturating_add(nanos(PATIENCE)) };
        self.planned.push(Planned { timed, fate, in_vain: None });
        vec![Order::Look { number }]
    }

    /// Heals a fault. A fault that is still being injected is measured first, because it could not be verified
    /// otherwise.
    pub fn heal(&mut self, number: u64) -> Vec<Order> {
        let Some(one) = self.in_force.iter_mut().find(|one| one.number == number) else { return Vec::new() };
        match one.step {
            Step::Applying | Step::Applied => one.unwanted = true,
            Step::Standing => {
                one.step = Step::Undoing;
                return vec![Order::Undo { number }];
            }
            Step::Undoing | Step::Undone | Step::Measuring => {}
        }
        Vec::new()
    }

    /// Reports a heal. It is verified once all nodes in `awaiting` have [started](Self::settled).
    pub fn undone(&mut self, number: u64, awaiting: Vec<usize>, now: u64) -> Vec<Order> {
        let Some(one) = self.at(number, Step::Undoing) else { return Vec::new() };
        one.step = Step::Undone;
        one.undone_at = now;
        one.awaiting = awaiting;
        let event = one.event(Stage::End);
        let mut orders = self.turns(number, Turn::Ends, now);
        orders.push(event);
        orders.extend(self.all_back());
        orders
    }

    /// Reports that a node has started or will not start for now, releasing the heals that wait for it.
    pub fn settled(&mut self, node: usize) -> Vec<Order> {
        self.in_force.iter_mut().for_each(|one| one.awaiting.retain(|awaited| *awaited != node));
        self.all_back()
    }

    fn all_back(&mut self) -> Vec<Order> {
        let mut orders = Vec::new();
        for one in &mut self.in_force {
            if one.step == Step::Undone && one.awaiting.is_empty() {
                one.step = Step::Measuring;
                orders.push(Order::Measure { number: one.number, stage: Stage::End });
            }
        }
        orders
    }

    /// The interval of an active recurring fault.
    fn strikes(&self, number: u64) -> Option<Duration> {
        let one = self.in_force.iter().find(|one| one.number == number && one.step < Step::Undoing)?;
        match one.resolved.effect {
            Effect::Hosts(HostHarm::CrashLoop { every }) => Some(every),
            _ => None,
        }
    }

    /// Reports that a recurring fault has acted on a node.
    pub fn struck(&mut self, number: u64, node: usize, now: u64) -> Vec<Order> {
        let wait = |every| Order::Wait { at: now.saturating_add(nanos(every)), wake: Wake::Strikes { number, node } };
        self.strikes(number).map(wait).into_iter().collect()
    }

    /// Ends the main phase. Pending faults are recorded as not injected, except those that a plan could equally have
    /// left out. With `hold`, the nodes outside the quorum are made unavailable before anything is
    /// [healed](Self::heal_all), so that they are never reachable in between.
    pub fn main_over(&mut self, hold: bool, now: u64) -> Vec<Order> {
        if !std::mem::take(&mut self.main) {
            return Vec::new();
        }
        let mut orders = Vec::new();
        for place in 0..self.planned.len() {
            let Planned { timed, fate, in_vain } = &self.planned[place];
            let why = match (fate, &timed.when, in_vain) {
                (Fate::Waits, Some(trigger), _) => format!("it waited in vain for its trigger ({trigger})"),
                (Fate::Comes { .. }, ..) if self.can_spare(&self.planned[place]) => continue,
                (Fate::Comes { .. }, _, Some(why)) => why.to_string(),
                (Fate::Comes { at, .. }, ..) if *at < now => {
                    "the nemesis was busy until the main phase was over".into()
                }
                (Fate::Comes { .. }, Some(_), _) => "the main phase was over before its time came".into(),
                (Fate::Comes { .. }, None, None) => {
                    orders.extend(self.never_due(place));
                    continue;
                }
                _ => continue,
            };
            orders.extend(self.give_up(place, &why, now));
        }
        self.lookout = Lookout::default();
        let first = self.heal_first.filter(|_| hold);
        let held = first.and_then(|first| HeldBack::draw(&self.nodes, &self.clients, first, self.seed.derive("heal")));
        if let Some(held) = held {
            let number = self.unscheduled.next();
            orders.push(self.apply(number, held.fault.clone(), None));
            self.held = Some((number, held));
        }
        orders
    }

    /// Whether the run covers everything requested even without this pending fault.
    fn can_spare(&self, Planned { timed, in_vain, .. }: &Planned) -> bool {
        let is_alike = |other: &Planned| other.fate == Fate::Applied && other.timed.fault.kind() == timed.fault.kind();
        match (timed.leeway, in_vain) {
            (Leeway::None, _) | (Leeway::Time, Some(Unresolvable::NoPrimary | Unresolvable::NoHolder)) => false,
            (Leeway::TimeAndAim, Some(Unresolvable::NoPrimary)) => true,
            _ => self.planned.iter().any(is_alike),
        }
    }

    /// Heals all faults except the one that holds nodes outside the quorum.
    pub fn heal_all(&mut self) -> Vec<Order> {
        let numbers: Vec<u64> = self.planned.iter().map(|planned| planned.timed.number).collect();
        numbers.into_iter().flat_map(|number| self.heal(number)).collect()
    }

    /// Restarts the fenced or exited members of the quorum that must serve alone.
    pub fn quorum(&self) -> Vec<Order> {
        let healed = self.held.iter().flat_map(|(_, held)| &held.healed);
        let nodes = healed.filter_map(|name| self.nodes.iter().position(|node| node == name));
        nodes.filter(|node| self.unscheduled.is_down(*node)).map(|node| Order::Start { node }).collect()
    }

    /// Heals the nodes outside the quorum.
    pub fn end_hold(&mut self) -> Vec<Order> {
        match self.held.take() {
            Some((number, _)) => self.heal(number),
            None => Vec::new(),
        }
    }

    /// The quorum split, from the end of the main phase until [all nodes are healed](Self::end_hold).
    pub fn held(&self) -> Option<&HeldBack> {
        self.held.as_ref().map(|(_, held)| held)
    }

    /// Summarizes the active faults.
    pub fn standing(&self) -> Standing {
        let held = self.held.as_ref().map(|(number, _)| *number);
        match &self.in_force[..] {
            [] => Standing::Nothing,
            [one] if Some(one.number) == held && one.step == Step::Standing => Standing::Rest,
            _ => Standing::Faults,
        }
    }

    /// The faults that are active, or being injected or healed, in order of injection.
    pub fn in_force(&self) -> &[InForce] {
        &self.in_force
    }

    /// The active fault with this number.
    pub fn fault(&self, number: u64) -> Option<&InForce> {
        self.in_force.iter().find(|one| one.number == number)
    }
}

/// Converts to nanoseconds. An overflowing duration becomes one that outlasts any run.
fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX >> 2)
}
