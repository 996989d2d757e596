//! The starting points of a guided search.
//!
//! Corpus files and regression cases store only a root, so changing its draws would change the cases that they stand for.

use std::time::Duration;

use duress_core::plugin::{Opt, Value};
use duress_core::seed::Seed;
use duress_machine_sim::{Latency, Transport};
use duress_scenario::{Faults, Scenario, Target};

use super::random::Random;
use crate::{Case, ExtraFaults, swarm};

/// The shortest main phase that a scenario can have.
pub(crate) const MIN_TIME: Duration = Duration::from_secs(1);
/// The longest main phase, in failure-detection timeouts.
pub(crate) const MAX_TIMEOUTS: u32 = 40;
/// The longest further delay of a fence request, which leaves time for the recovery.
const MAX_FENCE_DELAY: Duration = Duration::from_secs(2);
/// The smallest cluster in which a majority can outvote a minority.
const SMALL_CLUSTER: u16 = 3;
/// The shares of the blank cases that have such a cluster, whose messages are datagrams, that lose no message without a
/// fault, and in which fencing a node can take longer than detecting its failure.
const SMALL_SHARE: f64 = 0.6;
const DATAGRAM_SHARE: f64 = 0.4;
const LOSSLESS_SHARE: f64 = 0.7;
const SLOW_FENCE_SHARE: f64 = 0.6;
/// The range of a blank case's length, in failure-detection timeouts, and of its operations in each of those.
const LENGTH: (f64, f64) = (4.0, 12.0);
const RATE: (f64, f64) = (6.0, 40.0);

/// Identifies a starting point relative to the scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Root {
    /// The case that a random search draws for this seed.
    Swarm(u64),
    /// A busy cluster without planned faults, for the explorer.
    Blank {
        /// The seed of the case.
        seed: u64,
        /// Zero, except in the cases of earlier releases. The upper half varies the workload, and the lower half the
        /// target's options.
        genes: u64,
    },
}

impl Root {
    pub(crate) fn seed(self) -> u64 {
        let (Root::Swarm(seed) | Root::Blank { seed, .. }) = self;
        seed
    }

    pub(crate) fn case(self, scenario: &Scenario, extras: &ExtraFaults) -> Case {
        match self {
            Root::Swarm(seed) => swarm::draw(scenario, extras, Seed(seed)),
            Root::Blank { seed, genes } => blank(scenario, extras, (Seed(seed), genes)),
        }
    }
}

fn blank(scenario: &Scenario, extras: &ExtraFaults, (seed, genes): (Seed, u64)) -> Case {
    let random = &mut Random::new(seed.derive("guided"));
    let options = &mut Random::with_genes(seed.derive("options"), genes);
    let load = &mut Random::new(Seed(seed.derive("load").decide(&[genes >> 32]).bits()));
    let mut varied = Scenario { faults: Faults::None, ..scenario.clone() };
    if random.chance(SMALL_SHARE) {
        varied.target = small_cluster(&varied.target).unwrap_or(varied.target);
    }
    // The extreme options are drawn with the case.
    let ordinary = |name, range| if swarm::is_extreme(&scenario.target, name) { None } else { option(range, options) };
    varied.target = varied.target.draw(ordinary);
    varied.workload = varied.workload.draw(&varied.target, |range| option(range, load));
    let mut case = swarm::draw(&varied, &ExtraFaults::default(), seed);
    let timeout = case.scenario.target.facts().notice;
    case.scenario.duration =
        random.scaled(timeout, LENGTH.0, LENGTH.1).max(MIN_TIME).max(swarm::min_time(scenario)).min(scenario.duration);
    case.scenario.clients = scenario.clients;

    // Few keys and many clients make a wrong result visible.
    let workload = &mut case.scenario.workload;
    *workload = varied.workload;
    workload.set_concurrency(workload.concurrency().min(swarm::MAX_PROCESSES.max(scenario.clients)));
    for (name, count) in workload.object_counts() {
        workload.set_clamped(name, count.min(load.pick(&[1, 1, 1, 2, 4])));
    }
    if !workload.has_own_pace() {
        let rate = (load.next().log_uniform(RATE.0, RATE.1) / timeout.as_secs_f64().max(0.01)).ceil();
        workload.set_rate(Some(workload.rate().map_or(rate, |requested| requested.min(rate))));
    }
    if random.chance(DATAGRAM_SHARE) {
        case.network.transport = Transport::Datagram;
    }
    if random.chance(LOSSLESS_SHARE) {
        case.network.loss = 0.0;
    }
    let slow_fences = Latency::between(Duration::ZERO, (timeout * 3).min(MAX_FENCE_DELAY));
    case.fence_delay = random.chance(SLOW_FENCE_SHARE).then_some(slow_fences);
    swarm::skew_wall_clocks(&mut case, scenario, extras);
    case
}

/// A value for an option that hunts may vary, or `None` for its default. The bounds are the most likely values.
fn option((min, max): (u64, u64), random: &mut Random) -> Option<u64> {
    let between = (random.next().log_uniform(min.max(1) as f64, max as f64).round() as u64).clamp(min, max);
    random.pick(&[None, Some(min), Some(max), Some(between), Some(between)])
}

/// The target with three nodes, if it has more by default and the guarantees stay the same. Most bugs need no more (Yuan et al.,
/// "Simple testing can prevent most critical failures", OSDI 2014), and a few faults then decide every quorum.
fn small_cluster(target: &Target) -> Option<Target> {
    let is_default =
        |(option, value): (&Opt, &Value)| option.name == "nodes" && option.fixed_default().as_ref() == Some(value);
    let may_shrink = target.members() == target.nodes() && target.options().iter().any(is_default);
    let small = target.with_nodes(SMALL_CLUSTER).filter(|small| may_shrink && small.nodes() < target.nodes())?;
    let [old, new] = [target, &small].map(Target::facts);
    (new.quorum.is_some() && new.caveat().is_none() && new.promises == old.promises).then_some(small)
}
