//! The guarantees of a healthy disk, and the state after power losses.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

use duress_disk::FuseDisk;
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};

use crate::{Mounted, sync};

pub(crate) fn mounting_and_unmounting_preserve_files() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("data");
    fs::create_dir_all(root.join("deep/er")).unwrap();
    fs::write(root.join("deep/er/old"), "old").unwrap();
    std::os::unix::fs::symlink("deep/er", root.join("link")).unwrap();
    let disk = FuseDisk::mount(&root).unwrap();
    assert_eq!(fs::read_to_string(root.join("link/old")).unwrap(), "old");
    fs::write(root.join("deep/new"), "new").unwrap();
    fs::write(root.join("link/old"), "older").unwrap();
    disk.power_loss(None).unwrap();
    assert_eq!(fs::read_to_string(root.join("link/old")).unwrap(), "old");
    assert!(!root.join("deep/new").exists());
    // A clean unmount keeps unsynced data.
    fs::write(root.join("deep/new"), "newer").unwrap();
    disk.unmount().unwrap();
    assert_eq!(fs::read_to_string(root.join("deep/new")).unwrap(), "newer");
    assert_eq!(fs::read_link(root.join("link")).unwrap(), Path::new("deep/er"));
    assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 1, "only the directory itself is left");
}

pub(crate) fn files_are_locked_mapped_and_used_after_their_removal() {
    let mounted = Mounted::new();
    let path = mounted.path("file");
    let mut file = OpenOptions::new().read(true).write(true).create_new(true).open(&path).unwrap();
    file.lock().unwrap();
    assert!(File::open(&path).unwrap().try_lock().is_err(), "locks must be exclusive");
    file.write_all(b"hello, disk").unwrap();
    let length = std::num::NonZero::new(4096).unwrap();
    let protection = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
    let flags = MapFlags::MAP_SHARED;
    // SAFETY: a fresh mapping of a file of ours, used below and unmapped once.
    #[expect(unsafe_code, reason = "mappings are raw memory")]
    unsafe {
        let at = mmap(None, length, protection, flags, &file, 0).unwrap();
        at.cast::<u8>().write(b'J');
        munmap(at, 4096).unwrap();
    }
    file.sync_all().unwrap();
    fs::remove_file(&path).unwrap();
    file.seek(SeekFrom::Start(0)).unwrap();
    let mut text = String::new();
    file.read_to_string(&mut text).unwrap();
    assert_eq!(text, "Jello, disk");
    // Its removal was not synced, nor had its name ever been: it is gone either way.
    mounted.disk.power_loss(None).unwrap();
    assert!(!path.exists());
    assert!(file.read_at(&mut [0], 0).is_err(), "fd {} survived the power loss", file.as_raw_fd());
    // O_DSYNC needs no sync.
    use std::os::unix::fs::OpenOptionsExt;
    let path = mounted.durable("log", b"");
    let mut file = OpenOptions::new().write(true).custom_flags(libc::O_DSYNC).open(&path).unwrap();
    file.write_all(b"at once").unwrap();
    mounted.disk.power_loss(None).unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"at once");
}

pub(crate) fn many_unsynced_bytes_are_written_back() {
    let mounted = Mounted::new();
    let path = mounted.durable("big", b"");
    let mut file = OpenOptions::new().write(true).open(&path).unwrap();
    let chunk = vec![7; 1 << 20];
    for _ in 0..80 {
        file.write_all(&chunk).unwrap();
    }
    let counters = mounted.disk.counters();
    assert!(counters.written_back >= 32 << 20, "{counters:?}");
    let lost = mounted.disk.power_loss(None).unwrap().bytes;
    let left = fs::metadata(&path).unwrap().len();
    assert_eq!(lost + left, 80 << 20);
    assert!(left >= 32 << 20, "{left}");
    sync(&path);
}
