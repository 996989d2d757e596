//! `duress exec`: runs a program on one of a cluster's hosts.

use std::ffi::OsString;
use std::io::Write;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};

use clap::Args;
use duress_engine::Failure;
use duress_operate::protocol::ClusterRequest;

use super::args::ClusterArgs;

use crate::json;

#[derive(Debug, Args)]
pub(crate) struct ExecArgs {
    /// The host to run on
    node: String,
    /// The program and its arguments, after `--`
    #[arg(last = true, required = true, value_name = "CMD")]
    command: Vec<String>,
    #[command(flatten)]
    cluster_args: ClusterArgs,
}

/// Runs a program on a host, and returns its exit code.
pub(crate) fn exec(args: &ExecArgs) -> Result<ExitCode, Failure> {
    let request = ClusterRequest::Execute { host: args.node.as_str().into(), command: args.command.clone() };
    let (status, log): (i32, Vec<u8>) = args.cluster_args.cluster()?.request(&request)?;
    let output = std::fs::read(OsString::from_vec(log))
        .map_err(|e| Failure::infrastructure("cannot read the program's output", e))?;
    let status = ExitStatus::from_raw(status);
    let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    let object = json::ExecOutput { exit: code, output: String::from_utf8_lossy(&output).into_owned() };
    args.cluster_args.format.print(&object, || {
        let _ = std::io::stdout().write_all(&output);
    })?;
    Ok(ExitCode::from(code as u8))
}
