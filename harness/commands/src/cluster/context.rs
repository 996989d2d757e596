//! `duress context`: selects the default cluster.

use std::process::ExitCode;

use clap::Subcommand;
use duress_engine::{Failure, program};
use duress_operate::registry;
use duress_operate::registry::RegisteredCluster;

use super::args::OutputArgs;
use super::ps::ps;

#[derive(Debug, Subcommand)]
pub(crate) enum ContextCommand {
    /// Set the default cluster
    Use {
        /// The cluster's name; omit it to clear the default
        name: Option<String>,
    },
    /// List all clusters; a star marks the default
    Ls(OutputArgs),
}

pub(crate) fn context(command: &ContextCommand) -> Result<ExitCode, Failure> {
    match command {
        ContextCommand::Ls(format) => ps(format),
        ContextCommand::Use { name } => {
            let name = name.as_deref().unwrap_or_default();
            if !name.is_empty() && RegisteredCluster::named(name)?.is_none() {
                return Err(Failure::Usage(format!("no cluster is named {name}; see `{} ps`", program::name())));
            }
            registry::set_context(name)?;
            Ok(ExitCode::SUCCESS)
        }
    }
}
