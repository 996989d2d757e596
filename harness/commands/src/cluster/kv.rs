//! `duress kv`: reads and writes a cluster's registers.

use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use duress_checker_api::RegisterOp;
use duress_core::history::Value;
use duress_engine::Failure;

use super::operation::{Asked, told};

#[derive(Debug, Subcommand)]
pub(crate) enum Kv {
    /// Read a register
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
        /// Treat a FROM of `nil` as literal text
        #[arg(long)]
        literal: bool,
        #[command(flatten)]
        asked: Asked,
    },
    /// Poll a register and print each change, until Ctrl-C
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

/// The interval between reads of a watched register.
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
