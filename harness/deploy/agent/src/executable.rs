//! This program with all that it needs to run, for places where nothing is installed.
//!
//! A program that is linked dynamically names its loader by a path, and finds its libraries beside itself (the binary's
//! run path says so). So it runs wherever the kernel does, in any image, once loader and libraries are carried along and
//! the path of the loader is that of the copy. For another kind of processor it takes a static build, which `cargo xtask
//! dist` makes.

use std::fs;
use std::hash::{DefaultHasher, Hasher};
use std::mem::offset_of;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::Command;

use nix::sys::memfd::{MFdFlags, memfd_create};
use object::LittleEndian;
use object::elf::{FileHeader64, ProgramHeader64};
use object::read::elf::{FileHeader as _, ProgramHeader as _};

use crate::command::on_the_path;

/// The program's name where it was carried.
pub const PROGRAM: &str = "duress";
/// The loader's.
const LOADER: &str = "ld.so";
/// The program that is running now.
pub const THIS_PROGRAM: &str = "/proc/self/exe";

/// The files of a program that is to run from one folder.
#[derive(Clone)]
pub struct Carried {
    /// Names and contents.
    pub files: Vec<(String, Vec<u8>)>,
}

impl Carried {
    /// This program.
    ///
    /// # Errors
    /// If it can't be read.
    pub fn own() -> Result<Carried, String> {
        let failed = |e: std::io::Error| format!("can't read this program: {e}");
        let program = stripped().map_or_else(|| fs::read(THIS_PROGRAM), Ok).map_err(failed)?;
        let Some((_, loader)) = interpreter(&program) else {
            // It needs nobody.
            return Ok(Carried { files: vec![(PROGRAM.into(), program)] });
        };
        let mut files = vec![(PROGRAM.into(), program), (LOADER.into(), fs::read(&loader).map_err(failed)?)];
        // The loader's own way of telling what a program needs.
        let told = Command::new(THIS_PROGRAM).env("LD_TRACE_LOADED_OBJECTS", "1").output().map_err(failed)?;
        for line in String::from_utf8_lossy(&told.stdout).lines() {
            let Some((name, rest)) = line.trim().split_once(" => ") else { continue };
            let path = rest.split(" (").next().unwrap_or_default();
            files.push((name.to_owned(), fs::read(path).map_err(failed)?));
        }
        Ok(Carried { files })
    }

    /// This program for a kind of processor, as `uname -m` calls it: itself, or `duress-KIND` beside it or on the PATH.
    ///
    /// # Errors
    /// If there is none, with how to get one.
    pub fn for_processor(kind: &str) -> Result<Carried, String> {
        if kind == std::env::consts::ARCH {
            return Carried::own();
        }
        let name = format!("{PROGRAM}-{kind}");
        let how = format!("`cargo xtask dist {kind}` makes it");
        let beside = std::env::current_exe().ok().map(|own| own.with_file_name(&name)).filter(|path| path.is_file());
        let Some(path) = beside.or_else(|| on_the_path(&name)) else {
            return Err(format!("it is {kind}, and there is no {name} beside this program or on the PATH; {how}"));
        };
        let program = fs::read(&path).map_err(|e| format!("can't read {}: {e}", path.display()))?;
        match interpreter(&program) {
            None => Ok(Carried { files: vec![(PROGRAM.into(), program)] }),
            Some(_) => Err(format!("{} is no static build; {how}", path.display())),
        }
    }

    /// For a folder with this path, which the program names as the place of its loader. The name is put at the end of
    /// the file, where there is room for any: the kernel reads it from wherever the header says.
    pub fn in_folder(mut self, folder: &str) -> Carried {
        if let Some((_, program)) = self.files.first_mut()
            && let Some((header, _)) = interpreter(program)
        {
            let path = format!("{folder}/{LOADER}\0");
            let (offset, length) = (offset_of!(ProgramHeader, p_offset), offset_of!(ProgramHeader, p_filesz));
            for (field, number) in [(offset, program.len()), (length, path.len())] {
                program[header + field..][..8].copy_from_slice(&(number as u64).to_le_bytes());
            }
            program.extend_from_slice(path.as_bytes());
        }
        self
    }

    /// Tells versions apart.
    pub fn hash(&self) -> String {
        let mut hasher = DefaultHasher::new();
        for (name, bytes) in &self.files {
            hasher.write(name.as_bytes());
            hasher.write(bytes);
        }
        format!("{:08x}", hasher.finish() as u32)
    }

    /// All files in an archive, in a folder of it, after some empty folders.
    ///
    /// # Errors
    /// If a name doesn't fit.
    pub fn archive(&self, folder: &str, empty: &[&str]) -> Result<Vec<u8>, String> {
        let folder = folder.trim_start_matches('/');
        let mut archive = tar::Builder::new(Vec::new());
        for name in empty {
            let mut header = tar::Header::new_gnu();
            header.set_entry_type(tar::EntryType::Directory);
            header.set_mode(if *name == "tmp" { 0o1777 } else { 0o755 });
            header.set_size(0);
            archive.append_data(&mut header, format!("{name}/"), std::io::empty()).map_err(|e| e.to_string())?;
        }
        for (name, bytes) in &self.files {
            let mut header = tar::Header::new_gnu();
            header.set_size(bytes.len() as u64);
            header.set_mode(0o755);
            let path = Path::new(folder).join(name);
            archive.append_data(&mut header, path, bytes.as_slice()).map_err(|e| e.to_string())?;
        }
        archive.into_inner().map_err(|e| e.to_string())
    }
}

/// Without what only debuggers read, where somebody can take that away: it is more than half.
fn stripped() -> Option<Vec<u8>> {
    // In memory, so that a kill leaves no file behind.
    let memory = memfd_create("duress-stripped", MFdFlags::MFD_CLOEXEC).ok()?;
    // As others see them.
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
    fn a_carried_program_runs_from_its_folder() {
        let folder = tempfile::Builder::new().prefix(&"long".repeat(20)).tempdir().unwrap();
        let path = folder.path().to_str().unwrap();
        let carried = Carried::own().unwrap().in_folder(path);
        assert_eq!(carried.hash(), Carried::own().unwrap().in_folder(path).hash());
        for (name, bytes) in &carried.files {
            fs::write(folder.path().join(name), bytes).unwrap();
            fs::set_permissions(folder.path().join(name), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        }
        // This test's binary has no run path of its own.
        let mut command = Command::new(folder.path().join(PROGRAM));
        let listed = command.arg("--list").env("LD_LIBRARY_PATH", path).output().unwrap();
        assert!(String::from_utf8_lossy(&listed.stdout).contains("a_carried_program"), "{listed:?}");
        fs::remove_file(folder.path().join(LOADER)).unwrap();
        assert!(command.output().is_err(), "it is the copy of the loader that loads it");
    }
}
