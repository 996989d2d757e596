//! A generator that is a user's program. `docs/custom-checks.md` describes the protocol.
//!
//! Threads do the I/O and slots poll for their replies, so a slow program delays neither faults nor other workloads.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel, sync_channel};
use std::time::Duration;

use duress_checker_api::Deadline;
use duress_core::history::syntax::{from_exact_json, unescape_wide_integers};
use duress_core::history::{Completion, Function, Op, PROBE_KEY_PREFIX, Value};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, WorkloadSize};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};

use super::user_program::{MAX_REPLY_BYTES, UserCommand, UserProcess, in_background, printable};

const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_micros(500);

/// A reply to `next`, or an element of the reply to `final`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Instruction {
    f: Option<Function>,
    key: Option<Value>,
    value: Option<Value>,
    wait_ms: Option<u32>,
    #[serde(default)]
    done: bool,
}

/// Requests operations from a program, which starts at the first request.
pub(super) struct ProgramGenerator(
    // `Generator::finale` takes `&self`, but exchanges messages.
    RefCell<Session>,
);

struct Session {
    command: UserCommand,
    /// The operations that the scenario declares.
    functions: Vec<&'static str>,
    start: Json,
    nodes: usize,
    connection: Option<Connection>,
    failure: Option<String>,
    /// The slots whose `next` requests are unanswered, oldest first.
    requested: VecDeque<(usize, Deadline)>,
    /// For each slot, the reply that it has not yet followed.
    replies: Vec<Option<Next>>,
    /// The reply fields of the completion that is reported next.
    fields: Option<Value>,
    /// Whether any slot has followed a reply.
    has_replied: bool,
}

struct Connection {
    process: UserProcess,
    /// Holds at most a completion and a request for each slot, because a slot waits for its reply.
    requests: Sender<Json>,
    replies: Receiver<Vec<u8>>,
}

impl Connection {
    fn open(command: &UserCommand, slots: usize) -> io::Result<Connection> {
        let mut process = command.spawn(Stdio::piped())?;
        let pipes = process.child.stdin.take().zip(process.child.stdout.take());
        let (mut stdin, stdout) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
        let (requests, outgoing) = channel::<Json>();
        let (incoming, replies) = sync_channel(slots);
        let line = |json| unescape_wide_integers(format!("{json}\n"));
        in_background(move || outgoing.iter().try_for_each(|json| stdin.write_all(line(json).as_bytes())))?;
        in_background(move || {
            let mut stdout = BufReader::new(stdout);
            let mut line = Vec::new();
            while matches!((&mut stdout).take(MAX_REPLY_BYTES).read_until(b'\n', &mut line), Ok(1..))
                && incoming.send(std::mem::take(&mut line)).is_ok()
            {}
        })?;
        Ok(Connection { process, requests, replies })
    }
}

impl ProgramGenerator {
    pub(super) fn new(command: UserCommand, functions: Vec<&'static str>, size: &WorkloadSize, seed: Seed) -> Self {
        let WorkloadSize { nodes, concurrency, time } = *size;
        let duration = time.as_millis() as u64;
        ProgramGenerator(RefCell::new(Session {
            command,
            functions,
            // The seed fits a 32-bit integer, which every language reads exactly.
            start: json!({"type": "start", "seed": seed.0 >> 33, "slots": concurrency, "duration_ms": duration}),
            nodes,
            connection: None,
            failure: None,
            requested: VecDeque::new(),
            replies: vec![None; concurrency],
            fields: None,
            has_replied: false,
        }))
    }
}

impl Session {
    /// Runs a step of the protocol, unless an earlier one failed. An error stops the program.
    fn attempt<T>(&mut self, step: impl FnOnce(&mut Session) -> Result<T, String>) -> Option<T> {
        if self.failure.is_some() {
            return None;
        }
        let result = self.connect().and_then(|()| step(self));
        if let Err(reason) = &result {
            let mut lines = vec![format!("The generator program {reason}."), format!("Command: {}", self.command)];
            lines.extend(self.connection.take().into_iter().flat_map(|connection| connection.process.stop()));
            self.failure = Some(lines.join("\n"));
        }
        result.ok()
    }

    fn connect(&mut self) -> Result<(), String> {
        if self.connection.is_none() {
            let connection = Connection::open(&self.command, self.replies.len());
            self.connection = Some(connection.map_err(|error| format!("could not be run: {error}"))?);
            self.send(self.start.clone());
        }
        Ok(())
    }

    fn send(&self, message: Json) {
        if let Some(connection) = &self.connection {
            // A closed pipe is reported when the reply is missing.
            let _ = connection.requests.send(message);
        }
    }

    /// Waits up to `wait` for a reply that is due by `deadline`.
    fn receive<T: DeserializeOwned>(&self, wait: Duration, deadline: Deadline) -> Result<Option<T>, String> {
        match self.connection.as_ref().map(|connection| connection.replies.recv_timeout(wait)) {
            Some(Ok(line)) => from_exact_json(&String::from_utf8_lossy(&line)).map(Some).map_err(|error| {
                printable(&format!("sent an invalid reply ({error}): {}", String::from_utf8_lossy(&line)))
            }),
            Some(Err(RecvTimeoutError::Timeout)) if !deadline.passed() => Ok(None),
            Some(Err(RecvTimeoutError::Timeout)) => Err(format!("did not reply within {REPLY_TIMEOUT:?}")),
            _ => Err("exited before the end of the run".into()),
        }
    }

    fn interpret(&self, instruction: Instruction, now: Duration) -> Result<Next, String> {
        match instruction {
            Instruction { f: Some(f), .. } if !self.functions.contains(&f.name()) => {
                Err(format!("chose `{}`, which `operations` does not declare", printable(f.name())))
            }
            Instruction { f: Some(f), key, value, wait_ms: None, done: false } => {
                let op = Some(Op { f, key, value: value.unwrap_or_default() }).filter(|op| !op.is_probe());
                op.map(Next::Op).ok_or_else(|| format!("chose a key with the reserved prefix `{PROBE_KEY_PREFIX}`"))
            }
            Instruction { f: None, key: None, value: None, wait_ms: Some(wait), done: false } => {
                Ok(Next::Wait(now + Duration::from_millis(wait.into())))
            }
            Instruction { f: None, key: None, value: None, wait_ms: None, done: true } => Ok(Next::Done),
            _ => Err("must reply with exactly one of `f`, `wait_ms` and `done`".into()),
        }
    }

    fn next(&mut self, slot: Slot, now: Duration) -> Result<Next, String> {
        while let Some((index, deadline)) = self.requested.front().copied()
            && let Some(instruction) = self.receive(Duration::ZERO, deadline)?
        {
            self.requested.pop_front();
            self.replies[index] = Some(self.interpret(instruction, now)?);
        }
        match self.replies.get_mut(slot.index).map_or(Some(Next::Done), Option::take) {
            Some(Next::Wait(until)) if until <= now => {}
            Some(next) => {
                self.has_replied = true;
                return Ok(next);
            }
            None => {}
        }
        if self.requested.iter().all(|(index, _)| *index != slot.index) {
            let time = now.as_millis() as u64;
            self.send(json!({"type": "next", "slot": slot.index, "process": slot.process, "time_ms": time}));
            self.requested.push_back((slot.index, Deadline::after(REPLY_TIMEOUT)));
        }
        Ok(Next::Wait(now + POLL_INTERVAL))
    }

    fn finale(&mut self) -> Result<Vec<FinalOp>, String> {
        if !self.has_replied && !self.requested.is_empty() {
            return Err("did not reply during the main phase".into());
        }
        // Replies to the last requests of the main phase come too late to be followed.
        while let Some((_, deadline)) = self.requested.pop_front() {
            self.receive::<Instruction>(deadline.remaining(), deadline)?;
        }
        self.send(json!({"type": "final"}));
        let reply = self.receive::<Vec<Instruction>>(REPLY_TIMEOUT, Deadline::after(REPLY_TIMEOUT))?;
        let operation = |(position, instruction)| match self.interpret(instruction, Duration::ZERO)? {
            Next::Op(op) => Ok(FinalOp { node: position % self.nodes, op }),
            _ => Err("must reply to `final` with a list of operations".to_owned()),
        };
        reply.into_iter().flatten().enumerate().map(operation).collect()
    }
}

impl Generator for ProgramGenerator {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        self.0.get_mut().attempt(|session| session.next(slot, now)).unwrap_or(Next::Done)
    }

    /// The request for the final operations is the last one of the protocol.
    fn next_for_self_test(&mut self, _slot: Slot, _now: Duration) -> Next {
        Next::Done
    }

    fn reply_fields(&mut self, _slot: Slot, fields: &Value) {
        self.0.get_mut().fields = Some(fields.clone());
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, _now: Duration) {
        let session = self.0.get_mut();
        let fields = session.fields.take().unwrap_or(Value::Map(Vec::new()));
        let Completion { process, outcome, op, result, error, node, term } = completion;
        session.send(json!({
            "type": outcome, "slot": slot.index, "process": process, "f": op.f, "key": op.key, "value": op.value,
            "result": result, "error": error, "node": node, "term": term, "fields": fields,
        }));
    }

    fn finale(&self) -> Vec<FinalOp> {
        self.0.borrow_mut().attempt(Session::finale).unwrap_or_default()
    }

    fn failure(&self) -> Option<String> {
        self.0.borrow().failure.clone()
    }
}
