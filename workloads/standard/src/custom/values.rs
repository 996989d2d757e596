//! Templates for the values of user-defined operations.

use duress_core::history::Value;
use duress_core::seed::Decision;

/// Text with placeholders. The rendered text is parsed as JSON, and is a string if that fails.
pub(super) struct ValueTemplate(Vec<Piece>);

enum Piece {
    Literal(String),
    Unique,
    Slot,
    /// Invariant: `min <= max`.
    Random {
        min: i32,
        max: i32,
    },
}

impl ValueTemplate {
    /// A placeholder starts with `{` and a letter, so the braces of JSON need no escaping.
    pub(super) fn parse(text: &str) -> Result<ValueTemplate, String> {
        let mut chunks = text.split('{');
        let mut pieces = vec![Piece::Literal(chunks.next().unwrap_or_default().into())];
        for chunk in chunks {
            if chunk.starts_with(|c: char| c.is_ascii_alphabetic()) {
                let (name, rest) = chunk.split_once('}').ok_or("a placeholder has no closing `}`")?;
                let piece = placeholder(name).ok_or_else(|| format!("invalid placeholder `{{{name}}}`"))?;
                pieces.extend([piece, Piece::Literal(rest.into())]);
            } else {
                pieces.push(Piece::Literal(format!("{{{chunk}")));
            }
        }
        Ok(ValueTemplate(pieces))
    }

    pub(super) fn render(&self, unique: u64, slot: usize, decide: impl Fn(u64) -> Decision) -> Value {
        let render = |(position, piece): (u64, &Piece)| match piece {
            Piece::Literal(text) => text.clone(),
            Piece::Unique => unique.to_string(),
            Piece::Slot => slot.to_string(),
            Piece::Random { min, max } => {
                (i64::from(*min) + decide(position).below(u64::from(max.abs_diff(*min)) + 1) as i64).to_string()
            }
        };
        let text: String = (0..).zip(&self.0).map(render).collect();
        Value::from_json(&text).unwrap_or_else(|| text.as_str().into())
    }
}

fn placeholder(name: &str) -> Option<Piece> {
    match name {
        "unique" => Some(Piece::Unique),
        "slot" => Some(Piece::Slot),
        _ => {
            let (min, max) = name.strip_prefix("random:")?.split_once("..")?;
            let min = min.parse().ok()?;
            let max = max.parse().ok()?;
            (min <= max).then_some(Piece::Random { min, max })
        }
    }
}

#[cfg(test)]
mod tests {
    use duress_core::seed::Seed;

    use super::*;

    #[test]
    fn renders_json_or_text_and_rejects_unknown_placeholders() {
        for (template, expected) in [
            ("{unique}", Some("7")),
            ("job-{slot}-{unique}", Some(r#""job-2-7""#)),
            (r#"{"a": [{random:-3..-3}], "b": {"c": {slot}}}"#, Some(r#"{"a": [-3], "b": {"c": 2}}"#)),
            ("{uniq}", None),
            ("{unique", None),
            ("{random:5..1}", None),
        ] {
            let value = ValueTemplate::parse(template).ok().map(|it| it.render(7, 2, |key| Seed(1).decide(&[key])));
            assert_eq!(value, expected.and_then(Value::from_json), "{template}");
        }
    }
}
