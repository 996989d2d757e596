//! This package has no code. Its manifest lists the features that dev-dependencies add to the binary's dependencies.
//!
//! Cargo unifies the features of all default members, so `cargo run` in the root compiles each dependency as the tests
//! need it. `cargo install` and `cargo xtask dist` select only the binary's package, and get none of these features.
//! A test in `xtask/tidy` names any feature that is missing here.
