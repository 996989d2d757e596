//! The reason why a simulation could not continue.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The reason why a simulation could not continue. `Display` gives the observation and then the advice.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Abort {
    /// The kind of reason.
    pub cause: AbortCause,
    /// A clause that says what happened. It names the system call or the address.
    pub observation: String,
    /// A clause that says how to avoid it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
}

/// The kinds of [`Abort`] that are handled differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum AbortCause {
    /// The programs made far more system calls than a machine could serve, or than they did before the first fault.
    CallStorm,
    /// A log exceeded its limit.
    LogStorm,
    /// The process that was to be served to gdb could not be.
    Debugger,
    /// The simulator failed, or the programs did something that it does not support.
    #[serde(other)]
    Other,
}

impl Abort {
    /// An abort without advice.
    pub fn new(cause: AbortCause, observation: String) -> Abort {
        Abort { cause, observation, advice: None }
    }

    /// Adds advice.
    pub fn advise(self, advice: &str) -> Abort {
        Abort { advice: Some(advice.into()), ..self }
    }
}

impl<T: Into<String>> From<T> for Abort {
    fn from(observation: T) -> Abort {
        Abort::new(AbortCause::Other, observation.into())
    }
}

impl fmt::Display for Abort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.observation)?;
        self.advice.iter().try_for_each(|advice| write!(f, "; {advice}"))
    }
}
