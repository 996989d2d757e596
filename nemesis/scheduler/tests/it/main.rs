//! Tests of the fault scheduler against a fake driver.

mod fake_driver;
mod fault_states;
mod membership;
mod quorum;
