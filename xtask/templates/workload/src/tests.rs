//! Unit tests of the workload.

use std::time::Duration;

use duress_checker_api::RegisterOp;
use duress_core::history::{Process, Value};
use duress_core::plugin::Opts;
use duress_core::seed::Seed;
use duress_workload_api::{Next, Slot, WorkloadSize};

use crate::WORKLOADS;

#[test]
fn every_write_is_read() {
    let workload = WORKLOADS[0];
    let size = WorkloadSize { nodes: 3, concurrency: 2, time: Duration::from_secs(1) };
    let mut operations = workload.generator(&Opts::defaults(workload.options()), &size, Seed(1));
    let mut next = |index| operations.next(Slot { index, process: Process(index as u64) }, Duration::ZERO);
    assert_eq!(next(1), Next::Op(RegisterOp::Write(Value::Int(1)).on("own-1")));
    assert_eq!(next(1), Next::Op(RegisterOp::Read.on("own-1")));
    assert_eq!(next(0), Next::Op(RegisterOp::Write(Value::Int(1)).on("own-0")));
    assert_eq!(next(2), Next::Done);
}
