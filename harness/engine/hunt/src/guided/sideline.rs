//! A lasting partial partition (Alfatafta et al., OSDI 2020), with which some blank cases start.
//!
//! A minority cannot reach the leader. The cluster still works, but it has no node to spare, and the long timers of that
//! minority expire. One more fault then has effects that would otherwise take several, at the right times.

use std::time::Duration;

use duress_core::plugin::{Opt, Value};
use duress_fault::{Fault, Grudge, Kind, LinkFault, Selector, TimedFault};
use duress_scenario::{Scenario, Target};

use super::Repertoire;
use crate::Case;
use crate::recipe::random::Random;
use crate::recipe::root::MAX_TIMEOUTS;
use crate::wall_clocks::MAX_CLOCK_OFFSET;

/// The share of the blank cases that have a sideline.
const SHARE: f64 = 0.25;

pub(super) struct Sideline {
    pub(super) fault: TimedFault,
    /// The time after which the timers have expired. The case has room to grow by this much.
    pub(super) settles: Duration,
}

impl Sideline {
    /// Draws a sideline for some of the blank cases from `scenario`.
    pub(super) fn draw(case: &Case, scenario: &Scenario, repertoire: &Repertoire) -> Option<Sideline> {
        let (target, mut random) = (&case.scenario.target, Random::new(case.seed().derive("sideline")));
        let spare = target.members().checked_sub(target.quorum()?).filter(|spare| *spare > 0)?;
        if !(target.has_leader() && repertoire.kinds.contains(&Kind::Partition) && random.chance(SHARE)) {
            return None;
        }
        let nodes = case.scenario.node_names().into_iter().rev();
        let members = nodes.filter(|node| !target.administration().absent.contains(node));
        let mut hosts: Vec<_> = members.take(spare.into()).collect();
        // Its clients keep trying the other nodes, so they are the first to reach a new leader.
        let clients = case.scenario.client_names();
        if clients.len() > 1 && random.chance(0.6) {
            hosts.push(clients[random.below(clients.len())].clone());
        }
        let grudge = Grudge::Between { groups: vec![(Selector::Primary, Selector::Names(hosts))], one_way: false };
        let longest = (target.facts().notice * MAX_TIMEOUTS / 2).min(scenario.time - case.scenario.time);
        Some(Sideline {
            fault: TimedFault::new(1, Duration::ZERO, scenario.time, Fault::links(grudge, LinkFault::Cut)),
            settles: longest_timer(target).min(longest),
        })
    }
}

/// The longest duration among a target's options.
fn longest_timer(target: &Target) -> Duration {
    let timer = |(option, value): (&Opt, &Value)| match value {
        Value::Duration(time) if option.name != MAX_CLOCK_OFFSET => Some(*time),
        _ => None,
    };
    target.options().iter().filter_map(timer).fold(target.facts().notice, Duration::max)
}
