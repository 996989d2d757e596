//! Finds the files of a project, as `docker compose` does without `--file`.

use std::path::{Path, PathBuf};

use super::variables::Binding;
use super::{Loader, ReadFile, Request};
use crate::yaml::Result;

/// The default names, in order of preference. Any of the overrides goes with any of the main files.
const MAIN_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// The variables that choose a project's files.
pub const FILE_VARIABLES: [&str; 2] = ["COMPOSE_FILE", "COMPOSE_PATH_SEPARATOR"];

impl Request {
    /// The files that Compose would use if it were started in the request's directory. `read` replaces the file system.
    fn default_files(&self, read: Option<ReadFile<'_>>) -> Result<Vec<PathBuf>> {
        let variables =
            Loader::new(read).variables(&self.env_files, Some(&self.directory), &self.process_variables())?;
        let [list, separator] = FILE_VARIABLES.map(|name| variables.get(name).map_or("", Binding::value));
        if !list.is_empty() {
            let names = list.split(if separator.is_empty() { ":" } else { separator });
            return Ok(names.map(|name| super::directories(&self.directory, &variables).resolve(name)).collect());
        }
        for directory in self.directory.ancestors() {
            if let Some(main) = first_existing(directory, MAIN_FILES) {
                return Ok([main].into_iter().chain(first_existing(directory, OVERRIDES)).collect());
            }
        }
        Ok(Vec::new())
    }

    /// The files that Compose would use together with `file`, which is one of the result.
    pub fn files_with(&self, file: &Path, read: Option<ReadFile<'_>>) -> Result<Vec<PathBuf>> {
        let mut files = self.default_files(read)?;
        if let Some(own) = files.iter_mut().find(|other| is_same_file(other, file)) {
            *own = file.into();
            return Ok(files);
        }
        // Another file takes precedence here, which need not be so where this one is deployed.
        let has_default_name = MAIN_FILES.iter().any(|name| file.ends_with(name));
        let overrides = ["override.yml", "override.yaml"].map(|extension| file.with_extension(extension));
        let found = overrides.into_iter().find(|path| has_default_name && path.is_file());
        Ok([file.to_owned()].into_iter().chain(found).collect())
    }

    /// Makes this a request for the default project of its directory.
    pub fn use_default_files(&mut self, read: Option<ReadFile<'_>>) -> Result<()> {
        let files = self.default_files(read)?;
        if files.is_empty() {
            return Err(format!("there is no {} in {} or above it", MAIN_FILES[0], self.directory.display()));
        }
        self.use_files(files);
        Ok(())
    }

    /// Makes this a request for files that were found from its directory. Relative paths start at the first file.
    pub fn use_files(&mut self, files: Vec<PathBuf>) {
        let project = files.first().and_then(|main| Some(std::path::absolute(main).ok()?.parent()?.to_owned()));
        if let Some(project) = project.filter(|project| project.is_dir() && !is_same_file(project, &self.directory)) {
            self.started_in = Some(std::mem::replace(&mut self.directory, project));
        }
        self.files = files.into_iter().map(super::Input::Path).collect();
    }
}

fn first_existing(directory: &Path, names: [&str; 4]) -> Option<PathBuf> {
    names.into_iter().map(|name| directory.join(name)).find(|path| path.is_file())
}

pub(super) fn is_same_file(one: &Path, other: &Path) -> bool {
    matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
}
