//! Options that select a cluster and an output format.

use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};
use duress_engine::Failure;
use duress_operate::registry::Kept;

use crate::console;
use crate::json;

/// How often `--follow` polls for new lines.
pub(super) const FOLLOW_INTERVAL: Duration = Duration::from_millis(250);

// Which cluster is meant, and how it is told.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Which {
    /// Which cluster, by its name [default: $DURESS_CONTEXT, else what `context use` chose, else the only one]
    #[arg(long, short = 'c', value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    #[command(flatten)]
    pub(crate) form: Form,
}

// How something is told.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Form {
    /// How to print it
    #[arg(long, short = 'o', value_name = "FORMAT", value_enum, default_value_t)]
    pub(crate) output: Format,
    /// The same as -o json
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// For people
    #[default]
    Table,
    /// For people with wide terminals
    Wide,
    /// For programs
    Json,
    /// For programs and people
    Yaml,
}

impl Which {
    /// The cluster that is meant; it is there.
    pub(crate) fn cluster(&self) -> Result<Kept, Failure> {
        Kept::meant(self.cluster.as_deref())
    }
}

impl Form {
    pub(crate) fn is_wide(&self) -> bool {
        self.output == Format::Wide
    }

    /// Tells what came of a command: to programs as an object, to people as `words` say it.
    pub(crate) fn tell(&self, object: &impl json::CommandOutput, words: impl FnOnce()) -> Result<ExitCode, Failure> {
        match self.output {
            Format::Yaml => {
                let text = serde_yaml::to_string(&console::object(None, object));
                print!("{}", text.map_err(|e| Failure::infrastructure("that can't be written as YAML", e))?);
            }
            _ if self.json || self.output == Format::Json => console::json(None, object),
            _ => words(),
        }
        Ok(ExitCode::SUCCESS)
    }
}
