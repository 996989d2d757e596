//! Both ways of reading accept and refuse the same documents.

use super::*;

const SMALL: Limits = Limits { values: 100, text_mib: 1 };

/// The errors of [`check`] and of [`events`].
fn errors(text: &str) -> [Option<String>; 2] {
    let by_events = events(text, SMALL).find_map(Result::err).map(|error| match error {
        EventError::Syntax(span, message) => format!("{message} at line {}", span.start.line()),
        EventError::Limit(span, exceeded) => format!("{exceeded} at line {}", span.start.line()),
    });
    [check(text, SMALL).err().map(|error| error.to_string()), by_events]
}

fn nested(levels: usize, inside: &str) -> String {
    format!("{}{inside}{}", "[".repeat(levels), "]".repeat(levels))
}

fn list(item: &str, count: usize) -> String {
    format!("[{}]", vec![item; count].join(", "))
}

#[test]
fn documents_at_a_limit_are_accepted() {
    let aliased = format!("- &a {}\n- {}", nested(3, ""), nested(60, "*a"));
    for text in [nested(MAX_DEPTH, "1"), list("x", 99), aliased, "x".repeat(1 << 20), String::new()] {
        assert_eq!(errors(&text), [None, None]);
    }
}

#[test]
fn documents_beyond_a_limit_are_refused_with_a_line() {
    let (deep, large) = ("nested deeper than 64", "more than 100 values or 1 MiB");
    for (text, expected) in [
        (nested(MAX_DEPTH + 1, "1"), deep),
        (nested(200_000, ""), deep),
        ("- ".repeat(5_000), deep),
        (format!("- &a {}\n- {}", nested(4, ""), nested(60, "*a")), deep),
        (list("x", 100), large),
        (format!("a: &a {}\nb: &b {}\nc: {}", list("x", 5), list("*a", 5), list("*b", 5)), large),
        (format!("a: &a {}\nb: {}", "x".repeat(50_000), list("*a", 30)), large),
        (format!("a: &a 0.{}\nb: {}", "1".repeat(50_000), list("*a", 30)), large),
        (format!("{0}\n---\n{0}", list("x", 60)), large),
    ] {
        for error in errors(&text) {
            let error = error.unwrap_or_else(|| panic!("accepted: {text:.80}"));
            assert!(error.contains(expected), "{text:.80}: {error}");
            assert!(error.contains("line ") || !text.contains('\n'), "{text:.80}: {error}");
        }
    }
}

#[test]
fn a_recursive_alias_is_refused() {
    assert!(errors("&a [*a]").iter().all(Option::is_some));
}

#[test]
fn events_end_after_an_error() {
    assert_eq!(events("a: [", SMALL).take(100).filter(Result::is_err).count(), 1);
    assert_eq!(events(&list("x", 200), SMALL).filter(Result::is_err).count(), 1);
}

#[test]
fn files_may_have_a_byte_order_mark_and_must_be_utf8() {
    assert_eq!(from_slice::<Vec<u8>>("\u{feff}- &a 7\n- *a".as_bytes()).unwrap(), [7, 7]);
    assert!(from_slice::<Vec<u8>>(b"- 1\n- \xff").unwrap_err().to_string().contains("not UTF-8 at line 2"));
}
