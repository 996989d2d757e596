//! Expands placeholders such as `{name}` in a template.
//!
//! A placeholder has a lowercase letter directly after its opening brace, so JSON needs no escaping. `{{name}}`
//! produces the literal text `{name}`.

use std::net::Ipv4Addr;

use duress_core::history::Host;
use duress_core::plugin::Opts;
use duress_core::text::shorten;

/// A command or a template of the scenario is malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SyntaxError(pub(crate) String);

/// Replaces every placeholder with the result of `resolve`.
pub(crate) fn fill(text: &str, resolve: &mut dyn FnMut(&str) -> Result<String, String>) -> Result<String, String> {
    fill_in_context(text, &mut |name, _| resolve(name))
}

/// The text on both sides of a placeholder, which decides how its value is escaped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Context<'a> {
    /// The output so far, with earlier placeholders replaced.
    pub(crate) before: &'a str,
    /// The rest of the template.
    pub(crate) after: &'a str,
}

/// Like [`fill`], but `resolve` also receives the text around each placeholder.
pub(crate) fn fill_in_context(
    text: &str,
    resolve: &mut dyn FnMut(&str, Context<'_>) -> Result<String, String>,
) -> Result<String, String> {
    let mut filled = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('{') {
        filled.push_str(&rest[..at]);
        rest = &rest[at..];
        let escaped = rest[1..].starts_with('{');
        if !rest[1 + usize::from(escaped)..].starts_with(|c: char| c.is_ascii_lowercase()) {
            filled.push('{');
            rest = &rest[1..];
            continue;
        }
        let Some(end) = closing_brace(rest) else {
            return Err(format!("`{}` has no closing brace", shorten(rest, 30)));
        };
        let inner = &rest[1..end];
        match escaped {
            true => filled.push_str(inner),
            false => {
                let replacement = resolve(inner, Context { before: &filled, after: &rest[end + 1..] })?;
                filled.push_str(&replacement);
            }
        }
        rest = &rest[end + 1..];
    }
    filled.push_str(rest);
    Ok(filled)
}

/// The offset of the brace that matches the one at the start of `text`.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0usize;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'{' => depth += 1,
            b'}' if depth == 1 => return Some(at),
            b'}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// The words of a command. Quotes keep words together, as they do in `redis-cli`.
pub(crate) fn words(statement: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut rest = statement.trim_start();
    while let Some(first) = rest.chars().next() {
        let (word, after) = match first {
            '"' | '\'' => quoted(&rest[1..], first).ok_or_else(|| format!("{rest:?} has no closing quote"))?,
            _ => {
                let (word, after) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
                (word.to_owned(), after)
            }
        };
        words.push(word);
        rest = after.trim_start();
    }
    if words.is_empty() { Err("the command is empty".into()) } else { Ok(words) }
}

/// The text up to the closing `quote`, and the rest. As in `redis-cli`, a backslash escapes the quote. Other backslashes
/// stay, and one before the last quote of a statement escapes nothing.
fn quoted(mut text: &str, quote: char) -> Option<(String, &str)> {
    let mut word = String::new();
    loop {
        let (part, after) = text.split_once(quote)?;
        let backslashes = part.len() - part.trim_end_matches('\\').len();
        if backslashes.is_multiple_of(2) || !after.contains(quote) {
            return Some((word + part, after));
        }
        word.push_str(&part[..part.len() - 1]);
        word.push(quote);
        text = after;
    }
}

/// The values of the placeholders for one node.
#[derive(Clone, Copy, Debug)]
pub struct NodePlaceholders<'a> {
    /// The names and addresses of all nodes.
    pub nodes: &'a [(Host, Ipv4Addr)],
    /// The index of the node that the text is about.
    pub node: usize,
    /// The scenario's directory.
    pub here: &'a str,
    /// The value of `{port}`.
    pub port: Option<u16>,
    /// The values of `{data}` and `{files}`. `None` for a client.
    pub directories: Option<(&'a str, &'a str)>,
    /// The cluster's membership. `None` if every node is a member.
    pub membership: Option<MembershipPlaceholders<'a>>,
    /// The form in which addresses are written.
    pub addressing: Addressing,
}

/// The form of addresses in an expanded text. One that can change must be a name in any text that may outlive it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Addressing {
    /// IP addresses.
    Numeric,
    /// Host names, except for a node's own `{address}`, to which it may bind.
    PeersByName,
    /// Host names.
    Names,
}

impl Addressing {
    /// The form in a target's texts that are expanded for each start of a node.
    pub fn of(target: &Opts) -> Addressing {
        if target.has("dns") && target.group("dns").is_some() { Addressing::PeersByName } else { Addressing::Numeric }
    }
}

/// The values of the placeholders that depend on the cluster's membership.
#[derive(Clone, Copy, Debug, Default)]
pub struct MembershipPlaceholders<'a> {
    /// The nodes that are not initial members. `{nodes}` and `{others}` leave them out.
    pub absent: &'a [Host],
    /// The indices of the current members, which `{members}` lists.
    pub members: &'a [usize],
    /// The value of `{peer}`: the member that executes a membership change.
    pub peer: Option<Ipv4Addr>,
    /// The value of `{id}`: the member ID of the node.
    pub id: Option<&'a str>,
}

/// The built-in placeholders, as opposed to names of nodes and groups.
pub const NAMES: &[&str] = &["name", "index", "address", "port", "nodes", "others", "here", "data", "files"];

/// The placeholders, for messages.
const KNOWN: &str = "{name}, {index}, {address}, {port}, {n1}, {nodes}, {others}, {members}, {here}, a group's name; for a node also {data} and {files}";

impl NodePlaceholders<'_> {
    /// A text with its placeholders filled in.
    pub fn fill(&self, text: &str) -> Result<String, SyntaxError> {
        fill(text, &mut |placeholder| self.resolve(placeholder)).map_err(SyntaxError)
    }

    /// The placeholders of a text that outlives the node's process.
    pub fn lasting(self) -> Self {
        let addressing = if self.addressing == Addressing::Numeric { self.addressing } else { Addressing::Names };
        NodePlaceholders { addressing, ..self }
    }

    fn resolve(&self, placeholder: &str) -> Result<String, String> {
        let (name, address) = &self.nodes[self.node];
        Ok(match (placeholder, self.directories) {
            ("name", _) => name.to_string(),
            ("index", _) => name[group(name).len()..].into(),
            ("address", _) if self.addressing == Addressing::Names => name.to_string(),
            ("address", _) => address.to_string(),
            ("port", _) => self.port.ok_or("`{port}` needs the option `port`")?.to_string(),
            ("here", _) => self.here.into(),
            ("data", Some((data, _))) => data.into(),
            ("files", Some((_, files))) => files.into(),
            (other, _) => {
                if let Some(node) = self.nodes.iter().position(|(name, _)| name == other) {
                    return NodePlaceholders { node, ..self.lasting() }.resolve("address");
                }
                return self.expand_group(other).unwrap_or_else(|| self.resolve_in_change(other));
            }
        })
    }

    /// Resolves the placeholders of a membership change. They come last, because a group may have the same name.
    fn resolve_in_change(&self, placeholder: &str) -> Result<String, String> {
        match (placeholder, self.membership.unwrap_or_default()) {
            ("peer", MembershipPlaceholders { peer: Some(peer), .. }) => Ok(peer.to_string()),
            ("id", MembershipPlaceholders { id: Some(id), .. }) => Ok(id.into()),
            ("id", MembershipPlaceholders { peer: Some(_), .. }) => {
                Err("`{id}` needs `membership.list`, and exists only in `remove` and, after `add`, in `joined`".into())
            }
            _ => Err(format!(
                "unknown placeholder `{{{placeholder}}}`; available here: {KNOWN}. Write `{{{{…}}}}` for literal braces"
            )),
        }
    }

    /// Expands `{nodes}`, `{others}`, `{members}` or a group name to comma-separated addresses. `{nodes:TEXT}` expands
    /// `TEXT` for each node, and `{nodes/SEPARATOR/TEXT}` also sets the separator.
    fn expand_group(&self, placeholder: &str) -> Option<Result<String, String>> {
        let (selector, rest) = placeholder.split_at(placeholder.find([':', '/']).unwrap_or(placeholder.len()));
        let own_group = group(&self.nodes[self.node].0);
        let selected_group = match selector {
            "nodes" => SERVER_PREFIX,
            "members" if self.nodes.iter().all(|(name, _)| group(name) != selector) => SERVER_PREFIX,
            "others" => own_group,
            name => name,
        };
        let (separator, text) = match rest.chars().next() {
            None => (",", "{address}"),
            Some(':') => (",", &rest[1..]),
            Some(_) => rest[1..].split_once('/')?,
        };
        let is_member = |node: &usize| match self.membership {
            Some(membership) if selector == "members" => membership.members.contains(node),
            Some(membership) => !membership.absent.contains(&self.nodes[*node].0),
            None => true,
        };
        let nodes: Vec<usize> = (0..self.nodes.len())
            .filter(is_member)
            .filter(|node| {
                group(&self.nodes[*node].0) == selected_group && (selector != "others" || *node != self.node)
            })
            .collect();
        if nodes.is_empty() && selector != "others" {
            return None;
        }
        let each: Result<Vec<String>, String> = nodes.into_iter().map(|node| self.fill_for(node, text)).collect();
        Some(each.map(|each| each.join(separator)))
    }

    /// Expands a text for another node. Each node's directories are in one that has its name.
    fn fill_for(&self, node: usize, text: &str) -> Result<String, String> {
        let [own, other] = [self.node, node].map(|node| format!("/{}/", self.nodes[node].0));
        let moved = |path: &str| match path.rsplit_once(&own) {
            Some((above, below)) => format!("{above}{other}{below}"),
            None => path.to_owned(),
        };
        let directories = self.directories.map(|(data, files)| (moved(data), moved(files)));
        let directories = directories.as_ref().map(|(data, files)| (data.as_str(), files.as_str()));
        NodePlaceholders { node, directories, ..self.lasting() }.fill(text).map_err(|error| error.to_string())
    }
}

/// The name prefix of the nodes that serve clients.
pub const SERVER_PREFIX: &str = "n";

/// A node's group: its name without the trailing digits.
pub fn group(name: &str) -> &str {
    name.trim_end_matches(|c: char| c.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(text: &str) -> Result<String, String> {
        let names = ["n1", "n2", "n3", "proxy1", "proxy2"];
        let nodes: Vec<_> = (1..).zip(names).map(|(n, name)| (name.into(), Ipv4Addr::new(10, 0, 0, n))).collect();
        NodePlaceholders {
            nodes: &nodes,
            node: 1,
            here: "/x",
            port: Some(80),
            directories: Some(("/d", "/f")),
            membership: None,
            addressing: Addressing::Numeric,
        }
        .fill(text)
        .map_err(|error| error.to_string())
    }

    #[test]
    fn placeholders_are_filled_in_and_nothing_else_is() {
        for (text, expected) in [
            ("plain", "plain"),
            ("{name}-{index} {address}:{port} {data} {files} {here}/s", "n2-2 10.0.0.2:80 /d /f /x/s"),
            ("{n3}:1", "10.0.0.3:1"),
            ("{others}", "10.0.0.1,10.0.0.3"),
            ("{nodes} {proxy/;/{name}}", "10.0.0.1,10.0.0.2,10.0.0.3 proxy1;proxy2"),
            (
                "{nodes:{name}=http://{address}:{port}}",
                "n1=http://10.0.0.1:80,n2=http://10.0.0.2:80,n3=http://10.0.0.3:80",
            ),
            ("{nodes/ /{address}}", "10.0.0.1 10.0.0.2 10.0.0.3"),
            (r#"{"a": {"b": "{name}"}}"#, r#"{"a": {"b": "n2"}}"#),
            ("{ } {} {{name}} {1}", "{ } {} {name} {1}"),
        ] {
            assert_eq!(filled(text).as_deref(), Ok(expected), "{text}");
        }
        for (text, part) in
            [("{nmae}", "unknown placeholder `{nmae}`"), ("{name", "no closing brace"), ("{n4}", "{n4}")]
        {
            assert!(filled(text).unwrap_err().contains(part), "{text}");
        }
    }
}
