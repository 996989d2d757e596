//! Tells the sandbox of a run how its programs see the machine.

use std::fs;
use std::path::PathBuf;

use duress_deploy_api::view::{Surroundings, ViewNode, ViewSpec};
use duress_scenario::Scenario;

use super::plan;
use crate::{Engine, Failure, RunDir, files};

/// The settings of a view, which are in a run directory as long as this value exists. They can hold secrets.
pub(super) struct StoredView(PathBuf);

impl StoredView {
    /// `None` if the target has no programs.
    pub(super) fn new(
        engine: &Engine,
        scenario: &Scenario,
        surroundings: &Surroundings,
        directory: &RunDir,
    ) -> Result<Option<StoredView>, Failure> {
        let Some(programs) = engine.target_of(scenario)?.programs() else { return Ok(None) };
        let containers = plan::containers(engine, scenario)?;
        let mut nodes = Vec::new();
        for name in scenario.target.facts().names() {
            if containers.iter().all(|container| container.host != name) {
                let is_root = programs.needs_root(scenario.target.options(), &name);
                nodes.push(ViewNode { name: name.into(), is_root });
            }
        }
        let mut keep = Vec::new();
        for path in &scenario.keep {
            keep.push(duress_view::kept_path(path).map_err(|e| Failure::Usage(e.to_string()))?);
        }
        let user = surroundings.user.or_else(|| Some(duress_view::caller()));
        let surroundings = Surroundings { user, ..surroundings.clone() };
        let spec = ViewSpec {
            surroundings,
            projects: projects(scenario),
            keep,
            nodes,
            has_root_helpers: programs.configures_client_hosts(),
        };
        files::write_json(&directory.path().join(ViewSpec::FILE), &spec)?;
        Ok(Some(StoredView(directory.path().into())))
    }
}

impl Drop for StoredView {
    fn drop(&mut self) {
        let _ = fs::remove_file(self.0.join(ViewSpec::FILE));
        let _ = fs::remove_dir_all(self.0.join(duress_view::SPARE_LAYERS));
    }
}

/// The directories that `{here}` stands for, and those in which tests run.
pub(super) fn projects(scenario: &Scenario) -> Vec<PathBuf> {
    let parts = scenario.workload.parts();
    let mut projects = Vec::new();
    for options in parts.iter().map(|part| &part.options).chain([scenario.target.options()]) {
        let here = options.has("here").then(|| options.maybe_text("here")).flatten();
        if let Some(directory) = here.and_then(|here| fs::canonicalize(here.as_str()).ok())
            && !projects.contains(&directory)
        {
            projects.push(directory);
        }
    }
    projects
}
