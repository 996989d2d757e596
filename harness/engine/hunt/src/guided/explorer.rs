//! An adaptive nemesis, which injects faults in reaction to the nodes' steps.
//!
//! Faults at random times rarely hit the millisecond between a write and its sync, or the first messages of a new
//! leader. The explorer waits for such events instead, as CoFI does (Chen et al., ASE 2020). It writes each decision
//! down as an ordinary timed fault, so the resulting schedule repeats the run without the explorer.

use std::ops::Range;
use std::time::Duration;

use duress_fault::{Kind, TimedFault};
use duress_machine_sim::{Cause, Controls, NodeStep};

use super::cluster::{Changes, Cluster};
use super::faults::{Aim, Drawn, FaultSource};
use super::style::{Move, Occasion, Style};
use crate::Case;
use crate::recipe::random::Random;

/// The number of the explorer's first fault, above those of plans and additional faults.
pub(super) const FIRST_NUMBER: u64 = 10_000;
/// The faults that intercept a step's messages start within this time before it.
pub(super) const INTERCEPT_WINDOW: Duration = Duration::from_nanos(64);
/// The maximum length of a schedule.
const MAX_FAULTS: usize = 60;
/// The shortest fault.
const MIN_DURATION: Duration = Duration::from_millis(1);

/// The explorer's response to a step.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reaction {
    /// A few random moves.
    Moves,
    /// A partition around a new leader.
    Depose,
    /// A restart of a node that has stopped.
    Revive,
}

/// The nemesis of one run.
pub(super) struct Explorer<'a> {
    source: &'a FaultSource<'a>,
    style: Style,
    random: Random,
    /// All faults of the run so far.
    pub(super) schedule: Vec<TimedFault>,
    /// The next frequent occasion, and the time from which it counts.
    awaited: (Duration, Occasion),
    /// The time of the last action. Every action has its own nanosecond, which fixes their order in a replay.
    last_action: Duration,
    /// The unused times just before the current step.
    before_step: Range<Duration>,
    /// No fault starts after this time, so that the last ones can show their effect.
    end: Duration,
    /// See [`Case::awaits_faults`].
    awaits_faults: bool,
}

impl<'a> Explorer<'a> {
    /// Continues the schedule of `case` with faults that start within `span`.
    pub(super) fn new(
        source: &'a FaultSource<'a>,
        case: &Case,
        span: Range<Duration>,
        mut random: Random,
    ) -> Explorer<'a> {
        let (style, now) = (Style::draw(&source.repertoire.kinds, source.timeout, &mut random), span.start);
        let (awaited, before_step) = ((now, Occasion::AnyStep), now..now);
        let (schedule, awaits_faults, end) = (case.schedule.clone(), case.awaits_faults(), span.end);
        let mut explorer =
            Explorer { source, style, random, schedule, awaited, last_action: now, before_step, end, awaits_faults };
        explorer.wait(now);
        explorer
    }

    /// Lets most runs begin with a move at the leader.
    pub(super) fn open_at_leader(&mut self) {
        self.style.opening = self.style.choose_opening(&mut self.random);
    }

    fn wait(&mut self, now: Duration) {
        let pause = self.style.pause.mul_f64(2.0 * self.random.next().unit());
        self.awaited = (now + pause, self.random.pick(&Occasion::FREQUENT));
    }

    /// Decides how to react to a step of the main phase.
    #[inline]
    pub(super) fn consider(&mut self, step: &NodeStep, changes: Changes, now: Duration) -> Option<Reaction> {
        if self.style.deposes && changes.elected {
            return Some(Reaction::Depose);
        }
        if self.style.revives && step.cause == Cause::Exit && self.schedule.iter().all(|timed| timed.at != now) {
            return Some(Reaction::Revive);
        }
        let (from, awaited) = self.awaited;
        let is_due = now >= from && (awaited.occurs(step, changes) || now >= from + self.source.timeout);
        let moves = self.style.budget > 0 && (is_due || self.style.is_provoked(step, changes, &mut self.random));
        moves.then_some(Reaction::Moves)
    }

    /// Injects or heals faults around the node that has just stepped.
    pub(super) fn react(
        &mut self,
        reaction: Reaction,
        controls: &mut Controls<'_, '_>,
        step: &NodeStep,
        cluster: &Cluster,
    ) {
        let Some(now) = controls.main_time().filter(|now| *now < self.end) else { return };
        let earliest = now.saturating_sub(INTERCEPT_WINDOW);
        let intercepts =
            controls.interceptable_since().is_some_and(|since| since < earliest) && self.random.chance(0.75);
        self.before_step = if intercepts { earliest..now } else { now..now };
        self.last_action = self.last_action.max(now);
        self.wait(now);
        let peer = if let Cause::Message { from, .. } = step.cause { Some(from) } else { None };
        let aim = Aim { cluster, focus: step.node, peer };
        let at_leader = Aim { focus: cluster.leader().unwrap_or(step.node), ..aim };
        if std::mem::take(&mut self.style.drifts) {
            self.inject_kind(controls, Kind::ClockRate, at_leader, Duration::ZERO);
        }
        if let Some(opening) = self.style.opening.take() {
            self.make(opening, controls, at_leader);
            // A stranded leader needs some time without further faults.
            if opening == Move::Strand {
                return self.wait(now + self.source.timeout * 2);
            }
        }
        match reaction {
            Reaction::Depose => self.make(Move::Regroup, controls, aim),
            Reaction::Revive => {
                let restart = self.source.restart(step.node, &mut self.random);
                self.inject(controls, restart);
            }
            Reaction::Moves => {
                self.style.budget = self.style.budget.saturating_sub(1);
                for _ in 0..self.random.pick(&[1, 1, 2, 2, 3]) {
                    let any = self.random.below(self.source.nodes.len());
                    let focus = self.random.pick(&[Some(step.node), Some(step.node), peer, cluster.leader(), None]);
                    let choice = self.style.choose_move(&mut self.random);
                    self.make(choice, controls, Aim { focus: focus.unwrap_or(any), ..aim });
                }
            }
        }
    }

    fn make(&mut self, choice: Move, controls: &mut Controls<'_, '_>, aim: Aim<'_>) {
        match choice {
            Move::Inject(kind) => {
                // Sometimes the fault follows the first reactions to the step.
                let lag = self.random.scaled(self.source.timeout, 0.003, 0.3);
                let lag = if self.random.chance(0.15) { lag } else { Duration::ZERO };
                self.inject_kind(controls, kind, aim, lag);
            }
            Move::Heal => {
                let share = self.random.pick(&[0.5, 1.0]);
                self.heal(controls, |kind| kind != Kind::ClockRate, share);
            }
            Move::Regroup => {
                self.heal(controls, |kind| kind == Kind::Partition, 1.0);
                for drawn in self.source.regroup(aim, &mut self.random) {
                    self.inject(controls, drawn);
                }
            }
            Move::Strand => {
                for drawn in self.source.strand(aim.cluster.leader().unwrap_or(aim.focus), &mut self.random) {
                    self.inject(controls, drawn);
                }
            }
        }
    }

    /// The time for injecting or healing a fault: before the current step if possible, and otherwise right after it.
    fn next_instant(&mut self, controls: &Controls<'_, '_>, kind: Kind) -> Duration {
        if matches!(kind, Kind::Partition | Kind::Delay) && !self.before_step.is_empty() {
            let at = self.before_step.start;
            self.before_step.start += Duration::from_nanos(1);
            return at;
        }
        self.last_action = controls.free_instant(self.last_action + Duration::from_nanos(1));
        self.last_action
    }

    fn inject_kind(&mut self, controls: &mut Controls<'_, '_>, kind: Kind, aim: Aim<'_>, lag: Duration) {
        for drawn in self.source.draw(kind, aim, &mut self.random) {
            self.inject(controls, Drawn { lag: lag + drawn.lag, ..drawn });
        }
    }

    fn inject(&mut self, controls: &mut Controls<'_, '_>, Drawn { fault, lag, lasts }: Drawn) {
        let kind = fault.kind();
        let at = controls.free_instant(self.next_instant(controls, kind) + lag);
        // The default plan pauses only a minority, and two clock faults could exceed the permitted drift.
        let overlaps = |timed: &TimedFault| timed.fault.kind() == kind && timed.end() >= at;
        let is_excessive = matches!(kind, Kind::Pause | Kind::ClockRate) && self.schedule.iter().any(overlaps);
        if self.schedule.len() < MAX_FAULTS && at < self.end && !is_excessive {
            let last = self.schedule.iter().map(|timed| timed.number + 1).max().unwrap_or_default();
            let timed = TimedFault::new(last.max(FIRST_NUMBER), at, lasts.max(MIN_DURATION), fault);
            self.schedule.push(timed.clone());
            controls.inject(timed);
            if self.awaits_faults {
                controls.extend_min_time(at);
            }
        }
    }

    /// Heals a share of the explorer's active faults whose kind is selected.
    fn heal(&mut self, controls: &mut Controls<'_, '_>, select: impl Fn(Kind) -> bool, share: f64) {
        for index in 0..self.schedule.len() {
            let (timed, now) = (&self.schedule[index], self.last_action);
            // A shorter duration would heal a fault that began late at another time, or let it be abandoned.
            let is_punctual = controls.due(timed.number) == Some(timed.end());
            let is_active = is_punctual && timed.at + 2 * MIN_DURATION < now && now + MIN_DURATION < timed.end();
            if timed.number >= FIRST_NUMBER && is_active && select(timed.fault.kind()) && self.random.chance(share) {
                let at = self.next_instant(controls, timed.fault.kind());
                let timed = &mut self.schedule[index];
                timed.lasts = at - timed.at;
                controls.heal(timed.number, at);
            }
        }
    }
}
