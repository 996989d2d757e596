//! TLS for the built-in clients. rustls is compiled only if an enabled protocol supports TLS.

#[cfg(feature = "tls")]
mod certificate;
#[cfg(not(feature = "tls"))]
mod disabled;
#[cfg(feature = "tls")]
mod enabled;
#[cfg(test)]
#[cfg(feature = "tls")]
mod generated;
#[cfg(feature = "tls")]
mod keys;
#[cfg(feature = "tls")]
mod names;
#[cfg(feature = "tls")]
mod signature;
#[cfg(test)]
#[cfg(feature = "tls")]
mod tests;
#[cfg(feature = "tls")]
mod verifier;

#[cfg(not(feature = "tls"))]
pub(crate) use disabled::Tls;
#[cfg(feature = "tls")]
pub(crate) use enabled::Tls;
#[cfg(any(feature = "fuzz", all(test, feature = "all")))]
pub(crate) use verifier::accepts_as_own_issuer;
