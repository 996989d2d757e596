//! A Merkle tree over the keys that two nodes share, by the bits of their positions. It is rebuilt for each comparison.

use duress_core::seed::Seed;
use serde::{Deserialize, Serialize};

/// The bits of a position that one level of the tree consumes.
const BITS_PER_LEVEL: u32 = 2;

/// The positions that start with the highest `bits` bits of `prefix`.
#[derive(Clone, Copy, Debug, Default, Hash, Serialize, Deserialize)]
pub struct Subtree {
    prefix: u64,
    bits: u32,
}

impl Subtree {
    pub(super) fn children(self) -> impl Iterator<Item = Subtree> {
        let bits = self.bits.saturating_add(BITS_PER_LEVEL);
        let children = (0..1 << BITS_PER_LEVEL).filter(move |_| bits <= u64::BITS);
        children.map(move |child: u64| Subtree { prefix: self.prefix | child << (u64::BITS - bits), bits })
    }
}

/// A key's position, the key, and the digest of its versions.
pub(super) type Leaf = (u64, u64, u64);

/// The leaves in the order of their positions.
pub(super) struct Tree(Vec<Leaf>);

impl Tree {
    pub(super) fn new(mut leaves: Vec<Leaf>) -> Tree {
        leaves.sort();
        Tree(leaves)
    }

    pub(super) fn leaves(&self, Subtree { prefix, bits }: Subtree) -> &[Leaf] {
        let last = prefix | u64::MAX.checked_shr(bits).unwrap_or(0);
        &self.0[self.0.partition_point(|leaf| leaf.0 < prefix)..self.0.partition_point(|leaf| leaf.0 <= last)]
    }

    /// The hash of the children's digests. It is zero for an empty subtree.
    pub(super) fn digest(&self, subtree: Subtree) -> u64 {
        match self.leaves(subtree) {
            [] => 0,
            [(_, key, digest)] => Seed(*key).decide(&[*digest]).bits(),
            _ => subtree.children().fold(0, |sum, child| Seed(sum).decide(&[self.digest(child)]).bits()),
        }
    }
}
