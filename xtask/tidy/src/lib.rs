//! Tests of the workspace itself. They enforce the rules in ARCHITECTURE.md and CONTRIBUTING.md by reading sources
//! and manifests, so they run without building any other crate.

#![cfg(test)]

mod cycles;
mod dependencies;
mod features;
mod layout;
mod manual;
mod modules;
mod prose;
mod publishing;
mod purity;
mod tokens;
mod workspace;
