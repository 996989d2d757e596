//! The simulator's event loop and dispatch.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use duress_core::history::EventKind;
use duress_lifecycle::{Lifecycle, Milestone, Profile, ReadBack, Sessions, header};
use duress_scheduler::Departure;
use duress_workload_api::Generator;

use crate::clock::EPOCH;
use crate::erased::Fleet;
use crate::event::Event;
use crate::observer::Watch;
use crate::state::{Running, State};
use crate::{Ended, Numbering, Numbers, SimPlan, SimRun};

/// The maximum number of simulated nodes.
const MOST_NODES: usize = 1024;

/// Executes simulated runs one after another, reusing its allocations.
#[derive(Debug, Default)]
pub struct World {
    state: State,
}

impl World {
    /// Creates a simulator, which can run any target.
    pub fn new() -> World {
        World::default()
    }

    /// Simulates one run. `generator` provides the operations of the main phase and the final reads.
    ///
    /// # Panics
    /// If the plan has no nodes or client hosts, or more than [`SimPlan`] allows. A panic in a machine is caught and
    /// ends the run.
    pub fn run(&mut self, fleet: &mut dyn Fleet, plan: &SimPlan, generator: &mut dyn Generator) -> SimRun {
        self.carry_out(fleet, plan, generator, None)
    }

    /// Like [`run`](Self::run), and reports every event to `watch`.
    ///
    /// # Panics
    /// Like [`run`](Self::run).
    pub fn run_watched(
        &mut self,
        fleet: &mut dyn Fleet,
        plan: &SimPlan,
        generator: &mut dyn Generator,
        watch: &mut dyn Watch,
    ) -> SimRun {
        self.carry_out(fleet, plan, generator, Some(watch))
    }

    /// Reuses a finished run's history buffer for later runs.
    pub fn recycle(&mut self, run: SimRun) {
        if run.events.capacity() > self.state.history.capacity() {
            self.state.history = run.events;
            self.state.history.clear();
        }
    }

    fn carry_out(
        &mut self,
        fleet: &mut dyn Fleet,
        plan: &SimPlan,
        generator: &mut dyn Generator,
        watch: Option<&mut dyn Watch>,
    ) -> SimRun {
        assert!((1..=MOST_NODES).contains(&plan.course.nodes.len()), "a simulated cluster has 1 to {MOST_NODES} nodes");
        assert!(
            (1..=plan.course.nodes.len()).contains(&plan.course.asked),
            "at least one node, and at most all, must serve clients"
        );
        assert!((1..=256).contains(&plan.course.clients.len()), "a simulated cluster has 1 to 256 client hosts");
        assert!(plan.course.concurrency <= 4096, "at most 4096 simulated processes work at a time");
        self.state.reset(plan);
        fleet.reset(plan.course.nodes.len());
        // Shorten the trait object's lifetime to match the other borrows.
        let watch = watch.map(|watch| watch as &mut dyn Watch);
        let mut running = Running {
            s: &mut self.state,
            fleet,
            plan,
            generator,
            lifecycle: Lifecycle::new(&plan.course, Profile::SIMULATED),
            sessions: Sessions::new(&plan.course),
            read_back: ReadBack::default(),
            watch,
        };
        // A machine that panics is a finding, not the end of a hunt. The state that it leaves
        // behind is reset before it is used again.
        let ended = catch_unwind(AssertUnwindSafe(|| running.run())).unwrap_or_else(|panic| {
            let said = panic.downcast_ref::<String>().map(String::as_str);
            let said = said.or_else(|| panic.downcast_ref::<&'static str>().copied());
            running.panicked(said.unwrap_or("no message"))
        });
        let state = &mut self.state;
        state.stats.simulated = Duration::from_nanos(state.now);
        let numbers = match plan.numbering {
            Numbering::Told | Numbering::Kept(_) => {
                let hosts: Vec<_> = plan.course.nodes.iter().chain(&plan.course.clients).collect();
                state.links.numbers.tell(|host| hosts[host].clone(), hosts.len())
            }
            Numbering::Counted => Numbers::default(),
        };
        SimRun {
            numbers,
            events: std::mem::take(&mut state.history),
            trace_hash: state.digest.value(),
            ended,
            stats: state.stats,
            coverage: std::mem::take(&mut state.coverage),
        }
    }
}

impl Running<'_> {
    fn run(&mut self) -> Ended {
        self.record(EventKind::Header(header(&self.plan.course, EPOCH * 1000)));
        self.boot();
        loop {
            if let Some(ended) = self.s.ended.take() {
                return ended;
            }
            let Some((at, event)) = self.s.calendar.pop() else { return Ended::OutOfEvents };
            if self.s.stats.events >= self.plan.max_events {
                return Ended::OutOfEvents;
            }
            self.s.stats.events += 1;
            self.s.now = at;
            self.s.links.now = at;
            self.handle(event);
        }
    }

    /// Ends the run after a panic. A machine's panic is recorded as an unexpected exit of its node.
    fn panicked(&mut self, said: &str) -> Ended {
        let node = self.s.stepping.take();
        if let Some(node) = node {
            let what = format!("{} panicked: {said}", self.plan.course.nodes[usize::from(node)]);
            let orders = self.s.conductor.left(node.into(), Departure::Exit(what), self.s.now);
            self.follow(orders);
        }
        Ended::Panicked {
            node: node.map(|node| self.plan.course.nodes[usize::from(node)].clone()),
            said: said.to_owned(),
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Node { node, input } => self.node_arrives(node, input),
            Event::Wake { node, life } => self.node_wakes(node, life),
            Event::Client { seat, attempt, input } => self.client_arrives(seat, attempt, input),
            Event::Resend { to, seat, attempt, life, tries, request } => {
                self.send_request_again(to, seat, attempt, life, tries, request);
            }
            Event::ResendAnswer { from, seat, attempt, tries, response } => {
                self.send_answer(from, seat, attempt, tries, response);
            }
            Event::Slot { seat } => self.ask_slot(seat),
            Event::Patience { seat, operation } => self.patience_over(seat, operation),
            Event::Probe { seat } => self.probe(seat),
            Event::Link { link, epoch } => self.look_at_connection(link as usize, epoch),
            Event::Conduct(wake) => {
                let orders = self.s.conductor.wake(wake);
                self.follow(orders);
            }
            Event::Again { fault, host } => self.strikes_again(fault, host),
            Event::Started { node, start } => self.started(node, start),
            Event::Fence { asker, life, victim } => self.fence(asker, life, victim),
            Event::MainOver => self.advance(Milestone::MainOver),
            Event::Deadline { stage } => self.timed_out(stage),
            Event::Converge => self.check_converged(),
        }
    }
}
