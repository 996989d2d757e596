//! Text in HTML, SVG and JUnit output. Characters that XML forbids are replaced, because no escape represents them.

use maud::{Markup, html};

/// Control characters other than line feed and tab, and the noncharacters U+FFFE and U+FFFF.
fn is_forbidden(c: char) -> bool {
    c.is_control() && !matches!(c, '\n' | '\t') || matches!(c, '\u{fffe}' | '\u{ffff}')
}

/// Replaces forbidden characters with U+FFFD.
pub(crate) fn sanitize(text: &str) -> String {
    text.replace(is_forbidden, "\u{fffd}")
}

/// Returns the text of a document, with control characters and XML noncharacters replaced by U+FFFD.
pub fn finish(document: Markup) -> String {
    sanitize(&document.into_string())
}

/// Escapes text exactly as pages do, for an element or a double-quoted attribute.
pub fn escape(text: &str) -> String {
    finish(html! { (text) })
}

/// Escapes compact JSON so that it cannot end a `script` element and passes [`finish`] unchanged.
pub(crate) fn script_data(json: &str) -> Markup {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        if c == '<' || is_forbidden(c) {
            escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            escaped.push(c);
        }
    }
    maud::PreEscaped(escaped)
}

/// An SVG coordinate, rounded to whole pixels.
pub(crate) fn px(coordinate: f64) -> String {
    format!("{coordinate:.0}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "</script>\"&\u{1b}\u{7f}\u{ffff}\t\n";

    #[test]
    fn text_is_escaped_and_sanitized() {
        assert_eq!(escape(HOSTILE), "&lt;/script&gt;&quot;&amp;\u{fffd}\u{fffd}\u{fffd}\t\n");
    }

    #[test]
    fn script_data_keeps_its_value() {
        let data = finish(script_data(&serde_json::to_string(HOSTILE).unwrap()));
        assert!(!data.contains('<'), "{data}");
        assert_eq!(serde_json::from_str::<String>(&data).unwrap(), HOSTILE);
    }
}
