//! Turns a received bundle back into a scenario that can run, and into the surroundings of its programs.
//!
//! The scenario gets the paths of the unpacked files. The sandbox shows those files at their recorded paths, and hides the
//! recipient's home directory and variables.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use duress_checker_api::text;
use duress_deploy_api::view::Surroundings;
use duress_engine::program_sim::{RunFingerprint, caller_variables, is_base_variable};
use duress_engine::project;
use duress_engine::real::images;
use duress_engine::replay::{Provenance, ReplayPlanner, surroundings};
use duress_engine::{Engine, Failure, SIM, scenario};
use duress_scenario::Scenario;
use duress_secrets::portable::layered_directories;
use serde_yaml::Value;

use crate::checkout::{BundledProject, ImageFinder, RecipientCheckout, here_of};
use crate::layout::{FILES, HOME_FOLDER, Layout, PROJECT_FOLDER, SYSTEM_FOLDER};
use crate::mounts::{Directories, show_dependencies, show_folders, show_home};
use crate::open::{Archive, INHERITED, PROJECT};
use crate::standalone::IMAGES;
use crate::unpack::{Environment, UNPACKED, Unpacked, unpack};
use crate::{home, migration};

/// The number of files that the request for consent names.
const MAX_LISTED: usize = 100;

/// The parts of a replay that come from its user.
pub(crate) struct Recipient<'a> {
    /// The directory under which the bundle is unpacked.
    pub(crate) out: &'a Path,
    /// The directories from which a checkout is searched.
    pub(crate) starts: Vec<PathBuf>,
    /// The values of the masked credentials.
    pub(crate) environment: Environment<'a>,
}

/// The scenario `yaml` of a bundle, ready to run. Nothing is written or read from the environment before the user has
/// allowed its programs. A check for a fix gets the files of the checkout, and any other replay those of the bundle.
pub(crate) fn restore(
    planner: &ReplayPlanner<'_>,
    archive: &mut Archive,
    (yaml, recorded): (&[u8], Option<&RunFingerprint>),
    recipient: &Recipient<'_>,
) -> Result<(Scenario, Provenance), Failure> {
    let &ReplayPlanner { engine, allow_programs, checks_fix, .. } = planner;
    if !archive.is_portable()
        && let Ok(scenario) = parse(engine, &String::from_utf8_lossy(yaml))
        && !duress_engine::replay::runs_programs(engine, &scenario)
    {
        return Ok((scenario, Provenance::default()));
    }
    if !allow_programs {
        return Err(refusal(archive, yaml, recorded));
    }
    let Unpacked { root, layout, scenario } = unpack(archive, yaml, recipient.out, recipient.environment)?;
    let mut yaml = serde_yaml::to_string(&scenario).map_err(|error| archive.invalid(&error))?;
    yaml = move_into_bundle(yaml, &layout, &root);
    let bundled: BundledProject = archive.field(PROJECT)?.unwrap_or_default();
    let checkout = bundled.find(&yaml, &root, &recipient.starts);
    yaml = find_images(&yaml, &layout, &root, checkout.as_ref()).map_err(|error| archive.invalid(&error))?;

    let mut directories = Directories::new();
    if layout.folders.is_empty() {
        let mounted;
        (yaml, mounted) = migration::mount_checkouts(engine, yaml);
        directories.extend(mounted.into_iter().chain([root.clone()]).map(|path| (path.clone(), vec![path])));
    }
    // Only earlier releases have this list.
    for missing in archive.list("external").filter(|path| !Path::new(path).exists() && yaml.contains(path)) {
        engine.warn(&format!(
            "warning: the scenario refers to {missing:?}, which is neither in the bundle nor on this machine"
        ));
    }
    let mut provenance = Provenance::default();
    if checks_fix || layout.needs_checkout {
        let checkout = checkout.as_ref().filter(|checkout| checks_fix || !home::is_within(&checkout.folder));
        let Some(RecipientCheckout { project, folder }) = checkout else {
            return Err(Failure::Usage(
                "this replay needs the project's files; start it in a checkout of the project".into(),
            ));
        };
        yaml = project::move_paths(engine, &yaml, &root.join(PROJECT_FOLDER), folder);
        provenance.checkout = Some(project.clone());
    }
    if checks_fix {
        provenance.surroundings = surroundings::as_caller(recorded);
        return Ok((parse(engine, &yaml)?, provenance));
    }

    provenance.is_bundled = true;
    show_folders(&layout, &root, &mut directories);
    if let (Some(seen), Some(checkout), true) = (layout.folders.get(PROJECT_FOLDER), &checkout, layout.needs_checkout) {
        directories.insert(seen.clone(), vec![checkout.folder.clone()]);
    }
    let candidates = checkout.map(|checkout| checkout.folder).into_iter().chain(recipient.starts.iter().cloned());
    let has_containers = !layered_directories(&scenario).is_empty();
    show_dependencies(engine, &layout, &root, has_containers, candidates, &mut directories)?;
    // No simulation has seen which runtimes and system files a checker program uses.
    let mut for_checkers = directories.clone();
    for_checkers.insert(root.clone(), vec![root.clone()]);
    let mut variables = inherited_variables(archive);
    variables.extend(recorded.map(RunFingerprint::needed_variables).unwrap_or_default());
    let for_checkers = checker_surroundings(variables, for_checkers);
    show_home(&layout, recorded.and_then(RunFingerprint::home), &mut directories);
    let system = layout.folders.contains_key(SYSTEM_FOLDER).then(|| root.join(SYSTEM_FOLDER));
    provenance.surroundings = match recorded {
        Some(recorded) if planner.backend.is_none_or(|name| name == SIM) => {
            surroundings::as_recorded(recorded, directories, system)
        }
        Some(recorded) => Surroundings { user: None, ..surroundings::as_recorded(recorded, directories, None) },
        None => Surroundings { variables: Some(inherited_variables(archive)), directories, ..Surroundings::default() },
    };
    load_archives(engine, archive, recipient.out, &mut provenance)?;
    let mut scenario = parse(engine, &yaml)?;
    confine_checkers(&mut scenario, &for_checkers);
    Ok((scenario, provenance))
}

/// The recipient's values of the base variables, and of those that the scenario expands.
fn inherited_variables(archive: &Archive) -> BTreeMap<String, String> {
    let inherited: Vec<String> = archive.list(INHERITED).collect();
    let mut variables = caller_variables();
    variables.retain(|name, _| is_base_variable(name) || inherited.contains(name));
    variables
}

/// Adds an empty home directory, which has only the recipient's runtimes.
fn checker_surroundings(variables: BTreeMap<String, String>, mut directories: Directories) -> Surroundings {
    show_home(&Layout::default(), None, &mut directories);
    Surroundings { variables: Some(variables), directories, ..Surroundings::default() }
}

fn confine_checkers(scenario: &mut Scenario, surroundings: &Surroundings) {
    for checker in scenario.checkers.iter_mut().flatten() {
        checker.surroundings = surroundings.clone();
    }
}

/// Confines the checker programs of a bundle of state machines. It has no files, so they see those of the recipient's
/// working directory.
pub(crate) fn confine_machine_checkers(scenario: &mut Scenario, archive: &Archive, recipient: &Recipient<'_>) {
    let checkout = recipient.starts.first().filter(|directory| !home::is_within(directory));
    let directories = checkout.map(|directory| (directory.clone(), vec![directory.clone()])).into_iter().collect();
    scenario.keep.clear();
    confine_checkers(scenario, &checker_surroundings(inherited_variables(archive), directories));
}

/// Parses the scenario of a bundle, whose programs may change none of the recipient's files.
fn parse(engine: &Engine, yaml: &str) -> Result<Scenario, Failure> {
    let parse = |yaml: &str| {
        let mut tree: Value = duress_yaml::from_str(yaml).unwrap_or_default();
        let kept = tree.as_mapping_mut().and_then(|sections| sections.shift_remove("keep"));
        let yaml = kept.and_then(|_| serde_yaml::to_string(&tree).ok()).unwrap_or_else(|| yaml.into());
        let scenario = Scenario::parse_bytes(yaml.as_bytes(), "the bundle's scenario", &[], &engine.definitions());
        scenario.map_err(|error| Failure::Usage(error.to_string()))
    };
    parse(yaml).or_else(|error| parse(&scenario::upgraded(engine, yaml.as_bytes()).ok_or(error)?))
}

/// Makes the scenario's paths lead into the folders of the bundle.
pub(crate) fn move_into_bundle(mut yaml: String, layout: &Layout, root: &Path) -> String {
    for (folder, seen) in layout.folders.iter().filter(|(folder, _)| *folder != SYSTEM_FOLDER) {
        let unpacked = root.join(folder);
        yaml = project::replace_paths(&yaml, seen, &mut |inside| {
            let path = seen.join(inside);
            if path.starts_with(root) || layout.place(&path)?.0 != folder {
                return None;
            }
            let is_elsewhere = folder == HOME_FOLDER && !unpacked.join(inside).exists();
            if is_elsewhere { home::runtime_of(inside).and(home::own()) } else { Some(unpacked.clone()) }
        });
    }
    yaml
}

fn find_images(
    yaml: &str,
    layout: &Layout,
    root: &Path,
    checkout: Option<&RecipientCheckout>,
) -> serde_yaml::Result<String> {
    let (Some(here), unpacked) = (here_of(yaml), root.join(PROJECT_FOLDER)) else { return Ok(yaml.into()) };
    let seen = layout.folders.get(PROJECT_FOLDER).map(PathBuf::as_path);
    let own = checkout.map(|checkout| checkout.folder.as_path());
    let pairs = [(Some(&*unpacked), own), (seen, own), (Some(&*unpacked), seen)];
    let counterparts = pairs.into_iter().filter_map(|(old, new)| old.zip(new)).collect();
    let mut scenario: Value = duress_yaml::from_str(yaml)?;
    ImageFinder { here: &here, counterparts }.update(&mut scenario["target"]);
    serde_yaml::to_string(&scenario)
}

/// Brings the images of a standalone bundle into the image cache.
fn load_archives(
    engine: &Engine,
    archive: &mut Archive,
    out: &Path,
    provenance: &mut Provenance,
) -> Result<(), Failure> {
    let names: Vec<String> =
        archive.names().filter(|name| name.starts_with(IMAGES) || name == migration::SYSTEM).collect();
    for name in names {
        let failed = |error| Failure::infrastructure(&format!("cannot load the bundle's {name:?}"), error);
        let mut file = tempfile::NamedTempFile::new_in(out.join(UNPACKED)).map_err(failed)?;
        archive.extract(&name, file.as_file_mut())?;
        let root = images::load(engine, &format!("{name:?} of the bundle"), file.path()).map_err(failed)?;
        if name == migration::SYSTEM {
            let Surroundings { variables, root: system, .. } = &mut provenance.surroundings;
            *system = Some(root);
            let path = archive.field(migration::SEARCH_PATH)?.unwrap_or_default();
            variables.get_or_insert_default().insert("PATH".into(), path);
        } else {
            provenance.has_images = true;
        }
    }
    Ok(())
}

/// The error that asks for consent.
fn refusal(archive: &Archive, yaml: &[u8], recorded: Option<&RunFingerprint>) -> Failure {
    let mut message = format!(
        "this bundle runs programs with your permissions. Read its scenario and files, then pass --allow-programs\n\n{}",
        String::from_utf8_lossy(yaml)
    );
    let files: Vec<String> = archive.names().filter(|name| name.starts_with(FILES) || name.ends_with(".tar")).collect();
    if !files.is_empty() {
        message += &format!("\nfiles: {}", text::list(&files, MAX_LISTED));
    }
    let withheld = recorded.into_iter().flat_map(RunFingerprint::withheld_variables).cloned();
    let variables: Vec<String> = archive.list("variables").chain(archive.list(INHERITED)).chain(withheld).collect();
    if !variables.is_empty() {
        message += &format!("\nenvironment variables it reads: {}", variables.join(", "));
    }
    Failure::Usage(message)
}
