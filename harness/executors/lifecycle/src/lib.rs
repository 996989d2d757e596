//! The lifecycle of a run, shared by the simulator and real runs.
//!
//! This crate is sans-IO: it reads no clock, never waits and sends nothing. A *driver* (`duress-machine-sim` or `duress-real-run`)
//! reports what happened and carries out the decisions. Times are durations since an origin that the driver chooses.
//!
//! - [`Lifecycle`] orders the stages of a run and the phases of its history.
//! - [`Sessions`] assigns process numbers, client hosts and nodes. A [`Session`] is one sequential client.
//! - [`ReadBack`] schedules the final operations, and [`FinalRead`] retries and continues one of them.
//! - [`Repeats`] schedules the final reads again while they miss acknowledged writes.
//! - [`ClosingTest`] then shows that each kind of operation works again.
//! - [`Profile`] lists the decisions in which the two drivers differ.
//!
//! [`duress_scheduler`] plays the same role for faults.

mod profile;
mod read_back;
mod repeats;
mod self_test;
mod session;
mod stages;

pub use profile::Profile;
pub use read_back::{CONVERGENCE_POLL_INTERVAL, FinalRead, ReadBack, ReadStep, is_repeatable, logs_agree};
pub use repeats::{Repeats, TrackerFactory, WriteTracker};
pub use self_test::{ClosingTest, Request, TestedObject, TestedWorkload, WorkingOperations, stored_elements};
pub use session::{Done, MIN_SLOT_WAIT, Session, Sessions, lock_holder};
pub use stages::{Ending, LAST_ROUND_FACT, Lifecycle, Milestone, Stage, Task, Transition, header};
