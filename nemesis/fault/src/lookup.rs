//! The ways in which a name lookup fails.

/// The resolver's response during a `dns-failure`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LookupFailure {
    /// A temporary error, for which `getaddrinfo` returns `EAI_AGAIN`.
    #[default]
    ServerFailure,
    /// The name does not exist, as when a service has no ready instance.
    NoSuchName,
    /// No response.
    Timeout,
}

impl LookupFailure {
    /// Every way to fail.
    pub const ALL: [LookupFailure; 3] = [Self::ServerFailure, Self::NoSuchName, Self::Timeout];

    /// The name in scenarios and histories.
    pub fn name(self) -> &'static str {
        match self {
            Self::ServerFailure => "servfail",
            Self::NoSuchName => "nxdomain",
            Self::Timeout => "timeout",
        }
    }
}
