//! Gives a scenario and its files the layout of a bundle, without masking.
//!
//! The program simulator runs every scenario in this layout, so that a run and the replay of its bundle see the same
//! paths and files.

use std::path::Path;

use duress_program_sim_api::{RelocatedFile, RelocatedScenario};
use serde_yaml::Value;

use crate::files::{FOLDER, Files, ROOT_TOKEN};
use crate::portable::program_directories;
use crate::secrets::{self, splice};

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
    let mut texts = Vec::new();
    secrets::visit(&mut scenario, &mut |text, _| texts.push(text.clone()));
    let files = Files::collect(&texts, Path::new(here), true);
    let rewrite = |text: &str| {
        let edits = files.edits(text).into_iter().map(|(range, path)| (range, path.replace(ROOT_TOKEN, root)));
        splice(text, edits.collect()).0
    };
    secrets::visit(&mut scenario, &mut |text, _| *text = rewrite(text));
    let new_here = format!("{root}/{}", files.here_name());
    scenario["target"]["here"] = new_here.as_str().into();
    for directory in program_directories(&mut scenario).filter(|directory| directory.as_str() == Some(here)) {
        *directory = new_here.as_str().into();
    }

    let yaml = serde_yaml::to_string(&scenario).map_err(|error| error.to_string())?;
    let mut relocated = RelocatedScenario { yaml, ..RelocatedScenario::default() };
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
