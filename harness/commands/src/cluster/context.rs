//! `duress context`: selects the default cluster.

use std::process::ExitCode;

use clap::Subcommand;
use duress_engine::{Failure, program};
use duress_operate::registry;
use duress_operate::registry::Kept;

use super::args::Form;
use super::ps::ps;

#[derive(Debug, Subcommand)]
pub(crate) enum Context {
    /// Set the default cluster
    Use {
        /// The cluster's name; omit it to clear the default
        name: Option<String>,
    },
    /// List all clusters; a star marks the default
    Ls(Form),
}

pub(crate) fn context(asked: &Context) -> Result<ExitCode, Failure> {
    match asked {
        Context::Ls(form) => ps(form),
        Context::Use { name } => {
            let name = name.as_deref().unwrap_or_default();
            if !name.is_empty() && Kept::named(name)?.is_none() {
                return Err(Failure::Usage(format!("there is no cluster {name}: see `{} ps`", program::name())));
            }
            registry::choose(name)?;
            Ok(ExitCode::SUCCESS)
        }
    }
}
