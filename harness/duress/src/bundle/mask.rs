//! What is left out of a bundle because it is nobody's business.

use duress_scenario::Scenario;

/// Words that become others wherever they stand.
pub(super) struct Mask(Vec<Word>);

struct Word {
    /// What it is, for whoever wants to know.
    what: String,
    from: Vec<u8>,
    to: &'static [u8],
}

/// A variable whose name has one of these in it holds a secret.
const SECRETS: [&str; 7] = ["PASS", "SECRET", "TOKEN", "KEY", "CREDENTIAL", "AUTH", "DSN"];

/// Shorter words would be found where they mean something else.
const SHORTEST: usize = 4;

impl Mask {
    /// The home directory, the present one, the host's name, and secrets that the scenario gives to programs.
    pub(super) fn of(scenario: &Scenario) -> Mask {
        let mut words = Vec::new();
        let mut add = |what: String, from: &str, to: &'static [u8]| {
            if from.len() >= SHORTEST {
                // As it stands in plain text, in JSON, and in a page.
                let json = serde_json::to_string(from).unwrap_or_default().trim_matches('"').to_owned();
                let page = from.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;");
                let mut forms = vec![from.to_owned(), json, page];
                forms.sort();
                forms.dedup();
                words.extend(forms.into_iter().map(|from| Word { what: what.clone(), from: from.into_bytes(), to }));
            }
        };
        for (name, value) in secrets(&scenario.to_yaml()) {
            add(format!("the value of {name}"), &value, b"***");
        }
        if let Ok(here) = std::env::current_dir() {
            add("the present directory (now .)".into(), &here.display().to_string(), b".");
        }
        add("the home directory (now ~)".into(), &std::env::var("HOME").unwrap_or_default(), b"~");
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
        add("this machine's name".into(), host.trim(), b"this-machine");
        // Of two that overlap the longer one.
        words.sort_by_key(|word| std::cmp::Reverse(word.from.len()));
        Mask(words)
    }

    /// What is masked, in words, each once.
    pub(super) fn what(&self) -> impl Iterator<Item = &str> {
        let mut known = std::collections::BTreeSet::new();
        self.0.iter().map(|word| word.what.as_str()).filter(move |what| known.insert(*what))
    }

    /// Masks a line, and says how often.
    pub(super) fn apply(&self, line: &mut Vec<u8>) -> usize {
        let mut count = 0;
        for Word { from, to, .. } in &self.0 {
            // What stands there now is not looked at again: it may have the word in it.
            let mut done = 0;
            while let Some(at) = line[done..].windows(from.len()).position(|part| part == from) {
                let at = done + at;
                line.splice(at..at + from.len(), to.iter().copied());
                done = at + to.len();
                count += 1;
            }
        }
        count
    }
}

/// Variables of a scenario's `environment` that hold secrets, with their values.
fn secrets(yaml: &str) -> Vec<(String, String)> {
    fn look(value: &serde_yaml::Value, inside: bool, found: &mut Vec<(String, String)>) {
        let serde_yaml::Value::Mapping(map) = value else { return };
        for (key, value) in map {
            let name = key.as_str().unwrap_or_default();
            match value {
                serde_yaml::Value::String(text) if inside => {
                    let upper = name.to_ascii_uppercase();
                    if SECRETS.iter().any(|secret| upper.contains(secret)) {
                        found.push((name.to_owned(), text.clone()));
                    }
                }
                // A Compose target holds its resolved project here, with `$` doubled.
                serde_yaml::Value::String(text)
                    if name == "file" && duress_scenario::nested_too_deep(text).is_none() =>
                {
                    let project: serde_yaml::Value = serde_yaml::from_str(text).unwrap_or_default();
                    let mut inner = Vec::new();
                    look(&project["services"], false, &mut inner);
                    for (name, secret) in project["secrets"].as_mapping().into_iter().flatten() {
                        inner.extend(name.as_str().zip(secret["content"].as_str()).map(|(n, v)| (n.into(), v.into())));
                    }
                    found.extend(inner.iter().map(|(name, value)| (name.clone(), value.replace("$$", "$"))));
                    found.extend(inner.into_iter().filter(|(_, value)| value.contains('$')));
                }
                other => look(other, inside || name == "environment", found),
            }
        }
    }
    let mut found = Vec::new();
    look(&serde_yaml::from_str(yaml).unwrap_or_default(), false, &mut found);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_found_in_a_compose_project() {
        let yaml = "target:\n  file: |\n    services: {db: {environment: {PASSWORD: a$$b, MODE: local}}}\n    \
                    secrets: {tls: {content: private}}\n";
        let values: Vec<String> = secrets(yaml).into_iter().map(|(_, value)| value).collect();
        assert_eq!(values, ["a$b", "private", "a$$b"]);
    }

    #[test]
    fn secrets_are_found_by_their_names_and_masked_everywhere() {
        let yaml = "target:\n  environment: {DB_PASSWORD: 'hunter\"2', MODE: local}\n";
        let found = secrets(yaml);
        assert_eq!(found, [("DB_PASSWORD".to_owned(), "hunter\"2".to_owned())]);
        let word = |from: &str| Word { what: "it".into(), from: from.into(), to: b"***" };
        let mask = Mask(vec![word("hunter2"), word("/home/ada")]);
        let mut line = b"hunter2 in /home/ada/x, hunter2".to_vec();
        assert_eq!((mask.apply(&mut line), &line[..]), (3, &b"*** in ***/x, ***"[..]));
        assert_eq!(mask.what().collect::<Vec<_>>(), ["it"]);
        let named = Mask(vec![Word { what: "it".into(), from: "machine".into(), to: b"this-machine" }]);
        let mut line = b"machine, machine".to_vec();
        assert_eq!((named.apply(&mut line), &line[..]), (2, &b"this-machine, this-machine"[..]));
    }
}
