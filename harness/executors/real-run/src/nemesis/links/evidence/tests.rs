//! Tests of the evaluation, using synthetic bursts.

use super::*;

const MILLIS: fn(u64) -> Duration = Duration::from_millis;

/// Every measurable link fault, with typical parameters.
fn all() -> Vec<LinkFault> {
    let share = Share::percent(10);
    vec![
        LinkFault::Loss(share),
        LinkFault::Duplicate(share),
        LinkFault::Corrupt { share, checksum: Checksum::Wrong },
        LinkFault::Corrupt { share, checksum: Checksum::Right },
        LinkFault::Reorder { share, by: MILLIS(5) },
        LinkFault::Delay { by: MILLIS(50), jitter: MILLIS(10), shape: DelayDistribution::Normal },
        LinkFault::Bandwidth { rate: 1_000_000 },
        LinkFault::BlackHole { above: 500 },
        LinkFault::Flap { every: MILLIS(100) },
    ]
}

/// A burst in which every datagram arrives immediately.
fn perfect_burst(specs: &BurstSpec) -> BurstResult {
    BurstResult {
        sent: specs.count,
        latencies: vec![Some(Duration::from_micros(50)); specs.count as usize],
        took: Duration::from_micros(u64::from(specs.count)),
        ..BurstResult::default()
    }
}

fn verdict(fault: &LinkFault, change: impl Fn(usize, &mut BurstResult)) -> bool {
    let specs = plan_bursts(fault, 1, Duration::ZERO);
    let bursts: Vec<Vec<BurstResult>> = specs
        .iter()
        .enumerate()
        .map(|(number, specs)| {
            let mut burst = perfect_burst(specs);
            change(number, &mut burst);
            vec![burst]
        })
        .collect();
    check_bursts(fault, &[rule_of(fault)], &specs, &bursts).0
}

#[test]
fn open_link_verifies_no_fault() {
    for fault in all() {
        assert!(!verdict(&fault, |_, _| {}), "{fault}");
    }
}

#[test]
fn dead_link_verifies_no_partial_fault() {
    for fault in all() {
        assert!(!verdict(&fault, |_, burst| burst.latencies.fill(None)), "{fault}");
    }
}

#[test]
fn matching_effect_verifies_fault() {
    let lose = |burst: &mut BurstResult| burst.latencies.iter_mut().step_by(10).for_each(|latency| *latency = None);
    for fault in all() {
        let good = verdict(&fault, |number, burst| match fault {
            LinkFault::Loss(_) | LinkFault::Corrupt { checksum: Checksum::Wrong, .. } => lose(burst),
            LinkFault::Corrupt { .. } => {
                lose(burst);
                burst.damaged = burst.sent - burst.arrived();
            }
            LinkFault::Duplicate(_) => burst.copies = burst.sent / 10,
            LinkFault::Reorder { .. } => burst.overtaken = burst.sent / 10,
            LinkFault::Delay { .. } => {
                for (i, latency) in burst.latencies.iter_mut().enumerate() {
                    *latency = Some(MILLIS(30 + (i as u64 * 7) % 41));
                }
            }
            LinkFault::Bandwidth { .. } => burst.took = MILLIS(100),
            LinkFault::BlackHole { .. } if number == 1 => burst.latencies.fill(None),
            LinkFault::Flap { .. } => burst.latencies[..20].fill(None),
            _ => {}
        });
        assert!(good, "{fault}");
    }
}

#[test]
fn probability_check_has_bounds() {
    assert!(matches_probability(50, 1000, 0.05) && matches_probability(25, 1000, 0.05));
    assert!(
        !matches_probability(0, 1000, 0.05)
            && !matches_probability(120, 1000, 0.05)
            && !matches_probability(5, 1000, 0.05)
    );
    assert!(matches_probability(1000, 1000, 1.0) && !matches_probability(900, 1000, 1.0));
}

#[test]
fn other_faults_can_mask_a_fault() {
    let loss = LinkFault::Loss(Share::percent(5));
    let rule = rule_of(&loss);
    assert!(!is_masked(&loss, &rule));
    assert!(is_masked(&loss, &rule.combine(Rule::CUT)));
    assert!(!is_masked(&loss, &rule.combine(rule_of(&LinkFault::Duplicate(Share::ALL)))));
    for fault in all() {
        assert!(!is_masked(&fault, &rule_of(&fault)), "{fault} masks itself");
    }
}

#[test]
fn probes_distinguish_cut_and_open_links() {
    assert_eq!(passes_probes(&Rule::OPEN), Some(true));
    assert_eq!(passes_probes(&Rule::CUT), Some(false));
    assert_eq!(passes_probes(&rule_of(&LinkFault::Loss(Share::percent(1)))), None);
    assert_eq!(passes_probes(&rule_of(&LinkFault::Reset)), Some(true));
}

/// However many links there are, the measurement stays short.
#[test]
fn bursts_are_bounded() {
    for fault in all() {
        for links in [1, 2, 40, 1000] {
            for specs in plan_bursts(&fault, links, Duration::ZERO) {
                assert!(specs.every * specs.count <= MILLIS(4100), "{fault}: {specs:?}");
                assert!(u64::from(specs.count) <= DATAGRAMS.1, "{fault}: {specs:?}");
            }
        }
    }
}

#[test]
fn delay_check_tolerates_load_and_reports_failing_link() {
    let fault = LinkFault::Delay { by: MILLIS(50), jitter: MILLIS(10), shape: DelayDistribution::Uniform };
    let specs = plan_bursts(&fault, 2, Duration::ZERO);
    // Latencies of 40 to 60 ms, of which `late` in ten are another 30 ms later.
    let burst = |late: u64| {
        let latency = |n: u64| Some(MILLIS(40 + n % 21 + if n % 10 < late { 30 } else { 0 }));
        BurstResult { sent: 210, latencies: (0..210).map(latency).collect(), ..BurstResult::default() }
    };
    let check =
        |late: [u64; 2]| check_bursts(&fault, &[rule_of(&fault), rule_of(&fault)], &specs, &[late.map(burst).into()]);
    assert!(check([0, 0]).0 && check([7, 0]).0);
    let (good, description, _) = check([10, 0]);
    assert!(!good && description.contains("median 80.0ms"), "{description}");
}
