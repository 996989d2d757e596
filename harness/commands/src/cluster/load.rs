//! `duress load`: starts and stops a cluster's workload.

use std::process::ExitCode;

use clap::Subcommand;
use duress_engine::Failure;
use duress_operate::protocol::Wanted;

use super::args::Which;

use crate::json;

#[derive(Debug, Subcommand)]
pub(crate) enum Load {
    /// Start the scenario's workload
    Start {
        /// Total operations per second [default: unlimited]
        #[arg(long, value_name = "N", value_parser = rate)]
        rate: Option<f64>,
        #[command(flatten)]
        which: Which,
    },
    /// Stop the workload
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
    which.form.tell(&json::LoadOutput { rate }, || println!("{words}"))
}
