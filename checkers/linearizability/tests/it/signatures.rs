//! Anomalies that are planted in a correct history of a register give exactly their signatures.

use std::collections::BTreeSet;
use std::fmt::Write;

use duress_checker_api::{Checker, Run, Settings, decide};
use duress_checker_fixtures::parse;
use duress_core::seed::Seed;
use duress_linearizability::registers::Linearizable;

/// Each signature with the operations that give it, one after another. The register begins with the value `A`.
const EPISODES: [(Option<&str>, &[&str]); 9] = [
    (None, &["write x B | ok", "read x | ok B", "cas x B C | ok"]),
    (None, &["write x B | info timeout", "read x | ok A", "fault", "read x | ok B"]),
    (Some("unexpected"), &["read x | ok B"]),
    (Some("lost"), &["write x B | ok", "fault", "read x | ok A"]),
    (Some("lost"), &["write x B | ok", "read x | ok B", "fault", "read x | ok A", "read x | ok A"]),
    (Some("lost"), &["write x B | ok", "cas x A C | ok", "read x | ok C"]),
    (Some("stale"), &["write x B | ok", "fault", "read x | ok A", "read x | ok B"]),
    (Some("stale"), &["write x B | info timeout", "read x | ok B", "read x | ok A", "read x | ok B"]),
    (Some("undone"), &["write x B | info timeout", "read x | ok B", "fault", "read x | ok A"]),
];

#[test]
fn every_planted_anomaly_has_its_signature() {
    for seed in 0..500 {
        let mut text = String::new();
        let mut planted = BTreeSet::new();
        let mut process = 0;
        for episode in 1..=1 + seed % 4 {
            let (signature, steps) = *Seed(seed).decide(&[episode]).pick(&EPISODES).unwrap();
            planted.extend(signature);
            for step in ["write x A | ok"].iter().chain(steps) {
                process += 1;
                let mut line = match *step {
                    "fault" => format!("fault {process} kill n1 |"),
                    operation => format!("{process} c1/n1 {operation}"),
                };
                for (index, name) in ["A", "B", "C"].into_iter().enumerate() {
                    line = line.replace(name, &format!("{episode}{index}"));
                }
                writeln!(text, "{}", line.replace('|', &format!(": {process}0 {process}5"))).unwrap();
            }
        }
        let events = parse(&text);
        let examination = Linearizable::default().check(&Run::new(&events, false).unwrap(), &Settings::default());
        let decision = decide(&[], vec![examination]);
        let found: BTreeSet<&str> = decision.violations.iter().flat_map(|violation| violation.signatures()).collect();
        assert_eq!(found, planted, "{text}");
    }
}
