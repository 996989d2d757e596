//! Development tasks: `cargo xtask test`, `check`, `docs`, `new` and `dist`.
//!
//! This crate depends on no other workspace member, so it builds even when they are broken.

mod check;
mod command;
mod dist;
mod docs;
mod new;
#[path = "../../harness/testkit/macros/src/probe.rs"]
mod probe;
mod scripts;
mod test;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, Subcommand};

use new::Kind;
use test::Selection;

/// The tasks of this repository.
#[derive(Parser)]
#[command(bin_name = "cargo xtask")]
struct Arguments {
    #[command(subcommand)]
    task: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Run the quick test suite, which includes real clusters
    Test {
        /// Run the long tests instead
        #[arg(long, group = "selection")]
        long: bool,
        /// Run the sweeps over many seeds instead
        #[arg(long, group = "selection")]
        sweeps: bool,
        /// Run the quick suite, the long tests and the sweeps
        #[arg(long, group = "selection")]
        all: bool,
        /// Only build the tests
        #[arg(long, group = "selection")]
        no_run: bool,
        /// Run all tests whose names contain one of these
        #[arg(group = "selection")]
        filters: Vec<String>,
    },
    /// Print the Debian packages that the tests need and this machine lacks
    MissingPackages,
    /// Check formatting, lints, documentation and tests
    Check {
        /// Run only these steps, in this order
        #[arg(value_enum)]
        only: Vec<check::Step>,
    },
    /// Rewrite the generated parts of the documentation
    Docs {
        /// Change nothing, and fail if a part is out of date
        #[arg(long)]
        check: bool,
    },
    /// Build release archives, Debian packages and checksums in target/dist
    Dist {
        /// The architectures [default: all whose Rust target is installed]
        #[arg(value_parser = dist::ARCHITECTURES)]
        architectures: Vec<String>,
        /// Package this binary instead of building one; requires exactly one architecture
        #[arg(long, value_name = "FILE")]
        binary: Option<PathBuf>,
    },
    /// Create a plugin from a template and register it in the binary
    New {
        /// The kind of plugin
        #[arg(value_enum)]
        kind: Kind,
        /// The name, in lower case, with hyphens between words
        name: String,
    },
}

fn main() -> ExitCode {
    let root = command::root();
    let done = match Arguments::parse().task {
        Task::Test { no_run: true, .. } => test::build(&root),
        Task::Test { long: true, .. } => test::run(&root, &Selection::Long),
        Task::Test { sweeps: true, .. } => test::run(&root, &Selection::Sweeps),
        Task::Test { all: true, .. } => test::run(&root, &Selection::All),
        Task::Test { filters, .. } if filters.is_empty() => test::run(&root, &Selection::Quick),
        Task::Test { filters, .. } => test::run(&root, &Selection::Named(filters)),
        Task::MissingPackages => {
            println!("{}", test::missing_packages());
            Ok(())
        }
        Task::Check { only } => check::run(&root, &only),
        Task::Docs { check } => docs::run(&root, check),
        Task::Dist { architectures, binary } => dist::run(&root, &architectures, binary.as_deref()),
        Task::New { kind, name } => new::create(&root, kind, &name).map(|created| print!("{created}")),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("xtask: {problem}");
            ExitCode::FAILURE
        }
    }
}
