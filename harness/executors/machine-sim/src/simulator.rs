//! The simulator's event loop and dispatch.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use duress_core::history::{self, EventKind};
use duress_lifecycle::{Lifecycle, Milestone, Profile, ReadBack, Sessions, TestedWorkload, TrackerFactory, header};
use duress_workload_api::Generator;

use crate::clock::EPOCH;
use crate::erased::ErasedNodes;
use crate::event::Event;
use crate::observer::SimObserver;
use crate::state::{ActiveRun, State};
use crate::{Execution, Numbering, Numbers, SimOutcome, SimPlan, SimRun};

/// The maximum number of simulated nodes.
const MAX_NODES: usize = 1024;

/// The number of events that a streamed run collects before it passes them on.
const BATCH: usize = 256;

type HistorySink<'a> = &'a mut dyn FnMut(&[history::Event]);

/// Executes simulated runs one after another, reusing its allocations.
#[derive(Debug, Default)]
pub struct Simulator {
    state: State,
}

impl Simulator {
    /// Creates a simulator, which can run any target.
    pub fn new() -> Simulator {
        Simulator::default()
    }

    /// Makes later runs repeat the final reads that this tracker finds stale.
    #[doc(hidden)]
    pub fn track_writes(&mut self, tracker: Option<TrackerFactory>) {
        self.state.write_tracker = tracker;
    }

    /// Makes later runs end with the self-test of these workloads.
    #[doc(hidden)]
    pub fn test_workloads(&mut self, workloads: Vec<TestedWorkload>) {
        self.state.tested = workloads.into();
    }

    /// Simulates one run. `generator` provides the operations of the main phase and the final reads.
    ///
    /// # Panics
    /// If the plan has no nodes or client hosts, or more than [`SimPlan`] allows. A panic in a machine is caught and
    /// ends the run.
    pub fn run(&mut self, machines: &mut dyn ErasedNodes, plan: &SimPlan, generator: &mut dyn Generator) -> SimRun {
        self.simulate(machines, plan, generator, None, None)
    }

    /// Like [`run`](Self::run), and reports every event to `watch`.
    ///
    /// # Panics
    /// Like [`run`](Self::run).
    pub fn run_watched(
        &mut self,
        machines: &mut dyn ErasedNodes,
        plan: &SimPlan,
        generator: &mut dyn Generator,
        watch: &mut dyn SimObserver,
    ) -> SimRun {
        self.simulate(machines, plan, generator, Some(watch), None)
    }

    /// Like [`run`](Self::run), but passes the history to `sink` in batches, and returns none.
    #[doc(hidden)]
    pub fn run_streamed(
        &mut self,
        machines: &mut dyn ErasedNodes,
        plan: &SimPlan,
        generator: &mut dyn Generator,
        sink: HistorySink<'_>,
    ) -> SimRun {
        let mut run = self.simulate(machines, plan, generator, None, Some(sink));
        sink(&std::mem::take(&mut run.events));
        run
    }

    /// Prepares a run that the caller steers. `generator` creates equal generators, one for each rewind.
    pub fn start<'a>(
        &'a mut self,
        machines: &'a mut dyn ErasedNodes,
        plan: &'a SimPlan,
        generator: &'a (dyn Fn() -> Box<dyn Generator + 'a> + Sync),
    ) -> Execution<'a> {
        Execution::new(&mut self.state, machines, plan, generator)
    }

    /// Reuses a finished run's history buffer for later runs.
    pub fn recycle(&mut self, run: SimRun) {
        if run.events.capacity() > self.state.history.capacity() {
            self.state.history = run.events;
            self.state.history.clear();
        }
    }

    fn simulate(
        &mut self,
        machines: &mut dyn ErasedNodes,
        plan: &SimPlan,
        generator: &mut dyn Generator,
        watch: Option<&mut dyn SimObserver>,
        mut sink: Option<HistorySink<'_>>,
    ) -> SimRun {
        // Shorten the trait object's lifetime to match the other borrows.
        let watch = watch.map(|watch| watch as &mut dyn SimObserver);
        let mut run = ActiveRun::new(&mut self.state, machines, plan, generator, watch);
        run.reset();
        run.tracker = run.s.write_tracker.as_ref().filter(|_| sink.is_some()).map(|new| new.0());
        let ended = run.catch_panics(|run| {
            run.start_run();
            loop {
                if let Some(ended) = run.handle_next_event() {
                    return Some(ended);
                }
                if let Some(sink) = sink.as_mut().filter(|_| run.s.history.len() >= BATCH) {
                    sink(run.s.history.drain(..).as_slice());
                }
            }
        });
        run.result(ended.expect("the loop does not pause"))
    }
}

impl<'a> ActiveRun<'a> {
    pub(crate) fn new(
        state: &'a mut State,
        machines: &'a mut dyn ErasedNodes,
        plan: &'a SimPlan,
        generator: &'a mut dyn Generator,
        watch: Option<&'a mut dyn SimObserver>,
    ) -> ActiveRun<'a> {
        let lifecycle = Lifecycle::new(&plan.config, Profile::SIMULATED);
        let sessions = Sessions::new(&plan.config);
        ActiveRun {
            s: state,
            machines,
            plan,
            generator,
            lifecycle,
            sessions,
            read_back: ReadBack::default(),
            watch,
            tracker: None,
        }
    }

    /// Clears the state and the machines of the previous run.
    pub(crate) fn reset(&mut self) {
        let plan = self.plan;
        assert!((1..=MAX_NODES).contains(&plan.config.nodes.len()), "a simulated cluster has 1 to {MAX_NODES} nodes");
        assert!(
            (1..=plan.config.nodes.len()).contains(&plan.config.serving_nodes),
            "the number of serving nodes must be between 1 and the cluster size"
        );
        assert!((1..=256).contains(&plan.config.clients.len()), "a simulated cluster has 1 to 256 client hosts");
        assert!(plan.config.concurrency <= 4096, "the simulator supports at most 4096 concurrent client processes");
        self.s.reset(plan);
        self.machines.reset(plan.config.nodes.len());
    }

    pub(crate) fn start_run(&mut self) {
        self.record(EventKind::Header(header(&self.plan.config, EPOCH * 1000)));
        self.boot();
    }

    /// Handles one event. If the run has ended, returns its outcome instead.
    #[inline]
    pub(crate) fn handle_next_event(&mut self) -> Option<SimOutcome> {
        if self.s.ended.is_some() {
            return self.s.ended.take();
        }
        let Some((at, event)) = self.s.queue.pop() else { return Some(SimOutcome::OutOfEvents) };
        if self.s.stats.events >= self.plan.max_events {
            return Some(SimOutcome::OutOfEvents);
        }
        assert!(at >= self.s.now, "virtual time never goes back");
        self.s.stats.events += 1;
        self.s.now = at;
        self.s.links.now = at;
        self.handle(event);
        None
    }

    /// Calls `work`, and turns a panic into the run's outcome: a machine that panics is a finding, not the end of a
    /// hunt. The state that it leaves behind is replaced before it is used again.
    pub(crate) fn catch_panics(&mut self, work: impl FnOnce(&mut Self) -> Option<SimOutcome>) -> Option<SimOutcome> {
        catch_unwind(AssertUnwindSafe(|| work(self))).unwrap_or_else(|panic| {
            let message = panic.downcast_ref::<String>().map(String::as_str);
            let message = message.or_else(|| panic.downcast_ref::<&'static str>().copied());
            Some(self.panicked(message.unwrap_or("no message")))
        })
    }

    /// Takes the history and the statistics of a run that has ended.
    pub(crate) fn result(&mut self, ended: SimOutcome) -> SimRun {
        let state = &mut *self.s;
        let plan = self.plan;
        state.stats.simulated = Duration::from_nanos(state.now);
        let numbers = match plan.numbering {
            Numbering::Recorded | Numbering::Replayed(_) => {
                let hosts: Vec<_> = plan.config.nodes.iter().chain(&plan.config.clients).collect();
                state.links.numbers.recorded_numbers(|host| hosts[host].clone(), hosts.len())
            }
            Numbering::Counted => Numbers::default(),
        };
        SimRun {
            numbers,
            events: std::mem::take(&mut state.history),
            trace_hash: state.final_hash.unwrap_or(state.digest.value()),
            ended,
            stats: state.stats,
            coverage: std::mem::take(&mut state.coverage),
        }
    }

    /// Ends the run after a panic. A machine's panic is recorded as an unexpected exit of its node.
    fn panicked(&mut self, message: &str) -> SimOutcome {
        self.s.closing = None;
        let node = self.s.stepping.take();
        if let Some(node) = node {
            self.record_exit(node, &format!("panicked: {message}"));
        }
        SimOutcome::Panicked {
            node: node.map(|node| self.plan.config.nodes[usize::from(node)].clone()),
            message: message.to_owned(),
        }
    }

    pub(crate) fn handle(&mut self, event: Event) {
        match event {
            Event::Node { node, input } => self.deliver_to_node(node, input),
            Event::Wake { node, incarnation } => self.drain_inbox(node, incarnation),
            Event::Client { slot, attempt, input } => self.deliver_to_client(slot, attempt, input),
            Event::Resend { to, slot, attempt, incarnation, tries, request } => {
                self.transmit_request(to, slot, attempt, incarnation, tries, request);
            }
            Event::ResendResponse { from, boot, slot, attempt, tries, response } => {
                match self.s.nodes[usize::from(from)].boot == boot {
                    true => self.transmit_response(from, slot, attempt, tries, response),
                    false => self.machines.free(response),
                }
            }
            Event::Slot { slot } => self.poll_generator(slot),
            Event::OperationTimeout { slot, operation } => self.operation_timed_out(slot, operation),
            Event::Probe { slot } => self.probe(slot),
            Event::Link { link, epoch } => self.on_connection_timer(link as usize, epoch),
            Event::SchedulerTimer(wake) => {
                let commands = self.s.scheduler.wake(wake);
                self.execute_commands(commands);
            }
            Event::FaultTick { fault, host } => self.on_fault_tick(fault, host),
            Event::Started { node, start } => self.started(node, start),
            Event::Fence { requester, incarnation, victim } => self.fence(requester, incarnation, victim),
            Event::Reconfigure { node } => self.attempt_change(node),
            Event::MainOver => self.advance(Milestone::MainOver),
            Event::Deadline { stage } => self.timed_out(stage),
            Event::Converge => self.check_converged(),
            Event::RepeatReads => self.start_final_reads(),
            Event::SelfTest => self.continue_self_test(),
            Event::Settled => self.advance(Milestone::Converged),
        }
    }
}
