# A short suite for every change: `duress suite examples/ci/suite.yaml`. Fixed seeds make it repeatable.
name: example
runs:
  # Paxos stays linearizable when nodes crash.
  - scenario: ../paxos-crashes.yaml
    hunt: 5s
    seed: 1
  # A known bug must be detected. This entry tests the test setup.
  - name: split-brain-is-found
    scenario: ../atc-split-brain.yaml
    backend: sim
    seed: 1
    expect: {invalid: linearizable}
  # Failover by majority vote prevents the split brain.
  - name: no-split-brain-by-vote
    scenario: ../atc-split-brain.yaml
    backend: sim
    seed: 1
    set: {target.failover: vote}
