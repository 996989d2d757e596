//! Seeds for the runs of a guided search.
//!
//! A derived run depends on all runs before it, so no ordinary seed repeats it. But an exact search that starts from
//! nothing depends only on its first seed. Its findings get a seed that stands for that search, up to their position.

/// The highest bits of such a seed. It stays below 2^53, so that every JSON reader keeps it exact.
const TAG: u64 = 0b1_1110_1101;
const FIRST_SEED_BITS: u32 = 30;
const LENGTH_BITS: u32 = 14;
/// The unit of a search's length, in runs.
const UNIT: u64 = 256;
/// Further units, which cover the runs that the limits of the original search left out.
const SLACK: u64 = 2;

/// The seed of the run at `position` in the search from `first`. `None` if either is too large.
pub(super) fn encode(first: u64, position: u64) -> Option<u64> {
    let length = position / UNIT + 1 + SLACK;
    (first >> FIRST_SEED_BITS == 0 && length >> LENGTH_BITS == 0)
        .then_some((TAG << FIRST_SEED_BITS | first) << LENGTH_BITS | length)
}

/// The first seed and the number of runs of the search that a seed stands for.
pub(super) fn decode(seed: u64) -> Option<(u64, u64)> {
    let (first, length) = ((seed >> LENGTH_BITS) % (1 << FIRST_SEED_BITS), seed % (1 << LENGTH_BITS));
    (seed >> (FIRST_SEED_BITS + LENGTH_BITS) == TAG && length > SLACK).then_some((first, length * UNIT))
}
