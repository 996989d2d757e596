//! The names in a certificate, and the constraints that its issuers put on them (RFC 5280, section 4.2.1.10).

pub(super) const COMMON_NAME: &str = "2.5.4.3";
pub(super) const EMAIL_ADDRESS: &str = "1.2.840.113549.1.9.1";

/// The attributes of a distinguished name: each object identifier, and its text in lower case with single spaces.
pub(super) type Distinguished = Vec<(String, Vec<u8>)>;

/// An alternative name, or a name constraint.
#[derive(Clone)]
pub(super) enum Name<'a> {
    Dns(&'a [u8]),
    /// In a constraint, a mask follows the address.
    Ip(&'a [u8]),
    Email(&'a [u8]),
    Uri(&'a [u8]),
    Directory(Distinguished),
}

/// Whether a name has several labels and no character that a host name cannot have.
pub(super) fn is_host_name(name: &[u8]) -> bool {
    name.contains(&b'.') && name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(byte))
}

/// Whether a pattern matches a host through a star at the start or the end of its first label.
pub(super) fn has_wildcard_for(pattern: &[u8], host: &str) -> bool {
    let (label, domain) = host.as_bytes().split_at(host.find('.').unwrap_or(0));
    match before(pattern, domain).filter(|_| !label.is_empty()) {
        Some([b'*', suffix @ ..]) => before(label, suffix).is_some(),
        Some([prefix @ .., b'*']) => label.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix)),
        _ => false,
    }
}

/// The part of a name before a suffix, whatever their case.
fn before<'a>(name: &'a [u8], suffix: &[u8]) -> Option<&'a [u8]> {
    let (start, end) = name.split_at(name.len().checked_sub(suffix.len())?);
    end.eq_ignore_ascii_case(suffix).then_some(start)
}

/// A constraint on addresses and URIs names one host, or with a leading dot the hosts in a domain.
fn has_host(constraint: &[u8], host: Option<&[u8]>) -> bool {
    host.and_then(|host| before(host, constraint)).is_some_and(|rest| rest.is_empty() != constraint.starts_with(b"."))
}

impl Name<'_> {
    /// Whether this constraint includes a name. `None` if their kinds differ.
    pub(super) fn includes(&self, name: &Name<'_>) -> Option<bool> {
        Some(match (self, name) {
            (Name::Dns(domain), Name::Dns(name)) => before(name, domain)
                .is_some_and(|rest| matches!(rest, [] | [.., b'.']) || matches!(domain, [] | [b'.', ..])),
            (Name::Ip(network), Name::Ip(address)) => {
                let (network, mask) = network.split_at(network.len() / 2);
                let mut bytes = address.iter().zip(network).zip(mask);
                address.len() == network.len() && bytes.all(|((a, b), mask)| (a ^ b) & mask == 0)
            }
            (Name::Email(mailbox), Name::Email(address)) if mailbox.contains(&b'@') => {
                mailbox.eq_ignore_ascii_case(address)
            }
            (Name::Email(host), Name::Email(address)) => has_host(host, address.rsplit(|byte| *byte == b'@').next()),
            // The host follows `scheme://`.
            (Name::Uri(host), Name::Uri(uri)) => has_host(host, uri.split(|byte| b":/".contains(byte)).nth(3)),
            (Name::Directory(base), Name::Directory(name)) => name.starts_with(base),
            _ => return None,
        })
    }
}
