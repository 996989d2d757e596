//! The options and output of a single client operation, shared by `kv` and `lock`.

use std::process::ExitCode;

use clap::Args;
use duress_core::history::{Completion, Op, Outcome};
use duress_engine::{Failure, exit};
use duress_operate::protocol::ClusterRequest;

use super::args::ClusterArgs;

use crate::json;

// The client and node of an operation.
#[derive(Debug, Args)]
pub(crate) struct OperationArgs {
    #[command(flatten)]
    cluster_args: ClusterArgs,
    /// Contact this node first
    #[arg(long)]
    node: Option<String>,
    /// The client's name; each client has one operation in flight at a time
    #[arg(long = "as", value_name = "CLIENT", default_value = "operator")]
    who: String,
}

impl OperationArgs {
    pub(super) fn completion(&self, op: Op) -> Result<Completion, Failure> {
        let node = self.node.as_ref().map(Into::into);
        self.cluster_args.cluster()?.request(&ClusterRequest::Invoke { op, who: self.who.clone(), node })
    }

    /// Invokes an operation and prints its result. The exit code is 0 only if it completes with `ok`.
    pub(super) fn invoke_and_print(&self, op: Op) -> Result<ExitCode, Failure> {
        let completion = self.completion(op)?;
        self.cluster_args.format.print(&json::OperationOutput { completion: completion.clone() }, || {
            println!("{}", format_completion(&completion))
        })?;
        Ok(match completion.outcome {
            Outcome::Ok => ExitCode::SUCCESS,
            Outcome::Fail => ExitCode::FAILURE,
            Outcome::Info => ExitCode::from(exit::UNKNOWN),
        })
    }
}

pub(super) fn format_completion(completion: &Completion) -> String {
    let reason = completion.error.as_deref().unwrap_or("no reason given");
    let by = completion.node.as_ref().map_or(String::new(), |node| format!(" (from {node})"));
    match completion.outcome {
        Outcome::Ok if completion.result.is_nil() && !completion.op.f.is_read() => format!("ok{by}"),
        Outcome::Ok => format!("{}{by}", completion.result),
        Outcome::Fail => format!("it did not happen: {reason}{by}"),
        Outcome::Info => format!("nobody knows whether it happened: {reason}{by}"),
    }
}
