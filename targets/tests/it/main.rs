//! Tests of the target API and the textbook systems, in one binary.

mod broadcast;
mod client;
mod cluster;
mod commit;
mod consensus;
mod election;
mod erasure_codes;
mod failure_detector;
mod ledger;
mod mutex;
mod rpc;
mod wal;
