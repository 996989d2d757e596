//! The kernel caches names and attributes, and programs cannot tell.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use duress_core::seed::Seed;
use duress_disk::{FuseDisk, Model, PowerCut, VirtualClock};

use crate::differential::{PATHS, Side, Step, describe};

const SEEDS: u64 = 8;
const POWER_LOSSES: u64 = 40;
/// The steps before each power loss. The first half becomes durable.
const STEPS: u64 = 40;

/// The inode number and the attributes of a file, or an errno.
type Status = Result<(u64, String), Option<i32>>;

/// Uses the kernel's caches, as a program does.
fn cached_status(path: &Path) -> Status {
    match fs::symlink_metadata(path) {
        Ok(metadata) => Ok((metadata.ino(), describe(&metadata))),
        Err(error) => Err(error.raw_os_error()),
    }
}

/// Asks the disk. The kernel caches no listings.
fn actual_status(path: &Path) -> Status {
    for entry in fs::read_dir(path.parent().unwrap()).map_err(|error| error.raw_os_error())? {
        let entry = entry.unwrap();
        if entry.path() == path {
            refresh_attributes(path).map_err(|error| error.raw_os_error())?;
            return Ok((entry.ino(), cached_status(path)?.1));
        }
    }
    Err(Some(libc::ENOENT))
}

#[expect(unsafe_code, reason = "the standard library has no `statx` with flags")]
fn refresh_attributes(path: &Path) -> io::Result<()> {
    const AT_STATX_FORCE_SYNC: i32 = 0x2000;
    const STATX_BASIC_STATS: u32 = 0x7ff;
    let path = CString::new(path.as_os_str().as_bytes()).unwrap();
    let flags = AT_STATX_FORCE_SYNC | libc::AT_SYMLINK_NOFOLLOW;
    let mut status = [0_u64; 32];
    // SAFETY: the path is terminated, and `status` has the size of a `struct statx`.
    let result = unsafe {
        libc::syscall(libc::SYS_statx, libc::AT_FDCWD, path.as_ptr(), flags, STATX_BASIC_STATS, status.as_mut_ptr())
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Returns the status of each of the [`PATHS`].
fn assert_nothing_is_stale(root: &Path, context: &str) -> [Status; PATHS.len()] {
    let cached = PATHS.map(|path| cached_status(&root.join(path)));
    let actual = PATHS.map(|path| actual_status(&root.join(path)));
    assert_eq!(cached, actual, "{context}");
    actual
}

pub(crate) fn cached_names_and_attributes_follow_changes_and_power_losses() {
    let mut vanished = 0;
    let mut reappeared = 0;
    let mut replaced = 0;
    let mut resized = 0;
    for seed in 0..SEEDS {
        let temporary = tempfile::tempdir_in("/dev/shm").unwrap();
        let root = temporary.path().join("data");
        fs::create_dir(&root).unwrap();
        let disk = if seed % 2 == 0 { FuseDisk::mount(&root) } else { FuseDisk::mount_cached(&root) }.unwrap();
        disk.set_model(if seed % 4 < 2 { Model::Ext4 } else { Model::Posix });
        for round in 0..POWER_LOSSES {
            let mut side = Side::new(root.clone());
            for number in 0..STEPS {
                if number == STEPS / 2 {
                    disk.checkpoint().unwrap();
                }
                // A failed call must not leave the caches wrong either.
                disk.set(|conditions| (conditions.full, conditions.read_only) = (number % 7 == 3, number % 11 == 5));
                let _ = side.apply(&Step::draw(Seed(seed), round * STEPS + number));
            }
            drop(side);
            let before = assert_nothing_is_stale(&root, &format!("seed {seed}, before power loss {round}"));
            disk.cut_power(PowerCut { torn: round % 2 == 0, reorder: round % 3 == 0, seed: round }).unwrap();
            let after = assert_nothing_is_stale(&root, &format!("seed {seed}, after power loss {round}"));
            for pair in before.iter().zip(&after) {
                match pair {
                    (Ok(_), Err(_)) => vanished += 1,
                    (Err(_), Ok(_)) => reappeared += 1,
                    (Ok(old), Ok(new)) if old.0 != new.0 => replaced += 1,
                    (Ok(old), Ok(new)) if old.1 != new.1 => resized += 1,
                    _ => {}
                }
            }
        }
    }
    let reached = [vanished, reappeared, replaced, resized];
    assert!(!reached.contains(&0), "{reached:?}");
}

/// The kernel evicts entries whenever it likes, so a simulation would not repeat if a lookup had an effect.
pub(crate) fn lookups_do_not_advance_a_simulated_disk() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("data");
    fs::create_dir_all(root.join("directory")).unwrap();
    let readings = Arc::new(AtomicU64::new(0));
    let counter = Arc::clone(&readings);
    let clock = VirtualClock::new(move || counter.fetch_add(1, Ordering::Relaxed));
    let _disk = FuseDisk::mount_simulated(&root, clock, None).unwrap();

    assert!(root.join("directory").is_dir());
    assert!(!root.join("directory/missing").exists());
    refresh_attributes(&root.join("directory")).unwrap();
    assert_eq!(readings.load(Ordering::Relaxed), 0);

    fs::create_dir(root.join("new")).unwrap();
    assert_ne!(readings.load(Ordering::Relaxed), 0);
}
