//! Container images that are made of this machine's programs.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::workspace::Workspace;

/// Fills `folder` with a minimal root file system: these programs from `/usr/bin`, and their libraries.
pub(crate) fn minimal_root(folder: &Path, programs: &[&str]) {
    let mut files: Vec<String> = programs.iter().map(|program| format!("/usr/bin/{program}")).collect();
    let needs = Command::new("ldd").args(&files).output().unwrap();
    let needs = String::from_utf8_lossy(&needs.stdout).into_owned();
    files.extend(
        needs.split_whitespace().filter(|word| word.starts_with('/') && !word.ends_with(':')).map(str::to_owned),
    );
    files.sort();
    files.dedup();
    for file in files {
        let to = folder.join(&file[1..]);
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        fs::copy(&file, to).unwrap();
    }
    ["etc", "tmp", "proc", "sys", "dev", "run"].iter().for_each(|name| fs::create_dir_all(folder.join(name)).unwrap());
}

impl Workspace {
    /// Writes an executable file, and creates its directory.
    pub(crate) fn write_program(&self, file: &str, text: &str) {
        fs::create_dir_all(self.path(file).parent().unwrap()).unwrap();
        self.write(file, text);
        fs::set_permissions(self.path(file), fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Runs a shell command that must succeed, and returns its output.
    #[track_caller]
    pub(crate) fn shell(&self, line: &str) -> String {
        let output = Command::new("sh").args(["-ec", line]).current_dir(self.path("")).output().unwrap();
        assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Fills the directory `root` with these programs, separated by spaces.
    pub(crate) fn install_in_root(&self, programs: &str) {
        minimal_root(&self.path("root"), &programs.split(' ').collect::<Vec<_>>());
        symlink("usr/bin", self.path("root/bin")).unwrap();
    }

    /// Packs the directory `root` as `image.tar`, in the format of `docker save`.
    pub(crate) fn save_image(&self, config: Value) {
        let layer = self.shell("tar --create --file layer.tar --owner 0 --group 0 -C root .; sha256sum layer.tar");
        let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let rootfs = json!({"type": "layers", "diff_ids": [format!("sha256:{layer:.64}")]});
        let config = json!({"architecture": architecture, "os": "linux", "config": config, "rootfs": rootfs});
        self.write("config.json", &config.to_string());
        self.write("manifest.json", r#"[{"Config": "config.json", "Layers": ["layer.tar"]}]"#);
        self.shell("tar --create --file image.tar --remove-files manifest.json config.json layer.tar");
    }
}
