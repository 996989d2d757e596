//! Tests that run beside no other cluster, because they saturate the processors or inspect the whole machine.

mod killed_controller;
mod process_faults;
mod qemu;
