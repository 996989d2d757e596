//! YAML in flow style, which keeps the long lists of a recording on one line each. `serde_yaml` writes only blocks.

use serde_yaml::Value;

/// The number of levels that have a line for each key.
const BLOCK_LEVELS: usize = 2;

/// The entries of a map that is the value of a top-level key. Entries that are null are left out.
pub(super) fn nested_block(map: &Value) -> String {
    block(map, 1)
}

fn block(map: &Value, level: usize) -> String {
    let mut text = String::new();
    for (key, value) in map.as_mapping().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        text += &format!("{}{}:", "  ".repeat(level), inline(key));
        let nested = if level < BLOCK_LEVELS { block(value, level + 1) } else { String::new() };
        text += &if nested.is_empty() { format!(" {}\n", inline(value)) } else { format!("\n{nested}") };
    }
    text
}

/// A value on one line.
pub(super) fn inline(value: &Value) -> String {
    match value {
        Value::Null => "null".into(),
        Value::Bool(flag) => flag.to_string(),
        Value::Number(number) => number.to_string(),
        Value::String(text) if is_plain(text) => text.clone(),
        Value::String(text) => quoted(text),
        Value::Sequence(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        Value::Mapping(entries) => {
            let entries = entries.iter().filter(|(_, value)| !value.is_null());
            let entries = entries.map(|(key, value)| format!("{}: {}", inline(key), inline(value)));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        Value::Tagged(tagged) => format!("{} {}", tagged.tag, inline(&tagged.value)),
    }
}

/// Whether a text is a string without quotes too.
fn is_plain(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
        && !["null", "true", "false"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

/// A string in double quotes. YAML allows fewer characters in them than JSON does.
pub(super) fn quoted(text: &str) -> String {
    let escape = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        ' '..='~' => c.to_string(),
        _ => format!("\\U{:08x}", u32::from(c)),
    };
    format!("\"{}\"", String::from_iter(text.chars().map(escape)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recording_reads_back_unchanged() {
        let texts =
            ["", "a", "True", "null", "1e3", "0x1f", "a: b", "#", "'\"\\", "\n\t\u{7f}\u{85}\u{2028}é😀", "- [{"];
        for text in texts {
            let json = serde_json::json!({text: text, "a1": {text: [text, 1.5, {text: [[u64::MAX, true]]}]}, "b1": {}});
            let value = serde_yaml::to_value(json).unwrap();
            let read: Value = serde_yaml::from_str(&format!("key:\n{}", nested_block(&value))).unwrap();
            assert_eq!(read["key"], value, "{text:?}");
        }
    }
}
