//! Properties of resolved faults.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{
    ClusterView, DelayDistribution, Effect, Fault, Grudge, Host, HostFault, LinkFault, ResolvedFault, Selector, Sides,
    Unresolvable,
};
use proptest::prelude::*;

fn view(nodes: usize, clients: usize) -> ClusterView {
    let named = |prefix: &str, n: usize| (1..=n).map(|i| Host::from(format!("{prefix}{i}"))).collect::<Vec<_>>();
    let nodes = named("n", nodes);
    ClusterView {
        primaries: nodes.first().cloned().into_iter().collect(),
        nodes,
        clients: named("c", clients),
        ..ClusterView::default()
    }
}

fn cut(grudge: Grudge, view: &ClusterView, seed: u64, key: u64) -> ResolvedFault {
    Fault::from(grudge).resolve(view, Seed(seed), key).expect("resolvable")
}

/// The nodes that `node` can reach in both directions.
fn sees(view: &ClusterView, resolved: &ResolvedFault, node: &Host) -> BTreeSet<Host> {
    let open = |a: &Host, b: &Host| !resolved.links.contains(&(a.clone(), b.clone()));
    view.nodes.iter().filter(|other| *other == node || (open(node, other) && open(other, node))).cloned().collect()
}

fn symmetric(resolved: &ResolvedFault) -> bool {
    resolved.links.iter().all(|(a, b)| resolved.links.contains(&(b.clone(), a.clone())))
}

fn any_grudge() -> impl Strategy<Value = Grudge> {
    (0..Grudge::ALL.len()).prop_map(|i| Grudge::ALL[i].0.clone())
}

#[test]
fn descriptions_list_nodes_in_numerical_order() {
    let selector = Selector::Names(["n10", "n2", "c1"].map(Into::into).into());
    let fault = Fault::Hosts { selector, effect: HostFault::Suspend };
    assert_eq!(fault.resolve(&view(12, 1), Seed(1), 1).unwrap().description, "suspend: c1 n2 n10");
}

proptest! {
    #[test]
    fn partitions_cut_something_and_are_symmetric_unless_asked(
        grudge in any_grudge(), nodes in 3usize..=9, seed in any::<u64>(), key in any::<u64>(), split in any::<bool>(),
    ) {
        let view = view(nodes, 3);
        let clients = if split { Sides::Split } else { Sides::Stay };
        let fault = Fault::Links { grudge: grudge.clone(), clients, effect: LinkFault::Cut, port: None };
        let resolved = fault.resolve(&view, Seed(seed), key).unwrap();
        prop_assert!(!resolved.links.is_empty());
        prop_assert_eq!(symmetric(&resolved), !matches!(grudge, Grudge::RandomAsymmetric | Grudge::HalfOpen), "{}", resolved.description);
        prop_assert_eq!(&fault.resolve(&view, Seed(seed), key).unwrap(), &resolved);
        prop_assert!(resolved.links.iter().all(|(a, b)| a != b));
        let touches_clients = resolved.hosts.iter().any(|host| host.starts_with('c'));
        prop_assert_eq!(touches_clients, grudge == Grudge::ClientFromNode || (split && grudge.has_sides()));
    }

    #[test]
    fn a_majority_stays_connected(nodes in 3usize..=9, seed in any::<u64>()) {
        let view = view(nodes, 0);
        for grudge in [
            Grudge::MajorityMinority,
            Grudge::BareMajority,
            Grudge::IsolateOne,
            Grudge::LeaderAlone,
            Grudge::LeaderMinority,
            Grudge::SingleLink,
        ] {
            let resolved = cut(grudge, &view, seed, 1);
            let widest = view.nodes.iter().map(|node| sees(&view, &resolved, node).len()).max().unwrap();
            prop_assert!(widest > nodes / 2, "{}", resolved.description);
        }
    }

    #[test]
    fn leaves_majority_matches_brute_force(
        grudge in any_grudge(), nodes in 1usize..=8, seed in any::<u64>(), key in any::<u64>(),
    ) {
        let view = view(nodes, 2);
        prop_assume!(nodes >= grudge.min_nodes());
        let resolved = cut(grudge.clone(), &view, seed, key);
        let seen: Vec<BTreeSet<Host>> = view.nodes.iter().map(|node| sees(&view, &resolved, node)).collect();
        // Find the largest fully connected set by brute force.
        let connected = |set: u32| {
            (0..nodes).filter(|i| set >> i & 1 == 1).all(|i| {
                (0..nodes).filter(|j| set >> j & 1 == 1).all(|j| seen[i].contains(&view.nodes[j]))
            })
        };
        let widest = (0u32..1 << nodes).filter(|set| connected(*set)).map(u32::count_ones).max().unwrap_or(0);
        let left = widest as usize > nodes / 2;
        if grudge.leaves_majority(nodes) {
            prop_assert!(left, "{}", resolved.description);
        } else if grudge != Grudge::RandomAsymmetric {
            prop_assert!(!left, "{}", resolved.description);
        }
    }

    #[test]
    fn leaves_majority_matches_resolved_selectors(which in 0..Selector::ALL.len(), nodes in 1usize..=9, seed in any::<u64>()) {
        let selector = Selector::ALL[which].0.clone();
        prop_assume!(nodes >= selector.min_nodes() && selector != Selector::Holder);
        let view = view(nodes, 2);
        let resolved = Fault::pause(selector.clone()).resolve(&view, Seed(seed), 1).unwrap();
        let hit = resolved.hosts.iter().filter(|host| host.starts_with('n')).count();
        prop_assert_eq!(selector.leaves_majority(nodes), nodes - hit > nodes / 2, "{}", resolved.description);
    }

    #[test]
    fn primary_minority_is_maximal(nodes in 3usize..=9, seed in any::<u64>()) {
        let view = view(nodes, 0);
        let resolved = cut(Grudge::LeaderMinority, &view, seed, 1);
        prop_assert_eq!(sees(&view, &resolved, &view.primaries[0]).len(), (nodes - 1) / 2);
        let resolved = cut(Grudge::BareMajority, &view, seed, 1);
        let widest = view.nodes.iter().map(|node| sees(&view, &resolved, node).len()).max().unwrap();
        prop_assert_eq!(widest, nodes / 2 + 1);
    }

    #[test]
    fn on_a_ring_each_sees_its_own_majority(nodes in 3usize..=9, seed in any::<u64>()) {
        let view = view(nodes, 0);
        let resolved = cut(Grudge::MajoritiesRing, &view, seed, 1);
        let seen: BTreeSet<_> = view.nodes.iter().map(|node| sees(&view, &resolved, node)).collect();
        prop_assert!(seen.iter().all(|hosts| hosts.len() > nodes / 2), "{}", resolved.description);
        prop_assert_eq!(seen.len(), nodes, "majorities must be distinct: {}", resolved.description);
    }

    #[test]
    fn only_the_bridge_reaches_all_nodes(nodes in 3usize..=9, seed in any::<u64>()) {
        let view = view(nodes, 0);
        let resolved = cut(Grudge::Bridge, &view, seed, 1);
        let bridges: Vec<_> = view.nodes.iter().filter(|node| sees(&view, &resolved, node).len() == nodes).collect();
        prop_assert_eq!(bridges.len(), 1, "{}", resolved.description);
    }

    #[test]
    fn selectors_choose_expected_counts(nodes in 1usize..=9, seed in any::<u64>(), key in any::<u64>()) {
        let view = view(nodes, 2);
        for (selector, count) in [
            (Selector::One, 1),
            (Selector::Minority, (nodes - 1) / 2),
            (Selector::Majority, nodes / 2 + 1),
            (Selector::All, nodes),
            (Selector::Leader, 1),
            (Selector::Followers, nodes - 1),
            (Selector::LeaderAndFollower, 2),
            (Selector::Client, 1),
        ] {
            if nodes < selector.min_nodes() {
                continue;
            }
            let resolved = Fault::kill(selector.clone()).resolve(&view, Seed(seed), key).unwrap();
            prop_assert_eq!(resolved.hosts.iter().collect::<BTreeSet<_>>().len(), count, "{:?}", selector);
            prop_assert!(resolved.links.is_empty());
        }
    }
}

#[test]
fn seeds_and_numbers_make_different_choices() {
    let view = view(5, 2);
    let all: BTreeSet<String> = (0..50).map(|key| cut(Grudge::Halves, &view, 7, key).description).collect();
    assert!(all.len() > 5, "{all:?}");
    let all: BTreeSet<String> = (0..50).map(|seed| cut(Grudge::Halves, &view, seed, 1).description).collect();
    assert!(all.len() > 5, "{all:?}");
}

#[test]
fn skips_hosts_that_are_down() {
    let mut view = view(3, 1);
    view.down = [Host::from("n1"), Host::from("n2")].into();
    for key in 0..20 {
        let resolved = Fault::pause(Selector::Majority).resolve(&view, Seed(1), key).unwrap();
        assert_eq!(resolved.hosts, ["n3"]);
    }
    assert_eq!(Fault::kill(Selector::Leader).resolve(&view, Seed(1), 1), Err(Unresolvable::NoPrimary));
    view.down.insert("n3".into());
    assert_eq!(Fault::kill(Selector::One).resolve(&view, Seed(1), 1), Err(Unresolvable::AllDown));
}

#[test]
fn rejects_unresolvable_faults() {
    let mut small = view(2, 0);
    let refused = |fault: Fault, view: &ClusterView| fault.resolve(view, Seed(1), 1).unwrap_err();
    assert_eq!(refused(Grudge::Bridge.into(), &small), Unresolvable::TooFewNodes { needed: 3, found: 2 });
    assert_eq!(refused(Grudge::ClientFromNode.into(), &small), Unresolvable::NoClients);
    assert_eq!(refused(Fault::pause(Selector::Holder), &small), Unresolvable::NoHolder);
    assert_eq!(refused(Fault::pause(Selector::Client), &small), Unresolvable::NoClients);
    let stranger = Selector::Names(vec!["n1".into(), "n7".into()]);
    assert_eq!(refused(Fault::kill(stranger), &small), Unresolvable::UnknownHost("n7".into()));
    small.primaries.clear();
    let waits = refused(Grudge::LeaderAlone.into(), &small);
    assert_eq!(waits, Unresolvable::NoPrimary);
    assert!(waits.is_transient());
    assert_eq!(refused(Fault::pause(Selector::Follower), &small), Unresolvable::NoPrimary);
}

#[test]
fn resolves_or_rejects_at_every_cluster_size() {
    for nodes in 1..=9 {
        let view = ClusterView { holder: Some("c1".into()), ..view(nodes, 2) };
        let refused = |min: usize| (nodes < min).then_some(Unresolvable::TooFewNodes { needed: min, found: nodes });
        for (selector, description) in Selector::ALL {
            let found = Fault::pause(selector.clone()).resolve(&view, Seed(3), 1);
            assert_eq!(found.as_ref().err(), refused(selector.min_nodes()).as_ref(), "{description}, {nodes} nodes");
            let Ok(found) = found else { continue };
            let hit = found.hosts.iter().filter(|host| host.starts_with('n')).count();
            match selector {
                Selector::Minority => assert!(hit > 0 && 2 * hit < nodes, "{}", found.description),
                Selector::Majority => assert!(2 * hit > nodes && 2 * (hit - 1) <= nodes, "{}", found.description),
                _ => {}
            }
        }
        for (grudge, description) in Grudge::ALL {
            let found = Fault::from(grudge.clone()).resolve(&view, Seed(3), 1);
            assert_eq!(found.as_ref().err(), refused(grudge.min_nodes()).as_ref(), "{description}, {nodes} nodes");
            let Ok(found) = found else { continue };
            assert!(!found.links.is_empty(), "{}", found.description);
            if grudge.has_sides() && grudge.name().contains("minority") {
                let seen = view.nodes.iter().map(|node| sees(&view, &found, node).len());
                assert!(seen.min().is_some_and(|fewest| 2 * fewest < nodes), "{}", found.description);
            }
        }
    }
}

#[test]
fn one_way_cuts_only_outgoing_links() {
    let view = view(3, 2);
    let alone = cut(Grudge::OneWay(Grudge::LeaderAlone.into()), &view, 1, 1);
    assert_eq!(alone.description, "partition: n1 -> n2 n3 (leader-alone, one way)");
    assert_eq!(alone.links, [("n1".into(), "n2".into()), ("n1".into(), "n3".into())].into());
    for (grudge, _) in Grudge::ALL.iter().filter(|(grudge, _)| grudge.has_directions()) {
        for clients in [Sides::Stay, Sides::Split] {
            let both = Fault::Links { grudge: grudge.clone(), clients, effect: LinkFault::Cut, port: None };
            let one = Fault::Links {
                grudge: Grudge::OneWay(grudge.clone().into()),
                clients,
                effect: LinkFault::Cut,
                port: None,
            };
            let both = both.resolve(&view, Seed(2), 1).unwrap();
            let one = one.resolve(&view, Seed(2), 1).unwrap();
            assert_eq!(one.links.len() * 2, both.links.len(), "{}", one.description);
            assert!(
                one.links.is_subset(&both.links)
                    && one.links.iter().all(|(a, b)| !one.links.contains(&(b.clone(), a.clone())))
            );
        }
    }
}

#[test]
fn role_links_use_current_roles() {
    let mut view = view(5, 2);
    let between = |from, to, one_way| Grudge::Between { groups: vec![(from, to)], one_way };
    view.primaries = vec!["n4".into()];
    let deaf = cut(between(Selector::All, Selector::Leader, true), &view, 1, 1);
    assert_eq!(deaf.description, "partition: n1 -> n4, n2 -> n4, n3 -> n4, n5 -> n4 (links)");
    let both = cut(between(Selector::Leader, Selector::Followers, false), &view, 1, 1);
    assert_eq!(both.links.len(), 8);
    let client = cut(between(Selector::Names(vec!["c1".into()]), Selector::Leader, true), &view, 1, 1);
    assert_eq!(client.description, "partition: c1 -> n4 (links)");
    // Random picks avoid the other group.
    for key in 0..50 {
        for (from, to, links) in [
            (Selector::One, Selector::One, 1),
            (Selector::One, Selector::Leader, 1),
            (Selector::Minority, Selector::Majority, 6),
            (Selector::One, Selector::All, 4),
        ] {
            let found = cut(between(from, to, true), &view, 1, key);
            assert_eq!(found.links.len(), links, "{}", found.description);
        }
    }
    let leaderless = ClusterView { primaries: vec![], ..view };
    let waits =
        Fault::from(between(Selector::Leader, Selector::All, true)).resolve(&leaderless, Seed(1), 1).unwrap_err();
    assert!(waits.is_transient());
}

#[test]
fn resolves_and_describes_explicit_links() {
    let view = view(3, 3);
    let links = vec![("n1".into(), "n2".into()), ("c1".into(), "n1".into())];
    let both = cut(Grudge::Links { links: links.clone(), one_way: false }, &view, 1, 1);
    assert_eq!(both.description, "partition: c1 <-> n1, n1 <-> n2 (links)");
    assert_eq!(both.links.len(), 4);
    assert_eq!(both.hosts, ["c1", "n1", "n2"]);
    let delay =
        LinkFault::Delay { by: Duration::from_millis(250), jitter: Duration::ZERO, shape: DelayDistribution::Constant };
    let slow = Fault::links(Grudge::Links { links, one_way: true }, delay);
    let slow = slow.resolve(&view, Seed(1), 1).unwrap();
    assert_eq!(slow.description, "delay of 250ms: c1 -> n1, n1 -> n2 (links)");
    assert_eq!(slow.effect, Effect::Links(delay));
    assert_eq!(slow.links.len(), 2);
}

#[test]
fn descriptions_name_all_hosts() {
    let view = view(3, 2);
    assert_eq!(cut(Grudge::LeaderAlone, &view, 1, 1).description, "partition: n1 | n2 n3 (leader-alone)");
    let split = Fault::Links { grudge: Grudge::LeaderAlone, clients: Sides::Split, effect: LinkFault::Cut, port: None };
    let split = split.resolve(&view, Seed(1), 1).unwrap();
    assert!(split.description.contains('c') && split.links.len() == 4 + 2 * 2 + 2, "{}", split.description);
    let crash = Fault::kill(Selector::Leader).resolve(&view, Seed(1), 1).unwrap();
    assert_eq!((crash.description.as_str(), crash.effect), ("kill: n1 (leader)", Effect::Hosts(HostFault::Kill)));
}

#[test]
fn names_round_trip() {
    for (grudge, _) in Grudge::ALL {
        assert_eq!(Grudge::named(grudge.name()).as_ref(), Some(grudge));
    }
    for (selector, _) in Selector::ALL {
        assert_eq!(Selector::named(selector.name()).as_ref(), Some(selector));
    }
    for (kind, _) in duress_fault::Kind::ALL {
        assert_eq!(duress_fault::Kind::named(kind.name()), Some(*kind));
    }
}
