//! Textbook algorithms: mutual exclusion, election, commitment, consensus and broadcast.
//!
//! Each module is one family. Its targets are [systems](duress_textbook_common::System) of handlers.

pub mod broadcast;
pub mod commit;
pub mod consensus;
pub mod election;
pub mod failure_detector;
pub mod mutex;
pub mod rpc;
