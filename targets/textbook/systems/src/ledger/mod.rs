//! Ledgers that order payments without a trusted leader, and a contract between two ledgers.
//!
//! - [`ProofOfWork`] follows the longest chain, and confirms a payment with high probability.
//! - [`ProofOfStake`] finalizes blocks by the votes of two thirds of the stake.
//! - [`Escrow`] either pays the seller or refunds the buyer.
//!
//! A payment spends a whole coin, and only the first payment of a coin in a chain counts. Hashes and signatures are
//! assumed, not computed.

mod chain;
mod escrow;
mod stake;
mod work;

pub use escrow::Escrow;
pub use stake::ProofOfStake;
pub use work::ProofOfWork;
pub use work::odds::attack_succeeds;
