//! Errors that prevent a verdict.

/// The reason why a history could not be checked. An invalid history is a result, not an error.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The input is unreadable or malformed, or an option does not apply to it.
    #[error("{0}")]
    Usage(String),
    /// The operating system refused to start a worker thread.
    #[error("cannot start a thread: {0}")]
    Thread(std::io::Error),
}
