//! The workloads that an `exec` target can run, with the ways in which a server can get each wrong for certain.

use serde_json::{Value, json};

use super::Behaviour::{self, *};
use crate::support::root;

#[derive(Debug)]
pub(super) struct Workload {
    /// The name by which the server knows it, and by default its kind.
    pub(super) name: &'static str,
    /// Its options, as the content of a YAML map.
    options: &'static str,
    /// The operations that may misbehave, beginning with the main update.
    pub(super) operations: &'static [&'static str],
    pub(super) behaviours: &'static [Behaviour],
    pub(super) has_resp: bool,
    /// Whether only a client program can send its operations.
    needs_program: bool,
}

const OUTAGES: &[Behaviour] = &[Refuse, Hang, RecoverLate];
const STORES: &[Behaviour] = &[Refuse, Hang, RecoverLate, Lose];
const COUNTS: &[Behaviour] = &[Refuse, Hang, RecoverLate, RefusePartly, Lose, Repeat];
const SETS: &[Behaviour] = &[Refuse, Hang, RecoverLate, RefusePartly, Lose, DrainSlowly, DrainTooSlowly];
const REQUESTS: &[Behaviour] = &[Refuse, Hang, RecoverLate, RefusePartly, Lose, DrainSlowly, DrainTooSlowly, Repeat];
const JOBS: &[Behaviour] =
    &[Refuse, Hang, RecoverLate, RefusePartly, Lose, DrainSlowly, DrainTooSlowly, Repeat, DeliverLate];
const SINGLE_JOBS: &[Behaviour] =
    &[Refuse, Hang, RecoverLate, Lose, DrainSlowly, DrainTooSlowly, Repeat, DeliverLate, RepeatLate];
const LEASES: &[Behaviour] = &[Refuse, Hang, RecoverLate, NeverExpire];
const LIST: &[&str] = &["add", "read"];
const LOCK: &[&str] = &["acquire", "renew", "release"];

const fn both(
    name: &'static str,
    options: &'static str,
    operations: &'static [&'static str],
    behaviours: &'static [Behaviour],
) -> Workload {
    Workload { name, options, operations, behaviours, has_resp: true, needs_program: false }
}

const fn only_http(workload: Workload) -> Workload {
    Workload { has_resp: false, ..workload }
}

const fn only_program(workload: Workload) -> Workload {
    Workload { has_resp: false, needs_program: true, ..workload }
}

pub(super) static WORKLOADS: &[Workload] = &[
    both("register", "rate: 40, keys: 1", &["write", "read", "cas"], STORES),
    both("set", "rate: 40", LIST, SETS),
    both("broadcast", "rate: 80", LIST, SETS),
    both("job-queue", "rate: 40", LIST, JOBS),
    both("at-most-once", "kind: job-queue, guarantee: at-most-once, rate: 40", LIST, SINGLE_JOBS),
    both("idempotency", "rate: 50, repeats: 30%", LIST, REQUESTS),
    both("set-removes", "rate: 40, keys: 1", &["add", "remove", "contains"], OUTAGES),
    both("counter", "rate: 40, keys: 1", &["increment", "read"], COUNTS),
    both("pn-counter", "rate: 40", LIST, OUTAGES),
    both("queue", "rate: 40, keys: 1", &["enqueue", "dequeue"], COUNTS),
    both("append-log", "rate: 40, keys: 1", &["append", "read"], COUNTS),
    both("bank", "rate: 40", &["transfer", "read"], OUTAGES),
    both("unique-ids", "rate: 40", &["generate"], OUTAGES),
    both("consensus", "rate: 40", &["propose"], OUTAGES),
    both("echo", "rate: 40", &["echo"], OUTAGES),
    both("lock", "lease: 400ms, hold: 300ms", LOCK, OUTAGES),
    both("plain-lock", "kind: lock, fencing: false, lease: 400ms, hold: 300ms", LOCK, OUTAGES),
    both("lease", "lease: 400ms", &["grant", "renew", "read"], LEASES),
    both("custom", "rate: 40, operations: {add: {value: '{unique}'}, read: {final: true}}", LIST, STORES),
    only_http(both("multi-register", "rate: 40", &["txn"], OUTAGES)),
    only_http(both("rw-register", "rate: 40", &["txn"], OUTAGES)),
    only_http(both("write-skew", "rate: 40", &["txn"], OUTAGES)),
    only_http(both("list-append", "rate: 40", &["txn"], OUTAGES)),
    only_http(both("kafka", "rate: 40", &["send", "poll", "assign"], OUTAGES)),
    only_http(both("watch", "rate: 40", &["write"], OUTAGES)),
    only_program(both("suspicions", "rate: 40, within: 100ms", &["suspects"], OUTAGES)),
    only_program(both("lookups", "rate: 40", &["lookup"], OUTAGES)),
    only_program(both("objects", "rate: 40, holdings: false", &["store", "fetch"], STORES)),
    only_program(both("collections", "rate: 40, inspect: false, fresh_reads: false", &["insert", "list"], STORES)),
    only_program(both("updates", "rate: 40", &["spread"], STORES)),
    only_program(both("events", "rate: 40", &["publish"], STORES)),
    only_program(both("download", "rate: 40", &["download"], OUTAGES)),
    only_program(both("jobs", "rate: 40, documents: 1", &["submit", "output"], OUTAGES)),
    only_program(both("payments", "rate: 40, stakes: false", &["pay"], OUTAGES)),
    only_program(both("purchases", "rate: 40", &["purchase"], OUTAGES)),
    only_program(both("time", "rate: 40", &["time"], OUTAGES)),
    only_program(both("messages", "rate: 40", &["message"], OUTAGES)),
    only_program(both("snapshots", "rate: 40", &["remit", "snapshot"], OUTAGES)),
    only_http(both("commands", "may_fail: [driver], interval: 100ms", &["generate"], &[Refuse])),
    only_http(both("idle", "", &[], &[])),
];

/// Sends one request, and fails unless it succeeds.
const DRIVER: &str = r"exec 3<>/dev/tcp/{n1}/8000; printf 'POST /generate/all HTTP/1.1\r\n\r\n' >&3; read -r _ status _ <&3; [ $status = 200 ]";

impl Workload {
    /// Adds the workload and its client to a scenario.
    pub(super) fn configure(&self, scenario: &mut Value, uses_resp: bool) {
        let mut workload: Value = serde_yaml::from_str(&format!("{{{}}}", self.options)).unwrap();
        workload["kind"] = workload.get("kind").cloned().unwrap_or(self.name.into());
        workload["concurrency"] = 4.into();
        let mut templates = json!({});
        for operation in self.operations {
            let prefix =
                if matches!(self.name, "lease" | "custom") { format!("{}/", self.name) } else { String::new() };
            templates[prefix + operation] = self.template(operation, uses_resp);
        }
        match self.name {
            "commands" => workload["run"] = json!({"driver": {"command": ["bash", "-c", DRIVER]}}),
            "custom" => scenario["checkers"] = json!(["set-final"]),
            "watch" => {
                templates["watch"] = json!({"request": "POST /watch/{key}", "body": "{from}", "value": "/value", "revision": "/revision"});
            }
            _ => {}
        }
        scenario["workload"] = workload;
        if self.needs_program {
            let client = root().join("harness/cli/tests/programs/misbehaving/client.py");
            scenario["target"]["client"] =
                json!({"command": ["python3", "-SB", client, "{address}"], "probe": "connect"});
        } else if !matches!(self.name, "commands" | "idle") {
            scenario["target"]["client"] =
                json!({if uses_resp { "redis" } else { "http" }: templates, "timeout": "400ms"});
        }
    }

    fn template(&self, operation: &str, uses_resp: bool) -> Value {
        let is_keyed = self.options.contains("keys")
            || self.options.contains("lease")
            || matches!(self.name, "consensus" | "watch");
        let key = if is_keyed { "{key}" } else { "all" };
        if uses_resp {
            return format!("OP {operation} {key} {{value:json}}").into();
        }
        let mut template =
            json!({"request": format!("POST /{operation}/{key}"), "body": "{value:json}", "fails": [409]});
        let returns_nothing = "write cas add remove increment enqueue append transfer grant renew release";
        if self.name != "plain-lock" && !returns_nothing.split(' ').any(|name| name == operation) {
            template["value"] = "/value".into();
        }
        template
    }
}
