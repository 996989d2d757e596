//! Gives a scenario and its files the layout of a bundle, without masking.
//!
//! The program simulator runs every scenario in this layout, so that a run and the replay of its bundle see the same
//! paths and files.

use std::path::{Path, PathBuf};

use duress_program_sim_api::{RelocatedFile, RelocatedScenario};
use duress_secrets::files::{FOLDER, Files, ROOT_TOKEN, Reach};
use duress_secrets::portable::{LAYERED_DIRECTORIES, program_directories};
use duress_secrets::secrets::{self, splice};
use serde_yaml::Value;

/// Stands for the name of an image.
const PINNED: &str = "pinned";

/// Converts a resolved scenario as if it had been bundled, and unpacked into the directory `root`.
///
/// # Errors
/// If the YAML is malformed.
pub fn relocate(yaml: &str, root: &str) -> Result<RelocatedScenario, String> {
    let mut scenario: Value = duress_yaml::from_str(yaml).map_err(|error| error.to_string())?;
    let here = scenario.get_mut("target").and_then(|target| target.get_mut("here")).map(std::mem::take);
    let Some(here) = here.as_ref().and_then(Value::as_str) else {
        return Ok(RelocatedScenario { yaml: yaml.into(), ..RelocatedScenario::default() });
    };
    forget_image_names(&mut scenario["target"]);
    let test_directory = relocate_tests(&mut scenario["workload"], root);
    // The paths in a Compose project are those of its containers, apart from the sources of mounts.
    let project = (scenario["target"]["kind"] == "compose").then(|| std::mem::take(&mut scenario["target"]["file"]));
    let mut texts = Vec::new();
    secrets::visit_strings(&mut scenario, &mut |text| texts.push(text.clone()));
    let files = Files::collect(&texts, Path::new(here), Reach::Everything);
    let rewrite = |text: &str| {
        let edits = files.edits(text).into_iter().map(|(range, path)| (range, path.replace(ROOT_TOKEN, root)));
        splice(text, edits.collect()).0
    };
    secrets::visit_strings(&mut scenario, &mut |text| *text = rewrite(text));
    let new_here = format!("{root}/{}", files.here_name());
    scenario["target"]["here"] = new_here.as_str().into();
    for directory in program_directories(&mut scenario).filter(|directory| directory.as_str() == Some(here)) {
        *directory = new_here.as_str().into();
    }

    let mut relocated = RelocatedScenario { test_directory, ..RelocatedScenario::default() };
    if let Some(project) = project {
        scenario["target"]["file"] =
            relocate_project(project.as_str().unwrap_or_default(), root, here.as_ref(), &mut relocated)?.into();
    }
    relocated.yaml = serde_yaml::to_string(&scenario).map_err(|error| error.to_string())?;
    relocated.directories.insert(new_here.into(), here.into());
    let project = Path::new(root).join(FOLDER).join("project");
    for (original, input) in &files.packed {
        let path = Path::new(root).join(files.name(original));
        let parents = path.ancestors().zip(original.ancestors()).skip(1);
        let parents = parents.take_while(|(new, _)| new.starts_with(&project));
        relocated.directories.extend(parents.map(|(new, old)| (new.into(), old.into())));
        let bytes = input.text().map_or_else(|| input.bytes.clone(), |text| rewrite(text).into());
        relocated
            .files
            .insert(path, RelocatedFile { original: original.clone(), bytes, is_executable: input.is_executable });
    }
    Ok(relocated)
}

/// Moves the directory of the workload `tests`, which is mounted whole. Returns its new and its original path.
fn relocate_tests(workload: &mut Value, root: &str) -> Option<(PathBuf, PathBuf)> {
    if let Value::Sequence(parts) = workload {
        return parts.iter_mut().find_map(|part| relocate_tests(part, root));
    }
    if workload.get("kind")? != "tests" {
        return None;
    }
    let (new, original) = (format!("{root}/checkout"), PathBuf::from(workload.get("here")?.as_str()?));
    workload["here"] = new.as_str().into();
    Some((new.into(), original))
}

fn entries(map: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    map.and_then(Value::as_mapping_mut).into_iter().flat_map(|map| map.values_mut())
}

/// A simulation knows its images by their digests.
fn forget_image_names(target: &mut Value) {
    target.get_mut("image").into_iter().filter(|name| name.is_string()).for_each(|name| *name = PINNED.into());
    entries(target.get_mut("groups")).for_each(forget_image_names);
}

/// Moves the host paths of a resolved Compose project below `root`. A path inside another one stays inside it.
fn relocate_project(yaml: &str, root: &str, here: &Path, relocated: &mut RelocatedScenario) -> Result<String, String> {
    let mut project: Value = duress_yaml::from_str(yaml).map_err(|error| error.to_string())?;
    let mut sources: Vec<&mut Value> = Vec::new();
    for (section, resources) in project.as_mapping_mut().into_iter().flatten() {
        if section.as_str() == Some(LAYERED_DIRECTORIES) {
            sources.extend(resources.as_sequence_mut().into_iter().flatten());
            continue;
        }
        for resource in entries(Some(resources)).filter_map(Value::as_mapping_mut) {
            match section.as_str() {
                Some("configs" | "secrets") => sources.extend(resource.get_mut("file")),
                Some("volumes") => {
                    sources.extend(resource.get_mut("driver_opts").and_then(|all| all.get_mut("device")))
                }
                Some("services") => {
                    resource.shift_remove("build");
                    resource.insert("image".into(), PINNED.into());
                    let volumes = resource.get_mut("volumes").and_then(Value::as_sequence_mut).into_iter().flatten();
                    sources.extend(volumes.filter_map(|volume| volume.get_mut("source")));
                }
                _ => {}
            }
        }
    }
    sources.retain(|source| source.as_str().is_some_and(|path| path.starts_with('/')));
    let paths: Vec<PathBuf> =
        sources.iter().filter_map(|source| Some(source.as_str()?.replace("$$", "$").into())).collect();
    for (source, path) in sources.into_iter().zip(&paths) {
        let (outer, number) =
            paths.iter().zip(0..).filter(|(outer, _)| path.starts_with(outer)).min().unwrap_or((path, 0));
        // The name of a directory that holds the project differs between checkouts.
        let name = if here.starts_with(outer) { "project".as_ref() } else { outer.file_name().unwrap_or_default() };
        let new = Path::new(root).join(format!("mounts/{number}")).join(name);
        let inner: PathBuf = new.iter().chain(path.iter().skip(outer.iter().count())).collect();
        *source = inner.to_string_lossy().replace('$', "$$").into();
        relocated.mounts.insert(new, outer.clone());
    }
    for path in project[LAYERED_DIRECTORIES].as_sequence().into_iter().flatten().filter_map(Value::as_str) {
        relocated.layered.push(path.replace("$$", "$").into());
    }
    serde_yaml::to_string(&project).map_err(|error| error.to_string())
}
