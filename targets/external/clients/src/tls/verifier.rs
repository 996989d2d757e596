//! Verifies a server's certificate as OpenSSL does for the clients of databases.
//!
//! rustls's verifier follows the rules of the web. Test clusters break them: their certificates are of version 1, are
//! marked as CAs, or have only a common name.

use std::time::Duration;

use der::DateTime;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, IpAddr, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};

use super::certificate::{Certificate, Extensions};
use super::names::{COMMON_NAME, EMAIL_ADDRESS, Name, has_wildcard_for, is_host_name};
use super::signature::{Algorithm, SCHEMES};

/// Bounds the search for a chain, and so its length.
const MAX_SIGNATURES: u32 = 32;

#[derive(Debug)]
pub(super) struct Verifier {
    /// The certificates in `ca`. If there are none, the server's certificate is not even parsed.
    pub(super) trusted: Vec<CertificateDer<'static>>,
    pub(super) check_name: bool,
}

/// The search for a chain from the server's certificate to a trusted one (RFC 5280, section 6).
struct Search<'a> {
    /// The certificates so far, starting with the server's.
    chain: Vec<&'a Certificate<'a>>,
    /// The possible issuers, and whether each is trusted.
    issuers: &'a [(Certificate<'a>, bool)],
    /// In the format of [`Certificate::validity`].
    now: u64,
    signatures_left: u32,
}

impl<'a> Search<'a> {
    /// Extends the chain with a certificate, and then up to a trusted one.
    fn verify(&mut self, certificate: &'a Certificate<'a>, is_trusted: bool) -> Result<(), CertificateError> {
        match &certificate.extensions {
            extensions if extensions.has_unknown_critical => return Err(CertificateError::UnhandledCriticalExtension),
            extensions if extensions.excludes_servers => return Err(CertificateError::InvalidPurpose),
            _ if self.chain.is_empty() && !may_serve(certificate) => return Err(CertificateError::InvalidPurpose),
            _ if !self.obeys_constraints_of(certificate) => return Err(CertificateError::NotValidForName),
            // A trust anchor has no validity period (RFC 5280, section 6.1.1), so simulated dates cannot affect it.
            _ if is_trusted => return Ok(()),
            _ if self.now > certificate.validity[1] => return Err(CertificateError::Expired),
            _ if self.now < certificate.validity[0] => return Err(CertificateError::NotValidYet),
            _ => {}
        }
        #[expect(deprecated, reason = "its successor needs the list of supported algorithms")]
        let algorithm = certificate.algorithm.ok_or(CertificateError::UnsupportedSignatureAlgorithm)?;
        let mut result = Err(CertificateError::UnknownIssuer);
        self.chain.push(certificate);
        for (issuer, is_trusted) in self.issuers {
            let is_candidate = issuer.subject == certificate.issuer && issuer.signed != certificate.signed;
            if result.is_err() && is_candidate && self.may_sign(issuer, *is_trusted) && self.signatures_left > 0 {
                self.signatures_left -= 1;
                if issuer.key.has_signed(algorithm, certificate.signed, certificate.signature) {
                    result = self.verify(issuer, *is_trusted);
                }
            }
        }
        self.chain.pop();
        result
    }

    /// The issuers in the chain that constraints apply to. A self-issued one only replaces its issuer's key.
    fn intermediates(&self) -> impl Iterator<Item = &'a Certificate<'a>> {
        self.chain.iter().copied().skip(1).filter(|issuer| !issuer.is_self_issued())
    }

    fn may_sign(&self, issuer: &Certificate<'_>, is_trusted: bool) -> bool {
        const SIGNS_CERTIFICATES: u8 = 0x04;
        let Extensions { is_authority, path_length, key_usage, netscape_type, .. } = issuer.extensions;
        let signs = |flags: u8| flags & SIGNS_CERTIFICATES != 0;
        let is_old_root =
            (issuer.is_version_1 && issuer.is_self_issued()) || key_usage.or(netscape_type).is_some_and(signs);
        is_authority.unwrap_or(is_trusted && is_old_root)
            && key_usage.is_none_or(signs)
            && path_length.is_none_or(|length| self.intermediates().count() <= length.into())
    }

    /// Whether the name constraints of an issuer allow all names in the chain.
    fn obeys_constraints_of(&self, issuer: &Certificate<'_>) -> bool {
        let Some(&server) = self.chain.first() else { return true };
        let has_dns_name = server.extensions.names.iter().any(|name| matches!(name, Name::Dns(_)));
        let mut names: Vec<_> =
            server.attribute(COMMON_NAME).filter(|name| !has_dns_name && is_host_name(name)).map(Name::Dns).collect();
        for certificate in self.intermediates().chain([server]) {
            names.extend(certificate.extensions.names.iter().cloned());
            names.extend(certificate.attribute(EMAIL_ADDRESS).map(Name::Email));
            names.extend((!certificate.subject.is_empty()).then(|| Name::Directory(certificate.subject.clone())));
        }
        names.iter().all(|name| {
            let is_in = |subtrees: &[Name<'_>]| subtrees.iter().filter_map(|subtree| subtree.includes(name)).max();
            is_in(&issuer.extensions.permitted) != Some(false) && is_in(&issuer.extensions.excluded) != Some(true)
        })
    }
}

fn may_serve(Certificate { extensions, .. }: &Certificate<'_>) -> bool {
    /// Digital signature, key encipherment and key agreement.
    const HANDSHAKE_USAGES: u8 = 0xa8;
    const NETSCAPE_SERVER: u8 = 0x40;
    extensions.key_usage.is_none_or(|usage| usage & HANDSHAKE_USAGES != 0)
        && extensions.netscape_type.is_none_or(|kinds| kinds & NETSCAPE_SERVER != 0)
}

/// Applies the checks of both a server and its issuer to one certificate, without the signature that a fuzzer breaks.
#[cfg(any(feature = "fuzz", all(test, feature = "all")))]
pub(crate) fn accepts_as_own_issuer(der: &[u8]) -> bool {
    let (Some(certificate), Ok(name)) = (&Certificate::parse(der), ServerName::try_from("n1.db.test")) else {
        return false;
    };
    let mut search = Search { chain: vec![certificate], issuers: &[], now: 0, signatures_left: 0 };
    search.verify(certificate, true).is_ok() && search.may_sign(certificate, true) && has_name(certificate, &name)
}

/// As in libpq, the common name counts only if no alternative name is of the expected kind, DNS or IP.
fn has_name(certificate: &Certificate<'_>, expected: &ServerName<'_>) -> bool {
    let text = expected.to_str();
    let address: Option<&[u8]> = match expected {
        ServerName::IpAddress(IpAddr::V4(address)) => Some(address.as_ref()),
        ServerName::IpAddress(IpAddr::V6(address)) => Some(address.as_ref()),
        _ => None,
    };
    let text = text.trim_end_matches('.');
    let matches = |name: &Name<'_>| match *name {
        Name::Ip(found) => Some(found) == address,
        Name::Dns(found) => {
            found.eq_ignore_ascii_case(text.as_bytes()) || address.is_none() && has_wildcard_for(found, text)
        }
        _ => false,
    };
    let names = &certificate.extensions.names;
    let has_kind = names.iter().any(|name| matches!((name, address), (Name::Ip(_), Some(_)) | (Name::Dns(_), None)));
    names.iter().any(matches) || !has_kind && certificate.attribute(COMMON_NAME).any(|name| matches(&Name::Dns(name)))
}

fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<Certificate<'a>, CertificateError> {
    Certificate::parse(der).ok_or(CertificateError::BadEncoding)
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.trusted.is_empty() {
            return Ok(ServerCertVerified::assertion());
        }
        let server = &parse(der)?;
        let all = self.trusted.iter().chain(intermediates);
        let issuers: Vec<_> =
            all.filter_map(|der| Some((Certificate::parse(der)?, self.trusted.contains(der)))).collect();
        let now = DateTime::from_unix_duration(Duration::from_secs(now.as_secs())).unwrap_or(DateTime::INFINITY);
        let parts = [now.month(), now.day(), now.hour(), now.minutes(), now.seconds()];
        let now = parts.into_iter().fold(now.year().into(), |digits, part| digits * 100 + u64::from(part));
        let mut search = Search { chain: Vec::new(), issuers: &issuers, now, signatures_left: MAX_SIGNATURES };
        search.verify(server, self.trusted.contains(der))?;
        if self.check_name && !has_name(server, name) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if !self.trusted.is_empty() {
            let key = parse(der)?.key;
            if !Algorithm::of(signed.scheme).is_some_and(|used| key.has_signed(used, message, signed.signature())) {
                return Err(CertificateError::BadSignature.into());
            }
        }
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls12_signature(message, der, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        // Ed448, the Brainpool curves, ML-DSA, and RSA and ECDSA with SHA-1.
        let unchecked = [0x0808, 0x081a, 0x081b, 0x081c, 0x0904, 0x0905, 0x0906, 0x0201, 0x0203_u16];
        let unchecked = unchecked.into_iter().filter(|_| self.trusted.is_empty()).map(SignatureScheme::from);
        SCHEMES.into_iter().map(|(scheme, _)| scheme).chain(unchecked).collect()
    }
}
