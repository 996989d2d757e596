//! The probability of a double spend, against Rosenfeld's "Analysis of Hashrate-Based Double Spending".

use duress_textbook_systems::ledger::attack_succeeds;

/// Table 1 of the paper, in percent.
#[test]
fn odds_match_the_published_table() {
    for (power, confirmations, percent) in [(0.1, 1, 20.0), (0.1, 6, 0.059), (0.2, 3, 11.584), (0.3, 6, 15.645)] {
        let odds = attack_succeeds(power, confirmations) * 100.0;
        assert!((odds - percent).abs() < 0.001, "q = {power}, z = {confirmations}: {odds}");
    }
}
