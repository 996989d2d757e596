//! Finds credentials in text by their position: after a secret's name, in a URL, or as a known program's argument.

use std::ops::Range;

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
    const TOKEN_ENDINGS: [&str; 8] = ["token", "key", "auth", "authorization", "cookie", "dsn", "salt", "pepper"];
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
        || hint == Hint::Token && (is_path() || is_small_number()))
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

/// The credentials in the text of a `.env` file.
pub(crate) fn in_variable_file(text: &str) -> Vec<&str> {
    let mut values: Vec<&str> = in_text(text, Syntax::Config).into_iter().map(|found| &text[found.range]).collect();
    for (name, value) in text.lines().filter_map(|line| line.split_once('=')) {
        let value = value.split(" #").next().unwrap_or_default().trim().trim_matches(['"', '\'']);
        if is_secret_variable(name.trim(), value) {
            values.push(value);
        }
    }
    values
}

/// Whether lines of a `.env` file show a credential.
pub fn shows_credential(text: &str) -> bool {
    !in_variable_file(text).is_empty()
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
        let in_line = url_passwords(line).into_iter().chain(assignments(line, syntax)).chain(command(line, syntax));
        found.extend(in_line.map(|credential| credential.shifted(offset)));
        offset += line.len();
    }
    found
}

/// PEM blocks that hold a private key.
fn private_keys(text: &str) -> Vec<CredentialMatch> {
    const END: &str = "PRIVATE KEY-----";
    let mut ends = text.match_indices(END).map(|(at, _)| at + END.len());
    let mut found = Vec::new();
    while let (Some(header), Some(footer)) = (ends.next(), ends.next()) {
        found.extend(
            text[..header].rfind("-----BEGIN ").map(|start| CredentialMatch::new(start..footer, "private key")),
        );
    }
    found
}

/// The passwords in `scheme://user:password@host`, and in Go's `user:password@tcp(host)`.
fn url_passwords(line: &str) -> Vec<CredentialMatch> {
    let is_delimiter = |c: char| c.is_whitespace() || "/\"'".contains(c);
    let in_urls = line.match_indices("://").filter_map(|(at, _)| {
        let authority = line[at + 3..].split(is_delimiter).next()?;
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
    let (mut found, mut done) = (Vec::new(), 0);
    // Quotes are counted up to `counted`, to know whether a name is inside a string literal.
    let (mut quotes, mut counted) = (0, 0);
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

/// The contents of the string literal that opens at `start`, if one does.
fn quoted(line: &str, start: usize) -> Option<Range<usize>> {
    let bytes = line.as_bytes();
    let quote = *bytes.get(start).filter(|byte| b"\"'".contains(byte))?;
    let mut at = start + 1;
    loop {
        match *bytes.get(at)? {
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

/// The words of a command or of a list literal, without their quotes.
pub(crate) fn words(line: &str) -> Vec<Range<usize>> {
    let (mut words, mut at) = (Vec::new(), 0);
    while let Some(skipped) = line[at..].find(|c: char| !c.is_whitespace() && !",[(".contains(c)) {
        let start = at + skipped;
        if let Some(word) = quoted(line, start) {
            at = word.end + 1;
            words.push(word);
        } else {
            at = line[start..].find(char::is_whitespace).map_or(line.len(), |length| start + length);
            words.push(start..start + line[start..at].trim_end_matches([',', ';', ']', ')', '"', '\'']).len());
        }
    }
    words
}

/// The credentials in a line that is a command or a directive such as `requirepass x`.
fn command(line: &str, syntax: Syntax) -> Vec<CredentialMatch> {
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
    let (mut program, mut has_acl) = ("", false);
    for (index, &word) in words.iter().enumerate() {
        let mut add = |index: usize, start: usize, name: &str, hint: Hint| {
            let value = words.get(index).and_then(|word| word.get(start..)).unwrap_or_default();
            if is_literal(value, hint) && (start > 0 || !value.starts_with("--")) {
                found.push((index, CredentialMatch::new(start..start + value.len(), name)));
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

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str, syntax: Syntax) -> Vec<&str> {
        let mut values: Vec<&str> = in_text(text, syntax).into_iter().map(|found| &text[found.range]).collect();
        values.dedup();
        values
    }

    #[test]
    fn credentials_are_found_in_commands_and_configuration() {
        for text in [
            "redis-server --requirepass s3cr --port 1",
            "exec redis-cli -h db -a s3cr ping",
            "sh -c 'redis-server --masterauth s3cr'",
            "mysql -uroot -ps3cr test",
            "curl -u me:s3cr http://db/",
            "etcdctl --user=root:s3cr get x",
            "rabbitmqctl add_user me s3cr",
            "java -Dssl.keyStorePassword=s3cr Main",
            "PGPASSWORD=s3cr psql",
            "port 1\nrequirepass \"s3cr\"\n",
            "sentinel auth-pass main s3cr",
            "user me on >s3cr ~* +@all",
            "AUTH me s3cr",
            "postgres://me:s3cr@db:5432/test",
            "redis://:s3cr@db",
            "me:s3cr@tcp(db:3306)/test",
            "jdbc:postgresql://db/test?password=s3cr&ssl=true",
            "Server=db;Pwd=s3cr;Database=test",
            "user=me password='s3cr' dbname=test",
            "default_pass = s3cr",
            "superuser: {username: me, password: s3cr}",
            r#"{"name": "me", "password": "s3cr", "key": "x"}"#,
            "curl -H 'Authorization: Bearer s3cr' db",
            "X-Api-Key: s3cr",
            "CREATE USER me WITH PASSWORD 's3cr';",
            "mysql -e \"CREATE USER me IDENTIFIED BY 's3cr'\"",
        ] {
            assert_eq!(values(text, Syntax::Config), ["s3cr"], "{text}");
        }
        assert_eq!(values("amqp://me:p@ss@db", Syntax::Config), ["p@ss"]);
        let key = "-----BEGIN EC PRIVATE KEY-----\nMHcC\n-----END EC PRIVATE KEY-----";
        assert_eq!(values(&format!("é\n{key}\n"), Syntax::Config), [key]);
        assert_eq!(values("db = connect(password=\"s3cr\", token=token)", Syntax::Code), ["s3cr"]);
    }

    #[test]
    fn settings_references_code_and_sentences_are_left_alone() {
        for (text, syntax) in [
            ("server --password-file /run/pw --tls-key {files}/k.pem --auth --port 1", Syntax::Config),
            ("AUTH_MODE=read MYSQL_ALLOW_EMPTY_PASSWORD=1 initdb --auth=trust", Syntax::Config),
            ("redis-cli -a $PASSWORD; psql password=${PW} http://{address}:2379/a@b", Syntax::Config),
            (r#"{"key": "{key:base64}", "token": 7}"#, Syntax::Config),
            ("password = args.password\nif token == other: key = request[\"key\"]", Syntax::Code),
            ("password authentication failed; stale token: 41, é=\"", Syntax::Prose),
        ] {
            assert_eq!(values(text, syntax), [""; 0], "{text}");
        }
    }
}
