//! Packs one binary as a tar archive and a Debian package. Both hold the same `bin` and `share` directories.

use std::path::Path;
use std::{fs, io};

use crate::command::{capture, cargo, execute, tool};

pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

const DOC: &str = "share/doc/duress";
const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "share/bash-completion/completions/duress"),
    ("fish", "share/fish/vendor_completions.d/duress.fish"),
    ("zsh", "share/zsh/site-functions/_duress"),
];

/// The packages of one architecture.
pub(super) struct Package<'a> {
    /// The root of the repository.
    pub(super) root: &'a Path,
    /// The directory that receives the packages.
    pub(super) output: &'a Path,
    pub(super) architecture: &'a str,
    /// The project's URL.
    pub(super) repository: &'a str,
}

/// The program that runs binaries of a foreign architecture.
pub(super) fn emulator(architecture: &str) -> Option<String> {
    (architecture != std::env::consts::ARCH).then(|| format!("qemu-{architecture}"))
}

impl Package<'_> {
    pub(super) fn create(&self, binary: &Path) -> Result<(), String> {
        let name = format!("duress-{VERSION}-{}-linux", self.architecture);
        let staging = self.output.join(".staging");
        let clean = || fs::remove_dir_all(&staging).map_err(|e| format!("cannot remove {}: {e}", staging.display()));
        if staging.exists() {
            clean()?;
        }
        self.install(binary, &staging.join(&name))?;
        normalize_modes(&staging)?;
        let flags = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "-czf"];
        execute(tool(&staging, "tar", &flags).arg(format!("../{name}.tar.gz")).arg(&name))?;
        rename(&staging.join(&name), &staging.join("usr"))?;
        self.debian(&staging)?;
        clean()
    }

    /// Fills an installation prefix. The binary generates its own completions, man pages and examples.
    fn install(&self, binary: &Path, prefix: &Path) -> Result<(), String> {
        let installed = prefix.join("bin/duress");
        copy(binary, &installed)?;
        let duress = |arguments: &[&str]| match emulator(self.architecture) {
            Some(emulator) => capture(tool(prefix, &emulator, &[]).arg(&installed).args(arguments)),
            None => capture(&mut tool(prefix, &installed.to_string_lossy(), arguments)),
        };
        let version = duress(&["--version"])?;
        if version.split_whitespace().nth(1) != Some(VERSION) {
            return Err(format!("{} is {}, but the workspace is {VERSION}", binary.display(), version.trim()));
        }
        for (shell, file) in COMPLETIONS {
            write(&prefix.join(file), &duress(&["completions", shell])?)?;
        }
        duress(&["man", "share/man/man1"])?;
        capture(&mut tool(prefix, "gzip", &["-9nr", "share/man"]))?;
        duress(&["init", "examples", "--dir", DOC])?;
        let documents = ["-r", "README.md", "CHANGELOG.md", "LICENSE-APACHE", "LICENSE-MIT", "docs"];
        capture(tool(self.root, "cp", &documents).arg(prefix.join(DOC)))?;
        write(&prefix.join(DOC).join("copyright"), &self.copyright()?)
    }

    /// Names the licenses of Duress and of everything that the binary links.
    fn copyright(&self) -> Result<String, String> {
        let mut tree = cargo(self.root, &["tree", "--locked", "--package=duress-cli", "--edges=normal,no-proc-macro"]);
        let tree = capture(tree.args(["--prefix=none", "--color=never", "--format={p}: {l}"]))?;
        let mut crates: Vec<_> =
            tree.lines().filter(|line| !line.starts_with("duress") && !line.ends_with("(*)")).collect();
        crates.sort_unstable();
        crates.dedup();
        Ok(format!(
            "Duress is licensed under {}. Source: {}\n\n\
             The binary links the GNU C Library (LGPL-2.1-or-later) and these crates:\n\n{}\n",
            env!("CARGO_PKG_LICENSE"),
            self.repository,
            crates.join("\n")
        ))
    }

    /// Builds the Debian package from a directory that contains only `usr`.
    fn debian(&self, staging: &Path) -> Result<(), String> {
        // Debian's zsh does not search /usr/share/zsh/site-functions.
        let zsh = staging.join("usr/share/zsh");
        rename(&zsh.join("site-functions"), &zsh.join("vendor-completions"))?;
        let architecture = if self.architecture == "x86_64" { "amd64" } else { "arm64" };
        let usage = capture(&mut tool(staging, "du", &["-sk", "--apparent-size", "usr"]))?;
        let control = format!(
            "Package: duress
Version: {version}
Architecture: {architecture}
Maintainer: The Duress developers
Installed-Size: {size}
Suggests: python3, openssh-client, docker.io, qemu-system
Section: devel
Priority: optional
Homepage: {homepage}
Description: Jepsen-style fault injection and deterministic simulation
 Duress deploys a cluster, runs clients against it, injects faults, and checks
 the recorded history for consistency violations.
",
            // A tilde sorts a pre-release before its release.
            version = VERSION.replace('-', "~"),
            size = usage.split_whitespace().next().unwrap_or_default(),
            homepage = self.repository,
        );
        write(&staging.join("DEBIAN/control"), &control)?;
        normalize_modes(staging)?;
        // Ubuntu defaults to zstd, which Debian 11 cannot unpack.
        let file = format!("../duress_{VERSION}_{architecture}.deb");
        execute(&mut tool(staging, "dpkg-deb", &["--root-owner-group", "-Zgzip", "--build", ".", &file]))
    }
}

/// Makes a tree readable by all users, whatever the umask.
fn normalize_modes(directory: &Path) -> Result<(), String> {
    capture(&mut tool(directory, "chmod", &["-R", "u=rwX,go=rX,a-s", "."])).map(drop)
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), String> {
    let written = create_parent(path).and_then(|()| fs::write(path, text));
    written.map_err(|error| format!("cannot write {}: {error}", path.display()))
}

pub(super) fn copy(from: &Path, to: &Path) -> Result<(), String> {
    let copied = create_parent(to).and_then(|()| fs::copy(from, to));
    copied.map(drop).map_err(|error| format!("cannot copy {} to {}: {error}", from.display(), to.display()))
}

fn rename(from: &Path, to: &Path) -> Result<(), String> {
    fs::rename(from, to).map_err(|error| format!("cannot rename {}: {error}", from.display()))
}

fn create_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}
