//! Masks the records of a run: history, results, logs and report. JSON and HTML are masked only inside their strings and
//! text nodes, so they stay well-formed and the history keeps its verdict.

use aho_corasick::{AhoCorasick, BuildError};
use duress_program_sim_api::TraceMask;
use duress_report::html::escape;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::detect;
use crate::detect::Syntax;
use crate::portable::PortableScenario;
use crate::secrets::{Secrets, is_distinctive, splice, stands_alone, token};

/// Fields whose values are Duress's own vocabulary.
const VOCABULARY: [&str; 10] =
    ["type", "f", "node", "host", "phase", "stage", "verdict", "class", "checker", "outcome"];
/// Fields that hold a workload's data, in which distinct values must stay distinct.
const DATA: [&str; 2] = ["key", "value"];

/// The details of the machine on which a bundle is made.
#[derive(Default)]
pub(crate) struct HostDetails {
    pub(crate) directory: String,
    pub(crate) home: String,
    pub(crate) name: String,
    /// The environment, which programs inherit and may log.
    pub(crate) variables: Vec<(String, String)>,
}

impl HostDetails {
    pub(crate) fn current() -> HostDetails {
        let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        let variables =
            std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        HostDetails {
            directory: std::env::current_dir().unwrap_or_default().display().to_string(),
            home: std::env::home_dir().unwrap_or_default().display().to_string(),
            name: name.trim().to_owned(),
            variables: variables.collect(),
        }
    }
}

/// Masks the credentials that a bundle of the resolved scenario `yaml` would mask.
///
/// # Errors
/// If the YAML is malformed.
pub fn credential_mask(yaml: &str) -> Result<TraceMask, String> {
    let secrets = PortableScenario::new(yaml, true).map_err(|error| error.to_string())?.secrets;
    let machine = HostDetails { variables: HostDetails::current().variables, ..HostDetails::default() };
    let mask = Mask::new(&secrets, &machine).map_err(|error| error.to_string())?;
    let chunk = move |chunk: std::str::Utf8Chunk<'_>| [mask.text(chunk.valid()).0.as_bytes(), chunk.invalid()].concat();
    Ok(Box::new(move |bytes| bytes.utf8_chunks().flat_map(&chunk).collect()))
}

/// Replaces credentials and details of the machine.
pub(crate) struct Mask {
    searcher: AhoCorasick,
    /// The replacement of each pattern of `searcher`.
    replacements: Vec<String>,
    /// Descriptions of the masked values, shown to the user.
    pub(crate) descriptions: Vec<String>,
}

impl Mask {
    pub(crate) fn new(secrets: &Secrets, machine: &HostDetails) -> Result<Mask, BuildError> {
        let (mut patterns, mut replacements) = (Vec::new(), Vec::new());
        let mut add = |value: &str, replacement: &str| {
            for spelling in spellings(value).into_iter().filter(|spelling| is_distinctive(spelling)) {
                patterns.push(spelling);
                replacements.push(replacement.to_owned());
            }
        };
        let mut descriptions = Vec::new();
        for secret in secrets.iter() {
            add(&secret.value, &token(&secret.variable));
            descriptions.push(format!("the value of {} ({})", secret.variable, secret.origin));
        }
        for (name, value) in &machine.variables {
            let found = detect::in_value(name, value).filter(|found| found.range.len() >= 8);
            found.into_iter().for_each(|found| add(&value[found.range], "***"));
        }
        for (value, replacement, description) in [
            (&machine.directory, ".", "the current directory (now .)"),
            (&machine.home, "~", "the home directory (now ~)"),
            (&machine.name, "this-machine", "the host name"),
        ] {
            if is_distinctive(value) {
                add(value, replacement);
                descriptions.push(description.into());
            }
        }
        Ok(Mask { searcher: AhoCorasick::new(patterns)?, replacements, descriptions })
    }

    /// Masks free text, and counts the replacements.
    pub(crate) fn text(&self, text: &str) -> (String, usize) {
        self.apply(text, true)
    }

    /// Masks the known values and, with `by_position`, also unknown credentials such as the `x` of `password=x`.
    fn apply(&self, text: &str, by_position: bool) -> (String, usize) {
        let known = self.searcher.find_overlapping_iter(text).filter(|found| stands_alone(text, &found.range()));
        let mut edits: Vec<_> =
            known.map(|found| (found.range(), self.replacements[found.pattern()].clone())).collect();
        if by_position && text.contains([' ', '=', ':']) {
            edits.extend(detect::in_text(text, Syntax::Prose).into_iter().map(|found| (found.range, "***".into())));
        }
        splice(text, edits)
    }

    /// Masks the strings in complete lines of JSON. Everything else is copied byte for byte.
    pub(crate) fn json(&self, json: &str) -> (String, usize) {
        let (mut edits, mut count, mut field, mut at) = (Vec::new(), 0, "", 0);
        while let Some(start) = json[at..].find('"').map(|offset| at + offset) {
            let Some(end) = literal_end(json, start) else {
                // The last line of a killed run may end inside a string.
                let (masked, more) = self.text(&json[start..]);
                count += more;
                edits.push((start..json.len(), masked));
                break;
            };
            at = end;
            let raw = &json[start + 1..end - 1];
            let is_field = json[end..].trim_start().starts_with(':');
            if is_field {
                field = raw;
            }
            let is_word = || raw.bytes().all(|byte| byte.is_ascii_lowercase() || b"_-".contains(&byte));
            if (is_field || VOCABULARY.contains(&field)) && is_word() {
                continue;
            }
            let decoded = raw.contains('\\').then(|| serde_json::from_str::<String>(&json[start..end]).ok()).flatten();
            let (masked, more) = self.apply(decoded.as_deref().unwrap_or(raw), !DATA.contains(&field));
            if more > 0 {
                count += more;
                // Escaping `<` keeps the text inert in a report's script element.
                edits.push((start..end, serde_json::Value::from(masked).to_string().replace('<', "\\u003c")));
            }
        }
        (splice(json, edits).0, count)
    }

    /// Masks an HTML report's text and data, and replaces its copy of the scenario with `scenario`.
    pub(crate) fn html(&self, html: &str, scenario: Option<&str>) -> (String, usize) {
        let (mut result, mut count, mut rest) = (String::new(), 0, html);
        while !rest.is_empty() {
            let tag_length = if rest.starts_with('<') { rest.find('>').map_or(0, |at| at + 1) } else { 0 };
            let (tag, after) = rest.split_at(tag_length);
            let closing = ["</script", "</style"]
                .into_iter()
                .find(|closing| tag.get(1..).is_some_and(|tag| tag.starts_with(&closing[2..])));
            let length =
                if tag.is_empty() { after.find('<').filter(|at| *at > 0) } else { after.find(closing.unwrap_or("<")) };
            let (content, after) = after.split_at(length.unwrap_or(after.len()));
            let (masked, more) = match closing {
                Some(_) if tag.contains("application/json") => self.json(content),
                Some(_) => (content.to_owned(), 0),
                None if tag == "<pre>" && content.starts_with("name: ") && content.contains("\ntarget:") => {
                    (scenario.map_or_else(|| content.to_owned(), escape), 0)
                }
                None => match self.text(&unescape(content)) {
                    (_, 0) => (content.to_owned(), 0),
                    (masked, more) => (escape(&masked), more),
                },
            };
            result.extend([tag, &masked]);
            (rest, count) = (after, count + more);
        }
        (result, count)
    }
}

/// The index after the closing quote of the JSON string that opens at `start`.
fn literal_end(json: &str, start: usize) -> Option<usize> {
    let mut at = start + 1;
    loop {
        match json.as_bytes().get(at)? {
            b'\\' => at += 2,
            b'"' => return Some(at + 1),
            _ => at += 1,
        }
    }
}

/// The inverse of [`escape`].
fn unescape(html: &str) -> String {
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#39;", "'"), ("&amp;", "&")];
    entities.iter().fold(html.to_owned(), |text, (entity, character)| text.replace(entity, character))
}

/// The ways in which programs and printed commands spell a value. Logs are masked by line, so each long line counts too.
fn spellings(value: &str) -> std::collections::BTreeSet<String> {
    const URL_ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    let json = serde_json::Value::from(value).to_string();
    let escaped = [
        value.to_owned(),
        json[1..json.len() - 1].to_owned(),
        value.replace('\'', "''"),
        value.replace('\'', "'\\''"),
        value.replace('$', "$$"),
        utf8_percent_encode(value, URL_ESCAPED).to_string(),
        percent_decode_str(value).decode_utf8_lossy().into_owned(),
    ];
    escaped.into_iter().chain(value.lines().filter(|line| line.len() >= 16).map(str::to_owned)).collect()
}
