//! Code that influences a simulated run must not read a clock, draw from a random stream, do I/O or depend on the
//! iteration order of a hash map. This is a search of the source; hunts also run their first seed twice.

use crate::tokens::{Token, production_code, starts_with};
use crate::workspace::{PACKAGES, assert_none, relative};

/// Every crate in or below these folders must be pure, except those in [`IMPURE`].
const PURE: &[&str] = &[
    "checkers",
    "harness/core",
    "harness/executors/lifecycle",
    "harness/input/scenario",
    "harness/executors/machine-sim",
    "nemesis/fault",
    "nemesis/scheduler",
    "targets",
    "workloads",
];
const IMPURE: &[&str] = &["checkers/fixtures", "targets/external"];

const FORBIDDEN: &[&[&str]] = &[
    &["Instant"],
    &["RandomState"],
    &["SystemTime"],
    &["rand", "::"],
    &["std", "::", "env"],
    &["std", "::", "fs"],
    &["std", "::", "net"],
    &["std", "::", "thread"],
    &["thread_rng"],
    &["tokio"],
];

/// Lookups in a hash map are deterministic. These methods expose its order.
const ITERATORS: &[&str] =
    &["drain", "into_iter", "into_keys", "into_values", "iter", "iter_mut", "keys", "retain", "values", "values_mut"];

/// Permitted findings, by path prefix.
const EXCEPTIONS: &[(&str, &str)] = &[
    // The budget's deadline. Reaching it yields `unknown`, never a violation.
    ("checkers/api/src/budget.rs", "Instant"),
    ("checkers/isolation", "Instant"),
    // Keys a lookup table that is never iterated.
    ("checkers/isolation/src/read.rs", "RandomState"),
    // The entries are sorted before use.
    ("checkers/invariants/src/comments.rs", "hash order"),
    // Scans blocks, whose results are taken in the order of the text.
    ("harness/core/src/history/packed/run/read.rs", "std::thread"),
    // Options that name a file are resolved before a run starts.
    ("harness/core/src/plugin/options/values.rs", "std::fs"),
    // Names the files of the programs that a real run starts.
    ("harness/core/logs/src/assertions.rs", "std::env"),
    // Distributions over a stream that is itself a pure function of the seed and a key.
    ("harness/core/src/seed", "rand::"),
];

/// The fields and variables declared as `name: HashMap<…>` or `name = HashMap::new()`, and likewise for sets.
fn hash_collections<'a>(tokens: &[Token<'a>]) -> Vec<&'a str> {
    let words: Vec<&str> = tokens.iter().map(|token| token.text).filter(|text| !matches!(*text, "&" | "mut")).collect();
    let declarations = words.windows(3).filter(|window| matches!(window, [_, ":" | "=", "HashMap" | "HashSet"]));
    declarations.map(|window| window[0]).collect()
}

/// The line and description of each impurity in `source`.
fn impurities(source: &str) -> Vec<(usize, String)> {
    let tokens = production_code(source);
    let collections = hash_collections(&tokens);
    let mut found = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        let forbidden = FORBIDDEN.iter().filter(|pattern| starts_with(&tokens[index..], pattern));
        found.extend(forbidden.map(|pattern| (token.line, pattern.concat())));
        if token.is_identifier() && collections.contains(&token.text) {
            let after = &tokens[index + 1..];
            let before = tokens[..index].iter().rfind(|token| !matches!(token.text, "&" | "mut" | "self" | "."));
            let in_loop = before.is_some_and(|token| token.text == "in") && starts_with(after, &["{"]);
            if in_loop || ITERATORS.iter().any(|method| starts_with(after, &[".", method, "("])) {
                found.push((token.line, "hash order".to_owned()));
            }
        }
    }
    found
}

#[test]
fn pure_crates_stay_pure() {
    let mut found = Vec::new();
    for package in PACKAGES.iter().filter(|package| package.is_in(PURE) && !package.is_in(IMPURE)) {
        for module in package.modules().modules() {
            found.extend(
                impurities(&module.source).into_iter().map(|(line, kind)| (relative(&module.file), line, kind)),
            );
        }
    }
    for (prefix, permitted) in EXCEPTIONS {
        let count = found.len();
        found.retain(|(file, _, kind)| !(file.starts_with(prefix) && kind == permitted));
        assert!(found.len() < count, "the exception for {permitted} in {prefix} is unused");
    }
    assert_none(found.iter().map(|(file, line, kind)| format!("{file}:{line}: depends on {kind}")));
}

#[test]
fn finds_impurities() {
    for (code, expected) in [
        ("Instant::now()", 1),
        ("std::fs::read(path)", 1),
        ("fn instantly() -> MyInstant // Instant", 0),
        ("for x in &self.seen {", 1),
        ("self.seen\n.iter()", 1),
        ("open.drain()", 1),
        ("self.seen.get(&1)", 0),
        ("unseen.iter()", 0),
    ] {
        let source = format!("struct S {{ seen: HashMap<u64, u64> }} let mut open = HashSet::new(); {code}");
        assert_eq!(impurities(&source).len(), expected, "{code}");
    }
}
