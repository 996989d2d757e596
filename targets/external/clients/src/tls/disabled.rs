//! The replacement for TLS in builds without the `tls` feature.

use std::io;

use crate::config::TlsOptions;
use crate::net::{Stream, Transport};

/// A TLS configuration that cannot be constructed.
#[derive(Clone, Debug)]
pub(crate) enum Tls {}

impl Tls {
    pub(crate) fn load(_: &TlsOptions) -> io::Result<Tls> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "this build does not include TLS"))
    }

    pub(crate) async fn handshake(&self, _: Option<usize>, _: Box<dyn Transport>) -> io::Result<Stream> {
        match *self {}
    }
}
