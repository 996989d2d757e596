//! The mutable state of a run and the helpers shared by all parts of the simulator. This module must not depend on
//! those parts.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use duress_core::history::{Event as HistoryEvent, EventKind, Host, Time};
use duress_core::seed::{Decision, Seed};
use duress_fault::Coverage;
use duress_lifecycle::{
    ClosingTest, Lifecycle, ReadBack, Repeats, Sessions, TestedWorkload, TrackerFactory, WorkingOperations,
};
use duress_scheduler::FaultScheduler;
use duress_target_api::{NodeId, Status};
use duress_workload_api::Generator;
use duress_workload_api::client::Resource;

use crate::activity::Activity;
use crate::admin::Admin;
use crate::clock::Clock;
use crate::digest::Digest;
use crate::erased::{Effect, ErasedNodes};
use crate::event::Event;
use crate::event_queue::EventQueue;
use crate::host::{ClientHost, IdleConnections, Node};
use crate::network::{Links, host_key};
use crate::observer::{SimEvent, SimObserver};
use crate::plan::{LatencyNanos, RandomizedMessages};
use crate::slot::ClientSlot;
use crate::{SimOutcome, SimPlan, Stats};

/// Decision topics, used as the first word of a decision's key.
pub(crate) mod topic {
    pub(crate) const LATENCY: u64 = 1;
    pub(crate) const LOSS: u64 = 2;
    pub(crate) const DUPLICATE: u64 = 3;
    pub(crate) const REORDER: u64 = 4;
    pub(crate) const SYNC: u64 = 5;
    pub(crate) const STARTUP: u64 = 6;
    pub(crate) const CRASH: u64 = 7;
    pub(crate) const POWER: u64 = 8;
    pub(crate) const CORRUPT: u64 = 9;
    pub(crate) const CLOCK: u64 = 10;
    pub(crate) const SPREAD: u64 = 11;
    pub(crate) const FENCE: u64 = 12;
    pub(crate) const AGAIN: u64 = 13;
    pub(crate) const FLIP: u64 = 14;
}

/// Kinds of events in the trace's hash.
pub(crate) mod kind {
    pub(crate) const MESSAGE: u64 = 1;
    pub(crate) const TIMER: u64 = 2;
    pub(crate) const SYNCED: u64 = 3;
    pub(crate) const REQUEST: u64 = 4;
    pub(crate) const FENCED: u64 = 5;
    pub(crate) const STARTED: u64 = 6;
    pub(crate) const DOWN: u64 = 7;
    pub(crate) const CLIENT: u64 = 16;
}

/// Everything that changes during a run. Times are true nanoseconds since the run began.
#[derive(Clone, Debug)]
pub(crate) struct State {
    pub(crate) now: u64,
    pub(crate) seed: Seed,
    pub(crate) queue: EventQueue<Event>,
    pub(crate) nodes: Vec<Node>,
    pub(crate) hosts: Vec<ClientHost>,
    /// The index of each host, by name.
    pub(crate) host_indices: Arc<HashMap<Host, usize>>,
    pub(crate) slots: Vec<ClientSlot>,
    pub(crate) links: Links,
    /// The idle connections for each pair of client host and node.
    pub(crate) idle: Vec<IdleConnections>,
    /// The resource that locks protect.
    pub(crate) resource: Resource,
    pub(crate) effects: Vec<Effect>,
    pub(crate) scheduler: FaultScheduler,
    pub(crate) admin: Admin,
    /// By fault number: the count of affected packets on its links, or of calls on its disks, before injection.
    pub(crate) affected_before: BTreeMap<u64, u64>,
    pub(crate) history: Vec<HistoryEvent>,
    pub(crate) digest: Digest,
    /// The hash of the trace up to the end of the first final reads, which is the run's hash. Repeats and the self-test
    /// follow from that trace, and leaving them out keeps the hash independent of the scenario's checkers.
    pub(crate) final_hash: Option<u64>,
    /// Chooses the final reads to repeat. It outlasts a reset.
    pub(crate) write_tracker: Option<TrackerFactory>,
    pub(crate) repeats: Repeats,
    /// The workloads that end with a self-test. They outlast a reset.
    pub(crate) tested: Arc<[TestedWorkload]>,
    pub(crate) working: WorkingOperations,
    pub(crate) closing: Option<Closing>,
    pub(crate) activity: Activity,
    pub(crate) stats: Stats,
    pub(crate) coverage: Coverage,
    pub(crate) main_began: u64,
    /// A workload that finishes before this time does not end the main phase. It adds to the plan's minimum time.
    pub(crate) extended_until: u64,
    pub(crate) busy_slots: usize,
    pub(crate) slots_left: usize,
    pub(crate) converged: bool,
    pub(crate) next_request: u32,
    /// The number of fencing requests.
    pub(crate) fences: u64,
    /// The value of `fences` when all nodes served again.
    pub(crate) fences_healed: u64,
    pub(crate) ended: Option<SimOutcome>,
    /// The node whose machine is being stepped.
    pub(crate) stepping: Option<u16>,
    pub(crate) sync: LatencyNanos,
    pub(crate) startup: LatencyNanos,
}

impl Default for State {
    fn default() -> Self {
        State {
            now: 0,
            seed: Seed(0),
            queue: EventQueue::default(),
            nodes: Vec::new(),
            hosts: Vec::new(),
            host_indices: Arc::default(),
            slots: Vec::new(),
            links: Links::default(),
            idle: Vec::new(),
            resource: Resource::default(),
            effects: Vec::new(),
            scheduler: FaultScheduler::default(),
            admin: Admin::default(),
            affected_before: BTreeMap::new(),
            history: Vec::new(),
            digest: Digest::default(),
            activity: Activity::default(),
            stats: Stats::default(),
            coverage: Coverage::default(),
            main_began: 0,
            extended_until: 0,
            busy_slots: 0,
            slots_left: 0,
            final_hash: None,
            write_tracker: None,
            tested: Arc::default(),
            working: WorkingOperations::default(),
            closing: None,
            repeats: Repeats::default(),
            converged: true,
            next_request: 0,
            fences: 0,
            fences_healed: 0,
            ended: None,
            stepping: None,
            sync: LatencyNanos::default(),
            startup: LatencyNanos::default(),
        }
    }
}

impl State {
    /// Resets for a new run, keeping allocations.
    pub(crate) fn reset(&mut self, plan: &SimPlan) {
        let seed = plan.config.seed.derive("sim");
        self.now = 0;
        self.seed = seed;
        self.queue.clear();
        self.nodes.truncate(plan.config.nodes.len());
        self.nodes.iter_mut().for_each(Node::reset);
        self.nodes.resize_with(plan.config.nodes.len(), Node::default);
        self.hosts.truncate(plan.config.clients.len());
        self.hosts.iter_mut().for_each(ClientHost::reset);
        self.hosts.resize_with(plan.config.clients.len(), ClientHost::default);
        self.slots.clear();
        let slower = |link: u64| seed.decide(&[topic::SPREAD, link]).unit();
        self.links.reset(plan.config.nodes.len(), plan.config.clients.len(), &plan.network, slower);
        self.host_indices = Arc::new(plan.config.nodes.iter().chain(&plan.config.clients).cloned().zip(0..).collect());
        let host_index = |name: &Host| self.host_indices.get(name).copied();
        self.links.numbers.reset(plan.config.nodes.len() + plan.config.clients.len(), &plan.numbering, host_index);
        if let RandomizedMessages::Only(messages) = &plan.randomized {
            self.links.randomize_only(None, &[]);
            for ((from, to), numbers) in messages {
                if let (Some(from), Some(to)) = (host_index(from), host_index(to)) {
                    self.links.randomize_only(Some(self.links.link(from, to)), numbers);
                }
            }
        }
        self.idle.clear();
        self.idle.resize(plan.config.nodes.len() * plan.config.clients.len(), IdleConnections::default());
        self.resource = Resource::new(plan.config.fencing);
        self.effects.clear();
        self.scheduler = FaultScheduler::new(&plan.config);
        self.admin = Admin::new(&plan.config.schedule);
        for (node, name) in self.nodes.iter_mut().zip(&plan.config.nodes) {
            node.absent = plan.config.absent.contains(name);
        }
        self.affected_before.clear();
        self.history.clear();
        self.digest = Digest::default();
        self.final_hash = None;
        self.working = WorkingOperations::new(self.tested.clone());
        self.closing = None;
        self.activity.reset();
        self.stats = Stats::default();
        self.coverage = Coverage::default();
        (self.main_began, self.extended_until) = (0, 0);
        self.busy_slots = 0;
        self.slots_left = 0;
        self.converged = true;
        self.next_request = 0;
        self.fences = 0;
        self.ended = None;
        self.stepping = None;
        self.sync = plan.disk.sync.compile();
        self.startup = plan.startup.compile();
        for host in 0..plan.config.nodes.len() + plan.config.clients.len() {
            let drift = i64::from(plan.clocks.drift_ppm.min(500_000));
            let offset = i64::try_from(plan.clocks.offset.as_nanos()).unwrap_or(i64::MAX / 2);
            let [rate, ahead] =
                [0, 1].map(|key| seed.decide(&[topic::CLOCK, host_key(host, plan.config.nodes.len()), key]));
            let rate = rate.below(2 * drift as u64 + 1) as i64 - drift;
            let ahead = ahead.below(2 * offset as u64 + 1) as i64 - offset;
            let clock = match host.checked_sub(plan.config.nodes.len()) {
                None => &mut self.nodes[host].clock,
                Some(client) => &mut self.hosts[client].clock,
            };
            *clock = Clock::new(ahead, rate as i32);
        }
    }
}

/// A run in progress.
pub(crate) struct ActiveRun<'a> {
    pub(crate) s: &'a mut State,
    pub(crate) machines: &'a mut dyn ErasedNodes,
    pub(crate) plan: &'a SimPlan,
    pub(crate) generator: &'a mut dyn Generator,
    pub(crate) lifecycle: Lifecycle<'a>,
    pub(crate) sessions: Sessions,
    pub(crate) read_back: ReadBack,
    pub(crate) watch: Option<&'a mut dyn SimObserver>,
    /// The tracker that sees each event as it is recorded, if the history is streamed.
    pub(crate) tracker: Option<Box<dyn duress_lifecycle::WriteTracker>>,
}

/// Helpers shared by all parts of the simulator.
impl ActiveRun<'_> {
    pub(crate) fn at(&mut self, time: u64, event: Event) {
        self.s.queue.push(time, event);
    }

    pub(crate) fn after(&mut self, nanoseconds: u64, event: Event) {
        self.s.queue.push(self.s.now + nanoseconds, event);
    }

    pub(crate) fn record(&mut self, kind: EventKind) {
        if self.s.closing.is_some() {
            return;
        }
        if let Some(tracker) = &mut self.tracker {
            tracker.record(&kind);
        }
        self.s.history.push(HistoryEvent { time: Time(self.s.now), kind });
    }

    pub(crate) fn decide(&self, topic: u64, key: u64, number: u64) -> Decision {
        self.s.seed.decide(&[topic, key, number])
    }

    /// Folds an event's time, kind and subject into the trace hash.
    pub(crate) fn trace(&mut self, kind: u64, subject: u64) {
        self.s.digest.word(self.s.now);
        self.s.digest.word(kind << 32 | subject);
    }

    /// Reports an event to the observer, if there is one.
    pub(crate) fn observe(&mut self, event: impl for<'f> FnOnce(&'f dyn ErasedNodes) -> SimEvent<'f>) {
        if let Some(watch) = &mut self.watch {
            watch.on(Time(self.s.now), event(self.machines));
        }
    }

    /// A node's current status, if it is up.
    pub(crate) fn status(&self, node: usize) -> Option<Status> {
        let state = &self.s.nodes[node];
        if !state.up() {
            return None;
        }
        self.machines.status(NodeId(node as u16), state.clock.read(self.s.now))
    }
}

/// The closing self-test in progress.
#[derive(Clone, Debug)]
pub(crate) struct Closing {
    pub(crate) test: ClosingTest,
    /// The time and the statistics of the run at the start of the test.
    pub(crate) began: u64,
    pub(crate) stats: Stats,
}
