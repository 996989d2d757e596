//! Finds credentials in text by their position: after a secret's name, in a URL, or as a known program's argument.

mod commands;

use std::ops::Range;

use commands::command;
pub(crate) use commands::{in_arguments, words};
use duress_core::text::CUT_MARK;

/// The prefix of the tokens that replace credentials.
pub(crate) const MARK: &str = "__MASKED_";

/// The location of one credential.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CredentialMatch {
    pub(crate) range: Range<usize>,
    /// The option or key that introduces it, such as `--requirepass`.
    pub(crate) name: String,
    /// Whether `name` is an environment variable whose whole value is the credential.
    pub(crate) is_variable: bool,
}

impl CredentialMatch {
    pub(crate) fn new(range: Range<usize>, name: &str) -> CredentialMatch {
        CredentialMatch { range, name: name.to_owned(), is_variable: false }
    }

    fn shifted(self, by: usize) -> CredentialMatch {
        CredentialMatch { range: self.range.start + by..self.range.end + by, ..self }
    }
}

/// The kind of a text, which decides whether an unquoted word can be a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// Configuration files and shell commands: `requirepass x`, `password: x`.
    Config,
    /// Source code, where values are string literals and `password = x` names a variable.
    Code,
    /// Logs and messages, where `password authentication failed` is a sentence.
    Prose,
    /// Lock files, whose keys are the names of packages.
    Dependencies,
}

/// How strongly a name suggests a credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hint {
    Password,
    /// `token`, `key` and `auth` also name fencing tokens, key files and switches.
    Token,
}

/// Classifies the name of an option, key, header or variable.
pub(crate) fn hint(name: &str) -> Option<Hint> {
    const PASSWORD_PARTS: [&str; 5] = ["password", "passwd", "passphrase", "secret", "credential"];
    const PASSWORD_ENDINGS: [&str; 4] = ["pass", "pwd", "masterauth", "rootpw"];
    const TOKEN_ENDINGS: [&str; 10] =
        ["token", "key", "auth", "authorization", "cookie", "jsessionid", "phpsessid", "dsn", "salt", "pepper"];
    /// A name that ends in one of these configures a credential and does not hold it.
    const SETTINGS: &str = "file path dir mode method methods type plugin policy user username name enabled enable \
        required encryption length timeout ttl port host url uri count size prefix conf cnf yaml yml json toml ini sh py";
    if name.len() < 2 || name.len() > 100 || matches!(name, "key" | "PWD" | "OLDPWD" | "PASS") {
        return None;
    }
    let lower = name.to_ascii_lowercase();
    let words = || lower.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
    let ends_in = |endings: &[&str]| words().any(|word| endings.iter().any(|ending| word.ends_with(ending)));
    let hint = if PASSWORD_PARTS.iter().any(|part| lower.contains(part))
        || ends_in(&PASSWORD_ENDINGS) && !lower.contains("bypass")
        || words().any(|word| word == "pw")
    {
        Hint::Password
    } else if ends_in(&TOKEN_ENDINGS) {
        Hint::Token
    } else {
        return None;
    };
    let last = words().next_back()?;
    let is_switch = words().next().is_some_and(|first| matches!(first, "no" | "skip" | "allow" | "enable"))
        || lower.contains("allow_empty");
    (!is_switch && !SETTINGS.split_whitespace().any(|setting| setting == last)).then_some(hint)
}

/// Whether `value` can be a credential, and is not a switch, a path or a reference to a value elsewhere.
pub(crate) fn is_literal(value: &str, hint: Hint) -> bool {
    const SWITCHES: [&str; 10] = ["", "true", "false", "yes", "no", "on", "off", "none", "null", "trust"];
    let is_shell_variable = value.strip_prefix('$').is_some_and(|name| {
        name.starts_with(['{', '(']) || name.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
    });
    let placeholder = value.strip_prefix('{').and_then(|rest| rest.split_once('}'));
    let is_placeholder = placeholder.is_some_and(|(name, rest)| {
        name.chars().all(|c| c.is_ascii_alphanumeric() || "_:".contains(c))
            && (rest.is_empty() || rest.starts_with('/'))
    });
    let is_path = || ["/", "./", "../"].iter().any(|start| value.starts_with(start)) && !value.contains(['+', '=']);
    let is_small_number = || value.len() < 6 && value.chars().all(|c| c.is_ascii_digit());
    !(SWITCHES.iter().any(|switch| value.eq_ignore_ascii_case(switch))
        || is_shell_variable
        || is_placeholder
        || value.contains(MARK)
        // A printed command has `"${NAME:?}"` in place of a secret.
        || value.contains(":?}")
        || !value.contains(char::is_alphanumeric)
        || is_version_range(value)
        || hint == Hint::Token && (is_path() || is_small_number()))
}

/// Whether a value selects the version of a package, whose name may be `cookie`, `minipass` or `path-key`.
fn is_version_range(value: &str) -> bool {
    let is_version = |word: &str| {
        let release = word.split(['-', '+']).next().unwrap_or_default();
        let parts: Vec<&str> = release.trim_start_matches(['^', '~', '<', '>', '=', 'v']).split('.').collect();
        let is_number = |part: &&str| matches!(*part, "x" | "*") || part.len() <= 4 && part.parse::<u16>().is_ok();
        parts.iter().all(is_number) && (parts.len() > 1 || value.starts_with(['^', '~', '<', '>']))
    };
    let first = value.split([' ', ',', '(']).find(|word| word.contains(char::is_alphanumeric));
    ["npm:", "workspace:"].iter().any(|protocol| value.starts_with(protocol)) || first.is_some_and(is_version)
}

/// The credential in the whole `value` of a variable, header or option called `name`.
pub(crate) fn in_value(name: &str, value: &str) -> Option<CredentialMatch> {
    let start = scheme_length(value);
    let range = start..value.trim_end().len().max(start);
    is_literal(&value[range.clone()], hint(name)?).then(|| CredentialMatch::new(range, name))
}

/// The credential that the name of an environment variable announces.
pub(crate) fn in_variable(name: &str, value: &str) -> Option<CredentialMatch> {
    // `hint` ignores these two spellings, which are ordinary words outside an environment.
    let name_for_hint = match name {
        "key" => "KEY",
        "PASS" => "pass",
        other => other,
    };
    let range = in_value(name_for_hint, value)?.range;
    Some(CredentialMatch { name: name.into(), is_variable: range == (0..value.len()), range })
}

/// Whether a variable that a project keeps outside its Compose files holds a credential, by its name or by its form.
pub fn is_secret_variable(name: &str, value: &str) -> bool {
    const IDENTIFIERS: [&str; 8] = ["ID", "SHA", "COMMIT", "DIGEST", "IMAGE", "REVISION", "TAG", "VERSION"];
    if in_variable(name, value).is_some() {
        return true;
    }
    if IDENTIFIERS.iter().any(|ending| name.ends_with(ending)) || value.starts_with(['/', '.']) || value.contains(MARK)
    {
        return false;
    }
    // Only the password of a URL is masked, so that a replay keeps the address.
    !value.contains(' ')
        && url_passwords(value).is_empty()
        && value.split(['/', '.', '-', '_', '=', ':']).any(is_random)
}

/// Whether a word looks generated: it is long, and often changes between digits and the two cases of letters.
fn is_random(word: &str) -> bool {
    const MIN_LENGTH: usize = 16;
    let class = |byte: u8| (byte.is_ascii_digit(), byte.is_ascii_uppercase());
    let changes = word.as_bytes().windows(2).filter(|pair| class(pair[0]) != class(pair[1])).count();
    word.len() >= MIN_LENGTH && changes * 4 >= word.len() && word.contains(|c: char| c.is_ascii_digit())
}

/// The credentials in the value of a variable: all of it, or parts such as the password of a URL.
pub(crate) fn in_assignment(name: &str, value: &str) -> Vec<CredentialMatch> {
    let whole = CredentialMatch { range: 0..value.len(), name: name.into(), is_variable: true };
    let own = in_variable(name, value).or_else(|| is_secret_variable(name, value).then_some(whole));
    own.into_iter().chain(in_text(value, Syntax::Config)).collect()
}

/// Whether lines of a `.env` file show a credential.
pub fn shows_credential(text: &str) -> bool {
    let is_secret = |(name, value): &(String, String)| is_secret_variable(name, value);
    !in_text(text, Syntax::Config).is_empty() || crate::variable_file::parse(text).iter().any(is_secret)
}

/// The length of a leading HTTP authentication scheme, with its space.
fn scheme_length(value: &str) -> usize {
    let starts = |scheme: &&str| value.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme));
    ["Bearer ", "Basic ", "Token "].into_iter().find(starts).map_or(0, str::len)
}

/// All credentials in a text of any number of lines. The ranges may overlap.
pub(crate) fn in_text(text: &str, syntax: Syntax) -> Vec<CredentialMatch> {
    let mut found = private_keys(text);
    let mut offset = 0;
    for line in text.split_inclusive('\n') {
        let mut in_line = url_passwords(line);
        if syntax != Syntax::Dependencies {
            in_line.extend(assignments(line, syntax).into_iter().chain(command(line, syntax)));
        }
        found.extend(in_line.into_iter().map(|credential| credential.shifted(offset)));
        offset += line.len();
    }
    found
}

/// PEM blocks that hold a private key.
fn private_keys(text: &str) -> Vec<CredentialMatch> {
    const END: &str = "PRIVATE KEY-----";
    let mut ends = text.match_indices(END).map(|(at, _)| at + END.len());
    let mut found = Vec::new();
    while let Some(header) = ends.next() {
        let cut = || text[header..].lines().next()?.find(CUT_MARK).map(|length| header + length);
        let Some(footer) = ends.next().or_else(cut) else { break };
        found.extend(
            text[..header].rfind("-----BEGIN ").map(|start| CredentialMatch::new(start..footer, "private key")),
        );
    }
    found
}

/// The passwords in `scheme://user:password@host`, and in Go's `user:password@tcp(host)`.
pub(crate) fn url_passwords(line: &str) -> Vec<CredentialMatch> {
    let is_delimiter = |c: char| c.is_whitespace() || "/\"'".contains(c);
    let in_urls = line.match_indices("://").filter_map(|(at, _)| {
        let authority = line[at + 3..].split(is_delimiter).next()?;
        // Without the `@`, only a number can be a port.
        if let Some((user, _)) = authority.split_once(CUT_MARK).filter(|_| !authority.contains(['@', '['])) {
            let has_password = user.split_once(':')?.1.split(',').next()?.parse::<u16>().is_err();
            return has_password.then_some(at + 3..at + 3 + user.len());
        }
        // A list of hosts may repeat the user: `a:x@h1,a:x@h2`.
        let end = authority.find('@').map(|first| first + authority[first..].split(',').next().map_or(0, str::len))?;
        Some(at + 3..at + 3 + authority[..end].rfind('@')?)
    });
    let in_dsns =
        line.match_indices("@tcp(").map(|(at, _)| line[..at].trim_end_matches(|c| !is_delimiter(c)).len()..at);
    let passwords =
        in_urls.chain(in_dsns).filter_map(|user| Some(user.start + line[user.clone()].find(':')? + 1..user.end));
    passwords
        .filter(|range| is_literal(&line[range.clone()], Hint::Password))
        .map(|at| CredentialMatch::new(at, "URL password"))
        .collect()
}

/// The values in `name=value`, `name: value` and `"name": "value"`.
fn assignments(line: &str, syntax: Syntax) -> Vec<CredentialMatch> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    let mut found = Vec::new();
    let mut done = 0;
    // Quotes are counted up to `counted`, to know whether a name is inside a string literal.
    let mut quotes = 0;
    let mut counted = 0;
    for (at, separator) in line.match_indices(['=', ':']) {
        if at < done {
            continue;
        }
        let before = line[..at].trim_end_matches([' ', '\t']).trim_end_matches(['"', '\'', '\\', ']']);
        let lead = before.trim_end_matches(is_name);
        let name = &before[lead.len()..];
        let Some(hint) = hint(name) else { continue };
        quotes += line[counted..at].matches(['"', '\'']).count();
        counted = at;
        let after = line[at + 1..].trim_start_matches(['=', '>']);
        // `PASSWORD= command` assigns nothing.
        let is_empty = separator == "=" && before.len() == at && after.starts_with(' ') && line[at..].starts_with("= ");
        let start = line.len() - after.trim_start_matches([' ', '\t']).len();
        let range = match quoted(line, start) {
            _ if is_empty => continue,
            Some(range) if before.len() < at || quotes % 2 == 0 || line[start..].starts_with('\'') => {
                range.start + scheme_length(&line[range.clone()])..range.end
            }
            _ if syntax == Syntax::Code && quotes % 2 == 0 => continue,
            _ if separator == ":" && is_cookie_header(name) => cookies(line, start),
            _ if syntax == Syntax::Prose
                && hint == Hint::Token
                && separator == ":"
                && !name.contains('-')
                && scheme_length(&line[start..]) == 0 =>
            {
                continue;
            }
            _ => unquoted(line, start + scheme_length(&line[start..]), lead.chars().next_back()),
        };
        if is_literal(&line[range.clone()], hint) {
            done = range.end;
            found.push(CredentialMatch::new(range, name));
        }
    }
    found
}

fn is_cookie_header(name: &str) -> bool {
    name.to_ascii_lowercase().ends_with("cookie")
}

/// The cookies of a header whose value is at `start`: all `name=value` pairs, because any of them may be the session.
fn cookies(line: &str, start: usize) -> Range<usize> {
    let mut end = start;
    for pair in line[start..].split_inclusive(';') {
        let word = pair.trim_start();
        // An escaped line end or a quote ends a header that a message quotes.
        let length = word.find(|c: char| c.is_whitespace() || "\\'".contains(c)).unwrap_or(word.len());
        if !word[..length].contains('=') {
            break;
        }
        end += pair.len() - word.len() + length;
        if length < word.len() {
            break;
        }
    }
    let found = line[start..end].trim_end_matches([';', ',', '}', ')']);
    let found = if found.matches('"').count() % 2 == 1 { found.trim_end_matches('"') } else { found };
    start..start + found.len()
}

/// The contents of the string literal that opens at `start`, if one does. A cut may have removed its end.
fn quoted(line: &str, start: usize) -> Option<Range<usize>> {
    let bytes = line.as_bytes();
    let quote = *bytes.get(start).filter(|byte| b"\"'".contains(byte))?;
    let mut at = start + 1;
    loop {
        let Some(&byte) = bytes.get(at) else {
            return line[start..].find(CUT_MARK).map(|length| start + 1..start + length);
        };
        match byte {
            b'\\' if quote == b'"' => at += 2,
            // YAML and SQL double a quote to escape it.
            b'\'' if quote == b'\'' && at > start + 1 && bytes.get(at + 1) == Some(&quote) => at += 2,
            byte if byte == quote => return Some(start + 1..at),
            _ => at += 1,
        }
    }
}

/// The unquoted value at `start`. `lead` is the character before its name, which shows how parameters are separated.
fn unquoted(line: &str, start: usize, lead: Option<char>) -> Range<usize> {
    let separator = match lead {
        Some('?' | '&') => '&',
        Some(separator @ (';' | ',')) => separator,
        _ => ' ',
    };
    let word = line[start..].split(|c: char| c.is_whitespace() || "\"'".contains(c) || c == separator).next();
    let word = word.unwrap_or_default().trim_end_matches([',', ';', '\\']);
    let word = if word.contains(['(', '[', '{']) { word } else { word.trim_end_matches([')', ']', '}']) };
    start..start + word.len()
}

#[cfg(test)]
mod tests;
