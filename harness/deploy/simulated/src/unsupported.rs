//! Replaces `simulation` on architectures that the supervisor does not support.

use std::ffi::OsString;
use std::io;

use duress_deploy_api::{DeployOptions, Deployment, Error, HostSpec};
use duress_program_sim_api::{SimulationOptions, SimulationRecord};
use duress_secrets::Mask;

use crate::sandbox::Sandbox;

fn refusal() -> Error {
    let architecture = std::env::consts::ARCH;
    Error::failed(format!(
        "simulating programs requires x86-64, but this machine is {architecture}; use `--backend local`"
    ))
}

pub(crate) fn check_machine() -> Result<(), Error> {
    Err(refusal())
}

pub(crate) fn deploy(_: &[HostSpec], _: &DeployOptions) -> Result<Box<dyn Deployment>, Error> {
    Err(refusal())
}

/// Refuses to simulate a program.
///
/// # Errors
/// Always.
pub fn simulate(
    _: &Sandbox,
    _: &str,
    _: &[OsString],
    _: u64,
    _: &SimulationOptions,
    _: Option<Mask>,
) -> io::Result<(i32, SimulationRecord)> {
    Err(io::Error::other(refusal()))
}
