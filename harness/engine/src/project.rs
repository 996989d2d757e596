//! Finds the user's files for a stored scenario, in whichever checkout of its project is at hand.
//!
//! A stored scenario has absolute paths. Its repro, run directory or bundle also records the [`Project`]. A *checkout* is
//! a directory that has the project's scenario file at the same relative path. Paths into the recorded checkout then lead
//! into that one.

mod git;
mod named;

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use duress_hunt::{Repro, ReproFields};
use serde::{Deserialize, Serialize};
use serde_yaml::Value;

pub use self::git::WorkTree;
pub use self::named::Named;
use crate::{Engine, Failure, RunDir, files};

const PROJECT_FILE: &str = "project.json";
const COMPOSE_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];

/// The checkout in which a scenario was run.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Project {
    /// The working directory of the command, or else the directory of the scenario file.
    pub root: PathBuf,
    /// The scenario file, relative to `root`. A single test has none, so another file of its project stands in.
    pub file: PathBuf,
}

impl Project {
    /// The project of a scenario file, of a Compose project's directory, or of a repro.
    pub fn of(source: &Path) -> Option<Project> {
        if let Some(recorded) = Project::recorded_for(source) {
            return Some(recorded.find(&default_starts(source)).unwrap_or(recorded));
        }
        let mut file = source.canonicalize().ok()?;
        if file.is_dir() {
            file = COMPOSE_FILES.iter().map(|name| file.join(name)).find(|path| path.is_file())?;
        }
        let current = std::env::current_dir().and_then(|path| path.canonicalize()).ok();
        let root = current.filter(|path| file.starts_with(path) && path.parent().is_some());
        let root = root.or_else(|| Some(file.parent()?.to_owned()))?;
        // JSON cannot hold a path that is not UTF-8.
        file.to_str()?;
        Some(Project { file: file.strip_prefix(&root).ok()?.into(), root })
    }

    /// Records the project of `source` in the directory of a run or a hunt.
    pub fn store(source: Option<&Path>, directory: &RunDir) -> Result<(), Failure> {
        match source.and_then(Project::of) {
            Some(project) => project.write(directory),
            None => Ok(()),
        }
    }

    /// Records this project in the directory of a run or a hunt.
    pub fn write(&self, directory: &RunDir) -> Result<(), Failure> {
        files::write_json(&directory.path().join(PROJECT_FILE), self)
    }

    /// The project of a stored run, or of the hunt that holds it.
    pub fn of_run(directory: &Path) -> Option<Project> {
        let hunt = directory.parent().filter(|runs| runs.ends_with(RunDir::HUNT_RUNS)).and_then(Path::parent);
        let mut places = [directory].into_iter().chain(hunt);
        places.find_map(|place| files::read_json(&place.join(PROJECT_FILE))).or_else(|| Project::guess(directory))
    }

    /// For a run without a record, assumes that its scenario has the name of its file. That is only a guess, so it applies
    /// only if the recorded directory is gone.
    fn guess(directory: &Path) -> Option<Project> {
        let file = Some(directory.join("scenario.yaml")).filter(|file| file.is_file())?;
        let scenario: Value = duress_yaml::from_slice(&files::read(&file).ok()?).ok()?;
        let root = Some(PathBuf::from(scenario["target"]["here"].as_str()?)).filter(|root| !root.exists())?;
        Some(Project { root, file: format!("{}.yaml", scenario["name"].as_str()?).into() })
    }

    /// The recorded project, if a file is a repro or the scenario of a stored run.
    pub fn recorded_for(file: &Path) -> Option<Project> {
        // A pipe can be read only once.
        if !file.is_file() {
            return None;
        }
        #[derive(Deserialize)]
        struct Recording {
            project: Option<Project>,
        }
        match Repro::open(&files::read(file).ok()?).ok()? {
            Some(repro) => repro.read::<ReproFields<Recording>>().ok()?.recording.project,
            None if is_stored_scenario(file) => Project::of_run(file.canonicalize().ok()?.parent()?),
            None => None,
        }
    }

    /// The nearest checkout at or above the first of these directories that lies in one.
    pub fn find(&self, starts: &[PathBuf]) -> Option<Project> {
        if self.file.is_absolute() || self.root.parent().is_none() {
            return None;
        }
        for root in starts.iter().flat_map(|start| start.ancestors()) {
            let file = root.join(&self.file);
            if file.is_file() && !is_stored_scenario(&file) {
                return Some(Project { root: root.into(), file: self.file.clone() });
            }
        }
        None
    }

    /// The checkout for a stored scenario of this project, and the scenario with the paths of that checkout.
    pub fn localize(self, engine: &Engine, yaml: &str, starts: &[PathBuf]) -> (Project, String) {
        let Some(checkout) = self.other_checkout(starts) else { return (self, yaml.into()) };
        let root = checkout.root.display();
        engine.warn(&format!("note: the scenario is from another checkout, so its files are taken from {root}"));
        let text = move_paths(engine, yaml, &self.root, &checkout.root);
        (checkout, text)
    }

    /// Fails if a program of the recorded checkout would stand in for a missing one. A test of the checkout at hand could
    /// then pass on other code.
    pub fn require_own_programs(&self, yaml: &str, starts: &[PathBuf]) -> Result<(), Failure> {
        let Some(checkout) = self.other_checkout(starts) else { return Ok(()) };
        let is_program = |path: &Path| path.metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0);
        for kept in moved(yaml, &self.root, &checkout.root).1.iter().map(Path::new) {
            if is_program(kept) {
                let missing = checkout.root.join(kept.strip_prefix(&self.root).unwrap_or(kept));
                return Err(Failure::Usage(format!(
                    "the program {} does not exist; build it first",
                    missing.display()
                )));
            }
        }
        Ok(())
    }

    /// The directories that stand for the recorded checkout in a replay of `yaml`, top first. The recorded one lends the
    /// files that the scenario names and `checkout` lacks.
    pub fn layers(&self, yaml: &str, checkout: &Project) -> Vec<PathBuf> {
        let is_borrowed = !moved(yaml, &self.root, &checkout.root).1.is_empty();
        [checkout.root.clone()].into_iter().chain(is_borrowed.then(|| self.root.clone())).collect()
    }

    fn other_checkout(&self, starts: &[PathBuf]) -> Option<Project> {
        self.find(starts).filter(|checkout| checkout.root != self.root)
    }
}

/// The places from which a command looks for the checkout of a stored `file`: the working directory, and then the file's.
pub fn default_starts(file: &Path) -> Vec<PathBuf> {
    let current = std::env::current_dir().and_then(|path| path.canonicalize());
    let own = file.canonicalize().ok().and_then(|file| Some(file.parent()?.to_owned()));
    current.into_iter().chain(own).collect()
}

/// Whether a package manager fills this directory, so that each checkout installs its own.
pub fn is_dependency_directory(directory: &Path) -> bool {
    const NAMES: [&str; 4] = ["__pypackages__", "bower_components", "node_modules", "vendor/bundle"];
    // These mark the environments of Python and conda, and the packages of Composer.
    const MARKERS: [&str; 3] = ["pyvenv.cfg", "conda-meta", "composer/installed.json"];
    NAMES.iter().any(|name| directory.ends_with(name)) || MARKERS.iter().any(|name| directory.join(name).exists())
}

/// Whether a scenario file was stored by a run or a hunt, and not written by a user.
pub(crate) fn is_stored_scenario(file: &Path) -> bool {
    let records = ["history.jsonl", "hunt.json", "checkpoint.json", "summary.json"];
    file.ends_with("scenario.yaml") && records.iter().any(|name| file.with_file_name(name).is_file())
}

/// Makes the paths in a scenario that lead into `old` lead into `new`. A file that only `old` has stays, with a warning.
pub fn move_paths(engine: &Engine, yaml: &str, old: &Path, new: &Path) -> String {
    let (text, kept) = moved(yaml, old, new);
    for path in kept {
        engine.warn(&format!("warning: {} lacks a file of the scenario, so {path} is used", new.display()));
    }
    text
}

/// The scenario with its paths moved, and the paths that have stayed.
fn moved(yaml: &str, old: &Path, new: &Path) -> (String, BTreeSet<String>) {
    let mut kept = BTreeSet::new();
    let text = replace_paths(yaml, old, &mut |inside| {
        let [original, counterpart] = [old, new].map(|root| root.join(inside));
        if original.exists() && !counterpart.exists() {
            kept.insert(original.display().to_string());
            return None;
        }
        Some(new.into())
    });
    (text, kept)
}

/// Receives the rest of a path that leads into a directory. Returns the replacement of that directory, if there is one.
pub type Replacement<'a> = dyn FnMut(&Path) -> Option<PathBuf> + 'a;

/// Replaces the start of the paths in a scenario that lead into the directory `old`.
pub fn replace_paths(yaml: &str, old: &Path, replacement: &mut Replacement<'_>) -> String {
    let (Ok(mut scenario), Some(old)) = (duress_yaml::from_str::<Value>(yaml), old.to_str()) else {
        return yaml.into();
    };
    replace_in_value(&mut scenario, old, replacement);
    serde_yaml::to_string(&scenario).unwrap_or_else(|_| yaml.into())
}

fn replace_in_value(value: &mut Value, old: &str, replacement: &mut Replacement<'_>) {
    match value {
        Value::String(text) => *text = replace_in_text(text, old, replacement),
        Value::Sequence(items) => items.iter_mut().for_each(|item| replace_in_value(item, old, replacement)),
        Value::Mapping(fields) => fields.values_mut().for_each(|field| replace_in_value(field, old, replacement)),
        _ => {}
    }
}

fn replace_in_text(text: &str, old: &str, replacement: &mut Replacement<'_>) -> String {
    let is_separator = |c: char| c.is_whitespace() || "\"'`=:;,|&<>()[]{}".contains(c);
    let mut moved = String::new();
    let mut done = 0;
    for (start, _) in text.match_indices(old) {
        let rest = &text[start + old.len()..];
        let starts_path = text[..start].chars().next_back().is_none_or(is_separator);
        let ends_name = rest.chars().next().is_none_or(|c| c == '/' || is_separator(c));
        if !starts_path || !ends_name {
            continue;
        }
        // A value that is only a path may contain separators.
        let inside =
            if start == 0 && Path::new(text).exists() { rest } else { rest.split(is_separator).next().unwrap_or("") };
        let Some(new) = replacement(inside.trim_start_matches('/').as_ref()) else { continue };
        moved.extend([&text[done..start], &new.to_string_lossy()]);
        done = start + old.len();
    }
    moved + &text[done..]
}
