//! The erasure codes, under every combination of lost shards.

use duress_core::seed::Seed;
use duress_textbook_common::Blob;
use duress_textbook_systems::storage::Code;

/// The number of ways to lose `lost` shards after which the object is restored. No loss may yield a wrong object.
fn survived(code: &Code, size: usize, lost: u32) -> usize {
    let object = Blob::expand(7, size).0;
    let shards = code.encode(object.clone());
    let restores = |losses: &u32| {
        let left = shards.iter().enumerate().map(|(index, shard)| (losses >> index & 1 == 0).then(|| shard.clone()));
        code.decode(&left.collect::<Vec<_>>()).inspect(|restored| assert_eq!(restored[..size], object)).is_some()
    };
    (0u32..1 << shards.len()).filter(|losses| losses.count_ones() == lost).filter(restores).count()
}

#[test]
fn codes_survive_exactly_their_stated_losses() {
    for size in [16, 101, 512] {
        let reed_solomon = Code::new("reed-solomon", 4, 2, Seed(1));
        assert_eq!([0, 1, 2, 3].map(|lost| survived(&reed_solomon, size, lost)), [1, 6, 15, 0]);
        let xor = Code::new("xor", 4, 1, Seed(1));
        assert_eq!([0, 1, 2].map(|lost| survived(&xor, size, lost)), [1, 5, 0]);
    }
}

#[test]
fn an_lt_code_survives_every_stated_loss() {
    for (seed, (data, parity, combinations)) in (0..12).zip([(4, 2, 15), (1, 1, 2), (8, 3, 165)].into_iter().cycle()) {
        let code = Code::new("lt", data, parity, Seed(seed));
        assert_eq!(survived(&code, 101, parity as u32), combinations);
    }
}
