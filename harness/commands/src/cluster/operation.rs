//! The options and output of a single client operation, shared by `kv` and `lock`.

use std::process::ExitCode;

use clap::Args;
use duress_core::history::{Completion, Op, Outcome};
use duress_engine::{Failure, exit};
use duress_operate::protocol::Wanted;

use super::args::Which;

use crate::json;

// The client and node of an operation.
#[derive(Debug, Args)]
pub(crate) struct Asked {
    #[command(flatten)]
    which: Which,
    /// Contact this node first
    #[arg(long)]
    node: Option<String>,
    /// The client's name; each client has one operation in flight at a time
    #[arg(long = "as", value_name = "CLIENT", default_value = "operator")]
    who: String,
}

impl Asked {
    pub(super) fn completion(&self, op: Op) -> Result<Completion, Failure> {
        let node = self.node.as_ref().map(Into::into);
        self.which.cluster()?.want(&Wanted::Ask { op, who: self.who.clone(), node })
    }

    /// Invokes an operation and prints its result. The exit code is 0 only if it completes with `ok`.
    pub(super) fn ask(&self, op: Op) -> Result<ExitCode, Failure> {
        let completion = self.completion(op)?;
        self.which
            .form
            .tell(&json::OperationOutput { completion: completion.clone() }, || println!("{}", told(&completion)))?;
        Ok(match completion.outcome {
            Outcome::Ok => ExitCode::SUCCESS,
            Outcome::Fail => ExitCode::FAILURE,
            Outcome::Info => ExitCode::from(exit::UNKNOWN),
        })
    }
}

pub(super) fn told(completion: &Completion) -> String {
    let why = completion.error.as_deref().unwrap_or("no reason given");
    let by = completion.node.as_ref().map_or(String::new(), |node| format!(" (from {node})"));
    match completion.outcome {
        Outcome::Ok if completion.result.is_nil() && !completion.op.f.reads() => format!("ok{by}"),
        Outcome::Ok => format!("{}{by}", completion.result),
        Outcome::Fail => format!("it did not happen: {why}{by}"),
        Outcome::Info => format!("nobody knows whether it happened: {why}{by}"),
    }
}
