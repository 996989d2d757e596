//! `duress lock`: acquires, holds and releases a cluster's locks.

use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use duress_checker_api::LockOp;
use duress_core::history::Outcome;
use duress_engine::{Failure, scenario, signals};

use super::operation::OperationArgs;

#[derive(Debug, Subcommand)]
pub(crate) enum LockCommand {
    /// Acquire a lock and print its fencing token
    Acquire {
        lock: String,
        /// Lease duration
        #[arg(long, value_name = "DURATION", default_value = "10s")]
        lease: String,
        #[command(flatten)]
        args: OperationArgs,
    },
    /// Acquire a lock, renew it until Ctrl-C, then release it
    Hold {
        lock: String,
        /// Lease duration of each renewal
        #[arg(long, value_name = "DURATION", default_value = "2s")]
        lease: String,
        #[command(flatten)]
        args: OperationArgs,
    },
    /// Release a lock
    Release {
        lock: String,
        /// The fencing token of the grant
        token: u64,
        #[command(flatten)]
        args: OperationArgs,
    },
}

pub(crate) fn lock(args: &LockCommand) -> Result<ExitCode, Failure> {
    let ms = |lease: &str| Ok::<_, Failure>(scenario::duration("--lease", lease)?.as_millis() as u64);
    match args {
        LockCommand::Acquire { lock, lease, args } => {
            args.invoke_and_print(LockOp::Acquire { lease_ms: ms(lease)? }.on(lock.as_str()))
        }
        LockCommand::Release { lock, token, args } => {
            args.invoke_and_print(LockOp::Release { token: *token }.on(lock.as_str()))
        }
        LockCommand::Hold { lock, lease, args } => {
            let lease_ms = ms(lease)?;
            let granted = args.completion(LockOp::Acquire { lease_ms }.on(lock.as_str()))?;
            args.print(&granted)?;
            let (Outcome::Ok, Some(token)) = (granted.outcome, granted.result.as_u64()) else {
                return Ok(ExitCode::FAILURE);
            };
            let (stop, stopped) = std::sync::mpsc::channel();
            signals::watch(move |_| {
                // The receiver is gone if the lock was lost.
                let _ = stop.send(());
            })?;
            while stopped.recv_timeout(Duration::from_millis(lease_ms / 2)).is_err() {
                let renewed = args.completion(LockOp::Renew { token, lease_ms }.on(lock.as_str()))?;
                if renewed.outcome != Outcome::Ok {
                    eprintln!("the lock was lost");
                    args.print(&renewed)?;
                    return Ok(ExitCode::FAILURE);
                }
            }
            args.invoke_and_print(LockOp::Release { token }.on(lock.as_str()))
        }
    }
}
