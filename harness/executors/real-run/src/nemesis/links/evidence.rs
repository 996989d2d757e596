//! Plans the probe bursts for each link fault and evaluates their results. Performs no IO.

use std::time::Duration;

use duress_deploy_api::links::{ALL, BurstResult, BurstSpec, DelayDistribution, LinkCounters, Rule};
use duress_fault::{Checksum, LinkFault, Share};

/// How long to wait for a datagram before treating it as lost.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_millis(60);
/// The default datagram size, in bytes.
const SIZE: usize = 64;
/// Bytes that UDP, IP and Ethernet add to a datagram, and UDP and IP alone.
const HEADERS: usize = 42;
const IP_HEADERS: usize = 28;
/// The expected number of affected datagrams needed to estimate a probability.
const MIN_AFFECTED: u64 = 20;
/// The minimum and maximum number of datagrams, summed over all links.
const DATAGRAMS: (u64, u64) = (200, 20_000);
/// The maximum time spent observing a flapping link.
const MAX_FLAP_OBSERVATION: Duration = Duration::from_secs(2);

/// The rule of a link that has only this fault.
pub(super) fn rule_of(fault: &LinkFault) -> Rule {
    let open = Rule::OPEN;
    match *fault {
        LinkFault::Cut => Rule::CUT,
        LinkFault::Delay { by, jitter, shape } => {
            let jitter = if shape == DelayDistribution::Constant { Duration::ZERO } else { jitter };
            Rule { delay: by, jitter, shape, ..open }
        }
        LinkFault::Loss(share) => Rule { loss: share.parts(), ..open },
        LinkFault::Reorder { share, by } => Rule { reorder: share.parts(), reorder_by: by, ..open },
        LinkFault::Duplicate(share) => Rule { duplicate: share.parts(), ..open },
        LinkFault::Corrupt { share, checksum: Checksum::Wrong } => Rule { corrupt: share.parts(), ..open },
        LinkFault::Corrupt { share, checksum: Checksum::Right } => Rule { corrupt_unnoticed: share.parts(), ..open },
        LinkFault::Bandwidth { rate } => Rule { rate: Some(rate), ..open },
        LinkFault::BlackHole { above } => Rule { black_hole: Some(above), ..open },
        // The limit is part of a flow rule.
        LinkFault::ResetAfter { .. } => open,
        LinkFault::Reset => Rule { reset: true, ..open },
        LinkFault::Flap { every } => Rule { flap: Some(every), ..open },
    }
}

/// The number of frames that this kind of fault affected, according to a link's counters.
pub(super) fn affected_count(fault: &LinkFault, counters: &LinkCounters) -> u64 {
    match fault {
        LinkFault::Cut => counters.dropped,
        LinkFault::Delay { .. } => counters.delayed,
        LinkFault::Loss(_) => counters.lost,
        LinkFault::Reorder { .. } => counters.reordered,
        LinkFault::Duplicate(_) => counters.duplicated,
        LinkFault::Corrupt { .. } => counters.corrupted,
        LinkFault::Bandwidth { .. } => counters.shaped + counters.tail_dropped,
        LinkFault::BlackHole { .. } => counters.black_holed,
        LinkFault::Reset | LinkFault::ResetAfter { .. } => counters.reset,
        LinkFault::Flap { .. } => counters.flapped,
    }
}

/// Whether a small probe passes a link with this rule; `None` if that is unpredictable.
pub(super) fn passes_probes(rule: &Rule) -> Option<bool> {
    let by_chance = rule.loss > 0
        || rule.corrupt > 0
        || rule.corrupt_unnoticed > 0
        || rule.flap.is_some()
        || rule.rate.is_some()
        || rule.black_hole.is_some_and(|largest| largest < 100);
    if rule.drop { Some(false) } else { (!by_chance).then_some(true) }
}

/// The maximum expected latency under this rule.
pub(super) fn latency_upper_bound(rule: &Rule) -> Duration {
    let reordered = if rule.reorder > 0 { rule.reorder_by } else { Duration::ZERO };
    rule.delay + 5 * rule.jitter + reordered
}

/// The minimum latency under this rule.
pub(super) fn latency_lower_bound(rule: &Rule) -> Duration {
    let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    Duration::from_nanos(rule.shape.min_delay(nanos(rule.delay), nanos(rule.jitter)))
}

/// Whether other faults on the link prevent measuring this one.
pub(super) fn is_masked(fault: &LinkFault, rule: &Rule) -> bool {
    let other = |is_own: bool, is_there: bool| is_there && !is_own;
    rule.drop
        // Frames in flight are dropped when the link is cut again.
        || matches!(fault, LinkFault::Flap { every } if 2 * latency_upper_bound(rule) > *every)
        || other(matches!(fault, LinkFault::Flap { .. }), rule.flap.is_some())
        || other(matches!(fault, LinkFault::Bandwidth { .. }), rule.rate.is_some())
        || other(matches!(fault, LinkFault::BlackHole { .. }), rule.black_hole.is_some_and(|largest| largest < 1500))
        || rule.loss.max(rule.corrupt).max(rule.corrupt_unnoticed) > 9 * (ALL / 10) && !is_probabilistic(fault)
}

fn is_probabilistic(fault: &LinkFault) -> bool {
    matches!(fault, LinkFault::Loss(_) | LinkFault::Corrupt { .. })
}

/// The bursts that reveal a fault on `links` links with the given maximum latency. Empty if bursts can't reveal it.
pub(super) fn plan_bursts(fault: &LinkFault, links: usize, latency: Duration) -> Vec<BurstSpec> {
    let wait = PROBE_TIMEOUT + latency;
    let base = BurstSpec { count: 40, size: SIZE, every: Duration::ZERO, wait };
    let for_share = |share: Share| {
        let needed = MIN_AFFECTED * u64::from(ALL) / u64::from(share.parts().max(1));
        let all = needed.clamp(DATAGRAMS.0, DATAGRAMS.1);
        BurstSpec { count: all.div_ceil(links.max(1) as u64) as u32, ..base }
    };
    match *fault {
        LinkFault::Cut | LinkFault::Reset | LinkFault::ResetAfter { .. } => Vec::new(),
        LinkFault::Delay { jitter, .. } if jitter.is_zero() => Vec::new(),
        LinkFault::Delay { .. } => vec![BurstSpec { count: 200, ..base }],
        LinkFault::Loss(share) | LinkFault::Duplicate(share) | LinkFault::Corrupt { share, .. } => {
            vec![for_share(share)]
        }
        LinkFault::Reorder { share, by } => {
            let every = (by / 4).clamp(Duration::from_micros(20), Duration::from_micros(200));
            vec![BurstSpec { every, ..for_share(share) }]
        }
        LinkFault::Bandwidth { rate } => {
            // A tenth of a second of traffic, which fits in the link's queue.
            let bytes = (rate / 80).clamp(1000, 8 << 20) as usize;
            let size = if bytes < 10_000 { 200 } else { 1400 };
            vec![BurstSpec {
                count: (bytes / size).max(4) as u32,
                size,
                wait: wait + Duration::from_millis(400),
                ..base
            }]
        }
        LinkFault::BlackHole { above } => {
            let fits = (above as usize).saturating_sub(IP_HEADERS);
            vec![BurstSpec { count: 10, size: fits, ..base }, BurstSpec { count: 10, size: fits + 1, ..base }]
        }
        LinkFault::Flap { every } => {
            let window = (every * 5 / 2).min(MAX_FLAP_OBSERVATION);
            vec![BurstSpec { count: 60, every: window / 60, ..base }]
        }
    }
}

/// Burst results summed over all links.
#[derive(Default)]
struct BurstTotals {
    sent: u32,
    arrived: u32,
    copies: u32,
    damaged: u32,
    overtaken: u32,
}

fn sum(bursts: &[BurstResult]) -> BurstTotals {
    bursts.iter().fold(BurstTotals::default(), |sum, burst| BurstTotals {
        sent: sum.sent + burst.sent,
        arrived: sum.arrived + burst.arrived(),
        copies: sum.copies + burst.copies,
        damaged: sum.damaged + burst.damaged,
        overtaken: sum.overtaken + burst.overtaken,
    })
}

/// Whether `found` out of `all` is consistent with a probability, within five standard deviations plus three.
fn matches_probability(found: u32, all: u32, probability: f64) -> bool {
    let all = f64::from(all);
    let found = f64::from(found);
    let expected = all * probability;
    found > 0.0 && (found - expected).abs() <= 5.0 * (expected * (1.0 - probability)).sqrt() + 3.0
}

/// Evaluates the bursts on links with these rules. Returns whether they match the fault, a description and metrics.
/// There is one result per link for each entry of [`plan_bursts`].
pub(super) fn check_bursts(
    fault: &LinkFault,
    rules: &[Rule],
    specs: &[BurstSpec],
    bursts: &[Vec<BurstResult>],
) -> (bool, String, Vec<(&'static str, f64)>) {
    let Some(first) = bursts.first() else { return (false, "no probes were sent".to_owned(), Vec::new()) };
    let total = sum(first);
    let mean_probability = |ppm: fn(&Rule) -> u32| {
        let all: f64 = rules.iter().map(|rule| f64::from(ppm(rule)) / f64::from(ALL)).sum();
        all / rules.len().max(1) as f64
    };
    let intact =
        (1.0 - mean_probability(|rule| rule.corrupt)) * (1.0 - mean_probability(|rule| rule.corrupt_unnoticed));
    let spared = 1.0 - mean_probability(|rule| rule.loss);
    let missing = total.sent - total.arrived;
    let mut metrics = vec![("datagrams_sent", f64::from(total.sent)), ("datagrams_arrived", f64::from(total.arrived))];
    let sent = total.sent;
    let (good, description) = match *fault {
        LinkFault::Cut | LinkFault::Reset | LinkFault::ResetAfter { .. } => {
            (false, "datagram probes cannot detect this fault".to_owned())
        }
        LinkFault::Loss(_) | LinkFault::Corrupt { checksum: Checksum::Wrong, .. } => {
            let good = matches_probability(missing, sent, 1.0 - spared * intact);
            (good, format!("{missing} of {sent} datagrams were lost or corrupted"))
        }
        LinkFault::Corrupt { checksum: Checksum::Right, .. } => {
            metrics.push(("datagrams_damaged", f64::from(total.damaged)));
            let good =
                matches_probability(total.damaged, sent, mean_probability(|rule| rule.corrupt_unnoticed) * spared);
            (good, format!("{} of {sent} datagrams arrived corrupted", total.damaged))
        }
        LinkFault::Duplicate(_) => {
            metrics.push(("datagrams_twice", f64::from(total.copies)));
            let good = matches_probability(total.copies, total.arrived, mean_probability(|rule| rule.duplicate));
            (good, format!("{} of {} datagrams arrived twice", total.copies, total.arrived))
        }
        LinkFault::Reorder { .. } => {
            metrics.push(("datagrams_overtaken", f64::from(total.overtaken)));
            // Nothing can overtake the last datagrams, and a busy machine delivers some in batches.
            let share = mean_probability(|rule| rule.reorder);
            let good = total.overtaken > 0
                && (matches_probability(total.overtaken, total.arrived, share)
                    || f64::from(total.overtaken) < f64::from(total.arrived) * share);
            (good, format!("{} of {} datagrams were reordered", total.overtaken, total.arrived))
        }
        LinkFault::Delay { .. } => check_delay(rules, first, &mut metrics),
        LinkFault::Bandwidth { .. } => check_rate(rules, specs, first, &mut metrics),
        LinkFault::BlackHole { .. } => {
            let large = bursts.get(1).map(|bursts| sum(bursts)).unwrap_or_default();
            metrics.push(("large_sent", f64::from(large.sent)));
            metrics.push(("large_arrived", f64::from(large.arrived)));
            let good = total.arrived > 0 && large.sent > 0 && large.arrived == 0;
            let description = format!(
                "{} of {sent} small datagrams arrived, and {} of {} large ones",
                total.arrived, large.arrived, large.sent
            );
            (good, description)
        }
        LinkFault::Flap { every } => {
            let turns: usize = first
                .iter()
                .map(|v| v.latencies.windows(2).filter(|pair| pair[0].is_some() != pair[1].is_some()).count())
                .sum();
            metrics.push(("turns", turns as f64));
            let seen_whole = every >= MAX_FLAP_OBSERVATION || first.iter().all(|burst| burst.arrived() > 0);
            let seen_cut = first.iter().all(|burst| burst.arrived() < burst.sent);
            let description = format!("{missing} of {sent} datagrams were lost, with {turns} link state changes");
            (seen_cut && seen_whole, description)
        }
    };
    (good, description, metrics)
}

/// Checks the median and spread of the latencies. The description covers the first link that fails.
fn check_delay(rules: &[Rule], bursts: &[BurstResult], metrics: &mut Vec<(&'static str, f64)>) -> (bool, String) {
    let mut good = false;
    let mut description = String::new();
    for (rule, burst) in rules.iter().zip(bursts) {
        let [low, median, high] = [0.1, 0.5, 0.9].map(|share| burst.latency(share).unwrap_or_default());
        let least = burst.latency(0.0).unwrap_or_default();
        // In units of jitter: the median minus the delay, the median minus p10, and p90 minus p10.
        let (above, below, spread) = match rule.shape {
            DelayDistribution::Constant => (0.0, 0.0, 0.0),
            DelayDistribution::Uniform => (0.0, 0.8, 1.6),
            DelayDistribution::Normal => (0.0, 1.28, 2.56),
            DelayDistribution::Pareto => (0.52, 0.45, 2.24),
        };
        let expected = rule.delay + rule.jitter.mul_f64(above);
        let tolerance = rule.jitter.mul_f64(0.4);
        // A busy machine delays many datagrams, but not the fastest ones.
        let late = median.min(low + rule.jitter.mul_f64(below)).saturating_sub(expected);
        good = burst.arrived() > 0
            && least >= latency_lower_bound(rule)
            && median + tolerance >= expected
            && late <= tolerance + Duration::from_millis(10)
            && high.saturating_sub(low) >= rule.jitter.mul_f64(spread / 2.0);
        description = format!("datagrams took {low:.1?} to {high:.1?} (10th to 90th percentile), median {median:.1?}");
        let millis = |duration: Duration| duration.as_secs_f64() * 1e3;
        metrics.retain(|(name, _)| !name.starts_with("latency"));
        metrics.extend([
            ("latency_ms_p10", millis(low)),
            ("latency_ms_p50", millis(median)),
            ("latency_ms_p90", millis(high)),
        ]);
        if !good {
            break;
        }
    }
    (good, description)
}

/// Checks that no link exceeds its rate.
fn check_rate(
    rules: &[Rule],
    specs: &[BurstSpec],
    bursts: &[BurstResult],
    metrics: &mut Vec<(&'static str, f64)>,
) -> (bool, String) {
    let size = specs.first().map_or(0, |specs| specs.size + HEADERS);
    let mut good = !bursts.is_empty();
    let mut fastest = 0.0_f64;
    for (rule, burst) in rules.iter().zip(bursts) {
        let after_first = burst.arrived().saturating_sub(1);
        let rate = f64::from(after_first) * (size * 8) as f64 / burst.took.as_secs_f64().max(1e-9);
        fastest = fastest.max(rate);
        good &= after_first > 0 && rate <= 1.15 * rule.rate.unwrap_or(u64::MAX) as f64;
    }
    metrics.push(("bits_per_second", fastest.round()));
    (good, format!("measured throughput {fastest:.0} bit/s"))
}

#[cfg(test)]
mod tests;
