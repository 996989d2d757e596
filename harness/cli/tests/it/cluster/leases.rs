//! The lease workload on real servers.

use duress_testkit::requires;

use crate::support::{Workspace, simulated};

/// Debian's etcd has <https://github.com/etcd-io/etcd/pull/17465>.
#[requires("userns", "etcd")]
#[test]
fn a_stalled_etcd_leader_revokes_live_leases() {
    let example = || simulated("examples/systems/etcd-leases.yaml");
    example().invalid("lease").prints("A read did not find lease");
    example().set("faults=[{at: 2s, duration: 6s, kill: leader}]").valid("lease");
}

#[requires("userns", "redis-server")]
#[test]
fn redis_keys_expire_early_only_when_the_clock_jumps() {
    let workspace = Workspace::new();
    let verdict = |renew: &str, faults: &str| {
        let scenario = format!(
            "target:
  kind: exec
  nodes: 1
  command: [redis-server, --protected-mode, 'no', --save, '']
  port: 6379
  client: {{probe: read, redis: {{lease/grant: 'SET {{key}} 1 PX {{lease-ms}}', lease/renew: '{renew}', read: 'GET {{key}}'}}}}
workload: {{kind: lease, concurrency: 2, lease: 600ms}}
duration: 3s
faults: {faults}"
        );
        workspace.write("redis.yaml", &scenario);
        workspace.run("run redis.yaml --backend sim --seed 1 --no-report").0
    };
    let renew = "PEXPIRE {key} {lease-ms}";
    assert_eq!(verdict(renew, "[{at: 1s, duration: 1s, pause: n1}]"), 0);
    assert_eq!(verdict(renew, "[{at: 1s, duration: 1s, clock-jump: {hosts: n1, by: 10s}}]"), 1);
    assert_eq!(verdict("PEXPIRE other {lease-ms}", "none"), 2);
}
