//! The state machine of scheduled faults, from trigger to heal.

mod membership;
mod quiet;
mod rounds;
mod triggers;
mod unscheduled;

use std::collections::BTreeSet;
use std::time::Duration;

use duress_core::history::fault_details::FaultDetails;
use duress_core::history::{Evidence, FaultEvent, Stage};
use duress_core::seed::Seed;
use duress_fault::{
    Effect, Fault, FaultTransition, Host, HostFault, Leeway, ResolvedFault, Selector, TimedFault, Trigger,
    TriggerWatcher, Unresolvable,
};
use smol_str::SmolStr;
use tracing::debug;

use crate::{
    ClusterSnapshot, FaultCommand, FaultFindings, FaultTimer, MIN_TARGET_WAIT, QuorumSplit, RETRY_INTERVAL, RunConfig,
};
use membership::Membership;
pub use triggers::{TRIGGERS_FAULT, is_precise};
use unscheduled::Unscheduled;
pub use unscheduled::{FenceDecision, OutageCause};

/// Schedules the faults of one run; see [the crate documentation](crate). An event takes time linear in the number of
/// faults, and negligible time if no trigger is pending.
#[derive(Clone, Debug)]
pub struct FaultScheduler {
    nodes: Vec<Host>,
    clients: Vec<Host>,
    planned: Vec<ScheduledFault>,
    seed: Seed,
    heal_first: Option<usize>,
    triggers: TriggerWatcher,
    active_faults: Vec<ActiveFault>,
    held: Option<(u64, QuorumSplit)>,
    phase: Phase,
    membership: Membership,
    unscheduled: Unscheduled,
    /// The end of the latest quiet period.
    quiet_until: Option<u64>,
    /// The number of rounds that have begun.
    begun_rounds: usize,
}

/// The progress of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The cluster is starting. Only log lines and traps, and the faults that they trigger, start faults.
    Starting,
    Main,
    /// No scheduled fault is injected, unless another round begins.
    Ended,
}

/// A fault of the schedule.
#[derive(Clone, Debug)]
struct ScheduledFault {
    timed: TimedFault,
    state: ScheduleState,
    /// The reason why the last attempt found no target.
    last_error: Option<Unresolvable>,
    /// The node whose event has fired the trigger.
    trigger_node: Option<usize>,
}

impl ScheduledFault {
    fn new(timed: TimedFault, state: ScheduleState) -> ScheduledFault {
        ScheduledFault { timed, state, last_error: None, trigger_node: None }
    }
}

/// The progress of a scheduled fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ScheduleState {
    /// The fault belongs to this later round.
    InRound(usize),
    /// The trigger has not fired, or the main phase has not begun.
    Waiting,
    /// The trigger's window opens at this time.
    Opening(u64),
    /// The trigger's window is open.
    Open,
    /// Due at `at`, and abandoned if there is still no target at `until`.
    Due { at: u64, until: u64 },
    /// The fault was injected.
    Applied,
    /// The fault was abandoned.
    Abandoned,
}

/// A fault that is active, or being injected or healed.
#[derive(Clone, Debug)]
pub struct ActiveFault {
    pub number: u64,
    /// The effect and its targets.
    pub resolved: ResolvedFault,
    /// The time of the heal; 0 until then.
    pub healed_at: u64,
    step: Step,
    /// The duration; `None` if the fault stays until it is explicitly healed.
    duration: Option<u64>,
    /// When it is due to be healed. Set when it is applied, if it has a duration.
    due: Option<u64>,
    /// The problems found before injection.
    before: Vec<String>,
    /// The selected members that the fault leaves out.
    skipped: Vec<Host>,
    /// Whether to heal the fault as soon as it is verified.
    heal_requested: bool,
    /// The nodes that must start before the heal is verified.
    awaiting: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Applying,
    /// Injected and being verified.
    Applied,
    Active,
    Healing,
    /// Healed and waiting for nodes to start.
    Healed,
    /// Healed and being verified.
    Measuring,
}

impl ActiveFault {
    /// When the fault is due to be healed: its duration after it was applied, however long verification takes.
    pub fn due(&self) -> Option<u64> {
        self.due
    }

    /// Whether the fault has been injected and not yet healed.
    pub fn is_active(&self) -> bool {
        (Step::Applied..=Step::Healing).contains(&self.step)
    }

    /// Whether the fault keeps this host killed, paused or in a crash loop.
    fn holds_down(&self, host: &str) -> bool {
        let down = match &self.resolved.effect {
            Effect::Links(_) => false,
            Effect::Hosts(HostFault::Stop | HostFault::Suspend | HostFault::CrashLoop { .. }) => true,
            Effect::Hosts(effect) => effect.takes_down(),
            Effect::Admin(effect) => effect.takes_down(),
        };
        down && self.step < Step::Healed && self.resolved.hosts.iter().any(|hit| hit == host)
    }

    fn event(&self, stage: Stage) -> FaultCommand {
        FaultCommand::Fault(FaultEvent {
            fault: self.number,
            stage,
            kind: SmolStr::new_static(self.resolved.kind),
            what: self.resolved.description.clone(),
            hosts: self.resolved.hosts.clone(),
            links: self.resolved.links.iter().cloned().collect(),
        })
    }

    fn details(&self) -> Option<FaultCommand> {
        let Effect::Hosts(effect) = &self.resolved.effect else { return None };
        let details = FaultDetails::of_power_loss(self.number, effect.disk_model()?.name());
        Some(FaultCommand::Details(details.to_fact(self.resolved.hosts.first()?.clone())))
    }
}

/// The start of a fault that has not begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NextStart {
    /// The time, which may have passed.
    pub at: u64,
    /// Whether the fault only starts to wait for its trigger then.
    pub awaits_event: bool,
}

/// A summary of the active faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultActivity {
    /// Faults are active, or being injected or healed.
    Faults,
    /// Only the fault that holds nodes outside the quorum is active.
    HoldOnly,
    /// No fault is active.
    Idle,
}

impl Default for FaultScheduler {
    /// A scheduler with an empty schedule.
    fn default() -> FaultScheduler {
        FaultScheduler::new(&RunConfig::default())
    }
}

impl FaultScheduler {
    /// Creates a scheduler for one run.
    pub fn new(config: &RunConfig) -> FaultScheduler {
        let RunConfig { nodes, clients, schedule, seed, heal_first, .. } = config;
        FaultScheduler {
            triggers: TriggerWatcher::for_faults(schedule),
            planned: schedule.iter().map(|timed| ScheduledFault::new(timed.clone(), ScheduleState::Waiting)).collect(),
            unscheduled: Unscheduled::new(nodes.len()),
            nodes: nodes.clone(),
            clients: clients.clone(),
            seed: *seed,
            heal_first: *heal_first,
            active_faults: Vec::new(),
            held: None,
            quiet_until: None,
            begun_rounds: 0,
            phase: Phase::Starting,
            membership: Membership::new(config),
        }
    }

    /// The main phase, or its next round, begins: the times of its faults are counted from now.
    pub fn begin(&mut self, now: u64) -> Vec<FaultCommand> {
        assert_ne!(self.phase, Phase::Main, "the main phase begins twice");
        self.phase = Phase::Main;
        self.admit_next_round();
        self.triggers.begin();
        let count = self.planned.len();
        let start = |index: usize| match &self.planned[index].timed.when {
            _ if self.planned[index].state != ScheduleState::Waiting => None,
            None => self.schedule_injection(index, now),
            Some(Trigger::Within(window)) if window.since.is_none() => self.schedule_opening(index, now),
            Some(_) => None,
        };
        (0..count).filter_map(start).collect()
    }

    fn index(&self, number: u64) -> Option<usize> {
        self.planned.iter().position(|planned| planned.timed.number == number)
    }

    /// Schedules a fault for its delay after `since`, or as soon afterwards as it has a target.
    fn schedule_injection(&mut self, index: usize, since: u64) -> Option<FaultCommand> {
        let ScheduledFault { timed, state, .. } = &mut self.planned[index];
        if !matches!(state, ScheduleState::Waiting | ScheduleState::Open) {
            return None;
        }
        let at = since.max(self.quiet_until.unwrap_or_default()).saturating_add(nanos(timed.at));
        debug!(
            number = timed.number,
            at,
            kind = timed.fault.kind().name(),
            has_trigger = timed.when.is_some(),
            "scheduled a fault"
        );
        *state = ScheduleState::Due { at, until: at.saturating_add(nanos(timed.duration.max(MIN_TARGET_WAIT))) };
        // After the main phase, only record that the trigger fired.
        (self.phase != Phase::Ended)
            .then_some(FaultCommand::Wait { at, timer: FaultTimer::Inject { number: timed.number } })
    }

    /// Handles an expired timer.
    pub fn wake(&mut self, wake: FaultTimer) -> Vec<FaultCommand> {
        match wake {
            FaultTimer::Inject { number } if self.pending(number).is_some() => vec![FaultCommand::Observe { number }],
            FaultTimer::Inject { .. } => Vec::new(),
            FaultTimer::Heal { number } => self.heal(number),
            FaultTimer::Repeat { number, node } => match self.repeat_interval(number) {
                Some(_) => vec![FaultCommand::Repeat { number, node }],
                None => Vec::new(),
            },
            FaultTimer::Repair => self.repair(),
            FaultTimer::Open { number, at } => self.open(number, at),
            FaultTimer::Expire { number, at } => self.expire(number, at),
        }
    }

    /// The index of a pending fault and the time at which it is abandoned.
    fn pending(&self, number: u64) -> Option<(usize, u64)> {
        let index = self.index(number)?;
        match self.planned[index].state {
            ScheduleState::Due { until, .. } if self.phase != Phase::Ended => Some((index, until)),
            _ => None,
        }
    }

    /// Resolves a due fault against a snapshot of the cluster.
    pub fn choose(&mut self, number: u64, snapshot: &ClusterSnapshot, now: u64) -> Vec<FaultCommand> {
        let Some((index, until)) = self.pending(number) else { return Vec::new() };
        assert!(self.fault(number).is_none(), "fault {number} is both pending and active");
        if let Some(at) = self.postponed_until(index, now) {
            debug!(number, now, until = at, "postponed a fault");
            return vec![FaultCommand::Wait { at, timer: FaultTimer::Inject { number } }];
        }
        let hosts = self.nodes.iter().chain(&self.clients);
        let held = hosts.filter(|host| self.active_faults.iter().any(|active| active.holds_down(host)));
        let down: BTreeSet<Host> = held.cloned().collect();
        let view = snapshot.view(&self.nodes, &self.membership.absent, &self.clients, down);
        let ScheduledFault { timed, trigger_node, .. } = &self.planned[index];
        // After a timeout, no node has fired the trigger.
        let node = trigger_node.map_or(Selector::One, |node| Selector::Names(vec![self.nodes[node].clone()]));
        let timed = &TimedFault { fault: timed.fault.with_trigger_node(&node), ..timed.clone() };
        let view = self.membership.restrict(view, timed.fault.kind());
        let is_planned = timed.leeway != Leeway::None;
        let is_flexible = is_planned || timed.has_timeout();
        let confined = self.membership.confine_damage(&timed.fault, view.nodes.len()).filter(|_| is_flexible);
        let resolve = |fault: &Fault| fault.resolve(&view, self.seed.derive("nemesis"), number);
        let allowed = if is_flexible { self.check_planned(index, &view) } else { Ok(()) };
        let resolved = match allowed.and_then(|()| resolve(confined.as_ref().unwrap_or(&timed.fault))) {
            Err(Unresolvable::NoPrimary) if timed.leeway == Leeway::TimeAndTarget && now >= until => {
                resolve(&timed.fault.on_any_node())
            }
            resolved => resolved,
        };
        let waits_for_heal = is_flexible
            && resolved.as_ref().is_err_and(|why| match why {
                // A planned removal is temporary.
                Unresolvable::TooFewNodes { .. } => !view.absent.is_empty(),
                other => other.awaits_heal(),
            });
        match resolved {
            Ok(resolved) => {
                let resolved = ResolvedFault { permanent: timed.is_permanent(), ..resolved };
                let duration = Some(nanos(timed.duration));
                // A plan overlaps faults on purpose, and promises no particular hosts.
                let skipped = if is_planned { Vec::new() } else { self.skipped_members(timed, &view, &resolved) };
                debug!(number, now, kind = resolved.kind, hosts = ?resolved.hosts, down = ?view.down, leeway = ?timed.leeway, "chose the targets of a fault");
                self.planned[index].state = ScheduleState::Applied;
                vec![self.apply(number, resolved, duration, skipped)]
            }
            // A primary or a lock holder may appear shortly.
            Err(why) if waits_for_heal || (why.is_transient() && now < until) => {
                debug!(number, now, %why, "a fault has no target yet");
                // Time spent in the queue does not count against the wait for a target.
                if let (Unresolvable::Busy(_), ScheduleState::Due { until, .. }) =
                    (&why, &mut self.planned[index].state)
                {
                    *until = now.saturating_add(nanos(MIN_TARGET_WAIT));
                }
                self.planned[index].last_error = Some(why);
                vec![FaultCommand::Wait {
                    at: now.saturating_add(nanos(RETRY_INTERVAL)),
                    timer: FaultTimer::Inject { number },
                }]
            }
            Err(why) => self.abandon(index, &why.to_string(), now),
        }
    }

    fn apply(
        &mut self,
        number: u64,
        resolved: ResolvedFault,
        duration: Option<u64>,
        skipped: Vec<Host>,
    ) -> FaultCommand {
        let is_instant = duration == Some(0) && resolved.effect.kind().is_admin();
        self.active_faults.push(ActiveFault {
            number,
            resolved: resolved.clone(),
            healed_at: 0,
            step: Step::Applying,
            duration: duration.filter(|_| !is_instant),
            due: None,
            before: Vec::new(),
            skipped,
            heal_requested: is_instant,
            awaiting: Vec::new(),
        });
        FaultCommand::Inject { number, resolved }
    }

    /// Abandons a fault that can't be injected, and records it as unverified.
    fn abandon(&mut self, index: usize, why: &str, now: u64) -> Vec<FaultCommand> {
        let ScheduledFault { timed, state, .. } = &mut self.planned[index];
        assert_ne!(*state, ScheduleState::Abandoned, "fault {} is abandoned twice", timed.number);
        *state = ScheduleState::Abandoned;
        let fault = timed.number;
        let kind = timed.fault.kind().name();
        debug!(number = fault, now, kind, "abandoned a fault");
        let description = format!("{kind}: not injected: {why}");
        let mut commands = Vec::new();
        for (stage, transition) in [(Stage::Start, FaultTransition::Starts), (Stage::End, FaultTransition::Ends)] {
            commands.extend(self.on_transition(fault, transition, now));
            let description = description.clone();
            let hosts = Vec::new();
            let links = Vec::new();
            commands.push(FaultCommand::Fault(FaultEvent {
                fault,
                stage,
                kind: kind.into(),
                what: description,
                hosts,
                links,
            }));
        }
        commands.extend(not_injected(fault, kind, description));
        commands
    }

    /// Records a fault whose time the main phase never reached. It gets evidence but no fault events: nothing
    /// happened at any time, and fault events are part of a simulated run's trace hash.
    fn never_due(&mut self, index: usize) -> [FaultCommand; 2] {
        let ScheduledFault { timed, state, .. } = &mut self.planned[index];
        *state = ScheduleState::Abandoned;
        let fault = timed.number;
        let kind = timed.fault.kind().name();
        let description =
            format!("{kind}: not injected: scheduled for {:?}, but the main phase ended earlier", timed.at);
        not_injected(fault, kind, description)
    }

    /// Reports that the driver can't inject a fault and has changed nothing.
    pub fn refused(&mut self, number: u64, why: &str, now: u64) -> Vec<FaultCommand> {
        self.active_faults.retain(|active| active.number != number || active.step != Step::Applying);
        match self.index(number) {
            Some(index) => self.abandon(index, why, now),
            None => Vec::new(),
        }
    }

    /// Reports an injection. `before` lists the problems that its targets already had.
    pub fn applied(&mut self, number: u64, before: Vec<String>, now: u64) -> Vec<FaultCommand> {
        let Some(active) = self.at(number, Step::Applying) else { return Vec::new() };
        active.before = before;
        active.step = Step::Applied;
        active.due = active.duration.map(|duration| now.saturating_add(duration));
        let event = active.event(Stage::Start);
        let details = active.details();
        self.update_membership(number, Stage::Start);
        let mut commands = self.on_transition(number, FaultTransition::Starts, now);
        commands
            .extend([event].into_iter().chain(details).chain([FaultCommand::Measure { number, stage: Stage::Start }]));
        commands
    }

    /// Reports the measurement of a fault.
    pub fn measured(&mut self, number: u64, stage: Stage, findings: FaultFindings, now: u64) -> Vec<FaultCommand> {
        let step = if stage == Stage::Start { Step::Applied } else { Step::Measuring };
        let summary = findings.description();
        let Some(active) = self.at(number, step) else { return Vec::new() };
        let (verified, description) = match (stage, &active.before[..]) {
            (Stage::End, _) if active.resolved.permanent && findings == FaultFindings::default() => {
                (true, "nothing to undo".into())
            }
            (Stage::End, _) | (Stage::Start, []) => (findings.is_verified(), summary),
            (Stage::Start, before) => (false, format!("before injection: {}; {summary}", before.join(", "))),
        };
        debug!(number, now, ?stage, verified, "measured a fault");
        let mut evidence =
            Evidence { fault: number, stage, proven: verified, what: description, measured: findings.metrics };
        if stage == Stage::Start && !active.skipped.is_empty() {
            evidence.what = format!("skipped because down: {}; {}", active.skipped.join(" "), evidence.what);
            evidence.measured.insert(Evidence::MEMBERS_SKIPPED.into(), active.skipped.len() as f64);
        }
        let mut commands = vec![FaultCommand::Evidence(evidence)];
        if stage == Stage::Start {
            active.step = Step::Active;
            let wait = |due: u64| FaultCommand::Wait { at: due.max(now), timer: FaultTimer::Heal { number } };
            let heal_requested = active.heal_requested;
            let wait = active.due.map(wait);
            commands.extend(self.end_absent_outages());
            if heal_requested { commands.extend(self.heal(number)) } else { commands.extend(wait) }
        } else {
            self.active_faults.retain(|active| active.number != number);
            // Restart the nodes that were fenced or have exited.
            commands.extend(self.repair());
        }
        commands
    }

    /// The due time and number of the next verified fault to heal. A driver with slow probes interrupts them at that
    /// time and calls [`heal`](Self::heal).
    pub fn next_heal(&self) -> Option<(u64, u64)> {
        let verified = self.active_faults.iter().filter(|active| active.step == Step::Active);
        verified.filter_map(|active| Some((active.due?, active.number))).min()
    }

    /// The first fault that is due after the time `after`, with its due time.
    pub fn next_injection(&self, after: u64) -> Option<(u64, &TimedFault)> {
        let due = self.planned.iter().filter_map(|planned| match planned.state {
            ScheduleState::Due { at, .. } if at > after => Some((at, &planned.timed)),
            _ => None,
        });
        due.min_by_key(|(at, _)| *at)
    }

    /// The first fault of the schedule that is still to come, in this round or a later one.
    pub fn next_planned(&self) -> Option<&TimedFault> {
        let is_over =
            |planned: &ScheduledFault| matches!(planned.state, ScheduleState::Applied | ScheduleState::Abandoned);
        self.planned.iter().find(|planned| !is_over(planned)).map(|planned| &planned.timed)
    }

    /// The earliest moment at which a fault of this round can start, unless none is left.
    pub fn next_start(&self) -> Option<NextStart> {
        let start = |planned: &ScheduledFault| match planned.state {
            ScheduleState::Due { at, .. } => Some(NextStart { at, awaits_event: false }),
            ScheduleState::Opening(at) => Some(NextStart { at, awaits_event: true }),
            ScheduleState::Waiting if planned.timed.when.as_ref()?.awaited().is_some() => None,
            ScheduleState::Waiting | ScheduleState::Open => Some(NextStart { at: 0, awaits_event: true }),
            ScheduleState::InRound(_) | ScheduleState::Applied | ScheduleState::Abandoned => None,
        };
        self.planned.iter().filter_map(start).min_by_key(|start| start.at)
    }

    /// The fault with this number, if it is at this step.
    fn at(&mut self, number: u64, step: Step) -> Option<&mut ActiveFault> {
        self.active_faults.iter_mut().find(|active| active.number == number && active.step == step)
    }

    /// The number of the next fault that is [added](Self::add).
    pub fn next_number(&self) -> u64 {
        self.planned.iter().map(|planned| planned.timed.number + 1).max().unwrap_or(1)
    }

    /// Adds a fault without a trigger to the schedule of a main phase that began at `began`. The caller
    /// passes its [`FaultTimer::Inject`] to [`wake`](Self::wake) when it is due.
    pub fn extend(&mut self, timed: TimedFault, began: u64) {
        // The end of the main phase heals the faults in this order.
        let index = self.planned.partition_point(|planned| planned.timed.at <= timed.at);
        self.planned.insert(index, ScheduledFault::new(timed, ScheduleState::Waiting));
        self.schedule_injection(index, began);
    }

    /// Adds a fault that is injected now and healed after `duration`.
    pub fn add(&mut self, number: u64, fault: Fault, duration: Duration, now: u64) -> Vec<FaultCommand> {
        assert!(self.index(number).is_none(), "fault {number} is already scheduled");
        let timed = TimedFault::new(number, Duration::ZERO, duration, fault);
        let state = ScheduleState::Due { at: now, until: now.saturating_add(nanos(MIN_TARGET_WAIT)) };
        self.planned.push(ScheduledFault::new(timed, state));
        vec![FaultCommand::Observe { number }]
    }

    /// Heals a fault. A fault that is still being injected is measured first, because it could not be verified
    /// otherwise.
    pub fn heal(&mut self, number: u64) -> Vec<FaultCommand> {
        let Some(active) = self.active_faults.iter_mut().find(|active| active.number == number) else {
            return Vec::new();
        };
        match active.step {
            Step::Applying | Step::Applied => active.heal_requested = true,
            Step::Active => {
                active.step = Step::Healing;
                return vec![FaultCommand::Heal { number }];
            }
            Step::Healing | Step::Healed | Step::Measuring => {}
        }
        Vec::new()
    }

    /// Reports a heal. It is verified once all nodes in `awaiting` have [started](Self::settled).
    pub fn healed(&mut self, number: u64, awaiting: Vec<usize>, now: u64) -> Vec<FaultCommand> {
        let Some(active) = self.at(number, Step::Healing) else { return Vec::new() };
        active.step = Step::Healed;
        active.healed_at = now;
        active.awaiting = awaiting;
        let event = active.event(Stage::End);
        self.update_membership(number, Stage::End);
        let mut commands = self.on_transition(number, FaultTransition::Ends, now);
        commands.push(event);
        commands.extend(self.verify_ready_heals());
        commands
    }

    /// Reports that a node has started or will not start for now, releasing the heals that wait for it.
    pub fn settled(&mut self, node: usize) -> Vec<FaultCommand> {
        self.active_faults.iter_mut().for_each(|active| active.awaiting.retain(|awaited| *awaited != node));
        self.verify_ready_heals()
    }

    fn verify_ready_heals(&mut self) -> Vec<FaultCommand> {
        let mut commands = Vec::new();
        for active in &mut self.active_faults {
            if active.step == Step::Healed && active.awaiting.is_empty() {
                active.step = Step::Measuring;
                commands.push(FaultCommand::Measure { number: active.number, stage: Stage::End });
            }
        }
        commands
    }

    /// The interval of an active recurring fault.
    fn repeat_interval(&self, number: u64) -> Option<Duration> {
        let active = self.active_faults.iter().find(|active| active.number == number && active.step < Step::Healing)?;
        match active.resolved.effect {
            Effect::Hosts(HostFault::CrashLoop { every }) => Some(every),
            _ => None,
        }
    }

    /// Reports that a recurring fault has acted on a node.
    pub fn repeated(&mut self, number: u64, node: usize, now: u64) -> Vec<FaultCommand> {
        let wait = |every| FaultCommand::Wait {
            at: now.saturating_add(nanos(every)),
            timer: FaultTimer::Repeat { number, node },
        };
        self.repeat_interval(number).map(wait).into_iter().collect()
    }

    /// Ends the main phase or a round. Pending faults are recorded as not injected, except those that a plan could equally have
    /// left out. With `hold`, the nodes outside the quorum are made unavailable before anything is
    /// [healed](Self::heal_all), so that they are never reachable in between.
    pub fn end_main_phase(&mut self, hold: bool, now: u64) -> Vec<FaultCommand> {
        if std::mem::replace(&mut self.phase, Phase::Ended) != Phase::Main {
            return Vec::new();
        }
        let mut commands = Vec::new();
        for index in 0..self.planned.len() {
            let ScheduledFault { timed, state, last_error, .. } = &self.planned[index];
            let why = match (state, &timed.when, last_error) {
                (ScheduleState::Waiting | ScheduleState::Opening(_) | ScheduleState::Open, Some(trigger), _) => {
                    commands.extend(self.clear_trap(index));
                    format!("the trigger never fired ({trigger})")
                }
                (ScheduleState::Due { .. }, ..) if self.is_optional(&self.planned[index]) => continue,
                (ScheduleState::Due { .. }, _, Some(why)) => why.to_string(),
                (ScheduleState::Due { at, .. }, ..) if *at < now => {
                    "the nemesis was busy until the main phase ended".into()
                }
                (ScheduleState::Due { .. }, ..) if self.quiet_until.is_some() => {
                    "quiet periods postponed it beyond the main phase; raise `duration`".into()
                }
                (ScheduleState::Due { .. }, Some(_), _) => "the main phase ended before the fault was due".into(),
                (ScheduleState::Due { .. }, None, None) => {
                    commands.extend(self.never_due(index));
                    continue;
                }
                (ScheduleState::Waiting | ScheduleState::Opening(_) | ScheduleState::Open, None, _) => {
                    unreachable!("the main phase schedules all untriggered faults")
                }
                (ScheduleState::InRound(_) | ScheduleState::Applied | ScheduleState::Abandoned, ..) => continue,
            };
            commands.extend(self.abandon(index, &why, now));
        }
        if self.has_later_faults() {
            self.triggers.clear();
        } else {
            self.triggers = TriggerWatcher::default();
        }
        // A membership change or an upgrade in progress could never finish with nodes held back.
        let hold = hold && self.exclusive_fault().is_none() && self.quiet_until.is_none_or(|end| end <= now);
        let members = self.members();
        let first = self.heal_first.filter(|_| hold).map(|first| self.membership.quorum(first, members.len()));
        let held = first.and_then(|first| QuorumSplit::draw(&members, &self.clients, first, self.quorum_seed()));
        if let Some(held) = held {
            let number = self.unscheduled.next();
            commands.push(self.apply(number, held.fault.clone(), None, Vec::new()));
            self.held = Some((number, held));
        }
        commands
    }

    /// Whether the run covers everything requested even without this pending fault.
    fn is_optional(&self, ScheduledFault { timed, last_error, .. }: &ScheduledFault) -> bool {
        let is_alike = |other: &ScheduledFault| {
            other.state == ScheduleState::Applied && other.timed.fault.kind() == timed.fault.kind()
        };
        match (timed.leeway, last_error) {
            (Leeway::None, _) | (Leeway::Time, Some(Unresolvable::NoPrimary | Unresolvable::NoHolder)) => false,
            (Leeway::TimeAndTarget, Some(Unresolvable::NoPrimary)) => true,
            _ => self.planned.iter().any(is_alike),
        }
    }

    /// Heals all faults except the one that holds nodes outside the quorum.
    pub fn heal_all(&mut self) -> Vec<FaultCommand> {
        let numbers: Vec<u64> = self.planned.iter().map(|planned| planned.timed.number).collect();
        numbers.into_iter().flat_map(|number| self.heal(number)).collect()
    }

    /// Restarts the fenced or exited members of the quorum that must serve alone.
    pub fn repair_quorum(&self) -> Vec<FaultCommand> {
        let healed = self.held.iter().flat_map(|(_, held)| &held.healed);
        let nodes = healed.filter_map(|name| self.nodes.iter().position(|node| node == name));
        nodes.filter(|node| self.unscheduled.is_down(*node)).map(|node| FaultCommand::Start { node }).collect()
    }

    /// Heals the nodes outside the quorum.
    pub fn end_hold(&mut self) -> Vec<FaultCommand> {
        match self.held.take() {
            Some((number, _)) => self.heal(number),
            None => Vec::new(),
        }
    }

    /// The quorum split, from the end of the main phase until [all nodes are healed](Self::end_hold).
    pub fn held(&self) -> Option<&QuorumSplit> {
        self.held.as_ref().map(|(_, held)| held)
    }

    /// Summarizes the active faults.
    pub fn activity(&self) -> FaultActivity {
        let held = self.held.as_ref().map(|(number, _)| *number);
        match &self.active_faults[..] {
            [] => FaultActivity::Idle,
            [active] if Some(active.number) == held && active.step == Step::Active => FaultActivity::HoldOnly,
            _ => FaultActivity::Faults,
        }
    }

    /// The faults that are active, or being injected or healed, in order of injection.
    pub fn active_faults(&self) -> &[ActiveFault] {
        &self.active_faults
    }

    /// The active fault with this number.
    pub fn fault(&self, number: u64) -> Option<&ActiveFault> {
        self.active_faults.iter().find(|active| active.number == number)
    }
}

/// The commands that record an abandoned fault.
fn not_injected(fault: u64, kind: &'static str, what: String) -> [FaultCommand; 2] {
    let measured = [(Evidence::NOT_INJECTED.into(), 1.0)].into();
    let evidence = Evidence { fault, stage: Stage::Start, proven: false, what, measured };
    [FaultCommand::Evidence(evidence), FaultCommand::Abandoned { kind }]
}

/// Converts to nanoseconds. An overflowing duration becomes one that outlasts any run.
fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX >> 2)
}
