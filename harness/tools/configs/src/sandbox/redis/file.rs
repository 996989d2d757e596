//! Generates the file of one Redis server or Sentinel.

use std::fs;
use std::io::Read;
use std::path::Path;

use crate::Location;
use crate::analysis::Directive;
use crate::catalog::Kind;
use crate::redis::DIRECTIVES;
use crate::sandbox::credentials::{CA, CERTIFICATE, KEY, Substitutes};
use crate::sandbox::overrides::{Affects, Overrides, Reason};
use crate::sandbox::{is_listed, is_plain};
use crate::source::locate;

/// The name of the monitored primary in the sandbox.
pub(super) const PRIMARY: &str = "main";
/// The name and password of the user that Duress's own clients log in as.
pub(super) const ACCOUNT: &str = "duress";

/// Text directives that name nothing outside the server.
const HARMLESS_TEXT: &str = "save client-output-buffer-limit client-default-resp dynamic-hz events-per-io-thread \
    ignore-warnings io-threads-do-reads latency-tracking-info-percentiles list-max-ziplist-entries \
    list-max-ziplist-value lua-replicate-commands maxmemory-clients notify-keyspace-events \
    oom-score-adj-values proc-title-template shutdown-on-sigint shutdown-on-sigterm";
/// Other text directives that cannot change a guarantee, although their names do not show it.
const IRRELEVANT: &str = "availability-zone cluster-blacklist-ttl cluster-slot-stats-enabled debug-context \
    hash-seed vset-force-single-threaded-execution";
/// Prefixes of the directives that are removed even though their values are not text.
const REMOVED: &str = "port tls- rdma- syslog- daemonize supervised protected-mode loglevel log-format socket-mark-id \
    replica-announce-port";
/// The Sentinel settings of a primary that are copied.
const SENTINEL_SETTINGS: &str = "down-after-milliseconds failover-timeout parallel-syncs \
    master-reboot-down-after-period primary-reboot-down-after-period";
/// The directives with which the nodes admit each other and log in.
const ACCESS: &str = "requirepass primaryauth primaryuser user aclfile rename-command tls-replication auth-pass \
    auth-user sentinel-user sentinel-pass";
/// The commands that Duress's clients send, which keep their names.
const CLIENT_COMMANDS: &str = "get set auth ping role sentinel";
/// The commands that Sentinel sends. Their names are no secret.
const SENTINEL_COMMANDS: &str = "config slaveof replicaof info publish subscribe multi exec client script failover";
/// The limit on the size of an ACL file.
const MAX_ACL_BYTES: u64 = 1 << 20;

/// The canonical name of a directive.
fn key(directive: &Directive) -> &str {
    DIRECTIVES.get(&directive.name).map_or(&directive.name, |(key, _)| key)
}

/// The arguments of the last directive with this canonical name.
pub(super) fn last<'a>(directives: &'a [Directive], name: &str) -> Option<&'a [String]> {
    directives.iter().rfind(|one| key(one) == name).map(|one| &one.arguments[..])
}

/// The first argument of the last directive with this canonical name, unless it is empty.
pub(super) fn first_argument<'a>(directives: &'a [Directive], name: &str) -> Option<&'a str> {
    last(directives, name)?.first().map(String::as_str).filter(|text| !text.is_empty())
}

/// The arguments after the primary's name of each `sentinel` line with one of `subcommands`.
pub(super) fn sentinel_lines<'a>(directives: &'a [Directive], subcommands: &str) -> Vec<&'a [String]> {
    let lines = directives.iter().filter(|one| one.name == "sentinel").filter_map(|one| match &one.arguments[..] {
        [subcommand, _, rest @ ..] if is_listed(subcommands, &subcommand.to_ascii_lowercase()) => Some(rest),
        _ => None,
    });
    lines.collect()
}

/// The lines of the `aclfile`: none if there is no such directive, and `None` if the file cannot be read.
pub(crate) fn acl_lines(directives: &[Directive]) -> Option<Vec<String>> {
    let Some(name) = first_argument(directives, "aclfile") else { return Some(Vec::new()) };
    let at = &directives.iter().rfind(|one| one.name == "aclfile")?.at;
    let path = locate(at.file.parent().unwrap_or(Path::new("")), name);
    // Opening a FIFO would block, and so would reading past the stated length of some files in /proc.
    let length = path.metadata().ok().filter(|file| file.is_file() && file.len() <= MAX_ACL_BYTES)?.len();
    let mut text = String::new();
    fs::File::open(path).ok()?.take(length).read_to_string(&mut text).ok()?;
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines: Vec<_> = lines.map(String::from).collect();
    lines.iter().all(|line| line.starts_with("user ")).then_some(lines)
}

/// A generated configuration file.
#[derive(Default)]
pub(super) struct File {
    pub(super) text: String,
    /// The contents of the node's ACL file, if it has one.
    pub(super) acl: Option<String>,
    pub(super) overrides: Overrides,
    /// Whether the file has passwords, users or renamed commands, with which one node can refuse another.
    pub(super) restricts: bool,
}

impl File {
    /// Translates the directives in order, because some of them accumulate. Without `substitutes`, the access settings
    /// are removed.
    pub(super) fn new(directives: &[Directive], mut substitutes: Option<&mut Substitutes>) -> File {
        let mut file = File::default();
        for directive in directives {
            let Directive { name, arguments, at } = directive;
            let (key, name, arguments) = match &arguments[..] {
                [subcommand, rest @ ..] if name == "sentinel" => {
                    let subcommand = subcommand.to_ascii_lowercase();
                    (subcommand.clone(), format!("sentinel {subcommand}"), rest)
                }
                all => (key(directive).to_owned(), name.clone(), all),
            };
            if !is_listed(ACCESS, &key) {
                file.copy(&key, &name, arguments, at);
            } else if let Some(substitutes) = substitutes.as_deref_mut() {
                file.substitute(&key, &name, arguments, at, substitutes);
            } else {
                // A Sentinel that has rewritten its file lists the default user with its default rights.
                let is_open = key == "user" && arguments.iter().any(|rule| rule == "nopass");
                let is_off = is_open || matches!(arguments, [only] if only.is_empty() || only == "no");
                let affects = if is_off { Affects::Nothing } else { Affects::Replication };
                file.overrides.remove_at(&name, at, Reason::Security, affects);
            }
        }
        if let Some(substitutes) = substitutes.filter(|_| first_argument(directives, "aclfile").is_some()) {
            let lines = acl_lines(directives).unwrap_or_default();
            let user = |line: &String| {
                let words: Vec<_> = line.split_ascii_whitespace().skip(1).map(String::from).collect();
                format!("user {}\n", acl_user(&words, substitutes).join(" "))
            };
            file.acl = Some(lines.iter().map(user).collect());
            file.restricts = true;
        }
        file
    }

    fn copy(&mut self, key: &str, name: &str, arguments: &[String], at: &Location) {
        let is_sentinel = name.starts_with("sentinel ");
        let (reason, affects) = match (DIRECTIVES.get(key), arguments) {
            (_, [_, value]) if is_sentinel && is_listed(SENTINEL_SETTINGS, key) => {
                return self.text += &format!("{name} {PRIMARY} {}\n", quote(value));
            }
            _ if is_sentinel && (key == "myid" || key.ends_with("-epoch")) => (Reason::PerNode, Affects::Nothing),
            _ if key == "client-reconfig-script" => (Reason::Command, Affects::Replication),
            _ if is_sentinel => match Reason::from_name(key) {
                Reason::Unrecognized => (Reason::Unrecognized, Affects::Replication),
                reason => (reason, Affects::Nothing),
            },
            (None, _) => (Reason::Unrecognized, Affects::Everything),
            (Some((_, kind)), _) if is_harmless(key, kind) => {
                let arguments: Vec<_> = arguments.iter().map(|argument| quote(argument)).collect();
                return self.text += &format!("{name} {}\n", arguments.join(" "));
            }
            _ if key == "loadmodule" => (Reason::Command, Affects::Everything),
            _ if key == "locale-collate" => (Reason::Machine, Affects::Nothing),
            _ => match Reason::from_name(name) {
                Reason::Unrecognized if !is_listed(IRRELEVANT, key) => (Reason::Unrecognized, Affects::Everything),
                reason => (reason, Affects::Nothing),
            },
        };
        self.overrides.remove_at(name, at, reason, affects);
    }

    /// Writes an access setting with substitutes for its secrets.
    fn substitute(&mut self, key: &str, name: &str, arguments: &[String], at: &Location, with: &mut Substitutes) {
        let per_primary = name.starts_with("sentinel ") && !key.starts_with("sentinel-");
        let words = match (key, arguments.get(usize::from(per_primary)..).unwrap_or_default()) {
            ("tls-replication", [value]) => return self.text += &format!("{name} {}\n", quote(value)),
            ("user", rules) => acl_user(rules, with),
            ("rename-command", [old, new]) => {
                if is_listed(CLIENT_COMMANDS, &old.to_ascii_lowercase()) {
                    return self.overrides.remove_at(name, at, Reason::Security, Affects::Replication);
                }
                let old = old.to_ascii_lowercase();
                let new = new.to_ascii_lowercase();
                let is_public = new.is_empty() || is_listed(SENTINEL_COMMANDS, &new);
                vec![old, if is_public { new } else { with.name("command", &new) }]
            }
            ("primaryuser" | "auth-user" | "sentinel-user", [user]) => vec![user_name(user, with)],
            ("aclfile", _) => return self.overrides.remove_at(name, at, Reason::Path, Affects::Nothing),
            (_, [password]) => vec![with.password(password)],
            _ => return self.overrides.remove_at(name, at, Reason::Security, Affects::Replication),
        };
        let primary = per_primary.then(|| PRIMARY.to_owned());
        let value = primary.into_iter().chain(words.iter().map(|word| quote(word))).collect::<Vec<_>>().join(" ");
        self.text += &format!("{name} {value}\n");
        self.overrides.remove_at(name, at, Reason::Security, Affects::Nothing);
        self.overrides.set(name, &value);
        self.restricts = true;
    }

    /// Prepends a directive, so that `sentinel monitor` precedes the lines that refer to it.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.overrides.set(name, value);
        self.text.insert_str(0, &format!("{name} {value}\n"));
    }

    /// Adds the user of Duress's clients, which no server logs in as. `program` starts the name of the ACL file.
    pub(super) fn add_account(&mut self, program: &str) {
        let rules = format!("{ACCOUNT} on >{ACCOUNT} ~* &* +@all");
        self.overrides.add("user", &rules, Reason::Security, Affects::Nothing);
        match &mut self.acl {
            Some(acl) => {
                *acl += &format!("user {rules}\n");
                self.set("aclfile", &format!("\"{{files}}/{program}-{{name}}.acl\""));
            }
            None => self.text += &format!("user {rules}\n"),
        }
    }

    /// Replaces the TLS files that the original names.
    pub(super) fn set_certificates(&mut self, directives: &[Directive]) {
        for (name, path) in [("tls-cert-file", CERTIFICATE), ("tls-key-file", KEY), ("tls-ca-cert-file", CA)] {
            self.set(name, &format!("\"{path}\""));
        }
        // Duress's clients have no certificate. The servers still present theirs, and verify each other's.
        let is_off = first_argument(directives, "tls-auth-clients").is_some_and(|word| word.eq_ignore_ascii_case("no"));
        self.set("tls-auth-clients", if is_off { "no" } else { "optional" });
    }
}

fn user_name(name: &str, substitutes: &mut Substitutes) -> String {
    if name == "default" || name.is_empty() { name.into() } else { substitutes.name("user", name) }
}

/// The name and the rules of an ACL user, with substitutes for the name and the passwords.
pub(crate) fn acl_user(words: &[String], substitutes: &mut Substitutes) -> Vec<String> {
    let Some((name, rules)) = words.split_first() else { return Vec::new() };
    let mut translated = vec![user_name(name, substitutes) + if name.contains(' ') { " " } else { "" }];
    translated.extend(rules.iter().map(|rule| match rule.split_at_checked(1) {
        Some((sign @ (">" | "<"), password)) => format!("{sign}{}", substitutes.password(password)),
        Some((sign @ ("#" | "!"), hash)) => format!("{sign}{}", substitutes.password_hash(hash)),
        // An ACL file has no escapes, and a brace could start a placeholder. No server uses a key or channel with one.
        _ => rule.replace(|c: char| c.is_control() || "{}".contains(c), "_"),
    }));
    translated
}

fn is_harmless(key: &str, kind: Kind) -> bool {
    match kind {
        Kind::Text | Kind::List => is_listed(HARMLESS_TEXT, key),
        _ => !REMOVED.split(' ').any(|prefix| key.starts_with(prefix)),
    }
}

/// Quotes an argument. Braces are escaped too, so that they cannot form a placeholder.
pub(crate) fn quote(argument: &str) -> String {
    if is_plain(argument, "-.%<>#!~&*+@|:_") {
        return argument.into();
    }
    let escape = |byte: u8| match byte {
        b' '..=b'~' if !b"\"\\{}".contains(&byte) => char::from(byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    format!("\"{}\"", argument.bytes().map(escape).collect::<String>())
}
