//! `duress kv`, `lock`, `load` and `exec`: a kept cluster is asked for something.

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use clap::{Args, Subcommand};
use duress_checkers::mutex::LockOp;
use duress_checkers::register::RegisterOp;
use duress_core::history::{Completion, Op, Outcome, Value};
use serde_json::json;

use super::Which;
use super::known::Wanted;
use crate::exit::Failure;
use crate::options;

// Who asks, and whom.
#[derive(Debug, Args)]
pub(crate) struct Asked {
    #[command(flatten)]
    which: Which,
    /// Ask this node first
    #[arg(long)]
    node: Option<String>,
    /// Ask as this client: each has its own operations, one at a time
    #[arg(long = "as", value_name = "CLIENT", default_value = "operator")]
    who: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Kv {
    /// What a register holds
    Get {
        key: String,
        #[command(flatten)]
        asked: Asked,
    },
    /// Write a value: an integer, or any other text exactly as given
    Put {
        key: String,
        #[arg(value_parser = value, allow_negative_numbers = true)]
        value: Value,
        #[command(flatten)]
        asked: Asked,
    },
    /// Write TO if the register holds FROM
    Cas {
        key: String,
        /// The expected value; `nil` stands for a register that was never written
        #[arg(value_parser = value, allow_negative_numbers = true)]
        from: Value,
        #[arg(value_parser = value, allow_negative_numbers = true)]
        to: Value,
        /// Take a FROM of `nil` as that text
        #[arg(long)]
        literal: bool,
        #[command(flatten)]
        asked: Asked,
    },
    /// Read it again and again, and say when it changes; Ctrl-C ends it
    Watch {
        key: String,
        #[command(flatten)]
        asked: Asked,
    },
}

/// An integer if it prints back as `text`, otherwise the text itself. `007`, `nil` and JSON are all text.
fn value(text: &str) -> Result<Value, String> {
    let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
    Ok(number.map_or_else(|| Value::Text(text.into()), Value::Int))
}

/// How often a register is read that is watched.
const WATCHED: Duration = Duration::from_millis(200);

pub(crate) fn kv(asked: &Kv) -> Result<ExitCode, Failure> {
    match asked {
        Kv::Get { key, asked } => asked.ask(RegisterOp::Read.on(key.as_str())),
        Kv::Put { key, value, asked } => asked.ask(RegisterOp::Write(value.clone()).on(key.as_str())),
        Kv::Cas { key, from, to, literal, asked } => {
            let is_unset = !literal && matches!(from, Value::Text(text) if text == "nil");
            let from = if is_unset { Value::Nil } else { from.clone() };
            asked.ask(RegisterOp::Cas { from, to: to.clone() }.on(key.as_str()))
        }
        Kv::Watch { key, asked } => {
            let mut last = None;
            loop {
                let read = asked.completion(RegisterOp::Read.on(key.as_str()))?;
                let now = told(&read);
                if last.as_ref() != Some(&now) {
                    println!("{now}");
                    last = Some(now);
                }
                std::thread::sleep(WATCHED);
            }
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Lock {
    /// Ask for a lock; prints the fencing token of the grant
    Acquire {
        lock: String,
        /// How long the grant is good for
        #[arg(long, value_name = "DURATION", default_value = "10s")]
        lease: String,
        #[command(flatten)]
        asked: Asked,
    },
    /// Keep a lock by renewing it until Ctrl-C, then give it back
    Hold {
        lock: String,
        /// How long each grant is good for
        #[arg(long, value_name = "DURATION", default_value = "2s")]
        lease: String,
        #[command(flatten)]
        asked: Asked,
    },
    /// Give a lock back
    Release {
        lock: String,
        /// The token that it was granted with
        token: u64,
        #[command(flatten)]
        asked: Asked,
    },
}

pub(crate) fn lock(asked: &Lock) -> Result<ExitCode, Failure> {
    let ms = |lease: &str| Ok::<_, Failure>(options::duration("--lease", lease)?.as_millis() as u64);
    match asked {
        Lock::Acquire { lock, lease, asked } => asked.ask(LockOp::Acquire { lease_ms: ms(lease)? }.on(lock.as_str())),
        Lock::Release { lock, token, asked } => asked.ask(LockOp::Release { token: *token }.on(lock.as_str())),
        Lock::Hold { lock, lease, asked } => {
            let lease_ms = ms(lease)?;
            let granted = asked.completion(LockOp::Acquire { lease_ms }.on(lock.as_str()))?;
            println!("{}", told(&granted));
            let (Outcome::Ok, Some(token)) = (granted.outcome, granted.result.as_u64()) else {
                return Ok(ExitCode::FAILURE);
            };
            let (stop, stopped) = std::sync::mpsc::channel();
            crate::signals::watch(move |_| {
                // Nobody waits any more once the lock is lost.
                let _ = stop.send(());
            })?;
            while stopped.recv_timeout(Duration::from_millis(lease_ms / 2)).is_err() {
                let renewed = asked.completion(LockOp::Renew { token, lease_ms }.on(lock.as_str()))?;
                if renewed.outcome != Outcome::Ok {
                    println!("lost: {}", told(&renewed));
                    return Ok(ExitCode::FAILURE);
                }
            }
            asked.ask(LockOp::Release { token }.on(lock.as_str()))
        }
    }
}

impl Asked {
    fn completion(&self, op: Op) -> Result<Completion, Failure> {
        let node = self.node.as_ref().map(Into::into);
        self.which.cluster()?.want(&Wanted::Ask { op, who: self.who.clone(), node })
    }

    /// Has an operation carried out, and tells what came of it. The exit code is 0 only if it happened.
    fn ask(&self, op: Op) -> Result<ExitCode, Failure> {
        let completion = self.completion(op)?;
        self.which.form.tell("ask", json!({ "completion": completion }), || println!("{}", told(&completion)))?;
        Ok(match completion.outcome {
            Outcome::Ok => ExitCode::SUCCESS,
            Outcome::Fail => ExitCode::FAILURE,
            Outcome::Info => ExitCode::from(crate::exit::UNKNOWN),
        })
    }
}

fn told(completion: &Completion) -> String {
    let why = completion.error.as_deref().unwrap_or("no reason given");
    let by = completion.node.as_ref().map_or(String::new(), |node| format!(" (from {node})"));
    match completion.outcome {
        Outcome::Ok if completion.result.is_nil() && !completion.op.f.reads() => format!("ok{by}"),
        Outcome::Ok => format!("{}{by}", completion.result),
        Outcome::Fail => format!("it did not happen: {why}{by}"),
        Outcome::Info => format!("nobody knows whether it happened: {why}{by}"),
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Load {
    /// Have the scenario's clients work
    Start {
        /// Operations per second, all clients together [default: as many as go]
        #[arg(long, value_name = "N", value_parser = rate)]
        rate: Option<f64>,
        #[command(flatten)]
        which: Which,
    },
    /// Have them stop
    Stop(Which),
}

fn rate(text: &str) -> Result<f64, String> {
    let rate = text.parse().ok().filter(|rate: &f64| rate.is_finite() && *rate > 0.0 && *rate <= 1e6);
    rate.ok_or_else(|| "a rate is a number above 0, at most a million".into())
}

pub(crate) fn load(asked: &Load) -> Result<ExitCode, Failure> {
    let (which, rate, words) = match asked {
        Load::Start { rate, which } => (which, Some(rate.unwrap_or(0.0)), "clients are at work"),
        Load::Stop(which) => (which, None, "clients have stopped"),
    };
    which.cluster()?.want::<()>(&Wanted::Load { rate })?;
    which.form.tell("load", json!({ "rate": rate }), || println!("{words}"))
}

#[derive(Debug, Args)]
pub(crate) struct ExecArgs {
    /// On which host
    node: String,
    /// The program and its arguments, after `--`
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
    #[command(flatten)]
    which: Which,
}

/// Runs a program on a host, and ends as it did.
pub(crate) fn exec(args: &ExecArgs) -> Result<ExitCode, Failure> {
    let wanted = Wanted::Execute { host: args.node.as_str().into(), command: args.command.clone() };
    let (status, log): (i32, Vec<u8>) = args.which.cluster()?.want(&wanted)?;
    let said =
        std::fs::read(OsString::from_vec(log)).map_err(|e| Failure::infrastructure("what it said is lost", e))?;
    let status = ExitStatus::from_raw(status);
    let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    let object = json!({ "exit": code, "said": String::from_utf8_lossy(&said) });
    args.which.form.tell("exec", object, || {
        let _ = std::io::stdout().write_all(&said);
    })?;
    Ok(ExitCode::from(code as u8))
}
