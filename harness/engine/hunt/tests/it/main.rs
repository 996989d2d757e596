//! Integration tests of hunting, shrinking and repro files.

mod abnormal_runs;
mod checklist;
mod malformed_repro;
mod repertoire;
mod repro;
mod search;
mod swarm;
