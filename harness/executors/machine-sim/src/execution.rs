//! A run that its caller can watch, give further faults, pause and rewind.
//!
//! A fault that is injected or healed here behaves as if the plan had scheduled it, so a plan with the same faults
//! repeats the history. This needs a [free instant](Controls::free_instant), because simultaneous events happen in the
//! order in which they were scheduled. A planned membership change can still start at another time, because the
//! scheduler queues it only if no faults of the initial schedule overlap.

use std::ops::ControlFlow;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::TimedFault;
use duress_lifecycle::{Lifecycle, ReadBack, Sessions};
use duress_scheduler::FaultTimer;
use duress_workload_api::Generator;

use crate::erased::ErasedNodes;
use crate::event::Event;
use crate::plan::nanos;
use crate::rewindable::RewindableGenerator;
use crate::state::{ActiveRun, State};
use crate::{Latency, NodeStep, SimPlan, SimRun};

/// A run in progress, created by [`Simulator::start`](crate::Simulator::start).
pub struct Execution<'a> {
    state: &'a mut State,
    machines: &'a mut dyn ErasedNodes,
    plan: &'a SimPlan,
    generator: RewindableGenerator<'a>,
    /// `None` until the run has begun.
    phases: Option<Phases<'a>>,
    saved: Option<SavePoint<'a>>,
}

type Phases<'a> = (Lifecycle<'a>, Sessions, ReadBack);

enum SavePoint<'a> {
    Snapshot(Box<(State, Option<Phases<'a>>)>),
    /// The machines cannot be cloned, so the run is repeated for this many events.
    Events(u64),
}

/// The view and the controls of a run after an event. If a node has stepped, its effects usually have yet to happen.
pub struct Controls<'a, 'b>(&'b mut ActiveRun<'a>);

/// A callback after each event. `Break` pauses the run.
pub type EventHook<'h> = &'h mut dyn FnMut(&mut Controls<'_, '_>) -> ControlFlow<()>;

impl<'a> Execution<'a> {
    pub(crate) fn new(
        state: &'a mut State,
        machines: &'a mut dyn ErasedNodes,
        plan: &'a SimPlan,
        generator: &'a (dyn Fn() -> Box<dyn Generator + 'a> + Sync),
    ) -> Execution<'a> {
        Execution { state, machines, plan, generator: RewindableGenerator::new(generator), phases: None, saved: None }
    }

    /// Continues the run, and calls `hook` after each event. Returns the result, or `None` if `hook` paused the run.
    /// After a result, only [`rewind`](Self::rewind) can continue the execution.
    pub fn resume(&mut self, hook: EventHook<'_>) -> Option<SimRun> {
        let is_new = self.phases.is_none();
        self.with_run(|run| {
            let ended = run.catch_panics(|run| {
                if is_new {
                    run.reset();
                    run.s.activity.enabled = true;
                    run.start_run();
                }
                loop {
                    run.perform_deferred();
                    run.s.activity.previous_event = run.s.now;
                    let is_closing = run.s.closing.is_some();
                    if let Some(ended) = run.handle_next_event() {
                        return Some(ended);
                    }
                    let flow = if is_closing { ControlFlow::Continue(()) } else { hook(&mut Controls(run)) };
                    run.s.activity.steps.clear();
                    if flow.is_break() {
                        return None;
                    }
                }
            });
            ended.map(|ended| run.result(ended))
        })
    }

    /// Changes a paused run.
    pub fn control(&mut self, change: &mut dyn FnMut(&mut Controls<'_, '_>)) {
        self.with_run(|run| change(&mut Controls(run)));
    }

    fn with_run<T>(&mut self, work: impl FnOnce(&mut ActiveRun<'_>) -> T) -> T {
        let mut run = ActiveRun::new(self.state, self.machines, self.plan, &mut self.generator, None);
        if let Some(phases) = self.phases.take() {
            (run.lifecycle, run.sessions, run.read_back) = phases;
        }
        let result = work(&mut run);
        let ActiveRun { lifecycle, sessions, read_back, .. } = run;
        self.phases = Some((lifecycle.with_config(&self.plan.config), sessions, read_back));
        result
    }

    /// Saves a paused run, to which no [`Controls`] may have made changes. Cloneable machines are copied.
    pub fn save(&mut self) {
        self.generator.save();
        self.saved = Some(match self.machines.save() {
            true => SavePoint::Snapshot(Box::new((self.state.clone(), self.phases.clone()))),
            false => SavePoint::Events(self.state.stats.events),
        });
    }

    /// Returns to the saved point, or to the start if there is none. `finished` lends its memory to the next run.
    pub fn rewind(&mut self, finished: SimRun) {
        let mut history = finished.events;
        history.clear();
        if let Some(SavePoint::Snapshot(snapshot)) = &mut self.saved {
            let saved_history = std::mem::take(&mut snapshot.0.history);
            history.extend_from_slice(&saved_history);
            *self.state = State { history, ..snapshot.0.clone() };
            snapshot.0.history = saved_history;
            self.phases.clone_from(&snapshot.1);
            self.machines.restore();
            return self.generator.rewind();
        }
        (self.state.history, self.phases) = (history, None);
        self.generator.restart();
        if let Some(SavePoint::Events(events @ 1..)) = self.saved {
            let pause = |events_left| if events_left { ControlFlow::Continue(()) } else { ControlFlow::Break(()) };
            // Only a nondeterministic machine can end the run this early. It then starts over.
            if self.resume(&mut |controls| pause(controls.events() < events)).is_some() {
                self.phases = None;
                self.generator.restart();
            }
        }
    }
}

impl Controls<'_, '_> {
    /// The nanoseconds since the start of the run.
    pub fn now(&self) -> u64 {
        self.0.s.now
    }

    /// The number of events so far.
    pub fn events(&self) -> u64 {
        self.0.s.stats.events
    }

    /// The time since the start of the main phase; `None` outside that phase.
    #[inline]
    pub fn main_time(&self) -> Option<Duration> {
        self.0.in_main().then(|| Duration::from_nanos(self.0.s.now - self.0.s.main_began))
    }

    /// The steps that the last event caused.
    #[inline]
    pub fn steps(&self) -> &[NodeStep] {
        &self.0.s.activity.steps
    }

    /// The time of the previous event in the main phase, if the last step has not sent or written anything yet.
    ///
    /// Faults of links may then be injected or healed at any time between that event and the step. They
    /// do not change the step itself, so they can intercept its effects.
    pub fn interceptable_since(&self) -> Option<Duration> {
        let state = &self.0.s;
        let activity = &self.0.s.activity;
        activity.deferred.and(activity.previous_event.checked_sub(state.main_began)).map(Duration::from_nanos)
    }

    /// The first time of the main phase, from `at` on, for which no event is scheduled yet.
    pub fn free_instant(&self, mut at: Duration) -> Duration {
        while self.0.s.queue.contains(self.0.s.main_began + nanos(at)) {
            at += Duration::from_nanos(1);
        }
        at
    }

    /// The time of the main phase at which an active fault is due to be healed. A fault that had to wait for its target
    /// ends later than its schedule says.
    pub fn due(&self, number: u64) -> Option<Duration> {
        let due = self.0.s.scheduler.fault(number)?.due()?;
        due.checked_sub(self.0.s.main_began).map(Duration::from_nanos)
    }

    /// Raises the plan's minimum time of the main phase.
    pub fn extend_min_time(&mut self, time: Duration) {
        let state = &mut self.0.s;
        state.extended_until = state.extended_until.max(state.main_began + nanos(time));
    }

    /// Adds a fault to the schedule, during the main phase. Its number must be new, and its time in the future or
    /// after [`interceptable_since`](Self::interceptable_since).
    pub fn inject(&mut self, fault: TimedFault) {
        let at = fault.at;
        let number = fault.number;
        self.0.s.scheduler.extend(fault, self.0.s.main_began);
        self.wake_scheduler(at, FaultTimer::Inject { number });
    }

    /// Heals a fault at this time of the main phase, if it is still active then. The time is limited as for `inject`.
    pub fn heal(&mut self, number: u64, at: Duration) {
        self.wake_scheduler(at, FaultTimer::Heal { number });
    }

    fn wake_scheduler(&mut self, at: Duration, timer: FaultTimer) {
        let run = &mut *self.0;
        let event = Event::SchedulerTimer(timer);
        let at = run.s.main_began + nanos(at);
        let now = run.s.now;
        if at >= now {
            return run.at(at, event);
        }
        (run.s.now, run.s.links.now) = (at, at);
        run.handle(event);
        (run.s.now, run.s.links.now) = (now, now);
    }

    /// Draws all further decisions of the network and the disks from another seed, with these latencies.
    pub fn reseed(&mut self, seed: Seed, network: Latency, sync: Latency) {
        let state = &mut self.0.s;
        (state.seed, state.sync) = (seed, sync.compile());
        state.links.randomize_all(network.compile());
    }
}
