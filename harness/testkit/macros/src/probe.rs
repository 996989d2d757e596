//! Probes the build machine for one requirement.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

static IS_ROOT: LazyLock<bool> =
    LazyLock::new(|| Command::new("id").arg("-u").output().is_ok_and(|id| id.stdout == b"0\n"));

/// Mounting `/proc` detects systems such as Ubuntu 24.04, which allow a user namespace but grant no
/// capabilities in it.
static HAS_NAMESPACES: LazyLock<bool> = LazyLock::new(|| {
    let arguments = ["--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "true"];
    Command::new("unshare").args(arguments).output().is_ok_and(|unshare| unshare.status.success())
});

pub(crate) fn is_met(requirement: &str) -> bool {
    requirement.split('|').any(|alternative| match alternative {
        "root" => *IS_ROOT,
        "userns" => *HAS_NAMESPACES,
        "fuse" => can_open("/dev/fuse"),
        "ptrace" => can_trace(),
        variable if variable.starts_with('$') => std::env::var_os(&variable[1..]).is_some(),
        path if path.starts_with('/') => path_exists(path),
        program => is_installed(program),
    })
}

fn can_open(device: &str) -> bool {
    File::options().read(true).write(true).open(device).is_ok()
}

fn can_trace() -> bool {
    match fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").as_deref().map(str::trim) {
        Ok("0") | Err(_) => cfg!(target_os = "linux"),
        Ok("1" | "2") => *IS_ROOT,
        Ok(_) => false,
    }
}

fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut directories = std::env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    directories.any(|directory| directory.join(program).is_file())
}

fn path_exists(pattern: &str) -> bool {
    let mut matches = vec![PathBuf::from("/")];
    for component in pattern.split('/') {
        matches = match component.strip_suffix('*') {
            None => matches.iter().map(|parent| parent.join(component)).collect(),
            Some(prefix) => {
                let entries = matches.iter().flat_map(fs::read_dir).flatten().flatten();
                entries
                    .filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
                    .map(|entry| entry.path())
                    .collect()
            }
        };
    }
    matches.iter().any(|path| path.exists())
}

#[cfg(test)]
mod tests {
    use super::is_met;

    #[test]
    fn probes_programs_paths_and_variables() {
        for present in ["sh", "/bin/sh", "/b*/sh", "$PATH", "no-such-program|sh"] {
            assert!(is_met(present), "{present}");
        }
        for missing in ["no-such-program", "/bin/no-such-*", "/no-such/*/sh", "$NO_SUCH_VARIABLE"] {
            assert!(!is_met(missing), "{missing}");
        }
    }
}
