//! Scenario errors, with source locations and suggestions.

use std::fmt;
use std::sync::Arc;

use duress_core::text::shorten;
use thiserror::Error;

/// An error in a scenario.
///
/// The display gives the file, line and column (or the command-line option), the problem, a suggestion and the source
/// line.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct Error {
    /// The file, or the option of the command line.
    pub file: String,
    /// The line, starting at 1; 0 if the value came from the command line.
    pub line: usize,
    /// The column in characters, starting at 1; 0 if the value came from the command line.
    pub column: usize,
    /// The description of the problem.
    pub message: String,
    /// A suggested fix.
    pub suggestion: Option<String>,
    /// The source line and the range to underline.
    source_line: Option<Box<SourceLine>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct SourceLine {
    text: String,
    /// Characters ahead of the underlined ones.
    before: usize,
    underlined: usize,
}

/// The maximum number of characters shown of a source line.
const MAX_LINE_WIDTH: usize = 120;
/// The size of the largest file that is searched for secrets as a whole.
const MAX_BLANKED_BYTES: usize = 64 << 10;

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.file)?;
        if self.line > 0 {
            write!(f, ":{}:{}", self.line, self.column)?;
        }
        write!(f, ": {}", self.message)?;
        if let Some(suggestion) = &self.suggestion {
            write!(f, "; {suggestion}")?;
        }
        if let Some(line) = &self.source_line {
            let SourceLine { text, before, underlined } = &**line;
            let number = self.line.to_string();
            let margin = " ".repeat(number.len());
            write!(f, "\n {margin} |\n {number} | {text}\n {margin} | ")?;
            write!(f, "{}{}", " ".repeat(*before), "^".repeat(*underlined))?;
        }
        Ok(())
    }
}

/// The source location of a value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SourceLocation {
    /// In the file.
    Text {
        /// Starts at 1.
        line: usize,
        /// In characters, starting at 1.
        column: usize,
        /// In characters, on that line.
        width: usize,
    },
    /// In an option of the command line, as it was typed.
    Option(Arc<str>),
    /// A map that a command-line option created implicitly. Its missing keys were not omitted on purpose.
    Implicit(Arc<str>),
    /// Nowhere in particular: the scenario as a whole.
    Whole,
}

/// An error that is not yet associated with a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Problem {
    pub(crate) location: SourceLocation,
    pub(crate) message: String,
    pub(crate) suggestion: Option<String>,
}

impl Problem {
    pub(crate) fn new(location: &SourceLocation, message: impl Into<String>) -> Problem {
        Problem { location: location.clone(), message: message.into(), suggestion: None }
    }

    pub(crate) fn suggest(mut self, suggestion: impl Into<String>) -> Problem {
        self.suggestion = Some(suggestion.into());
        self
    }

    /// Converts to an error that quotes the offending line of `text`.
    pub(crate) fn locate(self, file: &str, text: &str) -> Error {
        let Problem { location, message, suggestion } = self;
        let (file, line, column, source_line) = match location {
            SourceLocation::Text { line, column, width } => {
                let (line, column) = clamp_position(text, line, column);
                (file.to_string(), line, column, source_line(text, line, column, width))
            }
            SourceLocation::Option(option) | SourceLocation::Implicit(option) => (option.to_string(), 0, 0, None),
            SourceLocation::Whole => (file.to_string(), 0, 0, None),
        };
        Error { file, line, column, message, suggestion, source_line: source_line.map(Box::new) }
    }
}

/// Moves a position past the end of the text to the end of the last non-empty line.
fn clamp_position(text: &str, line: usize, column: usize) -> (usize, usize) {
    match text.lines().enumerate().filter(|(_, text)| !text.trim().is_empty()).last() {
        Some((last, text)) if line > last + 1 => (last + 1, text.trim_end().chars().count() + 1),
        _ => (line, column),
    }
}

/// A part of a line around a column.
fn source_line(text: &str, line: usize, column: usize, width: usize) -> Option<SourceLine> {
    // Other lines may show that a word is a secret. The search for those is too slow for a huge file.
    let blanked = (text.len() <= MAX_BLANKED_BYTES).then(|| duress_secrets::blank(text));
    let full = blanked.as_deref().unwrap_or(text).lines().nth(line.checked_sub(1)?)?;
    let at = column.saturating_sub(1);
    let start = if at < MAX_LINE_WIDTH * 3 / 4 { 0 } else { at - MAX_LINE_WIDTH / 2 };
    let normalize = |c: char| if c.is_control() { ' ' } else { c };
    let excerpt: String = full.chars().skip(start).take(MAX_LINE_WIDTH).map(normalize).collect();
    let excerpt = duress_secrets::blank(excerpt.trim_end());
    let length = excerpt.chars().count();
    let before = (at - start).min(length);
    let underlined = width.clamp(1, (length - before).max(1));
    Some(SourceLine { text: excerpt, before, underlined })
}

/// Truncates user input and replaces control characters, for use in a message.
pub(crate) fn excerpt(text: &str) -> String {
    const MAX_CHARS: usize = 40;
    shorten(text, MAX_CHARS).replace(|c: char| c.is_control() || c == '`', " ")
}

/// The known name most similar to `name`, if any is close enough.
pub(crate) fn closest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    const MAX_CHARS: usize = 64;
    if name.chars().nth(MAX_CHARS).is_some() {
        return None;
    }
    let normalize = |name: &str| name.to_lowercase().replace(['-', ' '], "_");
    let name = normalize(name);
    let distance = |other: &str| strsim::damerau_levenshtein(&name, &normalize(other));
    let nearest = known.iter().copied().min_by_key(|other| distance(other))?;
    let allowed = (name.chars().count().max(nearest.chars().count()) / 3).max(1);
    let starts = name.len() >= 3 && normalize(nearest).starts_with(&name);
    (distance(nearest) <= allowed || starts).then_some(nearest)
}

/// The known name of a fault or a role whose old name is similar to `name`.
fn closest_by_old_name(name: &str, known: &[&str]) -> Option<&'static str> {
    let mut renamed = duress_core::migration::names::FAULTS.iter().filter(|(current, _)| known.contains(current));
    renamed.find(|(_, old)| closest(name, &[old]).is_some()).map(|(current, _)| *current)
}

/// The known names that share a word with `name`, as `clock-jump` does with `clock-skew`.
fn related<'a>(name: &str, known: &[&'a str]) -> Vec<&'a str> {
    const SEPARATORS: [char; 3] = ['-', '_', ' '];
    let is_shared = |word: &str| name.split(SEPARATORS).any(|other| other.eq_ignore_ascii_case(word));
    known.iter().copied().filter(|other| other.split(SEPARATORS).any(is_shared)).collect()
}

/// The longest list of names that accompanies a suggestion.
const MAX_LISTED_NAMES: usize = 16;

/// Formats "did you mean `x`? (keys: …)". A long list is omitted if there are close or related names.
pub(crate) fn did_you_mean(name: &str, known: &[&str], label: &str) -> String {
    /// Synonyms from other tools and from our own command line.
    const SYNONYMS: [(&str, &str); 6] = [
        ("for", "duration"),
        ("nemesis", "faults"),
        ("start", "at"),
        ("cmd", "command"),
        ("args", "command"),
        ("env", "environment"),
    ];
    let list = format!("{label}: {}", known.join(", "));
    let synonym =
        SYNONYMS.into_iter().find(|(other, ours)| *other == name && known.contains(ours)).map(|(_, ours)| ours);
    match synonym.or_else(|| closest(name, known)).or_else(|| closest_by_old_name(name, known)) {
        Some(nearest) if known.len() > MAX_LISTED_NAMES => format!("did you mean `{nearest}`?"),
        Some(nearest) => format!("did you mean `{nearest}`? ({list})"),
        None => match &related(name, known)[..] {
            _ if known.len() <= MAX_LISTED_NAMES => list,
            [] => list,
            [only] => format!("did you mean `{only}`?"),
            [others @ .., last] => format!("did you mean `{}` or `{last}`?", others.join("`, `")),
        },
    }
}
