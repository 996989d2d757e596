//! Masks the records of a run: history, results, logs and report. JSON and HTML are masked only inside their strings and
//! text nodes, so they stay well-formed and the history keeps its verdict.

use std::collections::BTreeSet;
use std::path::Path;

use serde_yaml::Value;

use crate::detect::{self, Syntax};
use crate::inventory::Inventory;
use crate::occurrences::{Finder, is_distinctive};
use crate::secrets::{self, Secrets, splice, token};
use crate::{references, variable_file};

/// The replacement of a credential that no variable of a bundle stands for.
const HIDDEN: &str = "***";
/// Fields whose values are Duress's own vocabulary.
const VOCABULARY: [&str; 10] =
    ["type", "f", "node", "host", "phase", "stage", "verdict", "class", "checker", "outcome"];
/// Fields that hold a workload's data, in which distinct values must stay distinct.
const DATA: [&str; 2] = ["key", "value"];

/// The details of the machine on which a bundle is made.
#[derive(Default)]
pub struct HostDetails {
    pub directory: String,
    pub home: String,
    pub name: String,
    /// The environment, which programs inherit and may log.
    pub variables: Vec<(String, String)>,
}

impl HostDetails {
    pub fn current() -> HostDetails {
        let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        HostDetails {
            directory: std::env::current_dir().unwrap_or_default().display().to_string(),
            home: std::env::home_dir().unwrap_or_default().display().to_string(),
            name: name.trim().to_owned(),
            variables: variable_file::environment(),
        }
    }
}

/// Replaces credentials and details of the machine.
pub struct Mask {
    finder: Finder,
    /// The replacement of each value of `finder`.
    replacements: Vec<String>,
    /// The variable that stands for each secret among those values. The secrets come first.
    variables: Vec<String>,
    /// Whether unknown credentials are masked too, such as the `x` of `password=x`.
    by_position: bool,
    /// Descriptions of the masked values, shown to the user.
    pub descriptions: Vec<String>,
}

impl Mask {
    /// The mask for the results and reports of a resolved or stored scenario. It changes nothing unless the scenario has
    /// programs.
    pub fn for_scenario(yaml: &str) -> Mask {
        Mask::with_records(yaml, None)
    }

    /// Like [`Mask::for_scenario`], with the secrets that the run in `directory` has recorded.
    pub fn for_run(yaml: &str, directory: &Path) -> Mask {
        Mask::with_records(yaml, Some(directory))
    }

    fn with_records(yaml: &str, run: Option<&Path>) -> Mask {
        let scenario: Value = duress_yaml::from_str(yaml).unwrap_or_default();
        if references::directory(&scenario).is_none() {
            return Mask { by_position: false, ..Mask::new(&[], &HostDetails::default()) };
        }
        let mut recorded = Secrets::for_scenario(&scenario);
        if let Some(directory) = run {
            recorded.add_recorded(directory);
        }
        Mask::new(&[&recorded, &Inventory::new(scenario, &[]).secrets], &HostDetails::default())
    }

    /// The mask for a command that has no scenario yet: for its `arguments`, and for the current directory.
    pub fn for_command(arguments: &[String]) -> Mask {
        let mut secrets = Secrets::in_arguments(arguments);
        if let Ok(here) = std::env::current_dir() {
            secrets.add_ambient(&here);
        }
        Mask::new(&[&secrets], &HostDetails::default())
    }

    /// The mask for the records in a bundle, which has the credentials `packed`.
    pub fn for_bundle(yaml: &str, packed: &Secrets, machine: &HostDetails) -> Mask {
        let mut secrets = Inventory::new(duress_yaml::from_str(yaml).unwrap_or_default(), &[]).secrets;
        for (name, value) in &machine.variables {
            secrets.add_variable(name, value, "the environment", secrets::MIN_AMBIENT_BYTES);
        }
        let mut mask = Mask::new(&[packed, &secrets], machine);
        let own = packed.iter().filter(|secret| !secret.is_ambient);
        mask.descriptions
            .splice(0..0, own.map(|secret| format!("the value of {} ({})", secret.variable, secret.origin)));
        mask
    }

    /// The first of the `lists` that has a value names it.
    fn new(lists: &[&Secrets], machine: &HostDetails) -> Mask {
        let mut values = Vec::new();
        let mut replacements = Vec::new();
        let mut variables = Vec::new();
        // The value of a missing secret is its token.
        for secret in
            lists.iter().flat_map(|list| list.distinctive()).filter(|secret| !secret.value.contains(detect::MARK))
        {
            values.push(secret.value.as_str());
            replacements.push(if secret.is_ambient { HIDDEN.into() } else { token(&secret.variable) });
            variables.push(secret.variable.clone());
        }
        let mut descriptions = Vec::new();
        for (value, replacement, description) in [
            (&machine.directory, ".", "the current directory (now .)"),
            (&machine.home, "~", "the home directory (now ~)"),
            (&machine.name, "this-machine", "the host name"),
        ] {
            if is_distinctive(value) {
                values.push(value);
                replacements.push(replacement.into());
                descriptions.push(description.into());
            }
        }
        Mask { finder: Finder::new(values.into_iter()), replacements, variables, by_position: true, descriptions }
    }

    /// A shell command that takes each secret from a variable, and fails if that is not set. Its words have no quotes
    /// other than single ones.
    pub fn command(&self, command: &str) -> String {
        let mut edits = Vec::new();
        for (range, index) in self.finder.find_whole(command) {
            let Some(variable) = self.variables.get(index) else { continue };
            let is_quoted = command[..range.start].replace("'\\''", "").matches('\'').count() % 2 == 1;
            let quote = if is_quoted { "'" } else { "" };
            edits.push((range, format!("{quote}\"${{{variable}:?}}\"{quote}")));
        }
        splice(command, edits).0
    }

    /// Masks free text, and counts the replacements.
    pub fn text(&self, text: &str) -> (String, usize) {
        self.apply(text, self.by_position)
    }

    /// Masks free text in place.
    pub fn rewrite(&self, text: &mut String) {
        *text = self.text(text).0;
    }

    /// Masks only the known values, so that texts which identify something stay distinct.
    pub fn identifier(&self, text: &str) -> String {
        self.apply(text, false).0
    }

    /// Masks the signature of a finding, which has words of the messages that its `sentences` quote. Those words are no
    /// longer in their place in a credential, so the signature loses the ones that only masked text has.
    pub fn signature(&self, signature: &str, sentences: &[&str]) -> String {
        let is_separator = |c: char| !c.is_alphanumeric();
        let quoted = sentences.join("\n");
        let shown = self.text(&quoted).0;
        let shown: BTreeSet<&str> = shown.split(is_separator).collect();
        let hidden: BTreeSet<&str> = quoted.split(is_separator).filter(|word| !shown.contains(word)).collect();
        let signature = self.identifier(signature);
        let words = signature.split_inclusive(is_separator);
        let public: String = words.filter(|word| !hidden.contains(word.trim_end_matches(is_separator))).collect();
        if public == signature { signature } else { public.trim_end().to_owned() }
    }

    /// Masks the text in a packet.
    pub fn bytes(&self, bytes: &[u8]) -> Vec<u8> {
        let mut masked = Vec::new();
        for chunk in bytes.utf8_chunks() {
            masked.extend(self.text(chunk.valid()).0.bytes());
            masked.extend(chunk.invalid());
        }
        masked
    }

    fn known_edits(&self, text: &str) -> Vec<(std::ops::Range<usize>, String)> {
        self.finder.find(text).into_iter().map(|(range, index)| (range, self.replacements[index].clone())).collect()
    }

    fn apply(&self, text: &str, by_position: bool) -> (String, usize) {
        let mut edits = self.known_edits(text);
        if by_position && text.contains([' ', '=', ':']) {
            edits.extend(detect::in_text(text, Syntax::Prose).into_iter().map(|found| (found.range, HIDDEN.into())));
        }
        splice(text, edits)
    }

    /// Masks a scenario that is shown and not run.
    pub fn scenario(&self, yaml: &str) -> String {
        let Ok(mut scenario) = duress_yaml::from_str::<Value>(yaml) else { return self.text(yaml).0 };
        let mut total = 0;
        secrets::visit(&mut scenario, &mut |text, found| {
            let mut edits = self.known_edits(text);
            edits.extend(found.into_iter().map(|found| (found.range, HIDDEN.into())));
            let (masked, count) = splice(text, edits);
            *text = masked;
            total += count;
        });
        if total == 0 {
            return self.identifier(yaml);
        }
        self.identifier(&serde_yaml::to_string(&scenario).unwrap_or_default())
    }

    /// Masks the strings in complete lines of JSON. Everything else is copied byte for byte.
    pub fn json(&self, json: &str) -> (String, usize) {
        let mut edits = Vec::new();
        let mut count = 0;
        let mut field = "";
        let mut at = 0;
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
            let (masked, more) =
                self.apply(decoded.as_deref().unwrap_or(raw), self.by_position && !DATA.contains(&field));
            if more > 0 {
                count += more;
                // Escaping `<` keeps the text inert in a report's script element.
                edits.push((start..end, serde_json::Value::from(masked).to_string().replace('<', "\\u003c")));
            }
        }
        (splice(json, edits).0, count)
    }

    /// Masks an HTML report's text, attributes and data. A `scenario` replaces the report's own copy.
    pub fn html(&self, html: &str, scenario: Option<&str>) -> (String, usize) {
        if !self.by_position {
            return (html.into(), 0);
        }
        let mut result = String::new();
        let mut count = 0;
        let mut rest = html;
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
                    (escape(&scenario.map_or_else(|| self.scenario(&unescape(content)), String::from)), 0)
                }
                None => self.escaped_text(content),
            };
            result.extend([self.tag(tag), masked]);
            (rest, count) = (after, count + more);
        }
        (result, count)
    }

    /// Masks the attributes that hold sentences. The others are names, numbers and links.
    fn tag(&self, tag: &str) -> String {
        let mut parts: Vec<String> = tag.split('"').map(String::from).collect();
        for at in (1..parts.len()).step_by(2) {
            if ["title=", "aria-label=", "data-"].iter().any(|name| parts[at - 1].contains(name)) {
                parts[at] = self.escaped_text(&parts[at]).0;
            }
        }
        parts.join("\"")
    }

    fn escaped_text(&self, html: &str) -> (String, usize) {
        match self.text(&unescape(html)) {
            (_, 0) => (html.to_owned(), 0),
            (masked, count) => (escape(&masked), count),
        }
    }
}

/// A user's file with a star for each character of its credentials, so that an error can point into it.
pub fn blank(text: &str) -> String {
    let mut secrets = Secrets::default();
    let found = detect::in_text(text, Syntax::Config);
    found.iter().for_each(|one| secrets.add(text, one, ""));
    if let Ok(mut scenario) = duress_yaml::from_str::<Value>(text) {
        secrets::visit(&mut scenario, &mut |text, found| found.iter().for_each(|one| secrets.add(text, one, "")));
    }
    let mut edits = secrets.edits(text, &[]);
    for (range, stars) in &mut edits {
        *stars = text[range.clone()].chars().map(|c| if c == '\n' { c } else { '*' }).collect();
    }
    splice(text, edits).0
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

/// The ampersand comes last, because the others contain it.
const ENTITIES: [(&str, &str); 5] = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#39;", "'"), ("&amp;", "&")];

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

fn unescape(html: &str) -> String {
    ENTITIES.iter().fold(html.to_owned(), |text, (entity, character)| text.replace(entity, character))
}

#[cfg(test)]
mod tests;
