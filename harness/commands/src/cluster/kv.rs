//! `duress kv`: reads and writes a cluster's registers.

use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use duress_checker_api::RegisterOp;
use duress_core::history::Value;
use duress_engine::Failure;

use super::operation::{OperationArgs, format_completion};

#[derive(Debug, Subcommand)]
pub(crate) enum KvCommand {
    /// Read a register
    Get {
        key: String,
        #[command(flatten)]
        args: OperationArgs,
    },
    /// Write a value: an integer, or any other text exactly as given
    Put {
        key: String,
        #[arg(value_parser = value, allow_negative_numbers = true)]
        value: Value,
        #[command(flatten)]
        args: OperationArgs,
    },
    /// Delete a key
    #[command(alias = "del")]
    Delete {
        key: String,
        #[command(flatten)]
        args: OperationArgs,
    },
    /// Write TO if the register holds FROM
    Cas {
        key: String,
        /// The expected value; `nil` stands for a missing key
        #[arg(value_parser = value, allow_negative_numbers = true)]
        from: Value,
        #[arg(value_parser = value, allow_negative_numbers = true)]
        to: Value,
        /// Treat a FROM of `nil` as literal text
        #[arg(long)]
        literal: bool,
        #[command(flatten)]
        args: OperationArgs,
    },
    /// Poll a register and print each change, until Ctrl-C
    Watch {
        key: String,
        #[command(flatten)]
        args: OperationArgs,
    },
}

/// An integer if it prints back as `text`, otherwise the text itself. `007`, `nil` and JSON are all text.
fn value(text: &str) -> Result<Value, String> {
    let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
    Ok(number.map_or_else(|| Value::Text(text.into()), Value::Int))
}

/// The interval between reads of a watched register.
const WATCH_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) fn kv(args: &KvCommand) -> Result<ExitCode, Failure> {
    match args {
        KvCommand::Get { key, args } => args.invoke_and_print(RegisterOp::Read.on(key.as_str())),
        KvCommand::Put { key, value, args } => args.invoke_and_print(RegisterOp::Write(value.clone()).on(key.as_str())),
        // A missing key reads as nil, so every register checker understands a deletion as a write of nil.
        KvCommand::Delete { key, args } => args.invoke_and_print(RegisterOp::Write(Value::Nil).on(key.as_str())),
        KvCommand::Cas { key, from, to, literal, args } => {
            let is_unset = !literal && matches!(from, Value::Text(text) if text == "nil");
            let from = if is_unset { Value::Nil } else { from.clone() };
            args.invoke_and_print(RegisterOp::Cas { from, to: to.clone() }.on(key.as_str()))
        }
        KvCommand::Watch { key, args } => {
            let mut last = None;
            loop {
                let read = args.completion(RegisterOp::Read.on(key.as_str()))?;
                let now = format_completion(&read);
                if last.as_ref() != Some(&now) {
                    args.print(&read)?;
                    last = Some(now);
                }
                std::thread::sleep(WATCH_INTERVAL);
            }
        }
    }
}
