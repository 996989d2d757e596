//! The ways in which a request of a built-in client can end without a result.

use std::fmt::Display;
use std::io;

/// The maximum length of a message in a history or a log, in characters.
const MAX_MESSAGE: usize = 300;

/// A request that did not succeed.
#[derive(Debug, PartialEq)]
pub(crate) struct Failure {
    /// Whether the operation is proven to have had no effect.
    pub(crate) definite: bool,
    /// A short code, optionally followed by a colon and the server's text.
    pub(crate) message: String,
    /// Whether the connection may return to the pool.
    pub(crate) reusable: bool,
    /// Where to send the operation instead. Only definite failures have one.
    pub(crate) redirect: Option<Box<Redirect>>,
}

/// A server's instruction to send an operation to another server.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Redirect {
    /// A name or an address; empty for the host that sent the redirect.
    pub(crate) host: String,
    /// `None` for the port that sent the redirect.
    pub(crate) port: Option<u16>,
    /// Redis: the command must follow `ASKING`.
    pub(crate) asking: bool,
    /// HTTP: the new path and query.
    pub(crate) path: Option<String>,
}

impl Failure {
    /// The operation had no effect.
    pub(crate) fn definite(message: impl Display) -> Failure {
        Failure { definite: true, ..Failure::indeterminate(message) }
    }

    /// The operation may or may not have taken effect.
    pub(crate) fn indeterminate(message: impl Display) -> Failure {
        Failure { definite: false, message: one_line(message), reusable: true, redirect: None }
    }

    /// An error from the server. `is_rejection` is whether its code proves that the failing request had no effect.
    pub(crate) fn from_server(message: impl Display, is_rejection: bool) -> Failure {
        Failure { definite: is_rejection, ..Failure::indeterminate(message) }
    }

    /// Withdraws the proof if an earlier part of the operation may have taken effect, as in a script or a batch.
    pub(crate) fn after_effects(self, possible: bool) -> Failure {
        if possible { Failure { definite: false, redirect: None, ..self } } else { self }
    }

    /// The connection failed, or its state is unknown.
    pub(crate) fn connection(error: impl Display) -> Failure {
        Failure::indeterminate(format_args!("connection: {error}")).closing()
    }

    /// The server declined a conditional operation.
    pub(crate) fn not_done() -> Failure {
        Failure::definite("not-done")
    }

    /// The request could not be built, so nothing was sent.
    pub(crate) fn unsendable(reason: impl Display) -> Failure {
        Failure::definite(format_args!("invalid-request: {reason}"))
    }

    /// The server replied with something that does not show the outcome.
    pub(crate) fn unexpected(expected: &str, reply: impl Display) -> Failure {
        Failure::indeterminate(format_args!("unexpected-reply: expected {expected}, got {reply}"))
    }

    /// The same failure, after which the connection is closed.
    pub(crate) fn closing(self) -> Failure {
        Failure { reusable: false, ..self }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Failure {
        Failure::connection(error)
    }
}

/// Shortens text from a server and removes its control characters, which a terminal would interpret.
pub(crate) fn one_line(text: impl Display) -> String {
    duress_logs::one_line(text.to_string().trim_start(), MAX_MESSAGE)
}

/// An error followed by its causes, which many libraries leave out of their messages.
pub(crate) fn with_causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}
