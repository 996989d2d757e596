//! The probability that a double spend succeeds (M. Rosenfeld, "Analysis of Hashrate-Based Double Spending", 2014).

/// An attacker gives up when the public chain is this many blocks, plus the confirmations, ahead of its own.
pub(super) const MAX_EXTRA_DEFICIT: u64 = 10;

/// The probability that an attacker with the share `power` of the hash rate catches up with a chain that has at least
/// `confirmations` blocks. It starts from the same block as the honest miners, and wins a tie.
pub fn attack_succeeds(power: f64, confirmations: u64) -> f64 {
    let ratio = power / (1.0 - power);
    let limit = (confirmations + MAX_EXTRA_DEFICIT) as i32;
    // The gambler's ruin, from a deficit of this many blocks.
    let catches_up = |deficit: i32| match (ratio - 1.0).abs() < 1e-9 {
        true => 1.0 - f64::from(deficit) / f64::from(limit),
        false => (ratio.powi(deficit) - ratio.powi(limit)) / (1.0 - ratio.powi(limit)),
    };
    // The attacker's blocks at the last confirmation have a negative binomial distribution.
    let needed = confirmations as i32;
    let mut fails = 0.0;
    let mut probability = (1.0 - power).powi(needed);
    for mined in 0..needed {
        fails += probability * (1.0 - catches_up(needed - mined));
        probability *= power * f64::from(needed + mined) / f64::from(mined + 1);
    }
    (1.0 - fails).max(0.0)
}
