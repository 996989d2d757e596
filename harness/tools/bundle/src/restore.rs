//! Turns a received bundle back into a scenario that can run: unpacks its files and fills in the masked values.

use std::fs::{DirBuilder, File};
use std::io;
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Component, Path, PathBuf};

use duress_deploy_api::image_name;
use duress_engine::real::images;
use duress_engine::replay::{Provenance, ReplayPlanner};
use duress_engine::{Engine, Failure, scenario};
use duress_scenario::Scenario;
use duress_secrets::files::{FOLDER, MAX_BYTES, MAX_FILES, ROOT_TOKEN};
use duress_secrets::portable::{layered_directories, program_directories};
use duress_secrets::secrets;
use duress_secrets::secrets::{splice, token};
use serde_yaml::{Mapping, Value};

use crate::checkout::BundledProject;
use crate::open::{Archive, PROJECT, SEARCH_PATH};
use crate::standalone::{IMAGES, SYSTEM};

/// The folder of a store into which bundles are unpacked. The files stay, because the replayed runs refer to them.
const UNPACKED: &str = ".bundles";

/// The scenario `yaml` of the bundle at `path`, ready to run. Nothing is written or read from the environment before the
/// user has allowed its programs. A check for a fix gets the files of the checkout, and any other replay those of the bundle.
pub(crate) fn restore(
    planner: &ReplayPlanner<'_>,
    path: &Path,
    yaml: &[u8],
    out: &Path,
) -> Result<(Scenario, Provenance), Failure> {
    let &ReplayPlanner { engine, allow_programs, checks_fix, .. } = planner;
    let mut archive = Archive::open(path)?;
    let parse = |yaml: &[u8]| {
        let scenario = Scenario::parse_bytes(yaml, "the bundle's scenario", &[], &engine.definitions());
        scenario.map_err(|error| Failure::Usage(error.to_string()))
    };
    if !archive.is_portable() {
        let upgraded = |error| scenario::upgraded(engine, yaml).ok_or(error).and_then(|text| parse(text.as_bytes()));
        let scenario = parse(yaml).or_else(upgraded)?;
        return match allow_programs || !duress_engine::replay::runs_programs(engine, &scenario) {
            true => Ok((scenario, Provenance::default())),
            false => Err(refusal(&archive, yaml)),
        };
    }
    if !allow_programs {
        return Err(refusal(&archive, yaml));
    }
    let restored = unpack(&mut archive, yaml, out, &|name| std::env::var(name).ok())?;
    let (mut restored, moved) = find_checkouts(engine, restored).map_err(|error| archive.invalid(&error))?;
    for missing in archive.list("external").filter(|path| !Path::new(path).exists() && !moved.contains(path)) {
        engine.warn(&format!(
            "warning: the scenario refers to {missing:?}, which is neither in the bundle nor on this machine"
        ));
    }
    let mut provenance = Provenance { is_bundled: !checks_fix, ..Provenance::default() };
    if checks_fix {
        let project: BundledProject = archive.field(PROJECT)?.unwrap_or_default();
        let Some((checkout, moved)) = project.in_checkout(engine, &restored, path) else {
            return Err(Failure::Usage(
                "--check-fix cannot find the place of the bundle's files in this checkout".into(),
            ));
        };
        (provenance.checkout, restored) = (Some(checkout), moved);
    } else {
        load_archives(engine, &mut archive, out, &mut provenance)?;
    }
    Ok((parse(restored.as_bytes())?, provenance))
}

/// Brings the images and the machine's files of a standalone bundle into the image cache.
fn load_archives(
    engine: &Engine,
    archive: &mut Archive,
    out: &Path,
    provenance: &mut Provenance,
) -> Result<(), Failure> {
    let names: Vec<String> = archive.names().filter(|name| name.starts_with(IMAGES) || name == SYSTEM).collect();
    for name in names {
        let failed = |error| Failure::infrastructure(&format!("cannot load the bundle's {name:?}"), error);
        let mut file = tempfile::NamedTempFile::new_in(out.join(UNPACKED)).map_err(failed)?;
        archive.extract(&name, file.as_file_mut())?;
        let root = images::load(engine, &format!("{name:?} of the bundle"), file.path()).map_err(failed)?;
        if name == SYSTEM {
            provenance.system = Some((root, archive.field(SEARCH_PATH)?.unwrap_or_default()));
        } else {
            provenance.has_images = true;
        }
    }
    Ok(())
}

/// The error that asks for consent.
fn refusal(archive: &Archive, yaml: &[u8]) -> Failure {
    let mut message = format!(
        "this bundle runs programs with your permissions. Read its scenario and files, then pass --allow-programs\n\n{}",
        String::from_utf8_lossy(yaml)
    );
    let files: Vec<String> =
        archive.names().filter(|name| name.starts_with(FOLDER) || name.ends_with(".tar")).collect();
    for (label, names) in [("files", files), ("environment variables it reads", archive.list("variables").collect())] {
        if !names.is_empty() {
            message += &format!("\n{label}: {}", names.join(", "));
        }
    }
    Failure::Usage(message)
}

/// Unpacks the bundle's files into a new directory under `out`, and returns the scenario's YAML with all tokens replaced.
pub(crate) fn unpack(
    archive: &mut Archive,
    yaml: &[u8],
    out: &Path,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<String, Failure> {
    let is_name =
        |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let (mut values, mut missing) = (Vec::new(), Vec::new());
    for variable in archive.list("variables") {
        if !is_name(&variable) {
            return Err(archive.invalid(&format!("{variable:?} is not a valid variable name")));
        }
        match environment(&variable) {
            Some(value) => values.push((token(&variable), value)),
            None => missing.push(variable),
        }
    }
    if !missing.is_empty() {
        let missing = missing.join(", ");
        return Err(Failure::Usage(format!(
            "the bundle's credentials are masked; set these environment variables: {missing}. ISSUE.md says where each is used"
        )));
    }
    let mut scenario: Value =
        duress_yaml::from_slice(yaml).map_err(|error| archive.invalid(&format!("scenario.yaml: {error}")))?;
    let files = read_files(archive)?;

    let failed = |error| Failure::infrastructure(&format!("cannot unpack the bundle in {}", out.display()), error);
    let root = new_directory(&out.join(UNPACKED)).map_err(failed)?;
    let Some(root_text) = root.to_str() else {
        return Err(Failure::Usage(format!(
            "a scenario cannot refer to {}, which is not UTF-8; choose another --runs-dir",
            root.display()
        )));
    };
    values.push((ROOT_TOKEN.into(), root_text.into()));
    let fill = |text: &str| {
        let edits = values.iter().flat_map(|(token, value)| {
            text.match_indices(token).map(|(at, token)| (at..at + token.len(), value.clone()))
        });
        splice(text, edits.collect()).0
    };
    for (name, bytes, is_executable) in files {
        let text = std::str::from_utf8(&bytes).ok().filter(|text| !text.contains('\0')).map(fill);
        write_new(&root.join(name), text.as_ref().map_or(&bytes, |text| text.as_bytes()), is_executable)
            .map_err(failed)?;
    }
    secrets::visit_strings(&mut scenario, &mut |text| *text = fill(text));
    if let Some(here) = scenario.get_mut("target").and_then(|target| target.get_mut("here")) {
        let name = here
            .as_str()
            .filter(|name| is_inside(name))
            .ok_or_else(|| archive.invalid(&"`here` is outside the bundle"))?;
        std::fs::create_dir_all(root.join(name)).map_err(failed)?;
        let unpacked = Value::from(format!("{root_text}/{name}"));
        let packed = std::mem::replace(here, unpacked.clone());
        for directory in program_directories(&mut scenario).filter(|directory| **directory == packed) {
            directory.clone_from(&unpacked);
        }
    }
    if let Some(target) = scenario.get_mut("target") {
        find_images(target);
    }
    serde_yaml::to_string(&scenario).map_err(|error| archive.invalid(&error))
}

/// Points the names of images in files to the recipient's checkout. A bundle has only their digests.
fn find_images(settings: &mut Value) {
    for (key, value) in settings.as_mapping_mut().into_iter().flatten() {
        match (key.as_str(), value) {
            (Some("image"), Value::String(name)) => *name = image_name::with_path(name, in_checkout),
            (Some("groups"), Value::Mapping(members)) => members.values_mut().for_each(find_images),
            (Some("file"), Value::String(text)) => {
                let Ok(mut project @ Value::Mapping(_)) = duress_yaml::from_str::<Value>(text) else { continue };
                let services = project.get_mut("services").and_then(Value::as_mapping_mut);
                services.into_iter().flat_map(Mapping::values_mut).for_each(find_images);
                *text = serde_yaml::to_string(&project).unwrap_or_default();
            }
            _ => {}
        }
    }
}

/// Points the mounts of directories that were too large to pack, and that this machine lacks, to the recipient's
/// checkout. Also returns the sender's paths of those directories.
fn find_checkouts(engine: &Engine, yaml: String) -> serde_yaml::Result<(String, Vec<String>)> {
    let mut scenario: Value = duress_yaml::from_str(&yaml)?;
    let mut missing = layered_directories(&scenario);
    missing.retain(|directory| !Path::new(directory).exists());
    if missing.is_empty() {
        return Ok((yaml, missing));
    }
    let current = std::env::current_dir().unwrap_or_default();
    for old in &missing {
        if missing.iter().any(|outer| outer != old && Path::new(old).starts_with(outer)) {
            continue;
        }
        let mut new = in_checkout(old);
        if !new.exists() || current.file_name() == Path::new(old).file_name() {
            new.clone_from(&current);
        }
        engine.warn(&format!("warning: the bundle lacks the directory {old:?}, so {new:?} is mounted in its place"));
        let (old, new) = (old.replace('$', "$$"), new.to_string_lossy().replace('$', "$$"));
        secrets::visit_strings(&mut scenario, &mut |text| {
            if let Some(rest) = text.strip_prefix(&old)
                && (rest.is_empty() || rest.starts_with('/'))
            {
                *text = format!("{new}{rest}");
            }
        });
    }
    Ok((serde_yaml::to_string(&scenario)?, missing))
}

/// The sender's path if it exists, or else the longest end of it that exists in the current directory.
fn in_checkout(path: &str) -> PathBuf {
    let mut rest = Path::new(path).components();
    while !rest.as_path().exists() {
        if rest.next().is_none() {
            return path.into();
        }
    }
    std::path::absolute(rest).unwrap_or_else(|_| path.into())
}

/// Whether `name` is a relative path that stays inside the bundle's folder of files.
fn is_inside(name: &str) -> bool {
    name.starts_with(FOLDER) && Path::new(name).components().all(|component| matches!(component, Component::Normal(_)))
}

/// The name, contents and executable bit of each of the scenario's files, within the limits.
fn read_files(archive: &mut Archive) -> Result<Vec<(String, Vec<u8>, bool)>, Failure> {
    let names: Vec<String> = archive.names().filter(|name| name.starts_with(FOLDER)).collect();
    if names.len() > MAX_FILES {
        return Err(archive.invalid(&format!("its scenario has more than {MAX_FILES} files")));
    }
    // Tokens can be longer than the values that they replace.
    let mut budget = MAX_BYTES + (16 << 20);
    let mut files = Vec::new();
    for name in names {
        if !is_inside(&name) {
            return Err(archive.invalid(&format!("{name:?} is outside the bundle")));
        }
        let bytes = archive.read(&name, budget)?;
        budget -= bytes.len() as u64;
        let is_executable = archive.is_executable(&name);
        files.push((name, bytes, is_executable));
    }
    Ok(files)
}

/// Creates an empty directory in `parent` that only this user can enter, since it will hold credentials.
fn new_directory(parent: &Path) -> io::Result<PathBuf> {
    std::fs::create_dir_all(parent)?;
    let path = parent.canonicalize()?.join(format!("{}-{}", std::process::id(), scenario::fresh_seed()));
    DirBuilder::new().mode(0o700).create(&path)?;
    Ok(path)
}

/// Writes a regular file. Links are never created, so no path can lead out of the new directory.
fn write_new(path: &Path, bytes: &[u8], is_executable: bool) -> io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    File::options()
        .write(true)
        .create_new(true)
        .mode(if is_executable { 0o755 } else { 0o644 })
        .open(path)?
        .write_all(bytes)
}
