//! Bundles this program with its dependencies, for hosts on which nothing is installed.
//!
//! A dynamically linked build names its loader by path, and its rpath points to its own directory. It therefore runs in
//! any image once the loader and libraries are copied along and the loader path is patched. Another architecture needs
//! a static build, from `cargo xtask dist`.

use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::mem::offset_of;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::memfd::{MFdFlags, memfd_create};
use object::LittleEndian;
use object::elf::{FileHeader64, ProgramHeader64};
use object::read::elf::{FileHeader as _, ProgramHeader as _};

/// The program's file name in a bundle.
pub const PROGRAM: &str = "duress";
/// The dynamic loader's file name in a bundle.
const LOADER: &str = "ld.so";
/// The path of the running executable.
pub const THIS_PROGRAM: &str = "/proc/self/exe";

/// The executable for a host cannot be bundled.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    #[error("cannot read the duress executable: {0}")]
    ReadOwn(io::Error),
    #[error(
        "the host is {architecture}, and {PROGRAM}-{architecture} is neither next to this executable nor on the PATH; {}",
        build_hint(architecture)
    )]
    NoBuild { architecture: String },
    #[error("cannot read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{} is not statically linked; {}", path.display(), build_hint(architecture))]
    NotStatic { path: PathBuf, architecture: String },
}

fn build_hint(architecture: &str) -> String {
    format!("build it with `cargo xtask dist {architecture}`, or rename the binary of that release archive")
}

/// A program and the files that it needs to run from a single directory.
#[derive(Clone)]
pub struct ExecutableBundle {
    /// Names and contents.
    pub files: Vec<(String, Vec<u8>)>,
}

impl ExecutableBundle {
    /// Bundles the running executable.
    ///
    /// # Errors
    /// If it or one of its libraries cannot be read.
    pub fn current() -> Result<ExecutableBundle, BundleError> {
        let program = stripped().map_or_else(|| fs::read(THIS_PROGRAM), Ok).map_err(BundleError::ReadOwn)?;
        let Some((_, loader)) = interpreter(&program) else {
            // Statically linked.
            return Ok(ExecutableBundle { files: vec![(PROGRAM.into(), program)] });
        };
        let mut files =
            vec![(PROGRAM.into(), program), (LOADER.into(), fs::read(&loader).map_err(BundleError::ReadOwn)?)];
        // Have the loader list the shared libraries, as `ldd` does.
        let listing =
            Command::new(THIS_PROGRAM).env("LD_TRACE_LOADED_OBJECTS", "1").output().map_err(BundleError::ReadOwn)?;
        for line in String::from_utf8_lossy(&listing.stdout).lines() {
            let Some((name, rest)) = line.trim().split_once(" => ") else { continue };
            let path = rest.split(" (").next().unwrap_or_default();
            files.push((name.to_owned(), fs::read(path).map_err(BundleError::ReadOwn)?));
        }
        Ok(ExecutableBundle { files })
    }

    /// Bundles this program for an architecture, named as by `uname -m`. A foreign architecture uses `duress-ARCH`,
    /// found next to this executable or on the PATH.
    ///
    /// # Errors
    /// If there is no such build. The message explains how to get one.
    pub fn for_architecture(kind: &str) -> Result<ExecutableBundle, BundleError> {
        if kind == std::env::consts::ARCH {
            return ExecutableBundle::current();
        }
        let name = format!("{PROGRAM}-{kind}");
        let sibling =
            std::env::current_exe().ok().map(|current| current.with_file_name(&name)).filter(|path| path.is_file());
        let Some(path) = sibling.or_else(|| which::which(&name).ok()) else {
            return Err(BundleError::NoBuild { architecture: kind.into() });
        };
        let program = fs::read(&path).map_err(|source| BundleError::Read { path: path.clone(), source })?;
        match interpreter(&program) {
            None => Ok(ExecutableBundle { files: vec![(PROGRAM.into(), program)] }),
            Some(_) => Err(BundleError::NotStatic { path, architecture: kind.into() }),
        }
    }

    /// Patches the loader path for installation in `directory`. The new path is appended to the file, so it can have
    /// any length; the kernel finds it through the program header.
    pub fn relocate(mut self, directory: &str) -> ExecutableBundle {
        if let Some((_, program)) = self.files.first_mut()
            && let Some((header, _)) = interpreter(program)
        {
            let path = format!("{directory}/{LOADER}\0");
            let offset = offset_of!(ProgramHeader, p_offset);
            let length = offset_of!(ProgramHeader, p_filesz);
            for (field, number) in [(offset, program.len()), (length, path.len())] {
                program[header + field..][..8].copy_from_slice(&(number as u64).to_le_bytes());
            }
            program.extend_from_slice(path.as_bytes());
        }
        self
    }

    /// A content hash that distinguishes versions.
    pub fn hash(&self) -> String {
        let mut hasher = DefaultHasher::new();
        for (name, bytes) in &self.files {
            hasher.write(name.as_bytes());
            hasher.write(bytes);
        }
        format!("{:08x}", hasher.finish() as u32)
    }

    /// Builds a tar archive with the `empty` directories, followed by the bundle's files under `directory`.
    ///
    /// # Errors
    /// If a name cannot be stored in the archive.
    pub fn archive(&self, directory: &str, empty: &[&str]) -> io::Result<Vec<u8>> {
        let directory = directory.trim_start_matches('/');
        let mut archive = tar::Builder::new(Vec::new());
        for name in empty {
            let mut header = tar::Header::new_gnu();
            header.set_entry_type(tar::EntryType::Directory);
            header.set_mode(if *name == "tmp" { 0o1777 } else { 0o755 });
            header.set_size(0);
            archive.append_data(&mut header, format!("{name}/"), std::io::empty())?;
        }
        for (name, bytes) in &self.files {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            header.set_mode(0o755);
            let path = Path::new(directory).join(name);
            archive.append_data(&mut header, path, bytes.as_slice())?;
        }
        archive.into_inner()
    }
}

/// This executable without debug information, which is over half its size. `None` if `strip` fails or is missing.
fn stripped() -> Option<Vec<u8>> {
    // In memory, so that a kill leaves no file behind.
    let memory = memfd_create("duress-stripped", MFdFlags::MFD_CLOEXEC).ok()?;
    // `strip` is another process, so `/proc/self` would not work.
    let own = format!("/proc/{}", std::process::id());
    let path = format!("{own}/fd/{}", memory.as_raw_fd());
    let done = Command::new("strip").args(["-o", &path, &format!("{own}/exe")]).output().ok()?;
    fs::read(&path).ok().filter(|bytes| done.status.success() && !bytes.is_empty())
}

type ProgramHeader = ProgramHeader64<LittleEndian>;

/// The file offset of a program's `PT_INTERP` header, and the path of the loader that it names.
fn interpreter(program: &[u8]) -> Option<(usize, String)> {
    let file = FileHeader64::<LittleEndian>::parse(program).ok()?;
    file.program_headers(LittleEndian, program).ok()?.iter().enumerate().find_map(|(index, header)| {
        let path = header.interpreter(LittleEndian, program).ok()??;
        let offset = file.e_phoff(LittleEndian) as usize + index * size_of::<ProgramHeader>();
        Some((offset, String::from_utf8_lossy(path).into_owned()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bundle_runs_from_its_directory() {
        let directory = tempfile::Builder::new().prefix(&"long".repeat(20)).tempdir().unwrap();
        let path = directory.path().to_str().unwrap();
        let bundle = ExecutableBundle::current().unwrap().relocate(path);
        assert_eq!(bundle.hash(), ExecutableBundle::current().unwrap().relocate(path).hash());
        for (name, bytes) in &bundle.files {
            fs::write(directory.path().join(name), bytes).unwrap();
            fs::set_permissions(directory.path().join(name), std::os::unix::fs::PermissionsExt::from_mode(0o755))
                .unwrap();
        }
        // This test's binary has no run path of its own.
        let mut command = Command::new(directory.path().join(PROGRAM));
        let listed = command.arg("--list").env("LD_LIBRARY_PATH", path).output().unwrap();
        assert!(String::from_utf8_lossy(&listed.stdout).contains("_runs_from_its_"), "{listed:?}");
        fs::remove_file(directory.path().join(LOADER)).unwrap();
        assert!(command.output().is_err(), "the program must use the bundled loader");
    }
}
