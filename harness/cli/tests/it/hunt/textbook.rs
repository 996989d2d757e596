//! Hunts of the textbook protocols: each is clean, and fails once a safeguard is removed.

use super::{clean, found};

#[test]
fn a_ring_with_two_holders_is_found_shrunk_and_replayed() {
    let results = found(&["examples/ring-pause.yaml", "--seed", "1", "--runs", "100"]);
    assert_eq!(results["findings"][0]["property"], "mutual-exclusion");
    clean(&["examples/ring-pause.yaml", "--set", "workload.fencing=true", "--seed", "1", "--runs", "60"]);
    let everybody = ["examples/ricart-agrawala.yaml", "--seed", "1", "--runs", "200"];
    clean(&everybody);
    let unmerged = found(&[&everybody[..], &["--set", "target.merge_clocks=false"]].concat());
    assert_eq!(unmerged["findings"][0]["property"], "mutual-exclusion", "{unmerged}");
    let restart = ["examples/coordinator-restart.yaml", "--seed", "1", "--runs", "200"];
    clean(&restart);
    let forgets = found(&[&restart[..], &["--set", "target.durable=false"]].concat());
    assert_eq!(forgets["findings"][0]["property"], "mutual-exclusion", "{forgets}");
}

/// Both the bully and the ring algorithm need a majority.
#[test]
fn elections_without_a_majority_have_two_winners() {
    for by in ["target.by=bully", "target.by=ring"] {
        let requested = ["examples/election.yaml", "--set", by, "--seed", "1", "--runs", "300"];
        clean(&requested);
        let results = found(&[&requested[..], &["--set", "target.votes=false"]].concat());
        let findings = results["findings"].as_array().unwrap().iter();
        let found: Vec<&str> = findings.map(|finding| finding["property"].as_str().unwrap()).collect();
        assert!(found.contains(&"split-brain"), "{by}: {found:?}");
    }
}

#[test]
fn consensus_fails_only_without_its_assumptions() {
    let seeds = ["--seed", "1", "--runs", "300"];
    for (file, without, property) in [
        ("examples/synod.yaml", "target.durable=false", "consensus"),
        ("examples/generals.yaml", "target.nodes=3", "consensus"),
        ("examples/pbft.yaml", "target.traitors=2", "consensus"),
        ("examples/broadcast.yaml", "target.order=fifo", "append-log"),
        ("examples/calls.yaml", "target.deduplication=memory", "counter"),
    ] {
        clean(&[&[file][..], &seeds].concat());
        let results = found(&[&[file][..], &seeds, &["--set", without]].concat());
        assert_eq!(results["findings"][0]["property"], property, "{file}: {results}");
    }
    let early = [&["examples/pbft.yaml"][..], &seeds, &["--set", "target.commit=false"]].concat();
    found(&[&early[..], &["--set", "faults=[partition,crash,pause]"]].concat());
    clean(&[&["examples/ben-or.yaml"][..], &seeds].concat());
    // One Byzantine node breaks a protocol that tolerates only crashes.
    clean(&[&["examples/liar.yaml"][..], &seeds].concat());
    let trusting = ["--target", "synod", "--faults", "byzantine"];
    let results = found(&[&trusting[..], &seeds].concat());
    assert!(results["assumption"].as_str().unwrap().contains("no node is Byzantine"), "{results}");
    clean(&[&["examples/maekawa.yaml"][..], &seeds].concat());
    // However many acknowledgements there are, the last one can be lost.
    for acknowledgements in ["target.acknowledgements=0", "target.acknowledgements=5", "target.acknowledgements=10"] {
        found(&["examples/two-generals.yaml", "--set", acknowledgements, "--seed", "1", "--runs", "3000"]);
    }
}

/// A participant must not abort after voting to commit.
#[test]
fn finds_a_partially_committed_transfer() {
    let requested = ["examples/commit-in-doubt.yaml", "--seed", "1", "--runs", "300"];
    clean(&requested);
    let results = found(&[&requested[..], &["--set", "target.unilateral=true"]].concat());
    let property = results["findings"][0]["property"].as_str().unwrap();
    assert!(property.starts_with("bank"), "{property}");
    // Three-phase commit survives crashes, but partitioned nodes decide inconsistently.
    let third = ["examples/commit-three-phases.yaml", "--seed", "1", "--runs", "300"];
    clean(&third);
    let cut = [&third[..], &["--set", "faults=[partition]"]].concat();
    let results = found(&cut);
    let property = results["findings"][0]["property"].as_str().unwrap();
    assert!(property.starts_with("bank"), "{property}");
    clean(&[&cut[..], &["--set", "target.three_phases=false"]].concat());
    // Paxos Commit survives both, provided that its state is durable.
    let paxos = ["examples/paxos-commit.yaml", "--seed", "1", "--runs", "300"];
    clean(&paxos);
    let results = found(&[&paxos[..], &["--set", "target.durable=false"]].concat());
    let property = results["findings"][0]["property"].as_str().unwrap();
    assert!(property.starts_with("bank"), "{property}");
}
