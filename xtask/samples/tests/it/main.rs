//! Runs the plugin templates and `examples/own-system` as their users would.

mod own_system;
mod plugins;
mod program;
