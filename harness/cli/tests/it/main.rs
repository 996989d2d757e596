//! End-to-end tests of the `duress` binary.
//!
//! `.config/nextest.toml` schedules these tests by module name.

mod browser;
mod campaigns;
mod check;
mod ci_install;
mod ci_workflows;
mod cleanup;
mod clock;
mod cluster;
mod doctor;
mod embedded;
mod examples;
mod generated_docs;
mod histories;
mod hunt;
mod json;
mod library;
mod model;
mod obligations;
mod output;
mod output_files;
mod planted_bugs;
mod recording;
mod releases;
mod schedule;
mod shards;
#[cfg(target_arch = "x86_64")]
mod simulated;
mod stored_runs;
mod suite;
mod support;
mod textbook;
mod validate;
mod validate_configs;
mod validate_projects;
