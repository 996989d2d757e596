//! Determines which isolation levels a history satisfies.

use std::cell::OnceCell;
use std::time::{Duration, Instant};

use duress_checker_api::isolation::{Level, Levels, Order, Phenomenon};

use crate::anomaly::{self, Anomaly, AnomalyEvidence};
use crate::components::{Components, NodeTimes};
use crate::cycles::{Cycle, CycleClosure, CycleSearch, CycleShape, CyclicSubgraph, MAX_EDGE_VISITS, OutOfTime};
use crate::facts::{Dependencies, FixedDependencies, HistoryFacts};
use crate::graph::{DependencyKind, EdgeMask, Graph};
use crate::history::{TransactionHistory, TransactionKind};
use crate::limits::{Bounds, Limits};
use crate::orders::{self, OrderResult, OrderRule};
use crate::weak::{self, VisibilityRule, WeakLevelResult};
use crate::{justify, subhistory};

/// The levels and anomalies of a history.
#[derive(Clone, Debug, Default)]
pub struct IsolationReport {
    pub holds: Levels,
    /// The levels that are violated. Others could not be decided.
    pub violated: Levels,
    /// Each kind of anomaly, the worst first.
    pub anomalies: Vec<Anomaly>,
    /// The number of transactions known to have committed.
    pub committed: usize,
    /// A serial order that explains every read, if one was requested and exists. It respects real time if
    /// [`Level::StrictSerializable`] holds.
    pub order: Option<Vec<u32>>,
    /// Why some levels could not be decided.
    pub doubt: Option<UndecidedReason>,
}

/// Why a level could not be decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UndecidedReason {
    /// The deadline passed.
    OutOfTime,
    /// The history has no real-time order.
    NoTimes,
    /// The search for an order of the writes exceeded its memory budget.
    Unordered,
}

/// Dependencies of all kinds.
const ALL: EdgeMask = EdgeMask::from_kinds(&[DependencyKind::Write, DependencyKind::Read, DependencyKind::Anti]);

/// Checks a history against every level. `certify`: whether a serial order is wanted. O(n) in
/// micro-operations and elements for histories without anomalies.
pub fn check(history: &TransactionHistory, limits: Limits, certify: bool) -> IsolationReport {
    check_levels(history, Levels::ALL, limits, certify)
}

/// The largest history, in micro-operations, that is also checked against levels that were not requested. The linear
/// passes cannot be interrupted, so on a longer history they alone would cost more than a tenth of the first check.
const MAX_SURVEY_STEPS: usize = 20_000;

/// The least time allowed for levels that were not requested, so that reports on short histories are complete.
const MIN_SURVEY_TIME: Duration = Duration::from_millis(250);

/// Decides the `requested` levels with the whole budget. A short history is then checked against all other levels,
/// for a tenth as long again.
pub(crate) fn check_requested(
    history: &TransactionHistory,
    requested: Levels,
    bounds: Bounds,
    certify: bool,
) -> IsolationReport {
    let start = Instant::now();
    let answer = check_within(history, requested, bounds, certify);
    let decided = |report: &IsolationReport| report.holds.union(report.violated);
    let out_of_time = |report: &IsolationReport| report.doubt == Some(UndecidedReason::OutOfTime);
    if decided(&answer) == Levels::ALL || out_of_time(&answer) || history.micro_operations() > MAX_SURVEY_STEPS {
        return answer;
    }
    let bounds = bounds.within((start.elapsed() / 10).max(MIN_SURVEY_TIME));
    let survey = check_within(history, Levels::ALL, bounds, certify);
    // After the deadline, the survey's counterexamples may be less minimal than those of the answer.
    let in_time = !out_of_time(&survey) && !bounds.passed();
    if in_time && decided(&survey).union(decided(&answer)) == decided(&survey) {
        IsolationReport { doubt: answer.doubt, ..survey }
    } else {
        answer
    }
}

/// Checks the requested levels. Results for other levels are included where they are cheap.
pub fn check_levels(history: &TransactionHistory, requested: Levels, limits: Limits, certify: bool) -> IsolationReport {
    check_within(history, requested, limits.into(), certify)
}

pub(crate) fn check_within(
    history: &TransactionHistory,
    requested: Levels,
    limits: Bounds,
    certify: bool,
) -> IsolationReport {
    let facts = HistoryFacts::new(history);
    let mut check =
        LevelCheck { facts: &facts, requested, report: IsolationReport::default(), limits, effort: MAX_EDGE_VISITS };
    check.report.committed = facts.committed.iter().filter(|committed| **committed).count();
    for anomaly in &facts.anomalies {
        check.violates(anomaly.level());
    }
    check.report.anomalies.clone_from(&facts.anomalies);
    // A weak level that holds needs no search for cycles.
    let strongest = requested.strongest();
    if strongest.iter().all(|level| weak::proves(&facts, *level, limits.until)) {
        strongest.into_iter().for_each(|level| check.holds(level));
    } else if let Err(OutOfTime) = check.cycles(certify) {
        check.report.doubt = Some(UndecidedReason::OutOfTime);
    }
    check.report.anomalies.sort_by_key(|anomaly| (anomaly.level().rank(), anomaly.order, anomaly.phenomenon));
    check.report
}

struct LevelCheck<'f, 'h> {
    facts: &'f HistoryFacts<'h>,
    requested: Levels,
    report: IsolationReport,
    limits: Bounds,
    effort: u64,
}

impl LevelCheck<'_, '_> {
    fn violates(&mut self, level: Level) {
        self.report.violated = self.report.violated.union(level.implying());
    }

    fn is_undecided(&self, level: Level) -> bool {
        !self.report.violated.contains(level) && !self.report.holds.contains(level)
    }

    /// Records that a level and those it implies hold, unless it is already violated.
    fn holds(&mut self, level: Level) {
        if !self.report.violated.contains(level) {
            self.report.holds = self.report.holds.union(level.implied());
        }
    }

    fn cycles(&mut self, certify: bool) -> Result<(), OutOfTime> {
        let facts = self.facts;
        let history = facts.history;
        // Anti-dependencies matter only above causal consistency.
        let weak = Level::Causal.implied();
        let whole = self.requested.iter().any(|level| !weak.contains(level));
        let graph = match whole {
            true => Graph::new(facts.nodes(), &Dependencies(facts)),
            false => Graph::new(facts.nodes(), &FixedDependencies(facts)),
        };
        let (begins, ends) = facts.times();
        let clock = NodeTimes { begins: &begins, ends: &ends };
        let timed = Some(clock).filter(|_| history.timed);
        let reasons = ALL.and(DependencyKind::Session);
        let components = Components::new(&graph, reasons, timed);
        let clean = components.cycles == 0 && timed.is_none_or(|clock| !components.has_realtime_cycle(clock));
        // In lists only unread appends are unordered, and any serial order can order those.
        if clean && whole && (history.kind == TransactionKind::ListAppend || facts.known_orders()) {
            self.holds(if history.timed { Level::StrictSerializable } else { Level::SessionSerializable });
            if certify && self.report.holds.contains(Level::Serializable) {
                self.report.order = Some(serial(facts, &components));
            }
        }
        if !clean {
            let nodes = components.cyclic_nodes(&graph, reasons, timed);
            drop(components);
            let cyclic = CyclicSubgraph::new(&graph, nodes, clock, self.limits.until);
            // Test the common case first: if snapshots hold, no anomaly is worse than write skew.
            let snapshots = whole && cyclic.keeps_snapshots(history.timed)?;
            let orders = [Order::Free, Order::Session, Order::RealTime];
            let needed = self.requested.iter().map(Level::order).max().unwrap_or(Order::Free);
            for order in orders.into_iter().take(if history.timed { 3 } else { 2 }).filter(|order| *order <= needed) {
                self.shapes(&cyclic, order, snapshots, whole)?;
            }
        }
        drop(graph);
        self.views()?;
        self.orders(certify)?;
        // The weakest levels hold unless an anomaly has ruled them out.
        for level in [Level::ReadUncommitted, Level::ReadCommitted, Level::CursorStability] {
            self.holds(level);
        }
        self.report.doubt = match () {
            () if !self.requested.iter().any(|level| self.is_undecided(level)) => None,
            () if !history.timed
                && self.requested.iter().all(|l| !self.is_undecided(l) || l.order() == Order::RealTime) =>
            {
                Some(UndecidedReason::NoTimes)
            }
            () => Some(UndecidedReason::Unordered),
        };
        Ok(())
    }

    /// Searches for each cycle shape that would violate a further level. `snapshots`: every cycle is known to have
    /// adjacent anti-dependencies. `has_anti`: the graph includes anti-dependencies.
    fn shapes(
        &mut self,
        cyclic: &CyclicSubgraph,
        order: Order,
        snapshots: bool,
        has_anti: bool,
    ) -> Result<(), OutOfTime> {
        const SHAPES: [(CycleShape, Phenomenon); 5] = [
            (CycleShape::Writes, Phenomenon::G0),
            (CycleShape::Dependencies, Phenomenon::G1c),
            (CycleShape::Single, Phenomenon::GSingle),
            (CycleShape::Nonadjacent, Phenomenon::GNonadjacent),
            (CycleShape::Any, Phenomenon::G2Item),
        ];
        // Each component is counted only under its worst shape.
        let whole = OnceCell::new();
        let whole = |node: u32| whole.get_or_init(|| cyclic.whole(order)).component_of(node) as usize;
        let mut claimed = vec![false; cyclic.graph.nodes() + 1];
        for (shape, phenomenon) in SHAPES.into_iter().take(if has_anti { SHAPES.len() } else { 2 }) {
            let level = phenomenon.level(order);
            if order != Order::Free && self.report.violated.contains(level) {
                continue;
            }
            let is_new = |group: &Vec<u32>| !claimed[whole(group[0])];
            let groups = match shape {
                CycleShape::Any => cyclic.groups(shape, order, &is_new)?,
                _ if snapshots => Vec::new(),
                _ => cyclic.groups(shape, order, &is_new)?,
            };
            if groups.is_empty() {
                // Weaker levels were already checked. The absence of a shape proves a level only if that shape
                // characterizes the level.
                let proves = match shape {
                    CycleShape::Writes | CycleShape::Dependencies => order == Order::Free,
                    CycleShape::Single => order != Order::RealTime,
                    CycleShape::Nonadjacent | CycleShape::Any => true,
                };
                if proves && self.facts.known_orders() {
                    self.holds(level);
                }
                continue;
            }
            self.violates(level);
            let groups: Vec<Vec<u32>> = groups.into_iter().filter(is_new).collect();
            self.cycle(cyclic, shape, order, &groups);
            groups.iter().for_each(|group| claimed[whole(group[0])] = true);
        }
        Ok(())
    }

    /// Reports the smallest cycle in `groups`.
    fn cycle(&mut self, cyclic: &CyclicSubgraph, shape: CycleShape, order: Order, groups: &[Vec<u32>]) {
        // Small groups have small cycles.
        const MAX_GROUPS: usize = 32;
        let mut by_size: Vec<&Vec<u32>> = groups.iter().collect();
        by_size.sort_by_key(|group| group.len());
        let mut smallest: Option<Cycle> = None;
        for group in by_size.into_iter().take(MAX_GROUPS) {
            let cycle = cyclic.smallest(group, shape, order, &mut self.effort);
            if let Some(cycle) = cycle
                && smallest.as_ref().is_none_or(|smallest| cycle.len() < smallest.len())
            {
                smallest = Some(cycle);
            }
            if smallest.as_ref().is_some_and(|smallest| smallest.len() == 2 || self.effort == 0) {
                break;
            }
        }
        if let Some(cycle) = smallest {
            self.report_cycle(justify::links(self.facts, &[], &cycle), groups.len());
        }
    }

    fn report_cycle(&mut self, links: Vec<anomaly::CycleEdge>, count: usize) {
        let (phenomenon, order) = justify::classify(&links);
        let evidence = AnomalyEvidence::Cycle(links);
        self.report.anomalies.push(Anomaly { phenomenon, order, count, evidence });
    }

    /// Decides the levels between read committed and snapshots, where no cycle has done so.
    fn views(&mut self) -> Result<(), OutOfTime> {
        let levels = [
            (Level::Causal, VisibilityRule::Causal, true, Phenomenon::CausalityViolation),
            (Level::SessionReadAtomic, VisibilityRule::Atomic, true, Phenomenon::FracturedRead),
            (Level::SessionMonotonicAtomicView, VisibilityRule::Monotonic, true, Phenomenon::NonMonotonicView),
            (Level::ReadAtomic, VisibilityRule::Atomic, false, Phenomenon::FracturedRead),
            (Level::MonotonicAtomicView, VisibilityRule::Monotonic, false, Phenomenon::NonMonotonicView),
        ];
        for (level, view, sessions, phenomenon) in levels {
            if !self.is_undecided(level) || !self.requested.contains(level) {
                continue;
            }
            let order = if sessions { Order::Session } else { Order::Free };
            let evidence = match weak::decide(self.facts, view, sessions, self.limits.until) {
                WeakLevelResult::Holds => {
                    self.holds(level);
                    continue;
                }
                WeakLevelResult::OutOfTime => return Err(OutOfTime),
                WeakLevelResult::Missed { reader, writer, key } => {
                    let path = self.path(writer, reader, sessions);
                    justify::stale_initial_read(self.facts, reader, writer, key, path)
                }
                WeakLevelResult::Cyclic { graph, forced } => {
                    let components = Components::new(&graph, weak::ALL_KINDS, None);
                    let starts = components.cyclic_nodes(&graph, weak::ALL_KINDS, None);
                    let here = |start: u32, node: u32| (start == node).then_some(CycleClosure::AtStart);
                    let cycle = CycleSearch::new(&graph, weak::ALL_KINDS, &starts, &mut self.effort)
                        .until(self.limits.until)
                        .shortest(here);
                    AnomalyEvidence::Cycle(justify::links(self.facts, &forced, &cycle.unwrap_or_default()))
                }
            };
            self.violates(level);
            self.report.anomalies.push(Anomaly { phenomenon, order, count: 1, evidence });
        }
        Ok(())
    }

    /// Decides the levels that depend on an unknown version order.
    fn orders(&mut self, certify: bool) -> Result<(), OutOfTime> {
        let facts = self.facts;
        if facts.known_orders() {
            return Ok(());
        }
        let levels = [
            (Level::StrictSerializable, OrderRule::Serial, Phenomenon::NoSerialOrder),
            (Level::StrongSnapshotIsolation, OrderRule::Snapshot, Phenomenon::NoSnapshots),
            (Level::SessionSerializable, OrderRule::Serial, Phenomenon::NoSerialOrder),
            (Level::SessionSnapshotIsolation, OrderRule::Snapshot, Phenomenon::NoSnapshots),
            (Level::Serializable, OrderRule::Serial, Phenomenon::NoSerialOrder),
            (Level::SnapshotIsolation, OrderRule::Snapshot, Phenomenon::NoSnapshots),
            (Level::ParallelSnapshotIsolation, OrderRule::Dependent, Phenomenon::NoVersionOrder),
            (Level::ConsistentView, OrderRule::Dependent, Phenomenon::NoVersionOrder),
        ];
        for (level, rule, phenomenon) in levels {
            if !self.is_undecided(level)
                || !self.requested.contains(level)
                || (level.order() == Order::RealTime && !facts.history.timed)
            {
                continue;
            }
            match orders::decide(facts, rule, level.order(), self.limits) {
                OrderResult::Holds(order) => {
                    self.holds(level);
                    if certify && rule == OrderRule::Serial && self.report.order.is_none() {
                        self.report.order = Some(order);
                    }
                }
                OrderResult::Fails(core) => {
                    let evidence = subhistory::smallest(facts.history, core, rule, level.order(), self.limits);
                    self.violates(level);
                    let order = level.order();
                    let evidence = AnomalyEvidence::Together(evidence);
                    self.report.anomalies.push(Anomaly { phenomenon, order, count: 1, evidence });
                }
                OrderResult::OutOfTime => return Err(OutOfTime),
                OrderResult::OutOfMemory => {}
            }
        }
        Ok(())
    }

    /// A shortest path of read and session edges between two transactions.
    fn path(&mut self, from: u32, to: u32, sessions: bool) -> Cycle {
        let mut edges = Vec::new();
        Dependencies(self.facts).each_fixed(sessions, |from, to, kind| edges.push((from, to, kind)));
        edges.retain(|(.., kind)| *kind != DependencyKind::Write);
        let graph = Graph::new(self.facts.history.len(), &edges);
        let arrives = |_: u32, node: u32| (node == to).then_some(CycleClosure::AtStart);
        CycleSearch::new(&graph, weak::ALL_KINDS, &[from], &mut self.effort)
            .until(self.limits.until)
            .shortest(arrives)
            .unwrap_or_default()
    }
}

/// A serial order consistent with real time. Sorts by earliest reachable completion, which never decreases along a
/// dependency or real-time edge.
fn serial(facts: &HistoryFacts<'_>, components: &Components) -> Vec<u32> {
    let mut order = components.order();
    order.retain(|node| facts.committed.get(*node as usize).copied().unwrap_or(false));
    order.sort_by_cached_key(|node| components.earliest(*node));
    order
}

impl HistoryFacts<'_> {
    /// Whether every order of versions is known.
    pub(crate) fn known_orders(&self) -> bool {
        self.tails.is_empty()
    }
}
