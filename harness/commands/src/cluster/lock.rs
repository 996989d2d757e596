//! `duress lock`: acquires, holds and releases a cluster's locks.

use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use duress_checker_api::LockOp;
use duress_core::history::Outcome;
use duress_engine::{Failure, scenario, signals};

use super::operation::{Asked, told};

#[derive(Debug, Subcommand)]
pub(crate) enum Lock {
    /// Acquire a lock and print its fencing token
    Acquire {
        lock: String,
        /// Lease duration
        #[arg(long, value_name = "DURATION", default_value = "10s")]
        lease: String,
        #[command(flatten)]
        asked: Asked,
    },
    /// Acquire a lock, renew it until Ctrl-C, then release it
    Hold {
        lock: String,
        /// Lease duration of each renewal
        #[arg(long, value_name = "DURATION", default_value = "2s")]
        lease: String,
        #[command(flatten)]
        asked: Asked,
    },
    /// Release a lock
    Release {
        lock: String,
        /// The fencing token of the grant
        token: u64,
        #[command(flatten)]
        asked: Asked,
    },
}

pub(crate) fn lock(asked: &Lock) -> Result<ExitCode, Failure> {
    let ms = |lease: &str| Ok::<_, Failure>(scenario::duration("--lease", lease)?.as_millis() as u64);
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
            signals::watch(move |_| {
                // The receiver is gone if the lock was lost.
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
