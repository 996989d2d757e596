//! The place from which a secret came: finds it for a value, and reads the value from it again.

use std::fmt;
use std::ops::Range;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::passages::Passages;
use crate::project::{ProjectFiles, VariableFile};
use crate::secrets::Secrets;
use crate::{detect, variable_file};

/// A variable of the environment, a variable of a `.env` file, or a YAML file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Source {
    /// Relative to the scenario's directory, so that it is valid in every checkout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    variable: Option<String>,
    /// The text before the secret, if that is only a part of the variable or of the file.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    after: String,
    /// The character after the secret, unless that ends with its string.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    until: Option<char>,
}

impl Source {
    /// The source of a `value` in the scenario `name`. `None` if only the command line has the value.
    pub(crate) fn find(value: &str, here: &Path, name: &str, secrets: &Secrets) -> Option<Source> {
        let project = ProjectFiles::around(here);
        let documents = project.documents();
        let secrets: Vec<&str> = secrets.distinctive().map(|secret| secret.value.as_str()).collect();
        let locate = |passages: &Passages| {
            let (after, until) = passages.locate(value, &secrets)?;
            Some(Source { after, until, ..Source::default() })
        };
        let in_yaml = |(path, passages): &(PathBuf, Passages)| {
            Some(Source { file: Some(relative(path, here)?), ..locate(passages)? })
        };
        let in_variables = |variables: &[(String, String)]| {
            let whole = variables.iter().filter(|(_, text)| text == value);
            whole.chain(variables).find_map(|(variable, text)| {
                let place = locate(&Passages::of_text(text))?;
                Some(Source { variable: Some(variable.clone()), ..place })
            })
        };
        let in_variable_file = |file: &VariableFile| {
            Some(Source { file: Some(relative(&file.path, here)?), ..in_variables(&file.variables)? })
        };

        // The value may be in several places. Those that the scenario was most likely read from come first.
        let is_main = |path: &Path| {
            let stem = path.file_stem().unwrap_or_default().to_string_lossy();
            path.parent() == Some(here) && (stem == name || stem.contains("compose"))
        };
        let mut variable_files = project.variable_files.iter().chain(&documents.variable_files);
        (documents.yaml.iter().filter(|(path, _)| is_main(path)).find_map(in_yaml))
            .or_else(|| variable_files.find_map(in_variable_file))
            .or_else(|| documents.yaml.iter().find_map(in_yaml))
            .or_else(|| in_variables(&variable_file::environment()))
    }

    /// The variable of a `.env` file or of the environment that has `value` as a credential, by its name or its position.
    pub(crate) fn secret_variable(value: &str, here: &Path) -> Option<Source> {
        let in_variables = |variables: &[(String, String)]| {
            variables.iter().find_map(|(name, text)| {
                let found = detect::in_assignment(name, text);
                let Range { start, end } = found.into_iter().find(|found| text[found.range.clone()] == *value)?.range;
                // As in `app:` of `//app:password@db`.
                let after = text[..start].rsplit(['/', ' ', '&', ';']).next().unwrap_or_default().to_owned();
                let source =
                    Source { variable: Some(name.clone()), after, until: text[end..].chars().next(), file: None };
                (Passages::of_text(text).extract(&source.after, source.until)? == value).then_some(source)
            })
        };
        let project = ProjectFiles::around(here);
        let mut files = project.variable_files.iter().chain(&project.documents().variable_files);
        let in_file = |file: &VariableFile| {
            Some(Source { file: Some(relative(&file.path, here)?), ..in_variables(&file.variables)? })
        };
        files.find_map(in_file).or_else(|| in_variables(&variable_file::environment()))
    }

    /// The environment variable `name`.
    pub(crate) fn variable(name: &str) -> Source {
        Source { variable: Some(name.into()), ..Source::default() }
    }

    /// The secret, if the source still has it. One checkout may set a variable in the environment and another in its
    /// `.env`, so each stands in for the other.
    pub(crate) fn read(&self, here: &Path) -> Option<String> {
        let Some(variable) = &self.variable else {
            return Passages::of_yaml_file(&here.join(self.file.as_ref()?))?.extract(&self.after, self.until);
        };
        let in_file = |file: &Path| {
            let variables = VariableFile::read(here.join(file))?.variables;
            variables.into_iter().rfind(|(name, _)| name == variable).map(|(_, value)| value)
        };
        let text = (self.file.as_deref().and_then(in_file))
            .or_else(|| std::env::var(variable).ok().filter(|value| !value.is_empty()))
            .or_else(|| in_file(".env".as_ref()))?;
        Passages::of_text(&text).extract(&self.after, self.until)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.after.is_empty() {
            write!(f, "the text after {:?} in ", self.after)?;
        }
        match (&self.variable, &self.file) {
            (Some(variable), Some(file)) => write!(f, "the variable {variable} of {}", file.display()),
            (Some(variable), None) => write!(f, "the environment variable {variable}"),
            (None, file) => write!(f, "{}", file.as_deref().unwrap_or("no file".as_ref()).display()),
        }
    }
}

/// The path from the directory `here` to a file. `None` unless it is UTF-8, which YAML requires.
fn relative(file: &Path, here: &Path) -> Option<PathBuf> {
    let common = here.ancestors().find(|ancestor| file.starts_with(ancestor))?;
    let up = here.strip_prefix(common).ok()?.components().map(|_| Component::ParentDir);
    let path: PathBuf = up.chain(file.strip_prefix(common).ok()?.components()).collect();
    path.to_str().is_some().then_some(path)
}
