//! An LT code (M. Luby, "LT Codes", 2002), whose symbols are grouped into shards.
//!
//! A symbol is the XOR of some source blocks. The code is rateless, and no number of symbols is certain to decode. Shards
//! therefore grow until every combination of the tolerated losses decodes.

use duress_core::seed::{Seed, shuffled};

/// The number of source blocks per data shard.
const BLOCKS_PER_SHARD: usize = 4;
/// The parameters c and δ of the robust soliton distribution.
const SOLITON: (f64, f64) = (0.1, 0.5);
/// The number of random symbols per shard after which further ones are plain blocks, which ends the growth.
const MAX_RANDOM_SYMBOLS: usize = 64;

/// A set of source blocks, with one bit for each.
type Blocks = u32;

pub(super) struct LtCode {
    pub(super) blocks: usize,
    /// For each shard, the blocks of its symbols.
    shards: Vec<Vec<Blocks>>,
}

pub(super) fn xor(into: &mut [u8], other: &[u8]) {
    into.iter_mut().zip(other).for_each(|(byte, other)| *byte ^= other);
}

/// The weight of each degree from 1 to `blocks`, by definition 11 of the paper.
fn robust_soliton(blocks: usize) -> Vec<f64> {
    let (c, delta) = SOLITON;
    let k = blocks as f64;
    let ripple = c * (k / delta).ln() * k.sqrt();
    let spike = (k / ripple).round() as usize;
    let weight = |degree: usize| {
        let d = degree as f64;
        let ideal = if degree == 1 { 1.0 / k } else { 1.0 / (d * (d - 1.0)) };
        match degree.cmp(&spike) {
            std::cmp::Ordering::Less => ideal + ripple / (d * k),
            std::cmp::Ordering::Equal => ideal + ripple * (ripple / delta).ln().max(0.0) / k,
            std::cmp::Ordering::Greater => ideal,
        }
    };
    (1..=blocks).map(weight).collect()
}

impl LtCode {
    pub(super) fn new(data: usize, parity: usize, seed: Seed) -> LtCode {
        let mut code = LtCode { blocks: data * BLOCKS_PER_SHARD, shards: vec![Vec::new(); data + parity] };
        let weights = robust_soliton(code.blocks);
        for round in 0..MAX_RANDOM_SYMBOLS + code.blocks {
            for (shard, symbols) in code.shards.iter_mut().enumerate() {
                let mut mass = seed.decide(&[shard as u64, round as u64]).unit() * weights.iter().sum::<f64>();
                let below = weights.iter().take_while(|weight| {
                    mass -= **weight;
                    mass > 0.0
                });
                let chosen =
                    shuffled(seed, &[shard as u64, round as u64, 0], code.blocks).into_iter().take(1 + below.count());
                let random = chosen.fold(0, |blocks, block| blocks | 1 << block);
                symbols.push(round.checked_sub(MAX_RANDOM_SYMBOLS).map_or(random, |block| 1 << block));
            }
            let mut survivors = (0u32..1 << code.shards.len()).filter(|shards| shards.count_ones() as usize == data);
            if survivors.all(|shards| code.decodes(shards)) {
                break;
            }
        }
        code
    }

    /// Whether the shards in this bit set suffice.
    fn decodes(&self, shards: u32) -> bool {
        let present = self.shards.iter().enumerate().filter(|(shard, _)| shards >> shard & 1 == 1);
        self.peel(present.flat_map(|(_, symbols)| symbols.iter().map(|blocks| (*blocks, Vec::new()))).collect())
            .is_some()
    }

    /// Repeatedly takes a symbol of one block, and removes that block from all others.
    fn peel(&self, mut symbols: Vec<(Blocks, Vec<u8>)>) -> Option<Vec<u8>> {
        let mut decoded = vec![Vec::new(); self.blocks];
        for _ in 0..self.blocks {
            let (block, bytes) = symbols.swap_remove(symbols.iter().position(|(blocks, _)| blocks.is_power_of_two())?);
            for (blocks, other) in symbols.iter_mut().filter(|(blocks, _)| blocks & block != 0) {
                *blocks ^= block;
                xor(other, &bytes);
            }
            decoded[block.ilog2() as usize] = bytes;
        }
        Some(decoded.concat())
    }

    /// The length of `object` must be a multiple of the number of blocks.
    pub(super) fn encode(&self, object: &[u8]) -> Vec<Vec<u8>> {
        let size = object.len() / self.blocks;
        let symbol = |blocks: &Blocks| {
            let mut symbol = vec![0; size];
            let sources = object.chunks(size).enumerate().filter(|(block, _)| blocks >> block & 1 == 1);
            sources.for_each(|(_, source)| xor(&mut symbol, source));
            symbol
        };
        self.shards.iter().map(|symbols| symbols.iter().flat_map(symbol).collect()).collect()
    }

    pub(super) fn decode(&self, shards: &[Option<Vec<u8>>]) -> Option<Vec<u8>> {
        let mut symbols = Vec::new();
        for (blocks, bytes) in self.shards.iter().zip(shards) {
            let parts = bytes.iter().flat_map(|bytes| bytes.chunks((bytes.len() / blocks.len()).max(1)));
            symbols.extend(blocks.iter().copied().zip(parts.map(<[u8]>::to_vec)));
        }
        self.peel(symbols)
    }
}
