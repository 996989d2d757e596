//! The `duress` command line.
//!
//! Each subcommand has a module that defines its arguments, calls a library and prints the result. `cli` lists the
//! subcommands, and `dispatch` runs them.

// Declared first, because its `print!`, `println!` and `eprintln!` replace the standard macros in all later modules.
#[macro_use]
mod console;

// Shared by the subcommands.
mod args;
mod backends;
mod cli;
mod default_target;
mod destination;
mod dispatch;
mod frontend;
mod log_filter;
mod options;
mod output_kinds;
mod project;
mod report_files;
mod reports;
mod shard;

// The subcommands.
mod bundle;
mod campaign;
mod check;
mod classify;
mod cleanup;
mod clock;
mod cluster;
mod compare;
mod conform;
mod controller;
mod convert;
mod diagram;
mod doctor;
mod explain;
mod generate;
mod hunt;
mod init;
mod internal;
mod json;
mod list;
mod maelstrom;
mod merge;
mod model;
mod replay;
mod run;
mod schedule;
mod serve;
mod suite;
mod ticker;
mod validate;

pub use dispatch::main;
