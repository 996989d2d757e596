//! A fake driver that injects nothing but takes random time for each command.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::history::Stage;
use duress_core::history::fault_details::Ending;
use duress_core::seed::Seed;
use duress_fault::{Effect, Host, HostFault, ResolvedFault, TimedFault};
use duress_scheduler::{
    ClusterSnapshot, FaultCommand, FaultFindings, FaultScheduler, FaultTimer, NodeSnapshot, OutageCause, RunConfig,
};

/// An action that the driver performed.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum DriverAction {
    MainOver,
    Applied { number: u64, resolved: ResolvedFault },
    Undone { number: u64 },
    Struck { number: u64, node: usize },
}

/// A scheduled event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum DriverEvent {
    Wake(FaultTimer),
    /// A random cluster event occurs.
    Random(u64),
    /// A node has finished starting.
    Started(usize),
}

pub(crate) struct FakeDriver {
    pub(crate) scheduler: FaultScheduler,
    pub(crate) faults: Vec<TimedFault>,
    pub(crate) nodes: Vec<Host>,
    pub(crate) clients: Vec<Host>,
    pub(crate) seed: Seed,
    pub(crate) actions: Vec<DriverAction>,
    pub(crate) records: Vec<FaultCommand>,
    pub(crate) last_record: u64,
    /// Disables random events and delays.
    quiet: bool,
    now: u64,
    queue: BTreeSet<(u64, u64, DriverEvent)>,
    count: u64,
    up: Vec<bool>,
    leads: Vec<Option<u64>>,
    /// Faults that keep a node down.
    down: BTreeMap<usize, BTreeSet<u64>>,
}

pub(crate) fn holds_down(resolved: &ResolvedFault) -> bool {
    let Effect::Hosts(effect) = resolved.effect else { return false };
    effect.takes_down() || matches!(effect, HostFault::Stop | HostFault::Suspend | HostFault::CrashLoop { .. })
}

impl FakeDriver {
    pub(crate) fn new(faults: Vec<TimedFault>, seed: u64, heal_first: Option<usize>) -> FakeDriver {
        let names = |letter: &str, count| (1..=count).map(|n| format!("{letter}{n}").into()).collect::<Vec<Host>>();
        let nodes = names("n", 5);
        let clients = names("c", 2);
        let seed = Seed(seed);
        let schedule = faults.clone();
        let config = RunConfig {
            nodes: nodes.clone(),
            clients: clients.clone(),
            schedule,
            seed,
            heal_first,
            ..RunConfig::default()
        };
        FakeDriver {
            scheduler: FaultScheduler::new(&config),
            faults,
            nodes,
            clients,
            seed,
            actions: Vec::new(),
            records: Vec::new(),
            last_record: 0,
            quiet: false,
            now: 0,
            queue: BTreeSet::new(),
            count: 0,
            up: vec![true; 5],
            leads: vec![Some(1), None, None, None, None],
            down: BTreeMap::new(),
        }
    }

    pub(crate) fn quiet(faults: Vec<TimedFault>, seed: u64) -> FakeDriver {
        FakeDriver { quiet: true, ..FakeDriver::new(faults, seed, None) }
    }

    /// A quiet driver whose cluster never has a leader.
    pub(crate) fn leaderless(faults: Vec<TimedFault>, seed: u64) -> FakeDriver {
        FakeDriver { leads: vec![None; 5], ..FakeDriver::quiet(faults, seed) }
    }

    pub(crate) fn heal_first(&mut self, first: usize) {
        let nodes = self.nodes.clone();
        let clients = self.clients.clone();
        let schedule = self.faults.clone();
        let seed = self.seed;
        let heal_first = Some(first);
        let config = RunConfig { nodes, clients, schedule, seed, heal_first, ..RunConfig::default() };
        self.scheduler = FaultScheduler::new(&config);
    }

    /// Draws a number less than `below`.
    fn draw(&mut self, below: u64) -> u64 {
        self.count += 1;
        self.seed.decide(&[99, self.count]).below(below)
    }

    /// Advances time by a random amount, unless the driver is quiet.
    fn takes_time(&mut self) {
        if !self.quiet {
            self.now += self.draw(300_000_000);
        }
    }

    fn at(&mut self, at: u64, event: DriverEvent) {
        self.count += 1;
        self.queue.insert((at, self.count, event));
    }

    pub(crate) fn begin(&mut self) {
        let commands = self.scheduler.begin(self.now);
        self.execute_all(commands);
    }

    pub(crate) fn main_over(&mut self) {
        self.actions.push(DriverAction::MainOver);
        let commands = self.scheduler.end_main_phase(true, self.now);
        self.execute_all(commands);
        let commands = self.scheduler.heal_all();
        self.execute_all(commands);
    }

    pub(crate) fn end_hold(&mut self) {
        let commands = self.scheduler.end_hold();
        self.execute_all(commands);
    }

    pub(crate) fn run(&mut self, duration: Duration) {
        self.begin();
        if !self.quiet {
            (0..40).for_each(|n| self.at(n * 150_000_000, DriverEvent::Random(n)));
        }
        let end = self.now + duration.as_nanos() as u64;
        self.until(end);
        self.main_over();
        // Let nodes start and stale timers expire.
        self.until(end + 20_000_000_000);
        self.end_hold();
        self.until(end + 60_000_000_000);
        let commands = self.scheduler.repair();
        self.execute_all(commands);
        self.until(u64::MAX);
    }

    /// Processes all remaining events.
    pub(crate) fn settle(&mut self) {
        self.until(u64::MAX);
    }

    fn until(&mut self, end: u64) {
        while let Some((at, number, event)) = self.queue.first().copied().filter(|(at, ..)| *at < end) {
            self.queue.remove(&(at, number, event));
            self.now = self.now.max(at);
            match event {
                DriverEvent::Wake(wake) => {
                    let commands = self.scheduler.wake(wake);
                    self.execute_all(commands);
                }
                DriverEvent::Random(_) => self.random_event(),
                DriverEvent::Started(node) => self.started(node),
            }
        }
    }

    fn random_event(&mut self) {
        let node = self.draw(5) as usize;
        match self.draw(5) {
            0 if self.up[node] => {
                let term = 2 + self.draw(9);
                self.leads[node] = Some(term);
                let commands = self.scheduler.role(node, "leader", true, term, self.now);
                self.execute_all(commands);
            }
            1 if self.up[node] => {
                self.leads[node] = None;
                let commands = self.scheduler.role(node, "follower", false, 1, self.now);
                self.execute_all(commands);
            }
            2 => self.shut_off(node, (node + 1) % 5),
            3 if self.up[node] => {
                self.dies(node);
                let commands = self.scheduler.outage_started(
                    node,
                    OutageCause::Exit("it ended".into(), Ending::Exited(1).into()),
                    self.now,
                );
                self.execute_all(commands);
            }
            _ => {
                let commands = self.scheduler.operation(self.now);
                self.execute_all(commands);
            }
        }
    }

    pub(crate) fn shut_off(&mut self, node: usize, by: usize) {
        if self.up[node] {
            self.dies(node);
            let commands = self.scheduler.outage_started(node, OutageCause::Fenced { by, gone: true }, self.now);
            self.execute_all(commands);
            let commands = self.scheduler.settled(node);
            self.execute_all(commands);
        }
    }

    fn dies(&mut self, node: usize) {
        self.up[node] = false;
        self.leads[node] = None;
        let commands = self.scheduler.down(node, self.now);
        self.execute_all(commands);
    }

    fn start(&mut self, node: usize) {
        let delay = if self.quiet { 0 } else { self.draw(200_000_000) };
        self.at(self.now + delay, DriverEvent::Started(node));
    }

    fn started(&mut self, node: usize) {
        let can_start = self.down.get(&node).is_none_or(BTreeSet::is_empty);
        if can_start {
            self.up[node] = true;
            let commands = self.scheduler.restarted(node, None);
            self.execute_all(commands);
        }
        let commands = self.scheduler.settled(node);
        self.execute_all(commands);
    }

    fn execute_all(&mut self, commands: Vec<FaultCommand>) {
        for command in commands {
            let more = self.execute(command);
            self.execute_all(more);
        }
    }

    fn victims(&self, resolved: &ResolvedFault) -> Vec<usize> {
        resolved.hosts.iter().filter_map(|host| self.nodes.iter().position(|node| node == host)).collect()
    }

    fn execute(&mut self, command: FaultCommand) -> Vec<FaultCommand> {
        match command {
            FaultCommand::Wait { at, timer: wake } => {
                assert!(at >= self.now, "a timer is set in the past");
                self.at(at, DriverEvent::Wake(wake));
                Vec::new()
            }
            FaultCommand::Observe { number } => {
                let node = |(up, leads): (&bool, &Option<u64>)| NodeSnapshot { is_up: *up, leader_term: *leads };
                let nodes = self.up.iter().zip(&self.leads).map(node).collect();
                let holder = if self.quiet { None } else { Some(1) };
                self.scheduler.choose(number, &ClusterSnapshot { nodes, holder }, self.now)
            }
            FaultCommand::Inject { number, resolved } => {
                if !self.quiet && self.draw(20) == 0 && self.faults.iter().any(|timed| timed.number == number) {
                    return self.scheduler.refused(number, "injection failed", self.now);
                }
                self.takes_time();
                self.actions.push(DriverAction::Applied { number, resolved: resolved.clone() });
                let Effect::Hosts(effect) = resolved.effect else {
                    return self.scheduler.applied(number, Vec::new(), self.now);
                };
                for node in self.victims(&resolved) {
                    if effect.takes_down() {
                        self.down.entry(node).or_default().insert(number);
                        if self.up[node] {
                            self.dies(node);
                        }
                    } else if let HostFault::CrashLoop { .. } = effect {
                        let commands = self.scheduler.repeated(number, node, self.now);
                        self.execute_all(commands);
                    }
                }
                self.scheduler.applied(number, Vec::new(), self.now)
            }
            FaultCommand::Measure { number, stage } => {
                self.takes_time();
                let mut found = FaultFindings::default();
                found.record(("measured as expected".into(), stage == Stage::Start || self.draw(4) > 0));
                self.scheduler.measured(number, stage, found, self.now)
            }
            FaultCommand::Heal { number } => {
                self.takes_time();
                self.actions.push(DriverAction::Undone { number });
                let resolved =
                    self.scheduler.fault(number).map(|active| active.resolved.clone()).expect("the fault is active");
                let mut awaiting = Vec::new();
                for node in self.victims(&resolved) {
                    self.down.entry(node).or_default().remove(&number);
                    if !self.up[node] {
                        self.start(node);
                        awaiting.push(node);
                    }
                }
                self.scheduler.healed(number, awaiting, self.now)
            }
            FaultCommand::Repeat { number, node } => {
                self.actions.push(DriverAction::Struck { number, node });
                self.scheduler.repeated(number, node, self.now)
            }
            FaultCommand::Start { node } => {
                self.start(node);
                Vec::new()
            }
            record => {
                self.records.push(record);
                self.last_record = self.now;
                Vec::new()
            }
        }
    }
}
