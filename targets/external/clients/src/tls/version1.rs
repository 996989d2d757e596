//! Verifies X.509 version 1 certificates (RFC 5280, section 4.1).
//!
//! `openssl x509 -req` creates them unless it is given extensions. Servers and their own clients accept them, but rustls
//! does not parse them. They have no extensions, so a signature, a validity period and a common name are all there is
//! to check.

use std::time::Duration;

use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{Decode, Reader, SliceReader, Tag, Tagged};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{ServerName, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct};

use crate::asn1::{bits, elements};

/// The encoding of the object identifier 2.5.4.3.
const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];

/// A certificate. Fields hold the contents of their DER sequences, as a [`TrustAnchor`] does.
pub(super) struct Certificate<'a> {
    /// The whole encoding of the signed part.
    signed: &'a [u8],
    signature_algorithm: &'a [u8],
    signature: &'a [u8],
    issuer: &'a [u8],
    /// The first and the last valid moment, since the Unix epoch.
    validity: [Duration; 2],
    subject: &'a [u8],
    key_info: &'a [u8],
}

fn time(element: AnyRef<'_>) -> Option<Duration> {
    match element.tag() {
        Tag::UtcTime => element.decode_as().ok().map(|time: UtcTime| time.to_unix_duration()),
        _ => element.decode_as().ok().map(|time: GeneralizedTime| time.to_unix_duration()),
    }
}

/// Whether one of the algorithms confirms a signature by the key in `key_info`.
fn is_signed<'a>(
    key_info: &[u8],
    mut algorithms: impl Iterator<Item = &'a &'static dyn SignatureVerificationAlgorithm>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Some(&[key_algorithm, key]) = elements(key_info).as_deref() else { return false };
    algorithms.any(|algorithm| {
        algorithm.public_key_alg_id().as_ref() == key_algorithm.value()
            && bits(key).is_some_and(|key| algorithm.verify_signature(key, message, signature).is_ok())
    })
}

impl<'a> Certificate<'a> {
    /// Returns `None` unless `der` is a well-formed certificate of version 1.
    pub(super) fn parse(der: &'a [u8]) -> Option<Certificate<'a>> {
        let contents = AnyRef::from_der(der).ok()?.value();
        let [fields, algorithm, signature] = elements(contents)?[..] else { return None };
        // Later versions start with a version field.
        let [serial, _, issuer, validity, subject, key_info] = elements(fields.value())?[..] else { return None };
        let [first, last] = elements(validity.value())?[..] else { return None };
        (serial.tag() == Tag::Integer).then_some(Certificate {
            signed: SliceReader::new(contents).ok()?.tlv_bytes().ok()?,
            signature_algorithm: algorithm.value(),
            signature: bits(signature)?,
            issuer: issuer.value(),
            validity: [time(first)?, time(last)?],
            subject: subject.value(),
            key_info: key_info.value(),
        })
    }

    /// Checks that the certificate is valid now, and that one of `roots` has signed it directly.
    pub(super) fn verify_issuer(
        &self,
        roots: &[TrustAnchor<'_>],
        now: UnixTime,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), CertificateError> {
        let algorithms =
            algorithms.all.iter().filter(|one| one.signature_alg_id().as_ref() == self.signature_algorithm);
        let has_signed = |root: &TrustAnchor<'_>| {
            root.subject.as_ref() == self.issuer
                && is_signed(&root.subject_public_key_info, algorithms.clone(), self.signed, self.signature)
        };
        match Duration::from_secs(now.as_secs()) {
            _ if !roots.iter().any(has_signed) => Err(CertificateError::UnknownIssuer),
            now if now < self.validity[0] => Err(CertificateError::NotValidYet),
            now if now > self.validity[1] => Err(CertificateError::Expired),
            _ => Ok(()),
        }
    }

    /// Compares the subject's common name, as OpenSSL does for a certificate without alternative names.
    pub(super) fn verify_name(&self, name: &ServerName<'_>) -> Result<(), CertificateError> {
        let sets = elements(self.subject).unwrap_or_default();
        let mut attributes = sets.iter().filter_map(|set| elements(set.value())).flatten();
        let is_name = |attribute: AnyRef<'_>| {
            matches!(elements(attribute.value()).as_deref(), Some([id, text])
                if id.value() == COMMON_NAME && text.value().eq_ignore_ascii_case(name.to_str().as_bytes()))
        };
        if attributes.any(is_name) { Ok(()) } else { Err(CertificateError::NotValidForName) }
    }

    /// Checks that the server has signed the handshake with the certificate's key.
    pub(super) fn verify_handshake(
        &self,
        message: &[u8],
        signed: &DigitallySignedStruct,
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), CertificateError> {
        let of_scheme = algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let is_valid = is_signed(self.key_info, of_scheme.flat_map(|(_, all)| *all), message, signed.signature());
        if is_valid { Ok(()) } else { Err(CertificateError::BadSignature) }
    }
}
