//! Reads `.env` files. Shells, Compose and many libraries read them too, so a line that only some accept is skipped.

use std::collections::BTreeMap;
use std::path::Path;

/// The limit on the length of a value after its variables are substituted.
const MAX_VALUE_BYTES: usize = 64 << 10;

/// Whether a file's name is that of a `.env` file. A template such as `.env.example` is public, and has no real values.
pub(crate) fn has_private_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_template =
        name.split(['.', '-', '_']).any(|part| matches!(part, "example" | "sample" | "template" | "dist"));
    (name.starts_with(".env") || name.ends_with(".env") || name == ".flaskenv") && !is_template
}

/// The variables of this process, ordered by name.
pub(crate) fn environment() -> Vec<(String, String)> {
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let mut variables: Vec<_> = variables.collect();
    variables.sort();
    variables
}

/// The variables that a file assigns, in order.
pub(crate) fn parse(text: &str) -> Vec<(String, String)> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let mut variables = Vec::new();
    let mut known = BTreeMap::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (line, mut next) = rest.split_once('\n').unwrap_or((rest, ""));
        if let Some(separator) = line.find(['=', ':']) {
            let name = line[..separator].trim_start_matches("export ").trim();
            let is_name = !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_.-".contains(c));
            if is_name && let Some((template, after)) = value(&rest[separator + 1..]) {
                let value = substitute(&template, &known);
                known.insert(name, value.clone());
                variables.push((name.to_owned(), value));
                next = after;
            }
        }
        rest = next.trim_start();
    }
    variables
}

/// Replaces `$NAME` and `${NAME}` with an earlier variable of the file. Any other `$` may be part of a password.
fn substitute(template: &str, known: &BTreeMap<&str, String>) -> String {
    let mut result = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once('$')
        && result.len() < MAX_VALUE_BYTES
    {
        result += before;
        let (name, after_name) = match after.strip_prefix('{') {
            Some(braced) => braced.split_once('}').unwrap_or_default(),
            None => after.split_at(after.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(after.len())),
        };
        if let Some(value) = known.get(name) {
            result += value;
            rest = after_name;
        } else {
            result.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    result + rest
}

/// Reads the value at the start of `text`, as a template in which a literal `$` is doubled. Also returns the text after
/// the value. `None` if its closing quote is missing.
pub fn value(text: &str) -> Option<(String, &str)> {
    let text = text.trim_start_matches([' ', '\t']);
    let mut chars = text.chars();
    let Some(quote @ ('"' | '\'')) = chars.next() else {
        let (line, rest) = text.split_once('\n').unwrap_or((text, ""));
        return Some((line.split(" #").next().unwrap_or_default().trim_end().to_owned(), rest));
    };
    let mut value = String::new();
    while let Some(c) = chars.next() {
        match c {
            _ if c == quote => return Some((value, chars.as_str())),
            '$' if quote == '\'' => value += "$$",
            '\\' => match (quote, chars.next()) {
                (_, Some(next)) if next == quote => value.push(quote),
                ('"', Some('n')) => value.push('\n'),
                ('"', Some('r')) => value.push('\r'),
                ('"', Some('t')) => value.push('\t'),
                ('"', Some('\\')) => value.push('\\'),
                ('"', Some('$')) => value += "$$",
                (_, Some('$')) => value += "\\$$",
                (_, next) => value.extend(std::iter::once('\\').chain(next)),
            },
            _ => value.push(c),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_unquoted_and_other_lines_are_skipped() {
        let text = "# A=0\r\nexport A=one # note\r\nuse nix\nB=\"two\n${A}\"\nC='$A'\nD=pa$word\nE='open\nF=$A-2";
        let expected = [("A", "one"), ("B", "two\none"), ("C", "$A"), ("D", "pa$word"), ("F", "one-2")];
        assert_eq!(parse(text), expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
    }
}
