//! Seeds for the runs of a guided search.
//!
//! A derived run depends on all runs before it, so no ordinary seed repeats it. But an exact search that starts from
//! nothing depends only on its first seed, and on its limit if that is short. Its findings get a seed that stands for that
//! search, up to their position.

use duress_hunt::SHORT_SEARCH_RUNS;

/// The highest bits of such a seed. It stays below 2^53, so that every JSON reader keeps it exact.
const TAG: u64 = 0b1_1110_1101;
const FIRST_SEED_BITS: u32 = 30;
const LENGTH_BITS: u32 = 14;
/// The unit of a search's length, in runs.
const UNIT: u64 = 256;
/// Further units, which cover the runs that the limits of the original search left out.
const SLACK: u64 = 2;

/// The lengths from here on stand for the exact limits of short searches.
const FIRST_LIMIT: u64 = (1 << LENGTH_BITS) - SHORT_SEARCH_RUNS;

/// The seed of the run at `position` in the search from `first`, which had this `limit` on its runs. `None` if the seed or the
/// position is too large.
pub(super) fn encode(first: u64, position: u64, limit: Option<u64>) -> Option<u64> {
    let length = match limit {
        Some(limit) if limit < SHORT_SEARCH_RUNS => FIRST_LIMIT + limit,
        _ => Some(position / UNIT + 1 + SLACK).filter(|length| *length < FIRST_LIMIT)?,
    };
    (first >> FIRST_SEED_BITS == 0).then_some((TAG << FIRST_SEED_BITS | first) << LENGTH_BITS | length)
}

/// The first seed and the number of runs of the search that a seed stands for.
pub(super) fn decode(seed: u64) -> Option<(u64, u64)> {
    let first = (seed >> LENGTH_BITS) % (1 << FIRST_SEED_BITS);
    let length = seed % (1 << LENGTH_BITS);
    if seed >> (FIRST_SEED_BITS + LENGTH_BITS) != TAG || length <= SLACK {
        return None;
    }
    let runs = if length > FIRST_LIMIT { length - FIRST_LIMIT } else { (length * UNIT).max(SHORT_SEARCH_RUNS) };
    Some((first, runs))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_repeats_the_limit_of_a_short_search_and_makes_no_other_search_short() {
        for (position, limit, runs) in [
            (70, Some(100), 100),
            (70, Some(1_023), 1_023),
            (70, Some(1_500), 1_024),
            (70, None, 1_024),
            (5_000, None, 5_632),
        ] {
            assert_eq!(encode(8, position, limit).and_then(decode), Some((8, runs)), "{position} of {limit:?}");
        }
    }
}
