//! The self-tests of the workloads that `applications` does not cover. Each client is right, and then has one mistake.

use duress_testkit::requires;

use crate::support::Workspace;

const RUN: &str =
    "run case.yaml --backend sim --seed 1 --no-report --faults none --duration 3s --set limits.recovery=3s";

#[track_caller]
fn check(workload: &str, client: &str, mistakes: &[(&str, &str, &str)]) {
    let here = Workspace::new();
    let write = |client: &str| {
        let server = "kind: exec, nodes: 1, command: [redis-server, --protected-mode, 'no'], port: 6379";
        here.write("case.yaml", &format!("target: {{{server}, client: {{{client}}}}}\nworkload: {{kind: {workload}}}"));
    };
    write(client);
    here.text(RUN, 0);
    for (right, wrong, message) in mistakes {
        write(&client.replacen(right, wrong, 1));
        let output = here.text(RUN, 255);
        assert!(output.contains(message) && output.contains("request: "), "{output}");
    }
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_lock_must_exclude_a_second_process() {
    let client = r#"redis: {renew: 'PEXPIRE {key} {lease-ms}', release: 'DEL {key}', acquire:
        "EVAL \"return redis.call('SET', KEYS[1], 1, 'NX', 'PX', ARGV[1]) and redis.call('INCR', 't')\" 1 {key} {lease-ms}"}"#;
    check(
        "lock, hold: 700ms",
        client,
        &[("'NX', ", "", "granted again"), ("ARGV[1]", "ARGV[1] / 1000", "milliseconds")],
    );
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn the_key_of_a_lease_must_exist() {
    let client =
        "redis: {lease/grant: 'SET {key} 1 PX {lease-ms}', lease/renew: 'PEXPIRE {key} {lease-ms}', read: 'GET {key}'}";
    let mistakes = [
        ("GET ", "GET my", "`grant` did not find"),
        ("{key} {lease-ms}", "{key} {value.lease-s}", "`renew` did not find"),
    ];
    check("lease", client, &mistakes);
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_subscriber_must_receive_a_write() {
    let client = "redis: {write: 'PUBLISH {key} {value}', watch: 'SUBSCRIBE {key}'}";
    check(
        "watch, rate: 30",
        client,
        &[("SUBSCRIBE ", "SUBSCRIBE my", "did not show"), ("{value}", "1{value}", "which no `write` has sent")],
    );
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn an_echo_and_a_first_proposal_must_return_their_value() {
    check("echo, rate: 30", "redis: {echo: 'ECHO {value}'}", &[("{value}", "x{value}", "`echo` returned")]);
    let client = r#"redis: {propose: "EVAL \"redis.call('SETNX', KEYS[1], ARGV[1]); return redis.call('GET', KEYS[1])\" 1 {key} {value}"}"#;
    check("consensus, rate: 30", client, &[("'GET'", "'TTL'", "`propose` returned -1")]);
}

#[requires("x86_64", "userns", "ptrace", "redis-server")]
#[test]
fn a_poll_must_return_a_sent_message() {
    let client = r#"redis: {assign: 'ECHO {}',
        send: "EVAL \"local k, v = tonumber(ARGV[1]), tonumber(ARGV[2]);
            return cjson.encode({ {'send', k, { redis.call('RPUSH', k, v) - 1, v}}})\" 0 {value.0.1} {value.0.2}",
        poll: "EVAL \"local all = {}; for k, from in pairs(cjson.decode(ARGV[1])) do
            for i, v in ipairs(redis.call('LRANGE', k, from, -1)) do all[k] = all[k] or {}; all[k][i] = { from + i - 1, tonumber(v)} end
            end; return cjson.encode({ {'poll', all}})\" 0 {value.0.1}"}"#;
    check("kafka, rate: 30", client, &[("k, from, -1", "k, from + 1, -1", "`poll` did not show")]);
}
