//! Seeded sequences of file operations give the same results on the disk as in a plain directory.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::num::NonZero;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirEntryExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use duress_core::seed::Seed;
use duress_disk::{FuseDisk, Model};
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags, FallocateFlags, fallocate};
use nix::sys::mman::{MapFlags, MsFlags, ProtFlags, mmap, msync, munmap};
use nix::sys::stat::Mode;
use nix::unistd::{linkat, mkfifo};

const SEEDS: u64 = 12;
const STEPS: u64 = 500;

/// Few names, so that operations collide.
pub(crate) const PATHS: [&str; 10] = ["a", "b", "c", "d", "e", "a/a", "a/b", "b/a", "b/b", "a/a/a"];

const OPERATIONS: &[&str] = &[
    "create",
    "create",
    "open",
    "open",
    "tmpfile",
    "link-open",
    "mkdir",
    "rmdir",
    "unlink",
    "link",
    "symlink",
    "rename",
    "noreplace",
    "exchange",
    "socket",
    "connect",
    "fifo",
    "chmod",
    "stat",
    "list",
    "write",
    "write",
    "append",
    "read",
    "read",
    "truncate",
    "allocate",
    "reserve",
    "punch",
    "map",
    "set-time",
    "fstat",
    "fsync",
    "close",
];

/// A directory, and the files that are open in it.
pub(crate) struct Side {
    root: PathBuf,
    files: BTreeMap<u64, File>,
    listeners: Vec<UnixListener>,
}

/// The arguments of one operation.
#[derive(Debug)]
pub(crate) struct Step {
    operation: &'static str,
    paths: [String; 2],
    slot: u64,
    offset: u64,
    length: u64,
    byte: u8,
}

impl Step {
    pub(crate) fn draw(seed: Seed, number: u64) -> Step {
        let below = |key: u64, bound: u64| seed.decide(&[number, key]).below(bound);
        let path = |key| PATHS[below(key, PATHS.len() as u64) as usize].into();
        Step {
            operation: OPERATIONS[below(0, OPERATIONS.len() as u64) as usize],
            paths: [path(1), path(2)],
            slot: below(3, 3),
            offset: below(4, 10_000),
            length: 1 + below(5, 6000),
            byte: 1 + below(6, 255) as u8,
        }
    }
}

impl Side {
    pub(crate) fn new(root: PathBuf) -> Side {
        Side { root, files: BTreeMap::new(), listeners: Vec::new() }
    }

    fn open(&mut self, slot: u64, path: &Path, flags: i32) -> io::Result<()> {
        let file = OpenOptions::new().read(true).write(true).custom_flags(flags | libc::O_NONBLOCK).open(path)?;
        if file.metadata()?.is_file() {
            self.files.insert(slot, file);
        }
        Ok(())
    }

    /// Runs an operation and describes its result.
    pub(crate) fn apply(&mut self, step: &Step) -> io::Result<String> {
        let [path, other] = step.paths.each_ref().map(|path| self.root.join(path));
        match step.operation {
            "create" => self.open(step.slot, &path, libc::O_CREAT | libc::O_TRUNC)?,
            "open" => self.open(step.slot, &path, 0)?,
            "tmpfile" => self.open(step.slot, path.parent().unwrap(), libc::O_TMPFILE)?,
            "close" => drop(self.files.remove(&step.slot)),
            "mkdir" => fs::create_dir(path)?,
            "rmdir" => fs::remove_dir(path)?,
            "unlink" => fs::remove_file(path)?,
            "link" => fs::hard_link(path, other)?,
            "symlink" => symlink(&step.paths[1], path)?,
            "rename" => fs::rename(path, other)?,
            "noreplace" => rename(&path, &other, libc::RENAME_NOREPLACE)?,
            "exchange" => rename(&path, &other, libc::RENAME_EXCHANGE)?,
            "socket" => self.listeners.push(UnixListener::bind(path)?),
            "connect" => drop(UnixStream::connect(path)?),
            "fifo" => mkfifo(&path, Mode::S_IRWXU)?,
            "chmod" => fs::set_permissions(path, fs::Permissions::from_mode(0o700 | u32::from(step.byte & 0o77)))?,
            "stat" => return Ok(describe(&fs::symlink_metadata(path)?)),
            "list" => return Ok(format!("{:?}", image(path.parent().unwrap())?)),
            _ => return use_file(self.files.get(&step.slot).ok_or(Errno::EBADF)?, step, &path),
        }
        Ok(String::new())
    }
}

fn use_file(file: &File, step: &Step, path: &Path) -> io::Result<String> {
    let mut data = vec![step.byte; step.length as usize];
    let descriptor = format!("/proc/self/fd/{}", file.as_raw_fd());
    let allocate = |flags| fallocate(file, flags, step.offset as i64, step.length as i64);
    match step.operation {
        "link-open" => linkat(AT_FDCWD, descriptor.as_str(), AT_FDCWD, path, AtFlags::AT_SYMLINK_FOLLOW)?,
        "write" => file.write_all_at(&data, step.offset)?,
        "append" => OpenOptions::new().append(true).open(descriptor)?.write_all(&data)?,
        "read" => {
            let read = file.read_at(&mut data, step.offset)?;
            return Ok(runs(&data[..read]));
        }
        "truncate" => file.set_len(step.offset)?,
        "allocate" => allocate(FallocateFlags::empty())?,
        "reserve" => allocate(FallocateFlags::FALLOC_FL_KEEP_SIZE)?,
        "punch" => allocate(FallocateFlags::FALLOC_FL_KEEP_SIZE | FallocateFlags::FALLOC_FL_PUNCH_HOLE)?,
        "map" => return map(file, step),
        "set-time" => {
            file.set_modified(UNIX_EPOCH - Duration::from_secs(5000) + Duration::new(step.offset, 7))?;
            return Ok(format!("{:?}", file.metadata()?.modified()?));
        }
        "fstat" => return Ok(describe(&file.metadata()?)),
        "fsync" => file.sync_all()?,
        other => unreachable!("there is no operation {other}"),
    }
    Ok(String::new())
}

/// Reads a file through a shared mapping, and changes one byte of it.
#[expect(unsafe_code, reason = "mappings are raw memory")]
fn map(file: &File, step: &Step) -> io::Result<String> {
    let length = NonZero::new(file.metadata()?.len() as usize).ok_or(Errno::EINVAL)?;
    // SAFETY: a fresh mapping of exactly the file's length, which nothing else changes until it is unmapped.
    unsafe {
        let at = mmap(None, length, ProtFlags::PROT_READ | ProtFlags::PROT_WRITE, MapFlags::MAP_SHARED, file, 0)?;
        let mapped = std::slice::from_raw_parts_mut(at.cast::<u8>().as_ptr(), length.get());
        let seen = runs(mapped);
        mapped[step.offset as usize % length] = step.byte;
        msync(at, length.get(), MsFlags::MS_SYNC)?;
        munmap(at, length.get())?;
        Ok(seen)
    }
}

#[expect(unsafe_code, reason = "not every C library wraps renameat2")]
fn rename(from: &Path, to: &Path, flags: u32) -> io::Result<()> {
    let [from, to] = [from, to].map(|path| CString::new(path.as_os_str().as_bytes()).unwrap());
    let here = libc::AT_FDCWD;
    // SAFETY: both strings outlive the call.
    Errno::result(unsafe { libc::syscall(libc::SYS_renameat2, here, from.as_ptr(), here, to.as_ptr(), flags) })?;
    Ok(())
}

/// Bytes as runs of equal values, which keeps failure messages short.
fn runs(bytes: &[u8]) -> String {
    bytes.chunk_by(u8::eq).map(|run| format!("{}x{}", run.len(), run[0])).collect::<Vec<_>>().join(" ")
}

/// The attributes that all file systems agree on.
pub(crate) fn describe(metadata: &fs::Metadata) -> String {
    let size_and_links = (!metadata.is_dir()).then(|| (metadata.len(), metadata.nlink()));
    format!("{:o} {size_and_links:?}", metadata.mode())
}

/// Everything under a directory.
fn image(directory: &Path) -> io::Result<BTreeMap<String, String>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let metadata = entry.metadata()?;
        assert_eq!((kind, entry.ino()), (metadata.file_type(), metadata.ino()), "{entry:?}");
        let content = match kind {
            _ if kind.is_dir() => format!("{:?}", image(&entry.path())?),
            _ if kind.is_file() => runs(&fs::read(entry.path())?),
            _ => format!("{:?}", fs::read_link(entry.path()).ok()),
        };
        found.insert(entry.file_name().display().to_string(), format!("{} {content}", describe(&metadata)));
    }
    Ok(found)
}

pub(crate) fn file_operations_match_a_plain_file_system() {
    let mut succeeded = BTreeMap::new();
    for seed in 0..SEEDS {
        // In memory, where syncs cost nothing.
        let temporary = tempfile::tempdir_in("/dev/shm").unwrap();
        let [mut plain, mut faulty] = ["plain", "faulty"].map(|name| Side::new(temporary.path().join(name)));
        [&plain, &faulty].iter().for_each(|side| fs::create_dir(&side.root).unwrap());
        let disk =
            if seed % 2 == 0 { FuseDisk::mount(&faulty.root) } else { FuseDisk::mount_cached(&faulty.root) }.unwrap();
        disk.set_model(if seed % 4 < 2 { Model::Ext4 } else { Model::Posix });
        for number in 0..STEPS {
            let step = Step::draw(Seed(seed), number);
            let [wanted, found] = [&mut plain, &mut faulty].map(|side| side.apply(&step).map_err(|e| e.raw_os_error()));
            assert_eq!(found, wanted, "seed {seed}, step {number}: {step:?}");
            *succeeded.entry(step.operation).or_insert(0) += u32::from(found.is_ok());
        }
        // Once synced, all of it survives a power loss.
        (faulty.files, faulty.listeners) = Default::default();
        disk.sync_all(true, None).unwrap();
        assert_eq!(disk.power_loss(None).unwrap(), duress_disk::LossTotals::default(), "seed {seed}");
        plain.files.clear();
        assert_eq!(image(&faulty.root).unwrap(), image(&plain.root).unwrap(), "seed {seed}");
    }
    assert!(OPERATIONS.iter().all(|operation| succeeded[operation] > 0), "{succeeded:?}");
}

pub(crate) fn a_listing_has_every_entry_once_while_the_directory_changes() {
    let mounted = crate::Mounted::new();
    let mut names: Vec<String> = (0..1200).map(|number| format!("file-number-{number}")).collect();
    names.iter().for_each(|name| drop(File::create(mounted.path(name)).unwrap()));
    let mut listed = Vec::new();
    for entry in fs::read_dir(&mounted.root).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        if name.starts_with("file") {
            fs::remove_file(mounted.path(&name)).unwrap();
            if name.ends_with('0') {
                File::create(mounted.path(&format!("added-{name}"))).unwrap();
            }
            listed.push(name);
        }
    }
    names.sort();
    listed.sort();
    assert_eq!(listed, names);
}
