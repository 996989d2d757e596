//! Writes the files of a received bundle to a new directory, and fills in the masked values.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use duress_engine::run_dir::create_private;
use duress_engine::{Failure, files, scenario};
use duress_secrets::files::as_text;
use duress_secrets::secrets::{self, splice, token};
use serde_yaml::Value;

use crate::layout::{FILES, HOME_FOLDER, Kind, Layout, is_inside};
use crate::open::{Archive, MAX_FILES, MAX_TREE_BYTES};
use crate::{home, migration};

/// The folder of a store into which bundles are unpacked. The files stay, because the replayed runs refer to them.
pub(crate) const UNPACKED: &str = ".bundles";

/// The value of a variable, by its name.
pub(crate) type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A bundle on this machine.
pub(crate) struct Unpacked {
    /// The directory that holds its folders.
    pub(crate) root: PathBuf,
    pub(crate) layout: Layout,
    /// The scenario with its credentials. Its paths are still the sender's.
    pub(crate) scenario: Value,
}

/// Unpacks the bundle's files into a new directory under `out`.
pub(crate) fn unpack(
    archive: &mut Archive,
    yaml: &[u8],
    out: &Path,
    environment: Environment<'_>,
) -> Result<Unpacked, Failure> {
    let mut values = masked_values(archive, environment)?;
    let mut scenario: Value =
        duress_yaml::from_slice(yaml).map_err(|error| archive.invalid(&format!("scenario.yaml: {error}")))?;
    let stored: Option<Layout> = archive.json(Layout::FILE)?;
    let is_released = stored.is_none();
    let layout = stored.unwrap_or_default();
    let names: Vec<String> = archive.names().filter(|name| name.starts_with(FILES)).collect();
    if names.len() > MAX_FILES {
        return Err(archive.invalid(&format!("its scenario has more than {MAX_FILES} files")));
    }
    if let Some(name) =
        names.iter().chain(layout.folders.keys()).chain(layout.entries.keys()).find(|name| !is_inside(name))
    {
        return Err(archive.invalid(&format!("{name:?} is outside the bundle")));
    }

    let failed = |error| Failure::infrastructure(&format!("cannot unpack the bundle in {}", out.display()), error);
    let root = new_directory(&out.join(UNPACKED)).map_err(failed)?;
    let Some(root_text) = root.to_str() else {
        let root = root.display();
        return Err(Failure::Usage(format!(
            "a scenario cannot refer to {root}, which is not UTF-8; choose another --runs-dir"
        )));
    };
    if is_released {
        values.push((migration::ROOT_TOKEN.into(), root_text.into()));
    }
    let fill = |text: &str| {
        let edits = values.iter().flat_map(|(token, value)| {
            text.match_indices(token).map(|(at, token)| (at..at + token.len(), value.clone()))
        });
        splice(text, edits.collect()).0
    };
    // Tokens can be longer than the values that they replace.
    let mut budget = MAX_TREE_BYTES + (16 << 20);
    for name in names {
        let bytes = archive.read(&name, budget)?;
        budget -= bytes.len() as u64;
        let text = as_text(&bytes).map(fill);
        let bytes = text.as_ref().map_or(&*bytes, |text| text.as_bytes());
        create(&root.join(&name), archive.is_executable(&name))
            .and_then(|mut file| file.write_all(bytes))
            .map_err(failed)?;
    }
    complete_tree(&layout, &root).map_err(failed)?;
    secrets::visit_strings(&mut scenario, &mut |text| *text = fill(text));
    if is_released && archive.is_portable() {
        migration::set_directories(&mut scenario, &root)
            .ok_or_else(|| archive.invalid(&"`here` is outside the bundle"))?;
    }
    Ok(Unpacked { root, layout, scenario })
}

/// The token of each masked credential, with its value from the `environment`.
fn masked_values(archive: &Archive, environment: Environment<'_>) -> Result<Vec<(String, String)>, Failure> {
    let is_name =
        |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let mut values = Vec::new();
    let mut missing = Vec::new();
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
    Ok(values)
}

/// Adds the entries that have no contents in the bundle, and gives all entries their modes and times.
///
/// Links come last, when every directory exists, so no path that is written can lead through one.
fn complete_tree(layout: &Layout, root: &Path) -> io::Result<()> {
    layout.folders.keys().try_for_each(|folder| fs::create_dir_all(root.join(folder)))?;
    for (name, entry) in &layout.entries {
        let path = root.join(name);
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        match &entry.kind {
            Kind::Directory => fs::create_dir_all(path)?,
            Kind::Unread { bytes } => create(&path, false)?.set_len(*bytes)?,
            Kind::Installed { xxh3 } => {
                if let Some(own) = installed_file(name, xxh3) {
                    io::copy(&mut File::open(own)?, &mut create(&path, false)?)?;
                }
            }
            Kind::File | Kind::Link { .. } => {}
        }
    }
    for (name, entry) in &layout.entries {
        if let Kind::Link { target } = &entry.kind {
            symlink(target, root.join(name))?;
        }
    }
    for (name, entry) in &layout.entries {
        let path = root.join(name);
        let Some(own) = path.symlink_metadata().ok().filter(|own| !own.is_symlink()) else { continue };
        let (seconds, nanoseconds) = entry.modified;
        File::open(&path)?.set_modified(SystemTime::UNIX_EPOCH + Duration::new(seconds.into(), nanoseconds))?;
        // The recipient must be able to read and to delete everything.
        let least = if own.is_dir() { 0o700 } else { 0o400 };
        fs::set_permissions(&path, Permissions::from_mode(entry.mode & 0o777 | least))?;
    }
    Ok(())
}

/// The file of the caller's home directory for an entry, if it has the recorded contents. The bundle thus learns nothing
/// that its sender did not have.
fn installed_file(name: &str, xxh3: &str) -> Option<PathBuf> {
    let own = home::own()?.join(Path::new(name).strip_prefix(HOME_FOLDER).ok()?).canonicalize().ok()?;
    let is_same = own.is_file() && !home::is_private(&own) && format!("{:032x}", files::hash(&own).ok()?) == xxh3;
    is_same.then_some(own)
}

/// Creates an empty directory in `parent` that only this user can enter, since it will hold credentials.
fn new_directory(parent: &Path) -> io::Result<PathBuf> {
    parent.parent().map_or(Ok(()), create_private)?;
    create_private(parent)?;
    let path = parent.canonicalize()?.join(format!("{}-{}", std::process::id(), scenario::fresh_seed()));
    DirBuilder::new().mode(0o700).create(&path)?;
    Ok(path)
}

fn create(path: &Path, is_executable: bool) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    File::options().write(true).create_new(true).mode(if is_executable { 0o755 } else { 0o644 }).open(path)
}
