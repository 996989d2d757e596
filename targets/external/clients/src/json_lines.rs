//! Runs a user's client program over JSON Lines. `docs/clients.md` describes the protocol.
//!
//! Each process talks to one node and executes one operation at a time. A process is reused unless it times out or
//! violates the protocol. It is then killed, so that a late reply cannot be attributed to another operation. Each
//! subscriber of the watch workload has a process of its own, which can therefore keep a stream open. So has the
//! holder of a lock without a token, because lock libraries keep a handle in memory.

use std::collections::HashMap;
use std::os::fd::{AsFd, OwnedFd};
use std::process::Stdio;
use std::time::Duration;

use duress_core::history::syntax::{from_exact_json, unescape_wide_integers};
use duress_core::history::{Function, Host, Op, Outcome, Value};
use duress_core::plugin::WorkloadScope;
use duress_target_api::{NodeId, RequestOrigin};
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize};
use smol_str::{SmolStr, format_smolstr};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::{Instant, sleep, timeout};

use crate::answer::ClientReply;
use crate::failure::one_line;
use crate::net::MAX_REPLY;
use crate::operations::{CUSTOM, OPERATIONS};
use crate::outcome::{Data, Effect, Evidence, Success, completion};
use crate::plan;
use crate::subscription::Poll;
use crate::values::ResultShape;

/// Extra time for a new process's first reply.
const STARTUP_GRACE: Duration = Duration::from_secs(3);
/// The extended startup allowance while the process has not read its first request. Killing it would not help, because
/// a replacement would start no faster.
const MAX_STARTUP_GRACE: Duration = Duration::from_secs(30);
/// Maximum reply size in bytes, unless values are padded.
const MAX_REPLY_BYTES: u64 = 16 << 20;
/// A holder whose lease has expired may never release its lock, so only this many of the latest keep their processes.
const MAX_HOLDERS_PER_LOCK: usize = 4;

/// A request line.
#[derive(Serialize)]
struct RequestLine<'a> {
    #[serde(flatten)]
    op: &'a Op,
    process: u64,
}

/// A reply line.
#[derive(Deserialize)]
struct ReplyLine {
    #[serde(rename = "type")]
    outcome: Outcome,
    #[serde(default, deserialize_with = "given")]
    value: Option<Value>,
    #[serde(default)]
    error: Option<SmolStr>,
    #[serde(default)]
    node: Option<SmolStr>,
    #[serde(default)]
    term: Option<u64>,
    #[serde(flatten)]
    fields: serde_json::Map<String, serde_json::Value>,
}

/// Distinguishes an explicit null from a missing field.
fn given<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// The programs of one client host.
#[derive(Debug)]
pub(crate) struct ClientPrograms {
    nodes: Vec<ProcessPool>,
    names: Vec<Host>,
    timeout: Duration,
    /// The idle process of each subscriber, and its node.
    subscribers: Mutex<HashMap<u64, (ClientProgram, usize)>>,
    /// In the order of their latest operations.
    holders: Mutex<Vec<Holder>>,
    /// The user-defined operations, whose replies need no `value`.
    user_operations: Vec<SmolStr>,
    max_reply_bytes: u64,
}

/// An idle process that has taken a lock without a token.
#[derive(Debug)]
struct Holder {
    lock: Option<Value>,
    /// The history's process that asked for the lock. Its number serves as the token.
    owner: u64,
    node: usize,
    program: ClientProgram,
}

/// The client processes for one node.
#[derive(Debug)]
struct ProcessPool {
    command: Vec<String>,
    environment: Vec<(String, String)>,
    idle: Mutex<Vec<ClientProgram>>,
}

#[derive(Debug)]
struct ClientProgram {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl ClientPrograms {
    /// Takes a command and extra environment variables for each node. Processes start on demand.
    pub(crate) fn new(programs: Vec<plan::Command>, names: Vec<Host>, timeout: Duration) -> ClientPrograms {
        let node = |(command, environment)| ProcessPool { command, environment, idle: Mutex::default() };
        ClientPrograms {
            nodes: programs.into_iter().map(node).collect(),
            names,
            timeout,
            subscribers: Mutex::default(),
            holders: Mutex::default(),
            user_operations: Vec::new(),
            max_reply_bytes: MAX_REPLY_BYTES,
        }
    }

    /// Allows the replies that these workloads need.
    pub(crate) fn for_workloads(mut self, scopes: &[WorkloadScope]) -> ClientPrograms {
        let custom = scopes.iter().filter(|scope| scope.workload == CUSTOM).flat_map(|scope| &scope.functions);
        self.user_operations = custom.filter(|name| !OPERATIONS.contains(&name.as_str())).cloned().collect();
        if scopes.iter().any(|scope| scope.value_size.is_some()) {
            self.max_reply_bytes = MAX_REPLY as u64;
        }
        self
    }

    fn reserve(&self, holder: Holder) {
        let mut holders = self.holders.lock();
        let earlier: Vec<usize> = (0..holders.len()).filter(|at| holders[*at].lock == holder.lock).collect();
        if earlier.len() == MAX_HOLDERS_PER_LOCK {
            let Holder { node, program, .. } = holders.remove(earlier[0]);
            self.nodes[node].idle.lock().push(program);
        }
        holders.push(holder);
    }

    pub(crate) async fn invoke(&self, origin: RequestOrigin, op: &Op, node: usize) -> ClientReply {
        let owner = lock_owner(op, origin.client);
        let holder = self.holders.lock().extract_if(.., |one| Some(one.owner) == owner && one.lock == op.key).next();
        let node = holder.as_ref().map_or(node, |holder| holder.node);
        let was_holding = holder.is_some();
        let Some(pool) = self.nodes.get(node) else { return ClientReply::failed("no-such-node") };
        let subscriber = Poll::from_op(op).map(|poll| poll.subscriber);
        let idle = match subscriber.map(|subscriber| self.subscribers.lock().remove(&subscriber)) {
            // The process may have buffered events, so its replacement must be visible to the checker.
            Some(Some((_, previous))) if previous != node => return ClientReply::unknown("client-reassigned"),
            Some(own) => own.map(|(program, _)| program),
            None => holder.map(|holder| holder.program).or_else(|| pool.idle.lock().pop()),
        };
        let new = idle.is_none();
        let began = Instant::now();
        let mut program = match idle.map_or_else(|| pool.start(), Ok) {
            Ok(program) => program,
            Err(e) => {
                eprintln!("cannot start the client {:?}: {e}", pool.command);
                return ClientReply::failed(format_smolstr!("client-not-started: {e}"));
            }
        };
        // Operations contain only numbers, strings and lists, so this should not fail.
        let request = serde_json::to_string(&RequestLine { op, process: origin.client });
        let Ok(mut line) = request.map(|line| unescape_wide_integers(line).into_bytes()) else {
            return ClientReply::failed("not-json");
        };
        line.push(b'\n');
        let input = new.then(|| program.stdin.as_fd().try_clone_to_owned().ok());
        let overdue = async {
            if let Some(input) = input {
                wait_for_startup(input, STARTUP_GRACE, MAX_STARTUP_GRACE).await;
            }
            sleep(self.timeout).await;
        };
        let exchanged = tokio::select! {
            biased;
            exchanged = program.exchange(&line, self.max_reply_bytes) => exchanged,
            () = overdue => {
                eprintln!("no reply to {} within {} ms; killing the client", one_line(op), began.elapsed().as_millis());
                return ClientReply::unknown("client-silent");
            }
        };
        let answer = match exchanged {
            Err(e) => {
                let status = timeout(Duration::from_millis(200), program.child.wait()).await;
                let cause =
                    status.map_or(e.to_string(), |status| status.map_or_else(|e| e.to_string(), |s| s.to_string()));
                eprintln!("the client exited ({cause}) without replying to {}", one_line(op));
                return ClientReply::unknown("client-died");
            }
            Ok(answer) => answer,
        };
        match self.parse_reply(op, &answer) {
            Ok(answer) => {
                let is_holding = match op.name() {
                    "acquire" => answer.reply.result == Value::Bool(true),
                    "renew" => was_holding,
                    _ => false,
                };
                match (subscriber, owner) {
                    (Some(subscriber), _) => drop(self.subscribers.lock().insert(subscriber, (program, node))),
                    (_, Some(owner)) if is_holding => {
                        self.reserve(Holder { lock: op.key.clone(), owner, node, program })
                    }
                    _ => pool.idle.lock().push(program),
                }
                answer
            }
            Err(reason) => {
                let shown = duress_logs::one_line(&String::from_utf8_lossy(&answer), 200);
                eprintln!("invalid reply: {reason}: {shown:?}; killing the client");
                ClientReply::unknown("client-nonsense")
            }
        }
    }

    fn parse_reply(&self, op: &Op, line: &[u8]) -> Result<ClientReply, String> {
        let ReplyLine { outcome, value, error, node, term, mut fields } =
            from_exact_json(str::from_utf8(line).map_err(|e| e.to_string())?).map_err(|e| e.to_string())?;
        let by = match node {
            Some(name) => {
                let index = self.names.iter().position(|known| *known == name);
                Some(NodeId(index.ok_or_else(|| format!("there is no node {name:?}"))? as u16))
            }
            None => None,
        };
        let is_user_defined = self.user_operations.iter().any(|name| name == op.name());
        let answer = match (outcome, value) {
            // A lock need not have fencing tokens.
            (Outcome::Ok, None) if op.f == Function::Acquire => ClientReply::ok(Value::Bool(true)),
            // An omitted value must not be mistaken for nil.
            (Outcome::Ok, None) if !op.is_write_only() && op.name() != "remove" && !is_user_defined => {
                return Err(format!("the reply to {} has no `value`", one_line(op)));
            }
            (Outcome::Ok, value) => {
                let result = evidence(op, value.unwrap_or_default()).classify(op, ResultShape::for_op(op, ""));
                completion(result.map(Success::into_value), true)
            }
            (Outcome::Fail, _) => ClientReply::failed(error.unwrap_or("refused".into())),
            (Outcome::Info, _) => ClientReply::unknown(error.unwrap_or("unknown".into())),
        };
        // Many programs reply with the request and their additions to it.
        fields.retain(|name, _| !matches!(name.as_str(), "f" | "key" | "process"));
        let fields =
            if fields.is_empty() { Ok(Value::Nil) } else { Value::deserialize(&serde_json::Value::from(fields)) };
        Ok(answer.with_origin(by, term).with_fields(fields.map_err(|e| e.to_string())?))
    }
}

/// The evidence in a reply of type `ok`. For an update other than a write, the value `false` means "not applied".
fn evidence(op: &Op, value: Value) -> Evidence {
    // Models check the flag of the other updates, so the history keeps it.
    let has_no_flag = matches!(op.name(), "append" | "enqueue" | "increment" | "decrement");
    let declined = has_no_flag && value == Value::Bool(false) && op.value != value;
    Evidence { effect: if declined { Effect::Declined } else { Effect::Applied }, data: Data::Typed(value) }
}

/// Waits for a new process to start: at least `min_wait`, and up to `max_wait` while its stdin has unread data.
async fn wait_for_startup(input: Option<OwnedFd>, min_wait: Duration, max_wait: Duration) {
    let deadline = Instant::now() + max_wait;
    sleep(min_wait).await;
    let Some(input) = input else { return };
    while Instant::now() < deadline && rustix::io::ioctl_fionread(&input).is_ok_and(|unread| unread > 0) {
        sleep(Duration::from_millis(50)).await;
    }
}

impl ProcessPool {
    fn start(&self) -> std::io::Result<ClientProgram> {
        let [program, args @ ..] = &self.command[..] else { return Err(std::io::ErrorKind::InvalidInput.into()) };
        let mut command = Command::new(program);
        command.envs(duress_logs::assertions::child_variable());
        // Python buffers output to a pipe by default.
        command.args(args).env("PYTHONUNBUFFERED", "1").envs(self.environment.iter().map(|(name, text)| (name, text)));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        match (child.stdin.take(), child.stdout.take()) {
            (Some(stdin), Some(stdout)) => Ok(ClientProgram { child, stdin, stdout: BufReader::new(stdout) }),
            _ => Err(std::io::ErrorKind::BrokenPipe.into()),
        }
    }
}

impl ClientProgram {
    async fn exchange(&mut self, line: &[u8], max_bytes: u64) -> std::io::Result<Vec<u8>> {
        self.stdin.write_all(line).await?;
        let mut answer = Vec::new();
        (&mut self.stdout).take(max_bytes).read_until(b'\n', &mut answer).await?;
        if answer.is_empty() { Err(std::io::ErrorKind::UnexpectedEof.into()) } else { Ok(answer) }
    }
}

/// The process that asks or has asked for the lock of an operation, if the lock has no tokens.
fn lock_owner(op: &Op, process: u64) -> Option<u64> {
    match op.name() {
        "acquire" => Some(process),
        "renew" => op.value.get("token")?.as_u64(),
        "release" => op.value.as_u64(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use duress_target_api::client::Disposition;

    use super::*;

    /// Runs a shell script as the client and sends it `times` reads.
    fn run_reads(script: &str, times: usize) -> Vec<(Disposition, Option<SmolStr>, Value)> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let command = vec!["sh".into(), "-c".into(), script.into()];
            let programs =
                ClientPrograms::new(vec![(command, Vec::new())], vec!["n1".into()], Duration::from_millis(2_000));
            let mut answers = Vec::new();
            for _ in 0..times {
                let op = Op::on(Function::Read, "x", Value::Nil);
                let ClientReply { reply, .. } = programs.invoke(RequestOrigin { client: 7, sequence: 1 }, &op, 0).await;
                answers.push((reply.disposition, reply.error, reply.result));
            }
            answers
        })
    }

    #[tokio::test]
    async fn the_process_that_took_a_lock_without_a_token_serves_only_its_holder() {
        // Like a library's handle, the variable is lost in another attempt to take the lock.
        let script = r#"while read -r line; do
            case $line in *acquire*:1}) held=ok;; *acquire*) held=fail;; esac
            echo "{\"type\": \"${held:-fail}\"}"
        done"#;
        let command = vec!["sh".into(), "-c".into(), script.into()];
        let programs = ClientPrograms::new(vec![(command, Vec::new())], vec!["n1".into()], Duration::from_secs(20));
        let lease = ("lease-ms", Value::Int(1_000));
        let token = ("token", Value::Int(1));
        for (client, function, value, expected) in [
            (1, Function::Acquire, Value::record([lease.clone()]), Disposition::Ok),
            (2, Function::Acquire, Value::record([lease.clone()]), Disposition::Fail),
            (1, Function::other("renew"), Value::record([lease.clone(), token]), Disposition::Ok),
            (2, Function::Acquire, Value::record([lease]), Disposition::Fail),
            (1, Function::Release, Value::Int(1), Disposition::Ok),
        ] {
            let answer =
                programs.invoke(RequestOrigin { client, sequence: 1 }, &Op::on(function.clone(), "l0", value), 0).await;
            assert_eq!(answer.reply.disposition, expected, "{function:?}");
        }
        assert!(programs.holders.lock().is_empty());
    }

    #[test]
    fn parses_replies_and_treats_protocol_errors_as_indeterminate() {
        use Disposition::{Fail, Ok, Unknown};
        let answer = |line: &str| -> String { format!("while read -r q; do echo '{line}'; done") };
        for (script, disposition, error, value) in [
            (answer(r#"{"type": "ok", "value": 3}"#), Ok, None, Value::Int(3)),
            (answer(r#"{"type": "ok", "value": null, "node": "n1", "term": 2}"#), Ok, None, Value::Nil),
            (answer(r#"{"type": "fail", "error": "no-quorum"}"#), Fail, Some("no-quorum"), Value::Nil),
            (answer(r#"{"type": "info"}"#), Unknown, Some("unknown"), Value::Nil),
            // A missing value, a missing outcome, an unknown node, and invalid JSON.
            (answer(r#"{"type": "ok"}"#), Unknown, Some("client-nonsense"), Value::Nil),
            (answer(r#"{"value": 3}"#), Unknown, Some("client-nonsense"), Value::Nil),
            (answer(r#"{"type": "ok", "value": 3, "node": "n9"}"#), Unknown, Some("client-nonsense"), Value::Nil),
            (answer("connected"), Unknown, Some("client-nonsense"), Value::Nil),
            ("read -r q; exit 3".into(), Unknown, Some("client-died"), Value::Nil),
            ("read -r q; exec sleep 100".into(), Unknown, Some("client-silent"), Value::Nil),
        ] {
            let times = if error == Some("client-silent") { 1 } else { 2 };
            for answered in run_reads(&script, times) {
                assert_eq!(answered, (disposition, error.map(SmolStr::from), value.clone()), "{script}");
            }
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let ClientReply { reply, .. } = runtime.block_on(async {
            let programs = ClientPrograms::new(
                vec![(vec!["/no/such/program".into()], Vec::new())],
                vec!["n1".into()],
                Duration::MAX,
            );
            programs.invoke(RequestOrigin { client: 7, sequence: 1 }, &Op::new(Function::Read, Value::Nil), 0).await
        });
        assert_eq!(reply.disposition, Disposition::Fail, "an unsent request is a definite failure");
    }

    #[test]
    fn the_value_in_the_reply_to_a_change_is_not_its_result() {
        let programs = ClientPrograms::new(Vec::new(), Vec::new(), Duration::MAX);
        for (name, line, expected) in [
            ("write", r#"{"type": "ok", "value": "OK"}"#, Value::Nil),
            ("write", r#"{"type": "ok", "value": true}"#, Value::Nil),
            ("cas", r#"{"type": "ok", "value": [7, 8]}"#, Value::Nil),
            ("append", r#"{"type": "ok", "value": 4}"#, Value::Nil),
            ("add", r#"{"type": "ok", "value": false}"#, false.into()),
            ("remove", r#"{"type": "ok"}"#, Value::Nil),
            ("contains", r#"{"type": "ok", "value": 0}"#, false.into()),
            ("read", r#"{"type": "ok", "value": "OK"}"#, "OK".into()),
        ] {
            let op = Op::on(Function::named(name), "k", 1);
            assert_eq!(programs.parse_reply(&op, line.as_bytes()), Ok(ClientReply::ok(expected)), "{name} {line}");
        }
    }

    #[duress_testkit::requires("python3")]
    #[test]
    fn a_program_passes_the_table() {
        const STORE: &str = r#"
import json, sys
registers, members, queue = {}, {}, []
for request in map(json.loads, sys.stdin):
    f, key, value, reply = request["f"], request["key"], request.get("value"), {"type": "ok"}
    if f == "read": reply["value"] = registers.get(key)
    elif f == "write": registers[key] = value
    elif f == "cas" and registers.get(key) == value[0]: registers[key] = value[1]
    elif f == "cas": reply = {"type": "fail", "error": "not-done"}
    elif f == "add": members[repr(value)] = value
    elif f == "remove": members.pop(repr(value), None)
    elif f == "contains": reply["value"] = repr(value) in members
    elif f == "enqueue": queue.append(value)
    elif f == "dequeue": reply["value"] = queue.pop(0) if queue else None
    print(json.dumps(reply))
"#;
        let command = ["python3", "-c", STORE].map(String::from).into();
        let programs = ClientPrograms::new(vec![(command, Vec::new())], vec!["n1".into()], Duration::from_secs(30));
        let origin = RequestOrigin { client: 7, sequence: 1 };
        let invoke = async |op: &Op| programs.invoke(origin, op, 0).await.reply;
        crate::test_servers::block_on(crate::test_table::check(&["register", "set", "queue"], invoke));
    }

    #[test]
    fn a_client_that_is_slow_to_start_is_waited_for() {
        let script = r#"sleep 6; read -r q; echo '{"type": "ok", "value": 3}'"#;
        assert_eq!(run_reads(script, 1), [(Disposition::Ok, None, Value::Int(3))]);
    }

    #[test]
    fn startup_wait_is_bounded() {
        let (_reader, mut writer) = std::io::pipe().unwrap();
        std::io::Write::write_all(&mut writer, b"a question\n").unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let start = wait_for_startup(Some(writer.into()), Duration::ZERO, Duration::from_millis(100));
        assert!(runtime.block_on(async { timeout(Duration::from_secs(60), start).await }).is_ok());
    }

    #[test]
    fn sends_operations_as_json_and_reuses_the_process() {
        let script = r#"n=0; while read -r q; do n=$((n+1)); case "$q" in
            '{"f":"read","key":"x","process":7}') echo "{\"type\": \"ok\", \"value\": $n}";; *) exit 1;; esac; done"#;
        let values: Vec<Value> = run_reads(script, 3).into_iter().map(|(_, _, value)| value).collect();
        assert_eq!(values, [Value::Int(1), Value::Int(2), Value::Int(3)]);
    }
}
