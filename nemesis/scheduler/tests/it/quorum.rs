//! Tests of the split into a quorum and unavailable nodes.

use std::collections::BTreeSet;

use duress_core::history::Host;
use duress_core::seed::Seed;
use duress_fault::{Effect, LinkFault};
use duress_scheduler::QuorumSplit;

#[test]
fn cuts_exactly_the_links_across_the_split() {
    let name = |letter: &str, n: usize| Host::from(format!("{letter}{n}"));
    let nodes: Vec<Host> = (1..=5).map(|n| name("n", n)).collect();
    let clients: Vec<Host> = (1..=2).map(|n| name("c", n)).collect();
    let mut kinds = BTreeSet::new();
    let mut chosen = BTreeSet::new();
    for seed in 0..50 {
        let held = QuorumSplit::draw(&nodes, &clients, 3, Seed(seed)).expect("some nodes are outside the quorum");
        assert_eq!((held.healed.len(), held.unavailable.len()), (3, 2));
        assert!(held.healed.iter().all(|node| !held.unavailable.contains(node)));
        kinds.insert(held.fault.kind);
        chosen.insert(held.healed.clone());
        for a in nodes.iter().chain(&clients) {
            for b in nodes.iter().chain(&clients).filter(|b| *b != a) {
                let away = (held.unavailable.contains(a), held.unavailable.contains(b));
                let cut = held.fault.links.contains(&(a.clone(), b.clone()));
                assert_eq!(cut, held.fault.effect == Effect::Links(LinkFault::Cut) && (away.0 != away.1), "{a} -> {b}");
            }
        }
    }
    assert!(kinds.len() == 2 && chosen.len() == 10, "{kinds:?}, {chosen:?}");
    assert_eq!(QuorumSplit::draw(&nodes, &clients, 5, Seed(1)), None);
}
