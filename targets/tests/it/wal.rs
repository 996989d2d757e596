//! The write-ahead log's recovery from torn and corrupt records.

use duress_target_api::wal::*;
use proptest::prelude::*;

/// A log whose records were each durable before the next was written.
fn log(records: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for record in records {
        let synced = bytes.len() as u64;
        encode(record, synced, &mut bytes).expect("small records are encodable");
    }
    bytes
}

proptest! {
    #[test]
    fn intact_logs_round_trip(records in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..50), 0..20), zeros in 0usize..100) {
        let mut bytes = log(&records);
        let length = bytes.len();
        bytes.resize(length + zeros, 0);
        let recovered = recover::<Vec<u8>>(&bytes).unwrap();
        prop_assert_eq!(recovered, Recovered { records, length, tail: Tail::Clean });
    }

    #[test]
    fn a_cut_at_any_byte_loses_only_the_cut_record(records in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..30), 1..8), zeros in 0usize..40) {
        let bytes = log(&records);
        let ends: Vec<usize> = (1..=records.len()).map(|n| log(&records[..n]).len()).collect();
        for cut in 0..bytes.len() {
            let mut torn = bytes[..cut].to_vec();
            torn.resize(cut + zeros, 0);
            let recovered = recover::<Vec<u8>>(&torn).unwrap();
            // The zero padding may happen to equal the truncated bytes.
            prop_assert!(recovered.records.len() >= ends.iter().filter(|end| **end <= cut).count());
            prop_assert_eq!(&recovered.records[..], &records[..recovered.records.len()]);
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = recover::<Vec<u8>>(&bytes);
        let _ = recover_unchecked::<Vec<u8>>(&bytes);
    }

    #[test]
    fn unchecked_recovery_zero_pads_truncated_record(records in prop::collection::vec(prop::collection::vec(1u8.., 1..30), 1..8), lost in 1usize..30) {
        let bytes = log(&records);
        let whole = recover_unchecked::<Vec<u8>>(&bytes);
        prop_assert_eq!(&whole, &recover(&bytes).unwrap());
        let last = records.len() - 1;
        let lost = lost.min(records[last].len());
        let torn = recover_unchecked::<Vec<u8>>(&bytes[..bytes.len() - lost]);
        let mut expected = records.clone();
        let kept = expected[last].len() - lost;
        expected[last][kept..].fill(0);
        prop_assert_eq!(torn.records, expected);
    }
}

#[test]
fn detects_bit_flip_in_synced_prefix() {
    let mut bytes = log(&[b"one".to_vec(), b"two".to_vec(), b"three".to_vec()]);
    let second = HEADER + 4;
    bytes[second + HEADER + 1] ^= 1;
    let damage = recover::<Vec<u8>>(&bytes).unwrap_err();
    assert_eq!(damage, LogCorruption::Middle { record: 1, offset: second, next: second + HEADER + 4 });
}

#[test]
fn detects_bit_flip_or_truncation_in_rewritten_log() {
    let records = [b"one".to_vec(), Vec::new(), b"three".to_vec()];
    let whole = encode_whole(&records.each_ref().map(|record| record as &dyn Encode)).unwrap();
    assert_eq!(whole.len(), log(&records).len());
    for more in [0, 40] {
        let mut bytes = whole.clone();
        bytes.resize(whole.len() + more, 0);
        let recovered = recover::<Vec<u8>>(&bytes).unwrap();
        assert_eq!(
            (&recovered.records[..], recovered.length, recovered.tail),
            (&records[..], whole.len(), Tail::Clean)
        );
        for bit in 0..whole.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(recover::<Vec<u8>>(&flipped).is_err(), "bit {bit}");
        }
        let first = HEADER + 4;
        for cut in first..whole.len() {
            let mut short = bytes[..cut].to_vec();
            short.resize(cut + more, 0);
            assert!(recover::<Vec<u8>>(&short).is_err() || bytes.starts_with(&short), "cut at {cut}");
        }
    }
    // A record appended afterwards can still be torn.
    let mut bytes = whole.clone();
    encode(&b"four".to_vec(), whole.len() as u64, &mut bytes).unwrap();
    bytes.pop();
    let recovered = recover::<Vec<u8>>(&bytes).unwrap();
    assert_eq!((recovered.records.len(), recovered.length, recovered.tail), (3, whole.len(), Tail::Torn));
}

#[test]
fn a_hole_in_an_unsynced_batch_is_a_torn_tail() {
    let mut bytes = log(&[b"one".to_vec()]);
    let synced = bytes.len();
    for word in [b"two".to_vec(), b"three".to_vec()] {
        encode(&word, synced as u64, &mut bytes).unwrap();
    }
    bytes[synced + HEADER + 1] = 0;
    let recovered = recover::<Vec<u8>>(&bytes).unwrap();
    assert_eq!(recovered, Recovered { records: vec![b"one".to_vec()], length: synced, tail: Tail::Torn });
}
