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
    /// The node to send the request to; the client may be redirected [default: the first node]
    #[arg(long)]
    node: Option<String>,
    /// The client host to send the request from [default: c1]
    #[arg(long, value_name = "HOST")]
    client_host: Option<String>,
    /// The client's name; each client has one operation in flight at a time
    #[arg(long = "as", value_name = "CLIENT", default_value = "operator")]
    who: String,
}

impl OperationArgs {
    pub(super) fn completion(&self, op: Op) -> Result<Completion, Failure> {
        let node = self.node.as_ref().map(Into::into);
        let client_host = self.client_host.as_ref().map(Into::into);
        self.cluster_args.cluster()?.request(&ClusterRequest::Invoke {
            op,
            client: self.who.clone(),
            node,
            client_host,
        })
    }

    pub(super) fn print(&self, completion: &Completion) -> Result<ExitCode, Failure> {
        let output = json::OperationOutput { completion: completion.clone() };
        self.cluster_args.format.print(&output, || println!("{}", format_completion(completion)))
    }

    /// Invokes an operation and prints its result. The exit code is 0 only if it completes with `ok`.
    pub(super) fn invoke_and_print(&self, op: Op) -> Result<ExitCode, Failure> {
        let completion = self.completion(op)?;
        self.print(&completion)?;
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
        Outcome::Fail => format!("fail: {reason}{by}"),
        Outcome::Info => format!("info (indeterminate): {reason}{by}"),
    }
}
