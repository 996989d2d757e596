//! Finds the credentials among the words of a command or of a directive.

use std::ops::Range;

use super::{CredentialMatch, Hint, Syntax, hint, is_literal, quoted};

/// The words of a command or of a list literal, without their quotes.
pub(crate) fn words(line: &str) -> Vec<Range<usize>> {
    let mut words = Vec::new();
    let mut at = 0;
    while let Some(skipped) = line[at..].find(|c: char| !c.is_whitespace() && !",[(".contains(c)) {
        let start = at + skipped;
        if let Some(word) = quoted(line, start) {
            at = line.ceil_char_boundary(word.end + 1);
            words.push(word);
        } else {
            at = line[start..].find(char::is_whitespace).map_or(line.len(), |length| start + length);
            words.push(start..start + line[start..at].trim_end_matches([',', ';', ']', ')', '"', '\'']).len());
        }
    }
    words
}

/// The credentials in a line that is a command or a directive such as `requirepass x`.
pub(super) fn command(line: &str, syntax: Syntax) -> Vec<CredentialMatch> {
    let ranges = words(line);
    let words: Vec<&str> = ranges.iter().map(|range| &line[range.clone()]).collect();
    let is_quoted = |index: usize| line[..ranges[index].start].ends_with(['"', '\'']);
    let arguments = in_arguments(&words).into_iter().filter(|(index, _)| syntax != Syntax::Code || is_quoted(*index));
    let mut found: Vec<CredentialMatch> =
        arguments.map(|(index, credential)| credential.shifted(ranges[index].start)).collect();
    for (index, word) in words.iter().enumerate() {
        let previous = index.checked_sub(1).map_or("", |previous| words[previous]);
        let is_directive = syntax == Syntax::Config && index == 1 && words.len() == 2 && !word.starts_with(['=', ':']);
        let is_sql = is_quoted(index) && syntax != Syntax::Code && !word.contains(' ');
        // In `"password": "x"`, the colon is no value.
        let is_sql = is_sql && index > 0 && ranges[index].start > ranges[index - 1].end + 1;
        let is_plain_name = previous.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
        let is_password = (is_directive || is_sql) && is_plain_name && hint(previous) == Some(Hint::Password);
        let is_identified_by = is_sql && previous.eq_ignore_ascii_case("by");
        let is_identified_by =
            is_identified_by && words[..index].iter().rev().take(4).any(|word| word.eq_ignore_ascii_case("identified"));
        if (is_password || is_identified_by) && is_literal(word, Hint::Password) {
            found.push(CredentialMatch::new(ranges[index].clone(), if is_password { previous } else { "password" }));
        } else if is_quoted(index) && word.contains(' ') {
            // A quoted word cannot contain its own kind of quote unescaped, so this recursion is shallow.
            found.extend(
                command(word, Syntax::Prose).into_iter().map(|credential| credential.shifted(ranges[index].start)),
            );
        }
    }
    found
}

/// The credentials among a command's arguments, each with the index of its word.
pub(crate) fn in_arguments(words: &[&str]) -> Vec<(usize, CredentialMatch)> {
    const PROGRAMS: [&str; 10] =
        ["redis", "valkey", "keydb", "mysql", "mariadb", "mongo", "sshpass", "curl", "etcdctl", "rabbitmq"];
    let mut found = Vec::new();
    let mut program = "";
    let mut has_acl = false;
    for (index, &word) in words.iter().enumerate() {
        let mut add = |index: usize, start: usize, name: &str, hint: Hint| {
            let value = words.get(index).and_then(|word| word.get(start..)).unwrap_or_default();
            if is_literal(value, hint) && (start > 0 || !value.starts_with("--")) {
                // `env NAME=value` sets a variable.
                let is_variable = start == name.len() + 1 && !name.contains(|c: char| c.is_ascii_lowercase());
                found.push((
                    index,
                    CredentialMatch { range: start..start + value.len(), name: name.into(), is_variable },
                ));
            }
        };
        let file_name = word.rsplit('/').next().unwrap_or(word);
        program = PROGRAMS.into_iter().find(|known| file_name.starts_with(known)).unwrap_or(program);
        has_acl |= matches!(word, "user" | "--user" | "SETUSER" | "setuser");
        let next = words.get(index + 1).copied().unwrap_or_default();
        // The number of words up to the end of this command.
        let remaining =
            || words[index + 1..].iter().take(4).take_while(|word| !word.starts_with(['|', '&', '>', '-'])).count();
        match (program, word) {
            ("redis" | "valkey" | "keydb", "-a") | ("mongo" | "sshpass", "-p") => {
                add(index + 1, 0, "password", Hint::Password)
            }
            ("mysql" | "mariadb", _) if word.starts_with("-p") => add(index, 2, "password", Hint::Password),
            ("curl" | "etcdctl", "-u" | "--user" | "add") => {
                next.find(':').into_iter().for_each(|colon| add(index + 1, colon + 1, "password", Hint::Password));
            }
            ("curl" | "etcdctl", _) if word.starts_with("--user=") => {
                word.find(':').into_iter().for_each(|colon| add(index, colon + 1, "password", Hint::Password));
            }
            ("curl", "-b") if next.contains('=') => add(index + 1, 0, "cookie", Hint::Token),
            ("rabbitmq", "add_user" | "change_password") => add(index + 2, 0, "password", Hint::Password),
            (_, "auth-pass") => add(index + 2, 0, word, Hint::Password),
            (_, "requirepass" | "masterauth") => add(index + 1, 0, word, Hint::Password),
            (_, "AUTH") if matches!(remaining(), 1 | 2) => add(index + remaining(), 0, "password", Hint::Password),
            _ if has_acl && word.starts_with('>') && !word.contains(['/', '&']) => {
                add(index, 1, "password", Hint::Password)
            }
            _ => match word.split_once('=') {
                Some((name, _)) if name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c)) => {
                    // `password=x dbname=y` in one word is a connection string, and `--password=x y` is not.
                    let is_one_value =
                        (name.starts_with('-') || !word.contains(' ')) && !word.contains(['"', '\'', '&', ';']);
                    hint(name)
                        .filter(|_| is_one_value)
                        .into_iter()
                        .for_each(|hint| add(index, name.len() + 1, name, hint));
                }
                None if word.starts_with('-') && !word.contains(' ') && !next.starts_with('-') => {
                    hint(word).into_iter().for_each(|hint| add(index + 1, 0, word, hint));
                }
                _ => {}
            },
        }
    }
    found
}
