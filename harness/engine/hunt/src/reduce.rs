//! The shrinking passes that state machines and programs share.
//!
//! Each executor has a [`Reducer`], which decides how a candidate is tried, and which orders these passes among its own.

use duress_core::ddmin;
use duress_core::history::Host;
use duress_fault::{Fault, Grudge, Selector, TimedFault, Trigger};
use duress_scenario::Scenario;

/// The input of a run, as far as these passes change it.
pub trait Input: Clone {
    /// The scenario, whose own faults do not count.
    fn scenario_mut(&mut self) -> &mut Scenario;

    fn faults_mut(&mut self) -> &mut Vec<TimedFault>;

    /// Renames the hosts that faults name. A host without a new name is left out, as is a fault that has none left.
    fn renamed(mut self, rename: impl Fn(&Host) -> Option<Host>) -> Self {
        self.faults_mut().retain_mut(|timed| rename_hosts(timed, &rename));
        self
    }

    /// Removes the hosts that the scenario no longer has from the faults.
    fn without_missing_hosts(mut self) -> Self {
        let names = self.scenario_mut().host_names();
        self.renamed(|host| names.contains(host).then(|| host.clone()))
    }
}

/// Holds the smallest input that has shown a finding.
pub trait Reducer {
    type Input: Input;

    /// Whether one quick run rejects a candidate. Otherwise unlikely candidates come last.
    const HAS_CHEAP_RUNS: bool;

    fn smallest(&self) -> Self::Input;

    /// Adopts one of the candidates that still shows the finding, preferring earlier ones, and returns its index.
    fn adopt(&mut self, candidates: &mut dyn Iterator<Item = Self::Input>) -> Option<usize>;

    /// The same for candidates with less activity, which can make a violation rare without ruling it out.
    fn adopt_lighter(&mut self, candidates: Vec<Self::Input>) -> bool {
        self.adopt(&mut candidates.into_iter()).is_some()
    }
}

/// A number in a scenario that decides the size of its workload.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Count {
    ClientHosts,
    Concurrency,
    Keys,
}

impl Count {
    fn limit(self, scenario: &mut Scenario, max: u16) {
        match self {
            Count::ClientHosts => scenario.clients = scenario.clients.min(max),
            Count::Concurrency => scenario.workload.set_concurrency(scenario.workload.concurrency().min(max)),
            Count::Keys => {
                for (name, count) in scenario.workload.object_counts() {
                    scenario.workload.set_clamped(name, count.min(max.into()));
                }
            }
        }
    }
}

/// Lowers all of `counts` to the first of the `limits` with which the finding still shows.
pub fn lower<R: Reducer>(reducer: &mut R, counts: &[Count], limits: impl IntoIterator<Item = u16>) {
    let mut smallest = reducer.smallest();
    let mut candidates = Vec::new();
    for max in limits {
        let mut candidate = smallest.clone();
        for count in counts {
            count.limit(candidate.scenario_mut(), max);
        }
        if candidate.scenario_mut() != smallest.scenario_mut() {
            candidates.push(candidate.without_missing_hosts());
        }
    }
    reducer.adopt_lighter(candidates);
}

/// Removes faults by delta debugging.
pub fn remove_faults<R: Reducer>(reducer: &mut R) {
    // Adopting a candidate can renumber its faults, so track them by their original indexes.
    let mut left: Vec<usize> = (0..reducer.smallest().faults_mut().len()).collect();
    ddmin::minimize(left.clone(), |cuts| {
        let smallest = reducer.smallest();
        // A finding rarely needs no fault at all.
        let mut rests: Vec<Vec<usize>> = cuts.map(|cut| cut.rest()).collect();
        rests.retain(|rest| R::HAS_CHEAP_RUNS || !rest.is_empty());
        let index = reducer.adopt(&mut rests.iter().map(|rest| with_faults_at(&smallest, &left, rest)))?;
        left = rests.swap_remove(index);
        Some(index)
    });
    if !R::HAS_CHEAP_RUNS && left.len() == 1 {
        let without_faults = with_faults_at(&reducer.smallest(), &left, &[]);
        reducer.adopt(&mut [without_faults].into_iter());
    }
}

/// A copy of `input`, whose faults have these original `positions`, with only those at the `kept` ones.
fn with_faults_at<I: Input>(input: &I, positions: &[usize], kept: &[usize]) -> I {
    let mut candidate = input.clone();
    let mut positions = positions.iter();
    candidate.faults_mut().retain(|_| positions.next().is_some_and(|position| kept.binary_search(position).is_ok()));
    candidate
}

/// Returns whether the fault still has a victim. A trigger whose node is gone waits for any node.
fn rename_hosts(timed: &mut TimedFault, rename: &impl Fn(&Host) -> Option<Host>) -> bool {
    let rename_selected = |selector: &mut Selector| {
        let Selector::Names(names) = selector else { return true };
        *names = names.iter().filter_map(rename).collect();
        !names.is_empty()
    };
    if let Some((node, _)) = timed.when.as_mut().and_then(Trigger::node_and_nth_mut) {
        *node = node.as_ref().and_then(rename);
    }
    match &mut timed.fault {
        Fault::Links { grudge: Grudge::Links { links, .. }, .. } => {
            *links = links.iter().filter_map(|(from, to)| rename(from).zip(rename(to))).collect();
            !links.is_empty()
        }
        Fault::Links { grudge: Grudge::Between { groups, .. }, .. } => {
            groups.retain_mut(|(from, to)| rename_selected(from) && rename_selected(to));
            !groups.is_empty()
        }
        Fault::Links { .. } => true,
        Fault::Hosts { selector, .. } | Fault::Admin { selector, .. } => rename_selected(selector),
    }
}
