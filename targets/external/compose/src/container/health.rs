//! Finds out whether a running service is healthy: from its health check, or else from its ports.

use std::io;
use std::net::{Ipv4Addr, TcpStream};
use std::thread;
use std::time::Duration;

use duress_core::plugin::admin::{StepResult, StepStatus};
use duress_process::listening;

use super::exec::run_in_service;
use super::launch::Context;
use super::{Launch, Marker, Stage};
use crate::model::{Healthcheck, Hook};

/// The pause between two runs of a failing health check, where its timing cannot affect another service.
pub(super) const QUICK_INTERVAL: Duration = Duration::from_millis(250);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The limit on `retries` for a service that has been healthy. Files often allow hundreds, to cover a slow start.
const MAX_RETRIES: u32 = 3;

/// Runs a health check once.
pub(super) fn check(context: &Context, check: &Healthcheck) -> Result<(), String> {
    let hook = Hook { command: check.test.clone().unwrap_or_default(), ..Hook::default() };
    run_in_service(context, &hook, check.timeout).map_err(|failure| format!("its health check {failure}"))
}

/// Succeeds if one of the ports accepts a connection, or there are none.
pub(super) fn connect(address: Ipv4Addr, ports: &[u16]) -> Result<(), String> {
    let Some(first) = ports.first() else { return Ok(()) };
    for port in ports {
        if TcpStream::connect_timeout(&(address, *port).into(), CONNECT_TIMEOUT).is_ok() {
            return Ok(());
        }
    }
    let found: Vec<String> = listening().iter().map(ToString::to_string).collect();
    let found = if found.is_empty() { "no port".into() } else { found.join(", ") };
    Err(format!("{address}:{first} accepts no connections; the service listens on {found}"))
}

/// Examines a node that has been ready.
pub(super) fn examine(node: &str, incarnation: u32, address: Ipv4Addr) -> io::Result<StepResult> {
    if Marker::Completed.is_set(node) {
        return examine_completed(node, incarnation);
    }
    if !Marker::Context(incarnation).is_set(node) {
        return Ok(StepResult::new(StepStatus::Failed, "it is restarting"));
    }
    let context: Context = Marker::Context(incarnation).read(node)?;
    let ports: Vec<u16> = Marker::Listened.read(node).unwrap_or_default();
    let (sign, result) = match &context.health {
        Some(health) => ("its health check passes", check_with_retries(&context, health)),
        None if ports.is_empty() => ("it is running", Ok(())),
        None => ("its port is open", connect(address, &ports)),
    };
    Ok(match result {
        Ok(()) => StepResult::new(StepStatus::Succeeded, sign),
        Err(reason) => StepResult::new(StepStatus::Failed, reason),
    })
}

/// A service without ports may be a job. One that was running with a passing health check when the workload began is not.
fn examine_completed(node: &str, incarnation: u32) -> io::Result<StepResult> {
    let (launch, _): (Launch, String) = Marker::Launch.read(node)?;
    if launch.stage == (Stage::Completed { during_workload: true }) {
        // A start that a fault has interrupted leaves no context.
        for start in 1..incarnation {
            if Marker::Context(start).read::<Context>(node).is_ok_and(|context| context.health.is_some()) {
                return Ok(StepResult::new(StepStatus::Failed, "it has exited with status 0"));
            }
        }
    }
    Ok(StepResult::new(StepStatus::Succeeded, "it has completed"))
}

fn check_with_retries(context: &Context, health: &Healthcheck) -> Result<(), String> {
    for _ in 1..health.retries.min(MAX_RETRIES) {
        if check(context, health).is_ok() {
            return Ok(());
        }
        thread::sleep(QUICK_INTERVAL);
    }
    check(context, health)
}
