//! Unit tests of the backend.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_deploy_api::{DeployOptions, Exit, HostSpec, ProcessSpec, ProcessState};

use crate::BACKENDS;

#[test]
fn a_process_runs_on_a_host() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("n1/log");
    let site = BACKENDS[0].up(&[HostSpec::new("n1")], &DeployOptions::new(Seed(1))).unwrap();
    let spec = ProcessSpec::program("/bin/sh", ["-c", "echo here"], &log);
    assert!(site.address("n1").is_some() && site.spawn("n2", spec.clone()).is_err());
    let process = site.spawn("n1", spec).unwrap();
    assert_eq!(process.wait(Duration::from_secs(20)), Ok(Some(Exit(0))));
    assert_eq!((process.state(), std::fs::read_to_string(log).unwrap()), (ProcessState::Gone, "here\n".into()));
}
