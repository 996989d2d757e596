//! Conformance scripts: a scenario, its exact operations, and their expected outcomes.
//!
//! A script file is a scenario, a line `---`, and one line per operation:
//!
//! ```text
//! 500ms  c1.n1  write x 1  -> ok
//! then   c2.n2  read x     -> ok 1 | info timeout
//! then   c2.n3  read x     until ok 1
//! finally linearizable
//! ```
//!
//! - The start is a time since the main phase began, or `then`, which waits for all earlier lines.
//! - `c1.n2` is the process on client host c1 that contacts n2 first.
//! - The operations are `read`, `write`, `cas KEY FROM TO`, `add`, `elements`, `acquire LOCK LEASE`, `renew LOCK
//!   LEASE`, `release LOCK` and `access LOCK WORK`. The last three use the process's latest token.
//! - An outcome is `ok [VALUE]`, `fail [ERROR]` or `info [ERROR]`, optionally with `by NODE`. `|` separates
//!   alternatives.
//! - `until` repeats the operation until the outcome matches.
//! - `finally` lists exactly the checkers that must find the run invalid.
//!
//! Only the faults that the scenario lists are injected.

use std::collections::HashMap;
use std::fmt;
use std::path::Path;
use std::time::Duration;

use duress_checker_api::{LockOp, RegisterOp};
use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_core::plugin::duration;
use duress_scenario::{Faults, Scenario};
use duress_workload_api::{Generator, Next, Slot};
use smol_str::{SmolStr, ToSmolStr};

use crate::{Engine, Failure, files};

/// The maximum number of operations.
const MAX_LINES: usize = 1000;
/// The number of slots that are searched for a matching process.
const MAX_SLOTS: usize = 1000;
/// The interval for retrying an `until` line, and for polling a `then` line.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A script.
#[derive(Clone, Debug)]
pub struct Script {
    /// The cluster and its faults.
    pub scenario: Scenario,
    /// The operations, in order.
    pub lines: Vec<ScriptLine>,
    /// The checkers that must find the run invalid.
    pub expected_violations: Vec<String>,
}

/// One operation.
#[derive(Clone, Debug)]
pub struct ScriptLine {
    /// The source text.
    pub text: String,
    /// The start time, or `None` to wait for all earlier lines.
    at: Option<Duration>,
    /// The index of the process's client host.
    pub client: usize,
    /// The index of the node that the process contacts first.
    pub node: usize,
    slot: usize,
    template: OpTemplate,
    /// Whether the operation repeats until its outcome matches.
    until: bool,
    expected: Vec<Expected>,
}

/// An operation template. Lock tokens are filled in at invocation.
#[derive(Clone, Debug)]
enum OpTemplate {
    Fixed(Op),
    Renew { lock: SmolStr, lease_ms: u64 },
    Release { lock: SmolStr },
    Access { lock: SmolStr, work_ms: u64 },
}

/// An acceptable outcome.
#[derive(Clone, Debug)]
struct Expected {
    outcome: Outcome,
    /// The expected result or error.
    result: Option<String>,
    by: Option<String>,
}

/// Formats a completion: its outcome, its result or error, and the responding node.
pub fn describe_completion(completion: &Completion) -> String {
    let by = completion.node.as_ref().map_or_else(String::new, |node| format!(" by {node}"));
    match result(completion) {
        Some(result) => format!("{} {result}{by}", completion.outcome),
        None => format!("{}{by}", completion.outcome),
    }
}

fn result(completion: &Completion) -> Option<String> {
    match (completion.outcome, &completion.result) {
        (Outcome::Ok, Value::Nil) if !completion.op.f.is_read() => None,
        (Outcome::Ok, Value::Text(text)) => Some(text.to_string()),
        (Outcome::Ok, value) => Some(match value.as_elements() {
            Some(elements) => {
                let mut elements = elements.to_vec();
                elements.sort_unstable();
                elements.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
            }
            None => value.to_string(),
        }),
        _ => completion.error.as_ref().map(ToString::to_string),
    }
}

impl Expected {
    fn matches(&self, completion: &Completion) -> bool {
        self.outcome == completion.outcome
            && self.result.as_ref().is_none_or(|outcomes| result(completion).as_ref() == Some(outcomes))
            && self.by.as_ref().is_none_or(|by| completion.node.as_deref() == Some(by.as_str()))
    }
}

impl ScriptLine {
    /// Whether the completion matches an expected outcome.
    pub fn expects(&self, completion: &Completion) -> bool {
        self.expected.iter().any(|expected| expected.matches(completion))
    }

    /// Whether the line needs no further attempt after this completion.
    pub fn is_finished(&self, completion: &Completion) -> bool {
        !self.until || self.expects(completion)
    }

    /// Whether the line allows only one outcome, so that the simulator and real runs must agree.
    pub fn is_certain(&self) -> bool {
        self.expected.len() == 1
    }
}

/// Reads a script file.
pub fn read(engine: &Engine, file: &Path) -> Result<Script, Failure> {
    Script::parse(engine, &files::read(file)?, &file.display().to_string()).map_err(|e| Failure::Usage(e.to_string()))
}

/// A located syntax error in a script.
#[derive(Debug)]
pub struct ScriptError(String);

impl fmt::Display for ScriptError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Script {
    /// Reads a script.
    ///
    /// # Errors
    /// If the scenario or a line is malformed.
    pub fn parse(engine: &Engine, bytes: &[u8], file: &str) -> Result<Script, ScriptError> {
        let text = std::str::from_utf8(bytes).map_err(|_| ScriptError(format!("{file}: not UTF-8")))?;
        let (head, body, first) = split_sections(text).ok_or_else(|| {
            ScriptError(format!("{file}: expected a scenario, a `---` line, and one line per operation"))
        })?;
        let mut scenario = Scenario::parse_bytes(head.as_bytes(), file, &[], &engine.definitions())
            .map_err(|e| ScriptError(e.to_string()))?;
        scenario.seed.get_or_insert(1);
        // The expectations could not allow for the default random faults.
        if duress_yaml::from_str::<serde_yaml::Value>(&head).is_ok_and(|head| head.get("faults").is_none()) {
            scenario.faults = Faults::None;
        }
        let mut script = Script { scenario, lines: Vec::new(), expected_violations: Vec::new() };
        for (number, line) in body.lines().enumerate() {
            let line = line.split('#').next().unwrap_or_default().trim();
            let at = |message: String| ScriptError(format!("{file}:{}: {message}", first + number));
            match line.strip_prefix("finally ") {
                Some(names) => {
                    let current = |name| duress_hunt::Property::stored(name, &script.scenario).to_string();
                    script.expected_violations.extend(names.split_whitespace().map(current));
                }
                None if line.is_empty() => {}
                None if script.lines.len() == MAX_LINES => return Err(at(format!("more than {MAX_LINES} lines"))),
                None => {
                    let line = script.line(line).map_err(at)?;
                    script.lines.push(line);
                }
            }
        }
        if script.lines.is_empty() {
            return Err(ScriptError(format!("{file}: no operation after ---")));
        }
        script.allocate_slots();
        Ok(script)
    }

    /// Sets the concurrency to the number of slots that the script uses. The workload only selects the checkers.
    fn allocate_slots(&mut self) {
        let slots = self.lines.iter().map(|line| line.slot + 1).max().unwrap_or(1);
        let slots = u16::try_from(slots).unwrap_or(u16::MAX);
        self.scenario.workload.set_concurrency(slots);
        self.scenario.limits.min_ok = 1;
    }

    fn line(&self, text: &str) -> Result<ScriptLine, String> {
        let (request, until, outcomes) = match (text.split_once(" -> "), text.split_once(" until ")) {
            (Some((request, outcomes)), _) => (request, false, outcomes),
            (None, Some((request, outcomes))) => (request, true, outcomes),
            (None, None) => return Err("write `WHEN WHO WHAT -> EXPECTED`, or `until` for `->`".into()),
        };
        let tokens: Vec<&str> = request.split_whitespace().collect();
        let [when, process, template @ ..] = &tokens[..] else {
            return Err("write `WHEN WHO WHAT -> EXPECTED`".into());
        };
        let at = match *when {
            "then" => None,
            time => Some(span(time)?),
        };
        let (client, node) = self.process(process)?;
        let slot = self.slot(client, node).ok_or_else(|| {
            format!(
                "{process}: with {} client hosts and {} nodes, no client process connects to that node",
                self.clients(),
                self.nodes()
            )
        })?;
        let expected = outcomes.split('|').map(expected).collect::<Result<_, _>>()?;
        Ok(ScriptLine {
            text: text.to_owned(),
            at,
            client,
            node,
            slot,
            template: operation(template)?,
            until,
            expected,
        })
    }

    fn clients(&self) -> usize {
        self.scenario.clients.into()
    }

    fn nodes(&self) -> usize {
        self.scenario.target.facts().serving_nodes().into()
    }

    fn process(&self, text: &str) -> Result<(usize, usize), String> {
        let number = |word: &str, prefix, count: usize| {
            let number: usize = word.strip_prefix(prefix)?.parse().ok()?;
            (1..=count).contains(&number).then(|| number - 1)
        };
        let pair = text
            .split_once('.')
            .and_then(|(client, node)| Some((number(client, 'c', self.clients())?, number(node, 'n', self.nodes())?)));
        pair.ok_or_else(|| {
            format!(
                "invalid process `{text}`; expected CLIENT.NODE, from c1.n1 to c{}.n{}",
                self.clients(),
                self.nodes()
            )
        })
    }

    /// Slots are assigned to client hosts and nodes round-robin.
    fn slot(&self, client: usize, node: usize) -> Option<usize> {
        (0..MAX_SLOTS).find(|slot| slot % self.clients() == client && slot % self.nodes() == node)
    }

    /// The generator that executes the script.
    pub fn generator(&self) -> Box<dyn Generator> {
        Box::new(Scripted {
            lines: self.lines.clone(),
            ended: vec![false; self.lines.len()],
            not_before: Duration::ZERO,
            tokens: HashMap::new(),
        })
    }
}

/// The scenario, the operations, and the number of the latter's first line.
fn split_sections(text: &str) -> Option<(String, String, usize)> {
    let at = text.lines().position(|line| line.trim_end() == "---")?;
    let lines: Vec<&str> = text.lines().collect();
    Some((lines[..at].join("\n"), lines[at + 1..].join("\n"), at + 2))
}

fn span(text: &str) -> Result<Duration, String> {
    let parsed = duration::parse(text).filter(|time| *time <= Duration::from_secs(3600));
    parsed.ok_or_else(|| format!("invalid time `{text}`; expected a duration such as 500ms or 2s, at most 1h"))
}

fn millis(text: &str) -> Result<u64, String> {
    Ok(u64::try_from(span(text)?.as_millis()).unwrap_or(u64::MAX))
}

fn value(text: &str) -> Value {
    match text {
        "nil" => Value::Nil,
        text => text.parse().map_or_else(|_| Value::Text(text.into()), Value::Int),
    }
}

fn operation(tokens: &[&str]) -> Result<OpTemplate, String> {
    let fixed = |op| Ok(OpTemplate::Fixed(op));
    match tokens {
        ["read", key] => fixed(RegisterOp::Read.on(*key)),
        ["write", key, to] => fixed(RegisterOp::Write(value(to)).on(*key)),
        ["cas", key, from, to] => fixed(RegisterOp::Cas { from: value(from), to: value(to) }.on(*key)),
        ["add", element] => match element.parse::<i64>() {
            Ok(element) => fixed(Op::new(Function::Add, element)),
            Err(_) => Err(format!("`{element}` is not an integer")),
        },
        ["elements"] => fixed(Op::new(Function::Read, Value::Nil)),
        ["acquire", lock, lease] => fixed(LockOp::Acquire { lease_ms: millis(lease)? }.on(*lock)),
        ["renew", lock, lease] => Ok(OpTemplate::Renew { lock: lock.to_smolstr(), lease_ms: millis(lease)? }),
        ["release", lock] => Ok(OpTemplate::Release { lock: lock.to_smolstr() }),
        ["access", lock, work] => Ok(OpTemplate::Access { lock: lock.to_smolstr(), work_ms: millis(work)? }),
        _ => Err(format!("unknown operation `{}`", tokens.join(" "))),
    }
}

fn expected(text: &str) -> Result<Expected, String> {
    let mut tokens: Vec<&str> = text.split_whitespace().collect();
    let by = match tokens[..] {
        [.., "by", node] => {
            tokens.truncate(tokens.len() - 2);
            Some(node.to_owned())
        }
        _ => None,
    };
    let (outcome, result) = match tokens[..] {
        [outcome] => (outcome, None),
        [outcome, result] => (outcome, Some(result.to_owned())),
        _ => {
            return Err(format!("`{}`: expected `ok`, `fail` or `info`, optionally followed by one word", text.trim()));
        }
    };
    let outcome = match outcome {
        "ok" => Outcome::Ok,
        "fail" => Outcome::Fail,
        "info" => Outcome::Info,
        other => return Err(format!("`{other}`: expected `ok`, `fail` or `info`")),
    };
    Ok(Expected { outcome, result, by })
}

/// Carries out a script.
struct Scripted {
    lines: Vec<ScriptLine>,
    ended: Vec<bool>,
    /// The earliest time of the next retry.
    not_before: Duration,
    /// The token that a slot was last granted for a lock.
    tokens: HashMap<(usize, SmolStr), u64>,
}

impl Scripted {
    fn current_line(&self, slot: usize) -> Option<usize> {
        (0..self.lines.len()).find(|line| self.lines[*line].slot == slot && !self.ended[*line])
    }
}

impl Generator for Scripted {
    fn next(&mut self, slot: Slot, now: Duration) -> Next {
        let Some(at) = self.current_line(slot.index) else { return Next::Done };
        let line = &self.lines[at];
        let begins = match line.at {
            Some(time) => time,
            None if self.ended[..at].iter().all(|ended| *ended) => Duration::ZERO,
            None => now + POLL_INTERVAL,
        };
        let begins = if line.until { begins.max(self.not_before) } else { begins };
        if begins > now {
            return Next::Wait(begins);
        }
        let token = |lock: &SmolStr| self.tokens.get(&(slot.index, lock.clone())).copied().unwrap_or_default();
        Next::Op(match &line.template {
            OpTemplate::Fixed(op) => op.clone(),
            OpTemplate::Renew { lock, lease_ms } => LockOp::Renew { token: token(lock), lease_ms: *lease_ms }.on(lock),
            OpTemplate::Release { lock } => LockOp::Release { token: token(lock) }.on(lock),
            OpTemplate::Access { lock, work_ms } => LockOp::Access { token: token(lock), work_ms: *work_ms }.on(lock),
        })
    }

    fn completed(&mut self, slot: Slot, completion: &Completion, now: Duration) {
        let Some(at) = self.current_line(slot.index) else { return };
        if let (Function::Acquire, Outcome::Ok, Some(lock), Some(token)) =
            (&completion.op.f, completion.outcome, completion.op.key_text(), completion.result.as_u64())
        {
            self.tokens.insert((slot.index, lock.clone()), token);
        }
        self.ended[at] = self.lines[at].is_finished(completion);
        self.not_before = now + POLL_INTERVAL;
    }
}
