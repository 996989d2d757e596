//! Reads X.509 certificates of any version (RFC 5280, section 4).
//!
//! `x509-cert` is not used, because its dates cannot be before 1970. The fuzz target `certificate` covers this parser.

use der::asn1::{AnyRef, BitStringRef, ObjectIdentifier};
use der::{Decode, Reader, SliceReader, Tag, Tagged};

use super::names::{Distinguished, Name};
use super::signature::{Algorithm, Hash, PublicKey};

/// The fields that verification needs.
pub(super) struct Certificate<'a> {
    /// The whole encoding of the signed part.
    pub(super) signed: &'a [u8],
    /// `None` if the issuer's algorithm is not supported.
    pub(super) algorithm: Option<Algorithm>,
    pub(super) signature: &'a [u8],
    pub(super) issuer: Distinguished,
    pub(super) subject: Distinguished,
    pub(super) is_version_1: bool,
    /// The first and the last valid second, as the number YYYYMMDDhhmmss.
    pub(super) validity: [u64; 2],
    pub(super) key: PublicKey<'a>,
    pub(super) extensions: Extensions<'a>,
}

/// The default describes a certificate without extensions, such as one of version 1.
#[derive(Default)]
pub(super) struct Extensions<'a> {
    /// `None` without basic constraints.
    pub(super) is_authority: Option<bool>,
    /// How many intermediate certificates may follow this one.
    pub(super) path_length: Option<u16>,
    /// The first eight bits of the key usage, and of Netscape's certificate type.
    pub(super) key_usage: Option<u8>,
    pub(super) netscape_type: Option<u8>,
    pub(super) names: Vec<Name<'a>>,
    /// Name constraints on the certificates below this one.
    pub(super) permitted: Vec<Name<'a>>,
    pub(super) excluded: Vec<Name<'a>>,
    /// The extended key usage rules out TLS servers.
    pub(super) excludes_servers: bool,
    pub(super) has_unknown_critical: bool,
}

/// The extended key usages of a server: its own, any, and the two of server-gated cryptography.
const SERVER_USAGES: [&str; 4] =
    ["1.3.6.1.5.5.7.3.1", "2.5.29.37.0", "1.3.6.1.4.1.311.10.3.3", "2.16.840.1.113730.4.1"];

/// The elements of a sequence or a set, given its contents.
fn elements(contents: &[u8]) -> Option<Vec<AnyRef<'_>>> {
    let mut reader = SliceReader::new(contents).ok()?;
    let mut found = Vec::new();
    while !reader.is_finished() {
        found.push(reader.decode().ok()?);
    }
    Some(found)
}

fn bits(element: AnyRef<'_>) -> Option<&[u8]> {
    element.decode_as::<BitStringRef<'_>>().ok()?.as_bytes()
}

/// An object identifier in dotted form. Empty for any other element.
fn oid(element: AnyRef<'_>) -> String {
    element.decode_as::<ObjectIdentifier>().map(|id| id.to_string()).unwrap_or_default()
}

/// The number of a context-specific tag.
fn field_number(element: AnyRef<'_>) -> Option<u32> {
    element.tag().is_context_specific().then(|| element.tag().number().value())
}

/// `der` refuses dates before 1970, which Go writes if a template has no start.
fn time(element: AnyRef<'_>) -> Option<u64> {
    let digits: u64 = str::from_utf8(element.value()).ok()?.strip_suffix('Z')?.parse().ok()?;
    match (element.tag(), element.value().len()) {
        (Tag::UtcTime, 13) => Some(digits + 10_u64.pow(12) * if digits < 50 * 10_u64.pow(10) { 20 } else { 19 }),
        (Tag::GeneralizedTime, 15) => Some(digits),
        _ => None,
    }
}

fn distinguished(name: AnyRef<'_>) -> Option<Distinguished> {
    let mut attributes = Vec::new();
    for set in elements(name.value())? {
        for attribute in elements(set.value())? {
            let [id, text] = elements(attribute.value())?[..] else { return None };
            let words: Vec<_> = text.value().split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).collect();
            attributes.push((oid(id), words.join(&b' ').to_ascii_lowercase()));
        }
    }
    Some(attributes)
}

fn name(element: AnyRef<'_>) -> Option<Name<'_>> {
    match field_number(element)? {
        1 => Some(Name::Email(element.value())),
        2 => Some(Name::Dns(element.value())),
        4 => distinguished(AnyRef::from_der(element.value()).ok()?).map(Name::Directory),
        6 => Some(Name::Uri(element.value())),
        7 => Some(Name::Ip(element.value())),
        _ => None,
    }
}

/// RFC 4055, RFC 5758 and RFC 8410 define the identifiers.
fn algorithm(identifier: AnyRef<'_>) -> Option<Algorithm> {
    let parts = elements(identifier.value())?;
    Some(match oid(*parts.first()?).as_str() {
        "1.2.840.113549.1.1.10" => {
            let parameters = elements(parts.get(1)?.value())?;
            let hash = parameters.into_iter().find(|parameter| field_number(*parameter) == Some(0))?;
            Algorithm::RsaPss(match oid(*elements(AnyRef::from_der(hash.value()).ok()?.value())?.first()?).as_str() {
                "2.16.840.1.101.3.4.2.1" => Hash::Sha256,
                "2.16.840.1.101.3.4.2.2" => Hash::Sha384,
                "2.16.840.1.101.3.4.2.3" => Hash::Sha512,
                _ => return None,
            })
        }
        "1.2.840.113549.1.1.11" => Algorithm::RsaPkcs1(Hash::Sha256),
        "1.2.840.113549.1.1.12" => Algorithm::RsaPkcs1(Hash::Sha384),
        "1.2.840.113549.1.1.13" => Algorithm::RsaPkcs1(Hash::Sha512),
        "1.2.840.10045.4.3.2" => Algorithm::Ecdsa(Hash::Sha256),
        "1.2.840.10045.4.3.3" => Algorithm::Ecdsa(Hash::Sha384),
        "1.2.840.10045.4.3.4" => Algorithm::Ecdsa(Hash::Sha512),
        "1.3.101.112" => Algorithm::Ed25519,
        _ => return None,
    })
}

fn public_key(info: AnyRef<'_>) -> Option<PublicKey<'_>> {
    let [identifier, key] = elements(info.value())?[..] else { return None };
    let ids = elements(identifier.value())?;
    let key = bits(key)?;
    Some(match (oid(*ids.first()?).as_str(), ids.get(1).copied().map(oid).as_deref()) {
        ("1.2.840.113549.1.1.1" | "1.2.840.113549.1.1.10", _) => PublicKey::Rsa(key),
        ("1.2.840.10045.2.1", Some("1.2.840.10045.3.1.7")) => PublicKey::P256(key),
        ("1.2.840.10045.2.1", Some("1.3.132.0.34")) => PublicKey::P384(key),
        ("1.2.840.10045.2.1", Some("1.3.132.0.35")) => PublicKey::P521(key),
        ("1.3.101.112", _) => PublicKey::Ed25519(key),
        _ => PublicKey::Unsupported,
    })
}

impl<'a> Extensions<'a> {
    fn add(&mut self, extension: AnyRef<'a>) -> Option<()> {
        let parts = elements(extension.value())?;
        let sequence = || elements(AnyRef::from_der(parts.last()?.value()).ok()?.value());
        let is_true = |flag: &AnyRef<'_>| flag.tag() == Tag::Boolean && flag.value() != [0];
        let flags = || Some(*AnyRef::from_der(parts.last()?.value()).ok()?.value().get(1).unwrap_or(&0));
        match oid(*parts.first()?).as_str() {
            // Like OpenSSL by default, this client checks neither policies nor revocations.
            "2.5.29.31" | "2.5.29.32" | "2.5.29.33" | "2.5.29.36" | "2.5.29.54" | "1.3.6.1.5.5.7.48.1.5" => {}
            "2.5.29.15" => self.key_usage = Some(flags()?),
            "2.16.840.1.113730.1.1" => self.netscape_type = Some(flags()?),
            "2.5.29.17" => self.names = sequence()?.into_iter().filter_map(name).collect(),
            "2.5.29.19" => {
                let constraints = sequence()?;
                self.is_authority = Some(constraints.first().is_some_and(is_true));
                self.path_length = constraints.get(1).map(|length| length.decode_as()).transpose().ok()?;
            }
            "2.5.29.30" => {
                for list in sequence()? {
                    let names = if field_number(list)? == 0 { &mut self.permitted } else { &mut self.excluded };
                    for subtree in elements(list.value())? {
                        names.extend(name(*elements(subtree.value())?.first()?));
                    }
                }
            }
            "2.5.29.37" => {
                let is_server = |usage| SERVER_USAGES.contains(&oid(usage).as_str());
                self.excludes_servers = !sequence()?.into_iter().any(is_server);
            }
            _ => self.has_unknown_critical |= parts.iter().any(is_true),
        }
        Some(())
    }
}

impl<'a> Certificate<'a> {
    /// Returns `None` if the certificate is malformed.
    pub(super) fn parse(der: &'a [u8]) -> Option<Certificate<'a>> {
        let contents = AnyRef::from_der(der).ok().filter(|all| all.tag() == Tag::Sequence)?.value();
        let [fields, outer_identifier, signature] = elements(contents)?[..] else { return None };
        // The version, the extensions and the other optional fields are numbered.
        let (numbered, fields): (Vec<_>, Vec<_>) =
            elements(fields.value())?.into_iter().partition(|field| field_number(*field).is_some());
        let [_serial, identifier, issuer, validity, subject, key] = fields[..] else { return None };
        let [first, last] = elements(validity.value())?[..] else { return None };
        let is_version_1 = numbered.is_empty();
        let mut extensions = Extensions::default();
        if let Some(list) = numbered.into_iter().find(|field| field_number(*field) == Some(3)) {
            elements(AnyRef::from_der(list.value()).ok()?.value())?
                .into_iter()
                .try_for_each(|one| extensions.add(one))?;
        }
        Some(Certificate {
            signed: SliceReader::new(contents).ok()?.tlv_bytes().ok()?,
            algorithm: algorithm(identifier).filter(|_| identifier == outer_identifier),
            signature: bits(signature)?,
            issuer: distinguished(issuer)?,
            subject: distinguished(subject)?,
            is_version_1,
            validity: [time(first)?, time(last)?],
            key: public_key(key)?,
            extensions,
        })
    }

    /// The values of one attribute of the subject.
    pub(super) fn attribute(&self, wanted: &str) -> impl Iterator<Item = &[u8]> {
        self.subject.iter().filter(move |(id, _)| id == wanted).map(|(_, text)| text.as_slice())
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }
}
