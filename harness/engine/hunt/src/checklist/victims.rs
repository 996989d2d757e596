//! Turns the random choices of a plan into the nodes and links of a checklist.

use duress_fault::{Grudge, Host, Kind, Plan, Selector};
use duress_scenario::Scenario;
use smol_str::SmolStr;

/// The name of the victim of a fault on every node.
pub(super) const ALL_NODES: &str = "all nodes at once";
/// The number of a group's nodes that are hit alone. The others are presumably like these.
const MAX_REPLICAS: usize = 3;

pub(super) struct Victims<'a> {
    scenario: &'a Scenario,
    plan: &'a Plan,
    /// The nodes that run during the workload.
    running: Vec<Host>,
    /// The part of those that stands for "any one node".
    samples: Vec<Host>,
}

impl<'a> Victims<'a> {
    pub(super) fn new(scenario: &'a Scenario, plan: &'a Plan) -> Victims<'a> {
        let target = &scenario.target;
        let jobs: Vec<Host> =
            target.services().into_iter().filter(|one| one.is_job).flat_map(|one| one.nodes).collect();
        let is_running = |node: &Host| !jobs.contains(node) && !target.administration().absent.contains(node);
        let groups = target.facts().groups.iter();
        let samples = groups.flat_map(|group| group.names().filter(is_running).take(MAX_REPLICAS)).collect();
        let running = scenario.node_names().into_iter().filter(is_running).collect();
        Victims { scenario, plan, running, samples }
    }

    /// Whether the samples include the leader. It changes only when it is hit, so hitting every node in turn meets it.
    fn covers_leader(&self) -> bool {
        self.samples.len() == self.running.len()
    }

    /// The victims of a kind of host fault, without those whose case is covered by the others.
    pub(super) fn selectors(&self, kind: Kind) -> Vec<Selector> {
        let allowed = self.plan.victims(kind);
        let hits_each = allowed.contains(&Selector::One);
        let hits_all = allowed.contains(&Selector::All);
        let mut selectors = Vec::new();
        for selector in allowed {
            match selector {
                Selector::One => selectors.extend(self.samples.iter().map(alone)),
                Selector::All if hits_each && self.running.len() == 1 => {}
                Selector::Leader if hits_each && self.covers_leader() => {}
                Selector::Follower | Selector::Minority if hits_each => {}
                Selector::Majority | Selector::Followers | Selector::LeaderAndFollower if hits_all => {}
                other => selectors.push(other.clone()),
            }
        }
        selectors
    }

    /// The links of a link fault, each with its name. Partitions of other shapes are left to the search.
    pub(super) fn grudges(&self) -> Vec<(SmolStr, Grudge)> {
        let allowed = &self.plan.grudges;
        let isolates_each = allowed.contains(&Grudge::IsolateOne);
        let isolate = |selector: Selector| {
            (self.name(&selector), Grudge::Between { groups: vec![(selector, Selector::All)], one_way: false })
        };
        let mut grudges = Vec::new();
        for grudge in allowed {
            match grudge {
                Grudge::IsolateOne => grudges.extend(self.samples.iter().map(alone).map(isolate)),
                Grudge::ClientFromNode => grudges.push(("a client's link".into(), grudge.clone())),
                Grudge::LeaderAlone if !(isolates_each && self.covers_leader()) => {
                    grudges.push((self.name(&Selector::Leader), grudge.clone()));
                }
                // This grudge may cut any set of links.
                Grudge::RandomAsymmetric if isolates_each && self.running.len() > 2 => {
                    grudges.push(isolate(Selector::All));
                }
                Grudge::Links { .. } | Grudge::Between { .. } => grudges.push(named(grudge)),
                _ if isolates_each => {}
                _ => grudges.push(named(grudge)),
            }
        }
        grudges
    }

    /// The user's name for the nodes of a selector.
    pub(super) fn name(&self, selector: &Selector) -> SmolStr {
        match selector {
            Selector::All => ALL_NODES.into(),
            Selector::One => "one node".into(),
            Selector::Names(names) if names.len() > 1 && self.running.iter().all(|node| names.contains(node)) => {
                ALL_NODES.into()
            }
            Selector::Names(names) => {
                let service = self.scenario.target.services().into_iter().find(|service| service.nodes == *names);
                service.map_or_else(|| names.join(" + ").into(), |service| service.name)
            }
            other => other.name().into(),
        }
    }
}

fn alone(node: &Host) -> Selector {
    Selector::Names(vec![node.clone()])
}

fn named(grudge: &Grudge) -> (SmolStr, Grudge) {
    (grudge.to_string().into(), grudge.clone())
}
