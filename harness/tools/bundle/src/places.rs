//! Decides which directories of a run's machine become the folders of its bundle, and finds them on this machine.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use duress_deploy_api::view::Surroundings;
use duress_engine::program_sim::RunFingerprint;
use duress_engine::project::{self, Named, Project, WorkTree};
use duress_engine::{Engine, Failure};
use duress_scenario::Scenario;
use duress_secrets::files::is_system;

use crate::checkout::here_of;
use crate::home;
use crate::layout::{HOME_FOLDER, Layout, PROJECT_FOLDER, SYSTEM_FOLDER};

/// The directory in which a scenario was run.
pub(crate) struct Checkout {
    /// The path in the stored scenario.
    pub(crate) recorded: PathBuf,
    /// The same directory, or its counterpart on this machine.
    pub(crate) at_hand: PathBuf,
}

/// Moves a stored scenario and its `project` into the checkout at or above one of `starts`. If there is none and the
/// recorded directory is gone, the first of them takes its place.
pub(crate) fn localize(
    engine: &Engine,
    scenario: Scenario,
    project: &mut Option<Project>,
    starts: &[PathBuf],
) -> Result<(Scenario, Option<Checkout>), Failure> {
    let yaml = scenario.to_yaml();
    let Some(here) = here_of(&yaml) else { return Ok((scenario, None)) };
    let recorded = project.as_ref().map_or(here, |project| project.root.clone());
    let found = project.as_ref().and_then(|project| project.find(starts)).map(|checkout| checkout.root);
    let at_hand = found.or_else(|| starts.first().filter(|_| !recorded.exists()).cloned()).unwrap_or(recorded.clone());
    if at_hand == recorded {
        return Ok((scenario, Some(Checkout { recorded, at_hand })));
    }
    engine.warn(&format!(
        "note: the scenario is from another checkout, so its files are taken from {}",
        at_hand.display()
    ));
    project.iter_mut().for_each(|project| project.root.clone_from(&at_hand));
    let moved = project::replace_paths(&yaml, &recorded, &mut |_| Some(at_hand.clone()));
    let scenario = Scenario::parse_stored(&moved, "scenario.yaml", &engine.definitions());
    Ok((scenario.map_err(|error| Failure::Usage(error.to_string()))?, Some(Checkout { recorded, at_hand })))
}

/// The relation between the paths that the programs saw and those of this machine.
pub(crate) struct Places {
    pub(crate) surroundings: Surroundings,
    /// The project's folder on this machine.
    pub(crate) project: PathBuf,
    pub(crate) work_tree: Option<WorkTree>,
}

impl Places {
    /// `own` are the surroundings of a run that this machine has made.
    pub(crate) fn new(
        checkout: &Checkout,
        named: &Named,
        recorded: Option<&RunFingerprint>,
        own: Option<&Surroundings>,
    ) -> Places {
        let mut project = checkout.at_hand.clone();
        let mut seen = match (own, recorded) {
            (Some(own), _) => own.seen(&project),
            (None, Some(recorded)) => recorded.places().seen(&checkout.recorded),
            (None, None) => checkout.recorded.clone(),
        };
        // The project includes the rest of its repository, and all that the scenario reaches from its own directory.
        let top = WorkTree::below(&project).map(|tree| tree.top);
        for path in named.directories.iter().chain(&named.relative).chain(&top) {
            let pairs = project.ancestors().zip(seen.ancestors());
            let mut allowed = pairs.take_while(|(own, seen)| !home::is_within(own) && seen.parent().is_some());
            if let Some((own, recorded)) = allowed.find(|(own, _)| path.starts_with(own)) {
                (project, seen) = (own.into(), recorded.into());
            }
        }

        let mut surroundings = own.cloned().unwrap_or_default();
        if own.is_none()
            && let Some((recorded, own)) = recorded.and_then(RunFingerprint::home).zip(home::own())
            && recorded != own
        {
            surroundings.directories.insert(recorded.into(), vec![own]);
        }
        if surroundings.on_machine(&seen) != project {
            surroundings.directories.entry(seen).or_default().push(project.clone());
        }
        let work_tree = top.and_then(|top| WorkTree::below(if top.starts_with(&project) { &top } else { &project }));
        Places { surroundings, project, work_tree }
    }

    /// A layout that has only its folders.
    pub(crate) fn folders(&self, named: &Named, home: Option<&Path>, is_standalone: bool) -> Layout {
        let mut layout = Layout::default();
        if self.project.parent().is_some() {
            layout.folders.insert(PROJECT_FOLDER.into(), self.surroundings.seen(&self.project));
        }
        let home = home.map(|home| home.canonicalize().unwrap_or_else(|_| home.into())).or_else(home::own);
        layout.folders.extend(home.map(|home| (HOME_FOLDER.into(), home)));

        let mut others = 0;
        for path in named.paths.iter().filter(|path| is_users_own(path)) {
            // Files that share a directory stay together, because they may include each other.
            let Some(directory) = (if path.is_dir() { Some(&**path) } else { path.parent() }) else { continue };
            let seen = self.surroundings.seen(directory);
            let is_placed = layout.place(&seen).is_some_and(|(folder, _)| folder != HOME_FOLDER);
            // A directory such as /tmp, which the scenario may name as a place to write, is no input.
            let is_shared = path.is_dir() && (self.project.starts_with(path) || path.iter().count() <= 2);
            if !is_placed && !is_shared && !home::is_within(directory) {
                others += 1;
                layout.folders.insert(format!("files/other-{others}"), seen);
            }
        }
        if is_standalone {
            layout.folders.insert(SYSTEM_FOLDER.into(), "/".into());
        }
        layout
    }
}

/// Whether a path outside the project holds the user's configuration or data, and is neither installed nor private.
pub(crate) fn is_users_own(path: &Path) -> bool {
    let Ok(real) = path.canonicalize() else { return false };
    let is_program = real.metadata().is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o100 != 0);
    let in_home = home::own().and_then(|home| Some(real.strip_prefix(home).ok()?.to_owned()));
    let is_installed = match in_home {
        Some(relative) => home::runtime_of(&relative).is_some(),
        None => is_system(&real),
    };
    !is_program && !is_installed && !home::is_private(&real)
}
