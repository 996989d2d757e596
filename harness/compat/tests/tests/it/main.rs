//! Runs the programs in `harness/compat/frozen`, and the current templates, as their users would.

mod own_system;
mod plugins;
mod program;
