//! The checkers' ordered map, set and sorts against those of the standard library.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use std::ops::Bound::{Excluded, Included, Unbounded};

use duress_core::seed::Seed;

/// Every write to a hasher, because a trace hash may depend on their boundaries.
#[derive(Default)]
struct Writes(Vec<Vec<u8>>);

impl Hasher for Writes {
    fn write(&mut self, bytes: &[u8]) {
        self.0.push(bytes.to_vec());
    }

    fn finish(&self) -> u64 {
        0
    }
}

/// All that a trace hash, a timeline or a stored format can show of a value.
fn appearance(value: &(impl Hash + std::fmt::Debug + serde::Serialize)) -> (Vec<Vec<u8>>, String, String, Vec<u8>) {
    let mut writes = Writes::default();
    value.hash(&mut writes);
    (writes.0, format!("{value:?}"), serde_json::to_string(value).unwrap(), postcard::to_stdvec(value).unwrap())
}

#[test]
fn a_sorted_map_behaves_as_a_b_tree() {
    for keys in [1, 8, 200, 2_000] {
        let mut ours = BTreeMap::new();
        let mut oracle = BTreeMap::new();
        let mut max_len = 0;
        for step in 0..12_000 {
            let draw = |purpose| Seed(keys).decide(&[step, purpose]).bits();
            let key = draw(0) % keys;
            let growing = step % 6_000 < 3_000;
            match (draw(1) % 4, growing) {
                (0, _) => assert_eq!(ours.remove(&key), oracle.remove(&key)),
                (1, true) => assert_eq!(ours.insert(key, step), oracle.insert(key, step)),
                (_, true) => assert_eq!(
                    ours.entry(key).and_modify(|value| *value += 1).or_insert(step),
                    oracle.entry(key).and_modify(|value| *value += 1).or_insert(step)
                ),
                (1, false) => assert_eq!(ours.pop_first(), oracle.pop_first()),
                (_, false) => assert_eq!(ours.get(&key), oracle.get(&key)),
            }
            assert_eq!(ours.len(), oracle.len());
            max_len = max_len.max(ours.len());
            if step % 1_000 == 500 {
                let keep = |other: &u64, _: &mut u64| other.abs_diff(key) > keys / 8;
                ours.retain(keep);
                oracle.retain(keep);
            }
            if step % 100 == 0 {
                let bound = |purpose, key| [Included(key), Excluded(key), Unbounded][draw(purpose) as usize % 3];
                let range = (bound(2, key), bound(3, key + 1 + draw(4) % keys));
                assert!(ours.range(range).eq(oracle.range(range)), "{range:?}");
                assert!(ours.range(range).rev().eq(oracle.range(range).rev()), "{range:?}");
                assert!(ours.iter_mut().eq(oracle.iter_mut()) && ours.clone().into_iter().eq(oracle.clone()));
                assert_eq!(appearance(&ours), appearance(&oracle));
                assert_eq!(postcard::from_bytes(&appearance(&oracle).3).as_ref(), Ok(&ours));
            }
        }
        assert!(max_len as u64 > keys / 3, "the map had at most {max_len} of {keys} keys");
    }
}

#[test]
fn a_sorted_set_behaves_as_a_b_tree() {
    let elements = |length| (0..length).map(|at| Seed(1).decide(&[at]).bits() as u16 % 500);
    for (a, b) in [(0, 3), (3, 3), (40, 700), (700, 40)] {
        let ours: [BTreeSet<u16>; 2] = [elements(a).collect(), elements(b).collect()];
        let oracle: [BTreeSet<u16>; 2] = [elements(a).collect(), elements(b).collect()];
        assert_eq!(appearance(&ours), appearance(&oracle));
        assert_eq!(postcard::from_bytes(&appearance(&oracle).3).as_ref(), Ok(&ours));
        assert!(ours[0].difference(&ours[1]).eq(oracle[0].difference(&oracle[1])));
        assert_eq!((ours[0] == ours[1], ours[0].is_subset(&ours[1])), (a == b, a <= b));
        assert_eq!(ours[0].is_disjoint(&ours[1]), a == 0);
    }
}

#[test]
fn sorts_are_stable() {
    for length in [0, 1, 2, 7, 300] {
        let items: Vec<(u64, u64)> = (0..length).map(|at| (Seed(length).decide(&[at]).bits() % 10, at)).collect();
        let [mut expected, mut by_number, mut by_key, mut whole] = [(); 4].map(|()| items.clone());
        expected.sort_unstable();
        by_number.sort_by_key(|(key, _)| *key);
        by_key.sort_by_key(|(key, _)| *key);
        whole.sort();
        assert_eq!([&by_number, &by_key, &whole], [&expected; 3]);
    }
}
