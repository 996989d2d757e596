//! TLS for the built-in clients, with rustls.
//!
//! Nodes get their addresses when a run starts, so test certificates rarely name them. The certificate chain and the
//! server name are therefore verified independently, as with PostgreSQL's `verify-ca` and `verify-full`.

use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::io::BufReader;
use tokio_rustls::TlsConnector;

use super::version1;
use crate::config::TlsOptions;
use crate::net::{Stream, Transport};

/// The maximum size of a PEM file, in bytes.
const MAX_PEM: u64 = 4 << 20;

/// A loaded TLS configuration.
#[derive(Clone, Debug)]
pub(crate) struct Tls {
    config: Arc<ClientConfig>,
    names: Vec<ServerName<'static>>,
}

impl Tls {
    /// Reads the certificates and the key.
    pub(crate) fn load(options: &TlsOptions) -> io::Result<Tls> {
        let name = |name: &String| ServerName::try_from(name.clone()).map_err(|e| invalid(format!("{name:?}: {e}")));
        let names = options.names.iter().map(name).collect::<Result<Vec<_>, _>>()?;
        let trusted = options.ca.as_deref().map(certificates).transpose()?.unwrap_or_default();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        #[expect(deprecated, reason = "ring lacks post-quantum algorithms, which test clusters do not need")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let algorithms = provider.signature_verification_algorithms;
        let verifier = Verifier { trusted, roots, check_name: !names.is_empty(), algorithms };
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match &options.identity {
            None => builder.with_no_client_auth(),
            Some((chain, path)) => {
                let key = PrivateKeyDer::from_pem_slice(&read(path)?);
                let key = key.map_err(|e| invalid(format!("{path} has no private key in PEM format: {e}")))?;
                let key = provider.key_provider.load_private_key(key).map_err(|e| invalid(format!("{path}: {e}")))?;
                let identity = CertifiedKey::new(certificates(chain)?, key);
                if version1::Certificate::parse(&identity.cert[0]).is_none() {
                    identity.keys_match().map_err(|e| invalid(format!("{chain}: {e}")))?;
                }
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
            }
        };
        Ok(Tls { config: Arc::new(config), names })
    }

    /// Performs the handshake with a server, which is the given node or a host outside the cluster.
    pub(crate) async fn handshake(&self, node: Option<usize>, transport: Box<dyn Transport>) -> io::Result<Stream> {
        // rustls requires a name. An address is not sent to the server, and the verifier ignores it.
        let unnamed = || ServerName::from(Ipv4Addr::UNSPECIFIED);
        let name = self.names.get(node.unwrap_or(0)).cloned().unwrap_or_else(unnamed);
        let stream = TlsConnector::from(self.config.clone()).connect(name, transport).await;
        let stream = stream.map_err(|e| io::Error::new(e.kind(), format!("TLS handshake: {e}")))?;
        Ok(BufReader::new(Box::new(stream)))
    }
}

fn invalid(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

fn read(path: &str) -> io::Result<Vec<u8>> {
    let unreadable = |e: io::Error| io::Error::new(e.kind(), format!("cannot read {path}: {e}"));
    let metadata = Path::new(path).metadata().map_err(unreadable)?;
    if !metadata.is_file() || metadata.len() > MAX_PEM {
        return Err(invalid(format!("{path} is not a regular file of at most {} MiB", MAX_PEM >> 20)));
    }
    std::fs::read(path).map_err(unreadable)
}

fn certificates(path: &str) -> io::Result<Vec<CertificateDer<'static>>> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(path)?).collect();
    found
        .ok()
        .filter(|found| !found.is_empty())
        .ok_or_else(|| invalid(format!("{path} has no certificate in PEM format")))
}

#[derive(Debug)]
struct Verifier {
    /// The certificates in `ca`. If there are none, the server's certificate is not even parsed.
    trusted: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    check_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    /// Checks the signature of a handshake. `standard` is rustls's check for the negotiated protocol version.
    fn verify_handshake(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
        standard: impl Fn(
            &[u8],
            &CertificateDer<'_>,
            &DigitallySignedStruct,
            &WebPkiSupportedAlgorithms,
        ) -> Result<HandshakeSignatureValid, rustls::Error>,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match version1::Certificate::parse(certificate) {
            _ if self.trusted.is_empty() => {}
            Some(parsed) => parsed.verify_handshake(message, signature, &self.algorithms)?,
            None => return standard(message, certificate, signature, &self.algorithms),
        }
        Ok(HandshakeSignatureValid::assertion())
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if self.trusted.is_empty() {
            return Ok(ServerCertVerified::assertion());
        }
        if let Some(parsed) = version1::Certificate::parse(certificate) {
            if !self.trusted.contains(certificate) {
                parsed.verify_issuer(&self.roots.roots, now, &self.algorithms)?;
            }
            if self.check_name {
                parsed.verify_name(name)?;
            }
            return Ok(ServerCertVerified::assertion());
        }
        let parsed = ParsedCertificate::try_from(certificate)?;
        // Path building rejects a self-signed certificate that is marked as a CA, which `openssl req -x509` creates.
        if !self.trusted.contains(certificate) {
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all)?;
        }
        if self.check_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify_handshake(message, certificate, signature, verify_tls12_signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.verify_handshake(message, certificate, signature, verify_tls13_signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.algorithms.supported_schemes();
        // ring cannot verify P-521, which the keys of etcd's `--auto-tls` use. Without verification that is no obstacle.
        schemes.extend(self.trusted.is_empty().then_some(SignatureScheme::ECDSA_NISTP521_SHA512));
        schemes
    }
}
