//! Proposes texts that may carry out an edit, the most likely one first.

use std::ops::Range;

use super::Edit;
use crate::launch::Additions;

/// The limit on the places at which a name or a word is tried.
const MAX_PLACES: usize = 8;

/// A part of a text, and its replacement.
type Change = (Range<usize>, String);

/// The line at which the search for an edit's place starts.
pub(super) fn line_of(edit: &Edit) -> usize {
    edit.line.unwrap_or(match &edit.additions {
        Additions::After(at) | Additions::Arguments((at, _)) | Additions::NewArguments(at) => at.line,
        Additions::File | Additions::Variable(_) => usize::MAX,
    })
}

/// `edits` are one changed setting, or the settings that are added in one place.
pub(super) fn proposals(text: &str, edits: &[&Edit]) -> Vec<String> {
    let edit = edits[0];
    let start = text.split_inclusive('\n').take(line_of(edit) - 1).map(str::len).sum::<usize>();
    let texts: Vec<&str> = edits.iter().map(|edit| edit.text.as_str()).collect();
    let changes = match &edit.additions {
        _ if edit.line.is_some() => replace_value(text, start, edit),
        Additions::Arguments((_, last)) => add_arguments(text, start, last, &texts),
        Additions::NewArguments(_) => add_command_line(text, start, &texts),
        _ if !edit.section.is_empty() => add_to_section(text, &edit.section, &texts),
        Additions::After(_) => {
            let end = line_at(text, start).end.saturating_sub(1);
            let escaped = texts.iter().flat_map(|text| ["\\n", text]).collect();
            // The line may be inside a section, and the new ones belong to none.
            let own = indentation(text, start);
            let prefixes = (0..=own.len()).rev().take(4 * MAX_PLACES).filter_map(|length| own.get(..length));
            prefixes.map(|prefix| add_lines(text, start, prefix, &texts)).chain([(end..end, escaped)]).collect()
        }
        _ => vec![add_lines(text, text.trim_end().len(), "", &texts)],
    };
    applied(text, changes)
}

/// Like [`proposals`], for the variable at `line` of a `.env` file. It holds the setting's value, or whole flags.
pub(super) fn variable_proposals(text: &str, line: usize, edit: &Edit) -> Vec<String> {
    let line = line_at(text, text.split_inclusive('\n').take(line - 1).map(str::len).sum());
    let Some(separator) = text[line.clone()].find(['=', ':']) else { return Vec::new() };
    let start = line.start + separator + 1;
    let length = text[start..line.end].find(" #").unwrap_or(line.end - start);
    let mut changes = vec![(start..start + length, edit.remedy.value.into())];
    changes.extend(replace_value(text, start, edit));
    applied(text, changes)
}

fn applied(text: &str, changes: Vec<Change>) -> Vec<String> {
    changes
        .into_iter()
        .filter_map(|(range, new)| Some([text.get(..range.start)?, &new, text.get(range.end..)?].concat()))
        .collect()
}

/// The line around an offset, without its end.
fn line_at(text: &str, at: usize) -> Range<usize> {
    text[..at].rfind('\n').map_or(0, |end| end + 1)..text[at..].find(['\r', '\n']).map_or(text.len(), |end| at + end)
}

fn indentation(text: &str, at: usize) -> &str {
    let line = &text[line_at(text, at)];
    &line[..line.len() - line.trim_start().len()]
}

/// The end of each occurrence of `word` from `start` on, apart from case and from `-` against `_`.
fn ends(text: &str, start: usize, word: &str) -> Vec<usize> {
    let fold = |text: &str| text.to_ascii_lowercase().replace('_', "-");
    fold(&text[start..]).match_indices(&fold(word)).take(MAX_PLACES).map(|(at, _)| start + at + word.len()).collect()
}

fn add_lines(text: &str, at: usize, prefix: &str, lines: &[&str]) -> Change {
    let end = line_at(text, at).end;
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    (end..end, lines.iter().flat_map(|line| [newline, prefix, line]).collect())
}

fn replace_value(text: &str, start: usize, edit: &Edit) -> Vec<Change> {
    let name = edit.text.trim_start_matches('-').split(['=', ' ', ':']).next().unwrap_or_default();
    let value = edit.remedy.value;
    let mut changes = Vec::new();
    let skip = |at: usize| {
        text.len() - text[at..].trim_start_matches(|c: char| c.is_whitespace() || "=:,\"'-\\".contains(c)).len()
    };
    for end in ends(text, start, name) {
        if edit.setting.starts_with("--") && !text[end..].starts_with('=') && !edit.remedy.is_directory() {
            changes.push((end..end, format!("={value}")));
            continue;
        }
        // Kubernetes writes a variable as `name` and `value`.
        let from = if text[skip(end)..].starts_with("value") { skip(skip(end) + "value".len()) } else { skip(end) };
        let variable_length = text[from..].find('}').filter(|_| text[from..].starts_with("${")).map(|brace| brace + 1);
        let word_length =
            text[from..].find(|c: char| c.is_whitespace() || ",\"']};#\\".contains(c)).unwrap_or(text.len() - from);
        let length = variable_length.unwrap_or(word_length);
        // To Kubernetes, a bare `yes` is no string.
        let is_item = edit.is_argument && text[end..from].contains([',', '\n']) && !text[..from].ends_with(['"', '\'']);
        changes.extend(is_item.then(|| (from..from + length, format!("\"{value}\""))));
        changes.push((from..from + length, value.into()));
    }
    changes.extend(
        ends(text, start, "-F").into_iter().filter(|_| edit.is_argument).map(|end| (end - 2..end, edit.text.clone())),
    );
    // The setting has another name, or no value, as in `skip-innodb-doublewrite`.
    let renamed = edit.text.trim_start_matches('-');
    changes.extend(
        ends(text, start, &edit.setting).into_iter().map(|end| (end - edit.setting.len()..end, renamed.into())),
    );
    let whole = (line_at(text, start), format!("{}{}", indentation(text, start), edit.text));
    if !edit.is_argument && text[whole.0.clone()].trim_start().to_lowercase().starts_with(&name.to_lowercase()) {
        // A value that needs quotes replaces the whole line, and so does one with escapes.
        let is_plain = !edit.text.contains('\'') && !text[whole.0.clone()].contains('\\');
        changes.insert(if is_plain { changes.len() } else { 0 }, whole);
    }
    changes
}

/// The words of some flags. Redis takes a name and its value as two words.
fn words<'a>(flags: &[&'a str]) -> Vec<&'a str> {
    flags.iter().flat_map(|flag| flag.splitn(if flag.contains('=') { 1 } else { 2 }, ' ')).collect()
}

fn quoted(flags: &[&str]) -> Vec<String> {
    words(flags).iter().map(|word| format!("\"{word}\"")).collect()
}

fn add_arguments(text: &str, start: usize, last: &str, flags: &[&str]) -> Vec<Change> {
    let items = quoted(flags);
    let mut changes = Vec::new();
    let inline = |quote: &str| -> String {
        words(flags)
            .iter()
            .map(|word| if word.contains(' ') { format!(" {quote}{word}{quote}") } else { format!(" {word}") })
            .collect()
    };
    // The last word may come from a variable.
    let line_end = start + text[start..line_at(text, start).end].trim_end_matches([']', '"', '\'', ' ']).len();
    for end in ends(text, start, last).into_iter().filter(|_| !last.is_empty()).rev().chain([line_end]) {
        let closed = text.len() - text[end..].trim_start_matches(['"', '\'']).len();
        if text[line_at(text, end)].trim_start().starts_with("- ") {
            changes.push(add_lines(
                text,
                end,
                &format!("{}- ", indentation(text, end)),
                &Vec::from_iter(items.iter().map(String::as_str)),
            ));
        }
        changes.push((closed..closed, format!(", {}", items.join(", "))));
        changes.extend([closed, end].into_iter().flat_map(|at| ["'", "\""].map(|quote| (at..at, inline(quote)))));
    }
    changes
}

fn add_command_line(text: &str, start: usize, flags: &[&str]) -> Vec<Change> {
    let Some(column) = text[line_at(text, start)].find("image") else { return Vec::new() };
    let change = |key| {
        let field = format!("{key}: [{}]", quoted(flags).join(", "));
        [add_lines(text, start, &" ".repeat(column), &[&field]), (start + column..start + column, field + ", ")]
    };
    ["args", "command"].into_iter().flat_map(change).collect()
}

fn add_to_section(text: &str, section: &str, entries: &[&str]) -> Vec<Change> {
    let change = |end: usize| match text[end..line_at(text, end).end].find('{') {
        Some(brace) => (end + brace + 1..end + brace + 1, entries.join(", ") + ", "),
        None => {
            let child =
                text[end..].lines().skip(1).find(|line| !line.trim().is_empty() && !line.trim().starts_with('#'));
            add_lines(text, end, indentation(child.unwrap_or_default(), 0), entries)
        }
    };
    ends(text, 0, &format!("{}:", section.rsplit('.').next().unwrap_or_default())).into_iter().map(change).collect()
}
