//! Limits, the differences between dialects, and the locations of errors.

use super::*;

const SMALL: Limits = Limits { values: 100, text_mib: 1 };
const DIALECTS: [Dialect; 3] = [Dialect::Scenario, Dialect::Compose, Dialect::Config];

/// The documents of a text in flow style, with the line of each key.
fn read(text: &str, dialect: Dialect) -> Result<String, String> {
    let mut reader = Reader::new(text, dialect, SMALL);
    let documents = std::iter::from_fn(|| reader.document(&|span| span.start.line).transpose());
    documents.map(|document| document.map(|root| show(&root)).map_err(|error| error.to_string())).collect()
}

fn show(node: &Node<usize>) -> String {
    let entry = |entry: &Entry<usize>| format!("{}@{}: {}", entry.key, entry.location, show(&entry.value));
    let value = match &node.value {
        Value::Scalar { text, plain: true } => text.clone(),
        Value::Scalar { text, .. } => format!("'{text}'"),
        Value::List(items) => format!("[{}]", items.iter().map(show).collect::<Vec<_>>().join(", ")),
        Value::Map(entries) => format!("{{{}}}", entries.iter().map(entry).collect::<Vec<_>>().join(", ")),
    };
    node.tag.clone().unwrap_or_default() + &value
}

fn nested(levels: usize, inside: &str) -> String {
    format!("{}{inside}{}", "[".repeat(levels), "]".repeat(levels))
}

fn list(item: &str, count: usize) -> String {
    format!("[{}]", vec![item; count].join(", "))
}

/// The dialects that have the features which `text` uses.
fn dialects(text: &str) -> &'static [Dialect] {
    &DIALECTS[usize::from(text.contains('&'))..]
}

#[test]
fn documents_at_a_limit_are_accepted() {
    let aliased = format!("- &a {}\n- {}", nested(3, ""), nested(60, "*a"));
    for text in [nested(MAX_DEPTH, "1"), list("x", 99), aliased, "x".repeat(1 << 20), String::new()] {
        for dialect in dialects(&text) {
            assert_eq!(read(&text, *dialect).err(), None, "{text:.80}");
        }
    }
}

#[test]
fn documents_beyond_a_limit_are_refused_with_a_line() {
    let deep = "nested deeper than 64";
    let large = "more than 100 values or 1 MiB";
    for (text, expected) in [
        (nested(MAX_DEPTH + 1, "1"), deep),
        (nested(200_000, ""), deep),
        ("- ".repeat(5_000), deep),
        (format!("- &a {}\n- {}", nested(4, ""), nested(60, "*a")), deep),
        (list("x", 100), large),
        (format!("a: &a {}\nb: &b {}\nc: {}", list("x", 5), list("*a", 5), list("*b", 5)), large),
        (format!("a: &a {}\nb: {}", "x".repeat(50_000), list("*a", 30)), large),
        (format!("a: &a 0.{}\nb: {}", "1".repeat(50_000), list("*a", 30)), large),
        (format!("a: &a !{} x\nb: {}", "t".repeat(50_000), list("*a", 30)), large),
        (format!("{0}\n---\n{0}", list("x", 60)), large),
        ("&a [*a]".into(), "a value that contains it"),
        ("- &a x\n- &a [*a]".into(), "a value that contains it"),
    ] {
        for dialect in dialects(&text) {
            let error = read(&text, *dialect).expect_err(expected);
            assert!(error.contains(expected) && error.contains("at line "), "{text:.80}: {error}");
        }
    }
}

#[test]
fn each_dialect_has_its_own_rules() {
    let merge = "- &a {x: 1, y: 1}\n- &b {y: 2, z: 2}\n- {<<: [*a, *b], x: 3}";
    let [anchor, tag, duplicate] =
        ["anchors and aliases", "tags are not", "duplicate key `a`, first defined on line 1 at line 3"];
    for (text, expected) in [
        ("a: [--listen, :80]", ["{a@1: [--listen, :80]}", "did not find", "did not find"]),
        ("a: [\n  'b'\n]", ["invalid indentation", "{a@1: ['b']}", "{a@1: ['b']}"]),
        ("a: 1\nb: 2\na: 3", [duplicate, duplicate, "{b@2: 2, a@3: 3}"]),
        (merge, [anchor, "{x@3: 3, y@1: 1, z@2: 2}", "{z@2: 2, y@1: 1, x@3: 3}"]),
        ("<<: 1", ["{<<@1: 1}", "needs a map", "needs a map"]),
        ("[&a 1, &a 2, &b 3, *a]", [anchor, "[1, 2, 3, 2]", "[1, 2, 3, 2]"]),
        ("&a 1\n--- *a", [anchor, "unknown anchor", "unknown anchor"]),
        ("[!!str 1, !!int '2', !reset ]", [tag, "['1', 2, !reset]", "['1', 2, !reset]"]),
        ("a: b\nc: d\u{7}", ["c@2: d", "not allowed at line 2 column 5", "not allowed at line 2 column 5"]),
    ] {
        for (dialect, expected) in DIALECTS.into_iter().zip(expected) {
            let found = read(text, dialect).unwrap_or_else(|error| error);
            assert!(found.contains(expected), "{text} as {dialect:?}: {found}");
        }
    }
}

#[test]
fn a_non_breaking_space_is_named_where_it_replaces_an_ordinary_one() {
    for (text, place) in [
        ("a:~b\nc: d", "line 1 column 3"),
        ("# ~\nü: ['~', x~y] # ~\nb:\n~~c: 1\n    # ~\n~~d:~[\n   2]\n  e: 3", "line 4 column 1"),
        ("a: |\n  b\n  ~b\nc:\n  - d\n  -~e", "line 6 column 4"),
    ] {
        let text = text.replace('~', "\u{a0}");
        let expected = format!("found a non-breaking space (U+00A0) in place of an ordinary space at {place}");
        for dialect in DIALECTS {
            assert_eq!(read(&text, dialect).as_ref(), Err(&expected), "{text}");
        }
        assert_eq!(from_str::<serde_yaml::Value>(&text).unwrap_err().to_string(), expected);
    }
    assert!(read("a: 'b\u{a0}c'\nd: [", Dialect::Compose).unwrap_err().starts_with("did not find"));
}

#[test]
fn serde_reads_within_the_limits() {
    assert_eq!(from_slice::<Vec<u8>>("\u{feff}- &a 7\n- *a".as_bytes()).unwrap(), [7, 7]);
    for (text, expected) in [
        (&b"- 1\n- \xff"[..], "not UTF-8 at line 2"),
        (nested(200_000, "").as_bytes(), "nested deeper than 64"),
        (b"[&a 1, &a 2, &b 3, *a]", "name is not unique at line 1 column 14"),
    ] {
        let error = from_slice::<Vec<u8>>(text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
