//! Tests of the per-frame decisions, without real frames.

use super::*;

const LINK: Link = Link { from: PortId::new(0), to: PortId::new(1) };
const MILLIS: fn(u64) -> Duration = Duration::from_millis;

fn action(rule: &Rule, number: u64) -> FrameAction {
    decide(rule, Seed(1), LINK, &FrameInfo::small(number))
}

fn delivery(rule: &Rule, number: u64) -> Delivery {
    match action(rule, number) {
        FrameAction::Deliver(delivery) => delivery,
        other => panic!("frame {number} is not delivered: {other:?}"),
    }
}

/// A rule that combines the probabilistic faults.
fn mixed_faults() -> Rule {
    Rule {
        delay: MILLIS(5),
        jitter: MILLIS(2),
        shape: DelayDistribution::Normal,
        loss: 100_000,
        reorder: 50_000,
        reorder_by: MILLIS(9),
        duplicate: 30_000,
        corrupt: 20_000,
        corrupt_unnoticed: 10_000,
        ..Rule::OPEN
    }
}

#[test]
fn the_default_rule_is_open() {
    assert!(Rule::default().is_open());
    assert_eq!(action(&Rule::default(), 0), FrameAction::Deliver(Delivery::default()));
}

#[test]
fn a_cut_wins_over_everything() {
    let rule = Rule { drop: true, reset: true, ..mixed_faults() };
    assert!((0..100).all(|n| action(&rule, n) == FrameAction::Drop(DropCause::Cut)));
    assert!(!rule.is_open());
}

#[test]
fn a_delay_is_the_same_for_every_frame() {
    let rule = Rule::delayed(MILLIS(5));
    for frame in 0..100 {
        assert_eq!(delivery(&rule, frame), Delivery { after: MILLIS(5), ..Delivery::default() });
    }
}

#[test]
fn decisions_are_deterministic() {
    let links = [(0, 1), (1, 0), (0, 2)].map(|(a, b)| Link { from: PortId::new(a), to: PortId::new(b) });
    let actions = |seed| -> Vec<FrameAction> {
        let all = links.iter().flat_map(|link| (0..500).map(move |n| (*link, n)));
        all.map(|(link, n)| decide(&mixed_faults(), Seed(seed), link, &FrameInfo::small(n))).collect()
    };
    assert_eq!(actions(7), actions(7));
    assert_ne!(actions(7), actions(8));
    let one_by_one = |link: Link, n| decide(&mixed_faults(), Seed(7), link, &FrameInfo::small(n));
    assert_eq!(actions(7)[999], one_by_one(links[1], 499), "earlier frames must not matter");
}

#[test]
fn adding_a_fault_does_not_change_other_decisions() {
    let lossy = Rule { loss: 100_000, ..Rule::OPEN };
    let both = Rule { duplicate: 200_000, corrupt: 300_000, ..lossy };
    let lost =
        |rule: &Rule| -> Vec<u64> { (0..2000).filter(|n| matches!(action(rule, *n), FrameAction::Drop(_))).collect() };
    assert_eq!(lost(&lossy), lost(&both));
    let more = Rule { loss: 150_000, ..Rule::OPEN };
    assert!(lost(&lossy).iter().all(|n| lost(&more).contains(n)), "more loss loses the same frames, and others");
}

/// The tolerance is 4.5 standard deviations, which chance exceeds once in 150,000 trials. The seed is fixed anyway.
#[test]
fn fault_rates_match_their_probabilities() {
    const FRAMES: u64 = 100_000;
    let count = |rule: Rule, wanted: fn(FrameAction) -> bool| (0..FRAMES).filter(|n| wanted(action(&rule, *n))).count();
    for share in [0, 1_000, 10_000, 50_000, 250_000, 900_000, ALL] {
        let p = f64::from(share) / f64::from(ALL);
        let mean = p * FRAMES as f64;
        let deviation = (p * (1.0 - p) * FRAMES as f64).sqrt();
        let counts = [
            count(Rule { loss: share, ..Rule::OPEN }, |v| v == FrameAction::Drop(DropCause::Loss)),
            count(
                Rule { reorder: share, reorder_by: MILLIS(1), ..Rule::OPEN },
                |v| matches!(v, FrameAction::Deliver(d) if d.reordered && d.after == MILLIS(1)),
            ),
            count(Rule { duplicate: share, ..Rule::OPEN }, |v| matches!(v, FrameAction::Deliver(d) if d.twice)),
            count(
                Rule { corrupt: share, ..Rule::OPEN },
                |v| matches!(v, FrameAction::Deliver(Delivery { flip: Some(flip), .. }) if !flip.unnoticed),
            ),
            count(
                Rule { corrupt_unnoticed: share, ..Rule::OPEN },
                |v| matches!(v, FrameAction::Deliver(Delivery { flip: Some(flip), .. }) if flip.unnoticed),
            ),
        ];
        for (fault, counted) in counts.into_iter().enumerate() {
            let off = (counted as f64 - mean).abs();
            assert!(off <= 4.5 * deviation, "fault {fault}: {counted} of {FRAMES} at {share} ppm");
        }
    }
}

#[test]
fn delays_have_their_shapes() {
    let drawn = |shape, by, jitter| -> Vec<f64> {
        let rule = Rule { delay: by, jitter, shape, ..Rule::OPEN };
        (0..20_000).map(|n| delivery(&rule, n).after.as_secs_f64() * 1e3).collect()
    };
    let mean = |samples: &[f64]| samples.iter().sum::<f64>() / samples.len() as f64;
    let deviation = |samples: &[f64]| {
        (samples.iter().map(|x| (x - mean(samples)).powi(2)).sum::<f64>() / samples.len() as f64).sqrt()
    };
    let within = |samples: &[f64], low, high| samples.iter().all(|x| (low..=high).contains(x));

    let constant = drawn(DelayDistribution::Constant, MILLIS(50), MILLIS(10));
    assert!(within(&constant, 50.0, 50.0));
    let uniform = drawn(DelayDistribution::Uniform, MILLIS(50), MILLIS(10));
    assert!(within(&uniform, 40.0, 60.0) && (mean(&uniform) - 50.0).abs() < 0.2, "{}", mean(&uniform));
    assert!((deviation(&uniform) - 20.0 / 12f64.sqrt()).abs() < 0.1);
    let normal = drawn(DelayDistribution::Normal, MILLIS(50), MILLIS(10));
    assert!(within(&normal, 10.0, 90.0) && (mean(&normal) - 50.0).abs() < 0.4, "{}", mean(&normal));
    assert!((deviation(&normal) - 10.0).abs() < 0.3, "{}", deviation(&normal));
    let pareto = drawn(DelayDistribution::Pareto, MILLIS(50), MILLIS(10));
    assert!(within(&pareto, 50.0, 550.0) && (mean(&pareto) - 60.0).abs() < 0.8, "{}", mean(&pareto));
    assert!(pareto.iter().any(|x| *x > 100.0), "the tail is long");
    assert!(within(&drawn(DelayDistribution::Normal, MILLIS(1), MILLIS(10)), 0.0, 41.0), "never below zero");
}

#[test]
fn large_packets_vanish_in_a_black_hole() {
    let rule = Rule { black_hole: Some(500), ..Rule::OPEN };
    for (packet, expected) in [
        (500, FrameAction::Deliver(Delivery::default())),
        (501, FrameAction::Drop(DropCause::BlackHole)),
        (u32::MAX, FrameAction::Drop(DropCause::BlackHole)),
    ] {
        assert_eq!(decide(&rule, Seed(1), LINK, &FrameInfo { packet, ..FrameInfo::small(3) }), expected);
    }
}

#[test]
fn only_tcp_is_reset() {
    let rule = Rule { reset: true, ..Rule::OPEN };
    assert_eq!(decide(&rule, Seed(1), LINK, &FrameInfo { is_tcp: true, ..FrameInfo::small(0) }), FrameAction::Reset);
    assert_eq!(action(&rule, 0), FrameAction::Deliver(Delivery::default()));
}

#[test]
fn a_flapping_link_alternates() {
    let rule = Rule { flap: Some(MILLIS(10)), ..Rule::OPEN };
    for (age, cut) in [(0, true), (9, true), (10, false), (19, false), (20, true), (35, false), (1_000_000, true)] {
        let verdict = decide(&rule, Seed(1), LINK, &FrameInfo { age: MILLIS(age), ..FrameInfo::small(0) });
        assert_eq!(verdict == FrameAction::Drop(DropCause::Flap), cut, "after {age} ms");
    }
    assert!(Rule { flap: Some(Duration::ZERO), ..Rule::OPEN }.is_cut_at(Duration::ZERO), "no division by zero");
}

#[test]
fn rules_combine() {
    let lossy = Rule { loss: 500_000, ..Rule::OPEN };
    assert_eq!(lossy.combine(lossy).loss, 750_000);
    assert_eq!(lossy.combine(Rule { loss: ALL, ..Rule::OPEN }).loss, ALL);
    assert_eq!(Rule { loss: 1, ..Rule::OPEN }.combine(Rule::OPEN).loss, 1, "nothing is rounded away");
    assert!(Rule::CUT.combine(lossy).drop && lossy.combine(Rule::CUT).drop);
    assert_eq!(Rule::delayed(MILLIS(3)).combine(Rule::delayed(MILLIS(7))).delay, MILLIS(7));
    let narrow = |rate| Rule { rate: Some(rate), ..Rule::OPEN };
    assert_eq!(narrow(5).combine(narrow(3)).combine(Rule::OPEN).rate, Some(3));
    for rule in [mixed_faults(), narrow(9), Rule { flap: Some(MILLIS(1)), reset: true, ..Rule::OPEN }] {
        assert_eq!(rule.combine(Rule::OPEN), rule);
        assert_eq!(Rule::OPEN.combine(rule), rule);
        assert_eq!(rule.combine(narrow(4)), narrow(4).combine(rule));
    }
}

#[test]
fn rules_display_a_summary() {
    assert_eq!(Rule::OPEN.to_string(), "open");
    assert_eq!(Rule::CUT.to_string(), "cut");
    let rule = Rule { loss: 25_000, rate: Some(1_000_000), ..Rule::delayed(MILLIS(20)) };
    assert_eq!(rule.to_string(), "delay of 20ms, loss of 2.5%, 1000000 bit/s");
}
