//! The URLs in etcd's settings.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::source::quote;
use crate::topology;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Url {
    scheme: String,
    /// A name, an IP address without brackets, or the path of a Unix socket.
    host: String,
    port: String,
}

impl Url {
    pub(super) fn parse(text: &str) -> Result<Url, String> {
        let text = text.trim();
        let invalid = |problem: &str| format!("The URL {} {problem}", quote(text));
        let (scheme, rest) = text.split_once(':').unwrap_or_default();
        let scheme = scheme.to_ascii_lowercase();
        if scheme == "unix" || scheme == "unixs" {
            return Ok(Url { scheme, host: rest.into(), port: String::new() });
        }
        let authority = rest.strip_prefix("//").filter(|_| scheme == "http" || scheme == "https");
        let authority = authority.ok_or_else(|| invalid("does not start with http://, https://, unix: or unixs:"))?;
        if authority.contains('/') {
            return Err(invalid("has a path or a trailing slash"));
        }
        let (host, port) = authority.rsplit_once(':').ok_or_else(|| invalid("has no port"))?;
        let ipv6 = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let malformed = ipv6.is_none() && host.contains([':', ' ', '\t', '\n', '{', '}', '[', ']']);
        if malformed || !port.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(invalid("does not have the form host:port"));
        }
        Ok(Url { scheme, host: ipv6.unwrap_or(host).into(), port: port.into() })
    }

    /// Whether etcd can listen on this URL, which rules out host names.
    pub(super) fn is_bindable(&self) -> bool {
        self.scheme.starts_with("unix") || self.address().is_some()
    }

    /// The canonical name of the machine.
    pub(super) fn machine(&self) -> String {
        if self.scheme.starts_with("unix") { topology::LOCAL.into() } else { topology::host(&self.host) }
    }

    pub(super) fn is_wildcard(&self) -> bool {
        self.host == "0.0.0.0"
    }

    /// Whether a listener on this URL can get the connections to `advertised`, without a proxy.
    pub(super) fn may_serve(&self, advertised: &Url) -> bool {
        let is_reached = match (self.address(), advertised.address()) {
            (Some(own), _) if own.is_unspecified() => true,
            (Some(own), Some(other)) => own == other,
            (own, _) => !own.is_some_and(|own| own.is_loopback()),
        };
        is_reached && self.scheme == advertised.scheme && self.port == advertised.port
    }

    /// The URL with a substitute for its host or socket.
    pub(crate) fn with_host(&self, substitute: impl FnOnce(&str) -> String) -> String {
        let host = substitute(&self.host);
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        format!("{}://{host}:{}", self.scheme, if self.port.is_empty() { "0" } else { &self.port })
    }

    /// Whether the two URLs can be equal after their host names are resolved.
    pub(super) fn may_equal(&self, other: &Url) -> bool {
        let hosts_differ = matches!((self.address(), other.address()), (Some(a), Some(b)) if a != b);
        self.scheme == other.scheme && self.port == other.port && !hosts_differ
    }

    /// Whether the two URLs can be equal, and do not have two unrelated host names.
    pub(super) fn resembles(&self, other: &Url) -> bool {
        let label = |url: &Url| url.host.split('.').next().map(str::to_ascii_lowercase);
        self.may_equal(other) && (self.address().or(other.address()).is_some() || label(self) == label(other))
    }

    fn address(&self) -> Option<IpAddr> {
        if self.host == "localhost" { Some([127, 0, 0, 1].into()) } else { self.host.parse().ok() }
    }
}

pub(crate) fn parse_list(text: &str) -> Result<Vec<Url>, String> {
    text.split(',').map(Url::parse).collect()
}

/// Parses `initial-cluster`. A name that occurs more than once is one member with several URLs.
pub(crate) fn parse_members(text: &str) -> Result<BTreeMap<String, Vec<Url>>, String> {
    let mut members: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for item in text.split(',').filter(|item| !item.is_empty()) {
        let (name, url) =
            item.split_once('=').ok_or_else(|| format!("{} does not have the form name=URL", quote(item)))?;
        members.entry(name.to_owned()).or_default().push(Url::parse(url)?);
    }
    Ok(members)
}
