//! Splits an object into shards, and restores it from some of them.

use duress_core::seed::Seed;

use super::lt::{LtCode, xor};

/// A code that tolerates the loss of any `parity` shards.
pub struct Code {
    pub(super) data: usize,
    parity: usize,
    kind: Kind,
}

enum Kind {
    Xor,
    ReedSolomon,
    Lt(LtCode),
}

impl Code {
    /// `name` is `xor`, `reed-solomon` or `lt`. The seed determines the symbols of an LT code.
    pub fn new(name: &str, data: usize, parity: usize, seed: Seed) -> Code {
        let kind = match name {
            "xor" => Kind::Xor,
            "lt" => Kind::Lt(LtCode::new(data, parity, seed)),
            _ => Kind::ReedSolomon,
        };
        Code { data, parity, kind }
    }

    pub(super) fn shards(&self) -> usize {
        self.data + self.parity
    }

    /// The stored bytes per byte of an object that needs no padding. An LT code has no fixed rate.
    pub(super) fn overhead(&self) -> Option<f64> {
        (!matches!(self.kind, Kind::Lt(_))).then(|| self.shards() as f64 / self.data as f64)
    }

    /// Pads a non-empty object with zeros, and encodes it.
    pub fn encode(&self, mut object: Vec<u8>) -> Vec<Vec<u8>> {
        if let Kind::Lt(code) = &self.kind {
            object.resize(object.len().next_multiple_of(code.blocks), 0);
            return code.encode(&object);
        }
        // The Reed-Solomon field has elements of two bytes.
        object.resize(object.len().next_multiple_of(2 * self.data), 0);
        let mut shards: Vec<Vec<u8>> = object.chunks(object.len() / self.data).map(<[u8]>::to_vec).collect();
        let parity = match self.kind {
            Kind::Xor => vec![xor_all(&shards)],
            _ => reed_solomon_simd::encode(self.data, self.parity, &shards).expect("the shards have one even length"),
        };
        shards.extend(parity);
        shards
    }

    /// The padded object, if the shards suffice.
    pub fn decode(&self, shards: &[Option<Vec<u8>>]) -> Option<Vec<u8>> {
        fn present(shards: &[Option<Vec<u8>>]) -> impl Iterator<Item = (usize, &Vec<u8>)> {
            shards.iter().enumerate().filter_map(|(index, shard)| Some((index, shard.as_ref()?)))
        }
        let (data, parity) = shards.split_at(self.data);
        let mut restored = match &self.kind {
            Kind::Lt(code) => return code.decode(shards),
            _ if present(shards).count() < self.data => return None,
            _ if present(data).count() == self.data => Vec::new(),
            Kind::Xor => vec![xor_all(shards.iter().flatten())],
            Kind::ReedSolomon => {
                let restored =
                    reed_solomon_simd::decode(self.data, self.parity, present(data), present(parity)).ok()?;
                restored.into_values().collect()
            }
        }
        .into_iter();
        Some(data.iter().flat_map(|shard| shard.clone().or_else(|| restored.next())).flatten().collect())
    }
}

fn xor_all<'a>(shards: impl IntoIterator<Item = &'a Vec<u8>>) -> Vec<u8> {
    let mut shards = shards.into_iter();
    let mut sum = shards.next().cloned().unwrap_or_default();
    shards.for_each(|shard| xor(&mut sum, shard));
    sum
}
