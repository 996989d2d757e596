//! RSA encryption with OAEP and SHA-1 (RFC 8017, section 7.1.1), which protects a password on a connection without TLS.
//!
//! The arithmetic does not run in constant time. It involves no private key.

use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;
use sha1::{Digest, Sha1};

use crate::asn1::{bits, elements};

const HASH_BYTES: usize = 20;
/// These bound the time that a server's key can cost.
const MAX_MODULUS_BYTES: usize = 1024;
const MAX_EXPONENT_BYTES: usize = 8;

/// A natural number below the modulus, least significant limb first. It has as many limbs as the modulus.
type Limbs = Vec<u64>;

pub(super) struct PublicKey {
    /// Odd.
    modulus: Limbs,
    /// The length of the modulus, and of every ciphertext.
    bytes: usize,
    exponent: u64,
}

impl PublicKey {
    /// Parses a `PUBLIC KEY` block (RFC 5280, section 4.1).
    pub(super) fn from_pem(pem: &[u8]) -> Option<PublicKey> {
        let der = SubjectPublicKeyInfoDer::from_pem_slice(pem.split(|byte| *byte == 0).next()?).ok()?;
        let [info] = elements(&der)?[..] else { return None };
        let [_algorithm, key] = elements(info.value())?[..] else { return None };
        let [numbers] = elements(bits(key)?)?[..] else { return None };
        let [modulus, exponent] = elements(numbers.value())?[..] else { return None };
        // A leading zero marks an integer as positive.
        let [modulus, exponent] = [modulus, exponent].map(|n| n.value().strip_prefix(&[0]).unwrap_or(n.value()));
        let is_valid = modulus.len() <= MAX_MODULUS_BYTES && exponent.len() <= MAX_EXPONENT_BYTES;
        let exponent = *limbs(exponent).first()?;
        let is_valid = is_valid && *modulus.first()? != 0 && modulus.last()? % 2 == 1 && exponent >= 3;
        is_valid.then(|| PublicKey { modulus: limbs(modulus), bytes: modulus.len(), exponent })
    }

    /// Returns `None` if the message is too long for the key. `seed` must be random.
    pub(super) fn encrypt(&self, message: &[u8], seed: [u8; HASH_BYTES]) -> Option<Vec<u8>> {
        let padding = vec![0; self.bytes.checked_sub(message.len() + 2 * HASH_BYTES + 2)?];
        let block = mask(&[&Sha1::digest([])[..], &padding, &[1], message].concat(), &seed);
        let encoded = [&[0][..], &mask(&seed, &block), &block].concat();
        let power = self.power(limbs(&encoded));
        let bytes: Vec<u8> = power.iter().rev().flat_map(|limb| limb.to_be_bytes()).collect();
        Some(bytes[bytes.len() - self.bytes..].to_vec())
    }

    /// Raises `base` to the exponent by squaring and multiplying, in Montgomery form: `x` is held as `x * R`, where `R`
    /// is 2 to the number of bits in the limbs.
    fn power(&self, mut base: Limbs) -> Limbs {
        for _ in 0..64 * base.len() {
            let mut carry = 0;
            for limb in &mut base {
                (*limb, carry) = (*limb << 1 | carry, *limb >> 63);
            }
            self.reduce(&mut base, carry != 0);
        }
        let mut result = base.clone();
        for bit in (0..self.exponent.ilog2()).rev() {
            result = self.multiply(&result, &result);
            if self.exponent >> bit & 1 == 1 {
                result = self.multiply(&result, &base);
            }
        }
        let mut one = vec![0; base.len()];
        one[0] = 1;
        self.multiply(&result, &one)
    }

    /// `a * b / R` (Handbook of Applied Cryptography, algorithm 14.36).
    fn multiply(&self, a: &[u64], b: &[u64]) -> Limbs {
        // Newton's method doubles the correct bits of the inverse modulo 2^64 in each step.
        let step = |inverse: u64, _| inverse.wrapping_mul(2_u64.wrapping_sub(self.modulus[0].wrapping_mul(inverse)));
        let negated_inverse = (0..6).fold(1, step).wrapping_neg();
        let mut sum = vec![0; b.len() + 2];
        for limb in a {
            add_product(&mut sum, b, *limb);
            let factor = sum[0].wrapping_mul(negated_inverse);
            add_product(&mut sum, &self.modulus, factor);
            // The lowest limb is now zero, so this divides exactly.
            sum.rotate_left(1);
        }
        let overflows = sum[b.len()] != 0;
        sum.truncate(b.len());
        self.reduce(&mut sum, overflows);
        sum
    }

    /// Reduces a number below twice the modulus. `overflows` is its bit above the limbs.
    fn reduce(&self, number: &mut [u64], overflows: bool) {
        if overflows || number.iter().rev().ge(self.modulus.iter().rev()) {
            let mut borrow = false;
            for (limb, subtrahend) in number.iter_mut().zip(&self.modulus) {
                (*limb, borrow) = limb.borrowing_sub(*subtrahend, borrow);
            }
        }
    }
}

fn add_product(sum: &mut [u64], number: &[u64], factor: u64) {
    let mut carry = 0;
    for (limb, other) in sum.iter_mut().zip(number.iter().chain(&[0, 0])) {
        (*limb, carry) = other.carrying_mul_add(factor, *limb, carry);
    }
}

fn limbs(big_endian: &[u8]) -> Limbs {
    big_endian.rchunks(8).map(|bytes| bytes.iter().fold(0, |limb, byte| limb << 8 | u64::from(*byte))).collect()
}

/// Masks `data` with MGF1 (RFC 8017, appendix B.2.1).
fn mask(data: &[u8], seed: &[u8]) -> Vec<u8> {
    let block = |counter: u32| Sha1::new().chain_update(seed).chain_update(counter.to_be_bytes()).finalize();
    xor(data, &(0..).flat_map(block).take(data.len()).collect::<Vec<u8>>())
}

/// Repeats `mask` as often as needed.
pub(super) fn xor(data: &[u8], mask: &[u8]) -> Vec<u8> {
    data.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[duress_testkit::requires("openssl")]
    #[test]
    fn openssl_decrypts_messages_up_to_the_capacity_of_the_key() {
        let folder = tempfile::tempdir().unwrap();
        let openssl = |arguments: &str| {
            let mut command = std::process::Command::new("openssl");
            let output = command.args(arguments.split(' ')).current_dir(&folder).output().unwrap();
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            output.stdout
        };
        // The second modulus fills neither its last limb nor its last byte.
        for (bits, exponent) in [(2048, 65_537), (1030, 3), (1024, 0xffff_fffb_u32)] {
            openssl(&format!(
                "genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:{bits} -pkeyopt rsa_keygen_pubexp:{exponent} -out key"
            ));
            let pem = openssl("pkey -in key -pubout");
            let key = PublicKey::from_pem(&[&pem[..], &[0]].concat()).unwrap();
            for length in [0, 1, 21, key.bytes - 42] {
                let message: Vec<u8> = (0..length as u8).collect();
                std::fs::write(folder.path().join("secret"), key.encrypt(&message, rand::random()).unwrap()).unwrap();
                assert_eq!(openssl("pkeyutl -decrypt -inkey key -in secret -pkeyopt rsa_padding_mode:oaep"), message);
            }
            assert_eq!(key.encrypt(&vec![0; key.bytes - 41], [0; HASH_BYTES]), None);
            assert!(PublicKey::from_pem(&[&pem[..92], &pem[157..]].concat()).is_none(), "a line is missing");
        }
    }
}
