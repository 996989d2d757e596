//! Text is for people: no code parses a summary, a description, one of our own messages or a report's metrics. Only
//! the migrations, which read what earlier releases stored, may. This is a search of the source.

use crate::tokens::{Literal, Token, code_and_literals};
use crate::workspace::{PACKAGES, assert_none, relative};

/// The names of fields and variables that hold prose.
const PROSE: &[&str] = &["description", "explanation", "reason", "remedy", "summary", "what"];
/// The methods that take text apart.
const PARSERS: &[&str] = &[
    "contains",
    "ends_with",
    "find",
    "match_indices",
    "matches",
    "parse",
    "rfind",
    "rsplit",
    "rsplit_once",
    "split",
    "split_once",
    "split_whitespace",
    "starts_with",
    "strip_prefix",
    "strip_suffix",
];
/// A searched text of this many words is ours if another literal contains it.
const MIN_WORDS: usize = 3;

const MIGRATIONS: &str = "harness/core/src/migration";
/// Permitted findings, by file.
const EXCEPTIONS: &[(&str, &str)] = &[
    // These only choose the words and the lines to display.
    ("harness/engine/hunt/src/totals.rs", "reason"),
    ("harness/engine/explain/src/context.rs", "summary"),
    ("harness/reports/artifacts/src/messages.rs", "description"),
];
/// The folders that search other programs' logs, whose words may occur in any literal.
const LOG_READERS: &[&str] = &["checkers/health/src/log_patterns/"];

/// The line and the name of each value of prose that `code` parses, and of each flag that it reads from metrics.
fn parsed_prose(code: &[Token<'_>]) -> Vec<(usize, String)> {
    let finding = |window: &[Token<'_>]| match [0, 1, 2, 3].map(|at| window[at].text) {
        [name, ".", method, "(" | "::"] if PROSE.contains(&name) && PARSERS.contains(&method) => Some(name.to_owned()),
        ["metrics", ".", "contains_key", "("] => Some("metrics".to_owned()),
        _ => None,
    };
    code.windows(4).filter_map(|window| Some((window[0].line, finding(window)?))).collect()
}

/// The line and the text of each literal that is searched for, if it is a part of our `messages`.
fn parsed_messages(literals: &[Literal<'_>], messages: &str) -> Vec<(usize, String)> {
    let searched = literals.iter().filter(|literal| PARSERS.contains(&literal.method));
    let is_ours = |text: &str| text.split_whitespace().count() >= MIN_WORDS && messages.contains(text);
    searched.filter(|literal| is_ours(literal.text)).map(|literal| (literal.line, literal.text.to_owned())).collect()
}

/// The literals that are not searched for, one per line.
fn messages(literals: &[Literal<'_>]) -> String {
    let others = literals.iter().filter(|literal| !PARSERS.contains(&literal.method));
    others.flat_map(|literal| [literal.text, "\n"]).collect()
}

#[test]
fn only_the_readers_of_old_files_parse_prose() {
    let product = PACKAGES.iter().filter(|package| !package.is_in(&["xtask", "checkers/fixtures"]));
    let trees: Vec<_> = product.map(|package| package.modules()).collect();
    let modules =
        trees.iter().flat_map(|tree| tree.modules()).filter(|module| !relative(&module.file).starts_with(MIGRATIONS));
    let files: Vec<_> = modules.map(|module| (relative(&module.file), code_and_literals(&module.source))).collect();
    let messages: String = files.iter().map(|(_, (_, literals))| messages(literals)).collect();
    let mut found = Vec::new();
    for (file, (code, literals)) in &files {
        let reads_logs = LOG_READERS.iter().any(|folder| file.starts_with(folder));
        let all =
            parsed_prose(code).into_iter().chain(parsed_messages(literals, if reads_logs { "" } else { &messages }));
        found.extend(all.map(|(line, text)| (file, line, text)));
    }
    for (path, permitted) in EXCEPTIONS {
        let count = found.len();
        found.retain(|(file, _, text)| !(file == path && text == permitted));
        assert!(found.len() < count, "the exception for {permitted} in {path} is unused");
    }
    assert_none(found.iter().map(|(file, line, text)| format!("{file}:{line}: parses `{text}`; use a typed field")));
}

#[test]
fn finds_parsed_prose() {
    for (code, expected) in [
        ("report.summary.split(' ')", 1),
        ("fault.what\n.starts_with(kind)", 1),
        ("report.metrics.contains_key(FLAG)", 1),
        ("report.summary.push_str(more)", 0),
        (r#"text.contains("storm of system calls")"#, 1),
        (r#"line.contains("Traceback (most recent call last)")"#, 0),
        (r#"#[cfg(test)] mod tests { text.contains("storm of system calls"); }"#, 0),
    ] {
        let source = format!(r#"fn f() {{ abort("a storm of system calls has begun"); }} {code}"#);
        let (tokens, literals) = code_and_literals(&source);
        let found = parsed_prose(&tokens).len() + parsed_messages(&literals, &messages(&literals)).len();
        assert_eq!(found, expected, "{code}");
    }
}
