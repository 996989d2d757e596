//! Gives a scenario the paths that a simulation sees, so that a run and its replay in another checkout have the same ones.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use duress_deploy_api::view::Surroundings;
use duress_secrets::portable::LAYERED_DIRECTORIES;
use serde_yaml::Value;

/// Stands for the name of an image.
const PINNED: &str = "pinned";
/// The directory of the sources of containers' mounts.
pub(crate) const MOUNTS: &str = "/duress/mounts";

/// A scenario as its simulated controller reads it.
#[derive(Clone, Debug, Default)]
pub struct RelocatedScenario {
    /// The scenario as YAML, with the new paths.
    pub(crate) yaml: String,
    /// The sources of a Compose project's bind mounts: the machine's path for each new one.
    pub(super) mounts: BTreeMap<PathBuf, PathBuf>,
    /// The same, including the sources that lie inside others.
    pub(super) sources: BTreeMap<PathBuf, PathBuf>,
    /// For each bind mount of a service, its path in the container and its source on the machine.
    pub(crate) targets: Vec<(PathBuf, PathBuf)>,
}

impl RelocatedScenario {
    /// Converts the YAML of a resolved scenario.
    pub(crate) fn new(yaml: &str, surroundings: &Surroundings) -> io::Result<RelocatedScenario> {
        let mut scenario: Value = duress_yaml::from_str(yaml).map_err(io::Error::other)?;
        let mut relocated = RelocatedScenario::default();
        let target = &mut scenario["target"];
        forget_image_names(target);
        // The paths in a Compose project are those of its containers, apart from the sources of mounts.
        let mut project = None;
        if target["kind"] == "compose" {
            let here = PathBuf::from(target["here"].as_str().unwrap_or_default());
            let file = std::mem::take(&mut target["file"]);
            project = Some(relocated.relocate_project(file.as_str().unwrap_or_default(), &here)?);
        }
        move_paths(&mut scenario, surroundings);
        if let Some(project) = project {
            scenario["target"]["file"] = project.into();
        }
        relocated.yaml = serde_yaml::to_string(&scenario).map_err(io::Error::other)?;
        Ok(relocated)
    }

    /// Moves the host paths of a resolved Compose project below [`MOUNTS`]. A path inside another one stays inside it.
    fn relocate_project(&mut self, yaml: &str, here: &Path) -> io::Result<String> {
        let mut project: Value = duress_yaml::from_str(yaml).map_err(io::Error::other)?;
        let services = project["services"].as_mapping().into_iter().flat_map(|services| services.values());
        for volume in services.filter_map(|service| service["volumes"].as_sequence()).flatten() {
            if let (Some(target), Some(source)) = (host_path(&volume["target"]), host_path(&volume["source"])) {
                self.targets.push((target, source));
            }
        }
        let sources = host_paths(&mut project);
        let paths: Vec<PathBuf> = sources.iter().filter_map(|source| host_path(source)).collect();
        for (source, path) in sources.into_iter().zip(&paths) {
            let (outer, number) =
                paths.iter().zip(0..).filter(|(outer, _)| path.starts_with(outer)).min().unwrap_or((path, 0));
            // The name of a directory that holds the project differs between checkouts.
            let name = if here.starts_with(outer) { "project".as_ref() } else { outer.file_name().unwrap_or_default() };
            let new = Path::new(MOUNTS).join(number.to_string()).join(name);
            let inner: PathBuf = new.iter().chain(path.iter().skip(outer.iter().count())).collect();
            *source = inner.to_string_lossy().replace('$', "$$").into();
            self.mounts.insert(new, outer.clone());
            self.sources.insert(inner, path.clone());
        }
        serde_yaml::to_string(&project).map_err(io::Error::other)
    }
}

/// The absolute path in a value of a resolved Compose project, in which every `$` is doubled.
fn host_path(value: &Value) -> Option<PathBuf> {
    Some(value.as_str().filter(|path| path.starts_with('/'))?.replace("$$", "$").into())
}

/// The values of a project that are paths of this machine. The services lose the names of their images.
fn host_paths(project: &mut Value) -> Vec<&mut Value> {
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
    sources.retain(|source| host_path(source).is_some());
    sources
}

fn entries(map: Option<&mut Value>) -> impl Iterator<Item = &mut Value> {
    map.and_then(Value::as_mapping_mut).into_iter().flat_map(|map| map.values_mut())
}

/// A simulation knows its images by their digests.
fn forget_image_names(target: &mut Value) {
    target.get_mut("image").into_iter().filter(|name| name.is_string()).for_each(|name| *name = PINNED.into());
    entries(target.get_mut("groups")).for_each(forget_image_names);
}

/// Replaces the paths that lead into a layer of the `surroundings` with those that programs see.
fn move_paths(value: &mut Value, surroundings: &Surroundings) {
    match value {
        Value::String(text) => *text = move_in_text(text, surroundings),
        Value::Sequence(items) => items.iter_mut().for_each(|item| move_paths(item, surroundings)),
        Value::Mapping(fields) => fields.values_mut().for_each(|field| move_paths(field, surroundings)),
        _ => {}
    }
}

fn move_in_text(text: &str, surroundings: &Surroundings) -> String {
    let mut layers: Vec<(&str, &str)> = Vec::new();
    for (seen, sources) in &surroundings.directories {
        layers.extend(sources.iter().filter_map(|source| Some((source.to_str()?, seen.to_str()?))));
    }
    // One layer may lie inside another.
    layers.sort_by_key(|(source, _)| std::cmp::Reverse(source.len()));
    let is_separator = |c: char| c.is_whitespace() || "\"'`=:;,|&<>()[]{}".contains(c);
    let mut moved = String::new();
    let mut done = 0;
    for (start, _) in text.match_indices('/') {
        if start < done || !text[..start].chars().next_back().is_none_or(is_separator) {
            continue;
        }
        let ends_name = |rest: &str| rest.chars().next().is_none_or(|c| c == '/' || is_separator(c));
        let is_here = |(source, _): &&(&str, &str)| text[start..].strip_prefix(source).is_some_and(ends_name);
        if let Some((source, seen)) = layers.iter().find(is_here) {
            moved.extend([&text[done..start], seen]);
            done = start + source.len();
        }
    }
    moved + &text[done..]
}
