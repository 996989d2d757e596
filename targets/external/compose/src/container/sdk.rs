//! Gives a service the files and variables that Antithesis provides, and lists its test templates.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::{env, io};

use duress_core::history::commands::CommandKind;
use duress_core::seed::Seed;
use duress_deploy_api::guest::paths::{ANTITHESIS, STOP_FAULTS};
use duress_logs::assertions::{QUIET_REQUESTS, SEED_VARIABLE, TEMPLATES, VARIABLE};

use super::{Backing, Mounted, SHARED, VolumeSeed, output};

/// See `sdk/voidstar.rs`, which knows the files of [`ANTITHESIS`].
const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/libvoidstar.so"));
/// The limit on the entries of each directory of templates.
const MAX_FILES: usize = 1_000;

/// In a run of test templates, adds the mounts and variables for one incarnation of a node.
pub(super) fn provide(
    node: &str,
    incarnation: u32,
    mounts: &mut Vec<Mounted>,
    environment: &mut Vec<(String, Option<String>)>,
) -> io::Result<()> {
    let seed = env::var(SEED_VARIABLE).ok().and_then(|seed| seed.parse().ok());
    let Some((seed, own)) = seed.zip(env::var_os(VARIABLE).map(PathBuf::from)) else { return Ok(()) };
    let path = Path::new(SHARED).join(format!("+{node}.sdk-{incarnation}"));
    let publish = |file: &Path, content: &[u8]| {
        fs::write(file, content).and_then(|()| fs::set_permissions(file, Permissions::from_mode(0o777)))
    };
    fs::create_dir(&path).and_then(|()| fs::set_permissions(&path, Permissions::from_mode(0o777)))?;
    publish(&path.join("libvoidstar.so"), LIBRARY)?;
    publish(&path.join("streams"), &Seed(seed).decide(&[incarnation.into()]).bits().to_le_bytes())?;
    publish(&path.join("stop-faults"), include_bytes!("../../sdk/stop-faults.sh"))?;
    let library = own.with_extension("library.log");
    // An empty file would mean that a buffer was lost.
    publish(&library, b"{}\n")?;
    // Some scripts truncate their file, and some write it only if it is missing.
    let scripts = own.with_file_name(format!("antithesis@command.scripts.{incarnation}.log"));
    let requests = own.with_file_name(QUIET_REQUESTS);
    for (file, name) in [(library, "library.jsonl"), (scripts, "sdk.jsonl"), (requests, "quiet.jsonl")] {
        symlink(output::path_in_service(&file), path.join(name))?;
    }
    for (target, subpath) in [(ANTITHESIS, ""), ("/usr/lib/libvoidstar.so", "libvoidstar.so")] {
        let backing = Backing::Directory { path: path.clone(), subpath: subpath.into(), seed: VolumeSeed::Empty };
        mounts.push(Mounted { target: target.into(), read_only: false, backing });
    }
    // A project may set the variable for runs outside Antithesis, which would hide its assertions.
    environment.retain(|(name, _)| name != VARIABLE);
    environment.extend([("ANTITHESIS_OUTPUT_DIR".into(), Some(ANTITHESIS.into())), (SEED_VARIABLE.into(), None)]);
    environment.push(("ANTITHESIS_STOP_FAULTS".into(), Path::new("/bin/sh").exists().then(|| STOP_FAULTS.into())));
    Ok(())
}

/// The executable files of all templates, as `TEMPLATE/FILE`.
pub(super) fn list_templates() -> io::Result<Vec<String>> {
    let mut files = Vec::new();
    for template in names(TEMPLATES.as_ref())? {
        for file in names(&Path::new(TEMPLATES).join(&template))? {
            let name = format!("{template}/{file}");
            match Path::new(TEMPLATES).join(&name).metadata() {
                Ok(status) if status.is_dir() => {}
                Ok(status) if status.permissions().mode() & 0o111 != 0 => files.push(name),
                _ if CommandKind::of_file(&file).is_some() => {
                    return Err(io::Error::other(format!("{TEMPLATES}/{name} is not executable")));
                }
                _ => {}
            }
        }
    }
    Ok(files)
}

/// The names in a directory, without helpers. Anything but a directory has none.
fn names(directory: &Path) -> io::Result<Vec<String>> {
    let entries = directory.is_dir().then(|| fs::read_dir(directory)).transpose()?.into_iter().flatten();
    let name = |(count, entry): (usize, io::Result<fs::DirEntry>)| match entry?.file_name().into_string() {
        _ if count == MAX_FILES => Err(io::Error::other(format!("{directory:?} has more than {MAX_FILES} files"))),
        Ok(name) if !name.contains(char::is_control) => Ok(name),
        _ => Err(io::Error::other(format!("a name in {directory:?} is not printable"))),
    };
    entries.enumerate().map(name).filter(|name| !name.as_ref().is_ok_and(|name| name.starts_with("helper_"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The library is compiled without any crate, so it spells the directory itself.
    #[test]
    fn the_library_uses_the_mounted_directory() {
        for file in ["library.jsonl", "streams"] {
            assert!(String::from_utf8_lossy(LIBRARY).contains(&format!("{ANTITHESIS}/{file}\0")), "{file}");
        }
    }
}
