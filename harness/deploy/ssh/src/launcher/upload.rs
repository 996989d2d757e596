//! Uploads this program to an SSH host, either once per run or as a cached copy.
//!
//! The copy is in a directory that other users can write to, so it is executed only if this user owns it.

use std::collections::BTreeMap;
use std::process::Command;
use std::sync::{Arc, OnceLock};

use duress_agent::LaunchError;
use duress_agent::command::{capture_output, run_with_input};
use duress_agent::executable::{ExecutableBundle, PROGRAM, THIS_PROGRAM};
use duress_agent::now;
use parking_lot::Mutex;

use super::{client, in_sh};

/// A script that prints the host's architecture, an executable directory and the cached copies. It removes copies
/// unused for a week.
const INSPECT_SCRIPT: &str = include_str!("inspect.sh");

/// Computes a value once per key. Concurrent callers wait and share the result. Failures are not cached.
type OnceMap<K, T> = Mutex<BTreeMap<K, Arc<OnceLock<Result<T, String>>>>>;

fn once<K: Ord + Clone, T: Clone>(
    all: &OnceMap<K, T>,
    key: K,
    make: impl FnOnce() -> Result<T, LaunchError>,
) -> Result<T, LaunchError> {
    let cell = all.lock().entry(key.clone()).or_default().clone();
    let make_shared = || {
        make().map_err(|error| {
            all.lock().remove(&key);
            error.to_string()
        })
    };
    Ok(cell.get_or_init(make_shared).clone()?)
}

/// Ensures that the program is on a host, and returns its directory. With `run`, the copy is private to that run.
///
/// # Errors
/// The reason and a remedy, if the upload fails.
pub(super) fn ensure_installed(destination: &str, run: Option<i64>) -> Result<String, LaunchError> {
    static FOLDERS: OnceMap<(String, Option<i64>), String> = Mutex::new(BTreeMap::new());
    static PROGRAMS: OnceMap<String, Arc<(String, ExecutableBundle)>> = Mutex::new(BTreeMap::new());
    once(&FOLDERS, (destination.into(), run), || {
        let output = run_with_input(client(destination).arg("sh"), INSPECT_SCRIPT.as_bytes())?;
        let values = |key: &'static str| output.lines().filter_map(move |line| Some(line.split_once(key)?.1));
        let is_word = |kind: &&str| kind.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let kind = values("duress processor ").find(is_word).ok_or("cannot determine the host's CPU architecture")?;
        let nowhere = "none of TMPDIR, /var/tmp and the home directory is writable and allows execution";
        let prefix = values("duress place ").next().ok_or(nowhere)?;
        let read = || Ok(ExecutableBundle::for_architecture(kind).map(|program| Arc::new((program.hash(), program)))?);
        let (hash, program) = &*once(&PROGRAMS, kind.into(), read)?;
        // Two destinations may be one host.
        let folder = if run.is_some() { format!("{prefix}{hash}-{}", now()) } else { format!("{prefix}{hash}") };
        if !values("duress copy ").any(|copy| copy == folder) {
            upload(destination, &folder, &program.clone().relocate(&folder))?;
        }
        Ok(folder)
    })
}

/// Uploads the program, and verifies that it runs and has the same version.
fn upload(destination: &str, folder: &str, program: &ExecutableBundle) -> Result<(), LaunchError> {
    // Uploads may race. The loser just moves its copy into the existing directory, which is harmless.
    let new = format!("{folder}.{}", now());
    let line = format!(
        "umask 077; mkdir {new} || exit; tar -xf - -C {new} && mv {new} {folder}; rm -rf {new}; \
         if [ -z \"$(find {folder} -prune -type d -user $(id -u))\" ]; \
         then echo {folder} is not a directory owned by this user >&2; exit 1; fi; \
         {folder}/{PROGRAM} --version 2>&1 || true"
    );
    let remote = run_with_input(client(destination).arg(in_sh(&line)), &program.archive("", &[])?)?;
    let local = capture_output(Command::new(THIS_PROGRAM).arg("--version"))?;
    // The first word is the program's name, which may differ.
    let version = local.split_once(' ').map_or("", |(_, version)| version);
    if remote.lines().any(|line| line.ends_with(version)) {
        return Ok(());
    }
    capture_output(client(destination).arg(format!("rm -rf {folder}")))?;
    let remote = remote.lines().last().unwrap_or_default();
    Err(format!(
        "the controller is version {version}, but the uploaded agent reports {remote:?}; build a matching one with \
     `cargo xtask dist`"
    )
    .into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_are_retried() {
        let all = OnceMap::default();
        assert!(once(&all, "host", || Err("it is down".into())).is_err());
        assert_eq!(once(&all, "host", || Ok(1)).unwrap(), 1);
        assert_eq!(once(&all, "host", || Ok(2)).unwrap(), 1);
    }
}
