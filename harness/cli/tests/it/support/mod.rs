//! Code shared by the end-to-end tests.

mod command;
mod images;
pub(crate) mod misbehaving;
mod plugins;
mod procfs;
mod results;
mod retry;
mod run;
mod scheduling;
mod schema;
mod seeds;
mod wait;
mod workspace;

pub(crate) use command::{
    NO_DOCKER, Running, TIMEOUT, binary, binary_path, duress, finish, kill, printed, reap, root, start, transcript,
    words,
};
pub(crate) use images::minimal_root;
pub(crate) use plugins::with_plugins;
pub(crate) use procfs::{family, machine, marked, started};
pub(crate) use results::{assert_verdict, report, stored_history, stored_results, violated_properties};
pub(crate) use retry::{RetryCause, retry};
pub(crate) use run::{real, simulated};
pub(crate) use scheduling::{reserve_machine, share_machine};
pub(crate) use schema::{SCHEMA, assert_matches_schema};
pub(crate) use seeds::oracle_seeds;
pub(crate) use wait::{eventually, wait_until};
pub(crate) use workspace::{QUORUM, RUN, Workspace};
