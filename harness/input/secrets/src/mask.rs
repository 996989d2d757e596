//! Masks the records of a run: history, results, logs and report. JSON and HTML are masked only inside their strings and
//! text nodes, so they stay well-formed and the history keeps its verdict.

use serde_yaml::Value;

use crate::detect::{self, Syntax};
use crate::files::Reach;
use crate::inventory::Inventory;
use crate::occurrences::{Finder, as_signature, is_distinctive, spellings, stands_alone};
use crate::secrets::{self, Secrets, splice, token};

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

/// Replaces credentials and details of the machine.
pub struct Mask {
    finder: Finder,
    /// The replacement of each value of `finder`.
    replacements: Vec<String>,
    /// Whether unknown credentials are masked too, such as the `x` of `password=x`.
    by_position: bool,
    /// Descriptions of the masked values, shown to the user.
    pub descriptions: Vec<String>,
}

impl Mask {
    /// The mask for the results and reports of a resolved scenario. It changes nothing unless the target has programs.
    pub fn for_scenario(yaml: &str) -> Mask {
        let scenario: Value = duress_yaml::from_str(yaml).unwrap_or_default();
        if scenario["target"]["here"].is_null() {
            let finder = Finder::new(Vec::new());
            return Mask { finder, replacements: Vec::new(), by_position: false, descriptions: Vec::new() };
        }
        let machine = HostDetails { variables: HostDetails::current().variables, ..HostDetails::default() };
        Mask::new(scenario, &Secrets::default(), &machine)
    }

    /// The mask for the records in a bundle, which has the credentials `packed`.
    pub fn for_bundle(yaml: &str, packed: &Secrets, machine: &HostDetails) -> Mask {
        Mask::new(duress_yaml::from_str(yaml).unwrap_or_default(), packed, machine)
    }

    fn new(scenario: Value, packed: &Secrets, machine: &HostDetails) -> Mask {
        let names = public_names(&scenario);
        let inventory = Inventory::new(scenario, Reach::SmallFolders, &[]);
        // The first replacement of a value wins.
        let mut credentials: Vec<(String, String)> = Vec::new();
        for secret in packed.iter().chain(inventory.secrets.iter()) {
            credentials.push((secret.value.clone(), token(&secret.variable)));
        }
        for value in inventory.unpacked_values() {
            credentials.push((value, HIDDEN.into()));
        }
        for (name, value) in &machine.variables {
            if let Some(found) = detect::in_value(name, value).filter(|found| found.range.len() >= 8) {
                credentials.push((value[found.range].into(), HIDDEN.into()));
            }
        }

        let mut pairs = Vec::new();
        for (value, replacement) in credentials {
            for spelling in spellings(&value).into_iter().chain(as_signature(&value)) {
                let mut places = names.match_indices(&spelling).map(|(at, _)| at..at + spelling.len());
                if !places.any(|place| stands_alone(names.as_bytes(), &place)) {
                    pairs.push((spelling.clone(), replacement.clone()));
                }
            }
        }
        let mut descriptions: Vec<String> =
            packed.iter().map(|secret| format!("the value of {} ({})", secret.variable, secret.origin)).collect();
        for (value, replacement, description) in [
            (&machine.directory, ".", "the current directory (now .)"),
            (&machine.home, "~", "the home directory (now ~)"),
            (&machine.name, "this-machine", "the host name"),
        ] {
            if is_distinctive(value) {
                pairs.extend(spellings(value).into_iter().map(|spelling| (spelling, replacement.into())));
                descriptions.push(description.into());
            }
        }
        let (values, replacements) = pairs.into_iter().unzip();
        Mask { finder: Finder::new(values), replacements, by_position: true, descriptions }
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

/// The names that every report shows. A password such as the project's own name is masked only by its position, because
/// masking it in paths and commands would break them, and would give it away.
fn public_names(scenario: &Value) -> String {
    let target = &scenario["target"];
    let project: Value = duress_yaml::from_str(target["file"].as_str().unwrap_or_default()).unwrap_or_default();
    let groups = [&project["services"], &target["groups"]].into_iter().filter_map(Value::as_mapping);
    let names = groups.flat_map(|group| group.keys()).chain([&scenario["name"], &target["here"]]);
    names.filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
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
