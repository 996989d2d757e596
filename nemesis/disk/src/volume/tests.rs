//! The parts of the durability models that the generated tests do not reach, on a volume without a mount.

use std::time::Duration;

use super::*;
use crate::content::WHOLE_FILE;

const OWNER: Owner = Owner { mode: 0o644, user: 0, group: 0 };

#[derive(Clone, Copy)]
enum Step {
    /// Creates the file if needed, writes at offset 0 and closes it.
    Write(&'static str, &'static str),
    Truncate(&'static str, u64),
    Rename(&'static str, &'static str),
    Remove(&'static str),
    Sync(&'static str),
    SyncAll,
    /// Seconds pass.
    Wait(u64),
}
use Step::{Remove, Rename, Sync, SyncAll, Truncate, Wait, Write as Put};

/// A volume that has the durable files `old` and `log`.
fn volume(model: Model) -> (tempfile::TempDir, Volume) {
    let temporary = tempfile::tempdir().unwrap();
    let directory = temporary.path().join("data");
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("old"), "OLD").unwrap();
    fs::write(directory.join("log"), "").unwrap();
    let mut volume = Volume::open(&directory).unwrap();
    volume.model = model;
    (temporary, volume)
}

fn open(volume: &mut Volume, name: &str) -> (u64, u64) {
    let found = volume.tree.lookup(ROOT, name.as_ref());
    let inode =
        found.or_else(|_| volume.make(ROOT, name.as_ref(), InodeKind::File(FileContent::default()), OWNER)).unwrap();
    (inode, volume.open_file(inode, libc::O_RDWR).unwrap())
}

fn apply(volume: &mut Volume, step: Step) -> nix::Result<()> {
    let mut with = |name, work: &dyn Fn(&mut Volume, u64, u64) -> nix::Result<()>| {
        let (inode, handle) = open(volume, name);
        work(volume, inode, handle)?;
        volume.close_file(inode, handle)
    };
    match step {
        Put(name, text) => {
            with(name, &|volume, inode, handle| volume.write(inode, handle, 0, text.as_bytes()).map(drop))
        }
        Truncate(name, size) => with(name, &|volume, inode, _| volume.truncate(inode, size)),
        Sync(name) => with(name, &|volume, inode, handle| {
            volume.sync_file(SyncRequest { inode, handle: Some(handle), range: WHOLE_FILE, is_data_only: false })
        }),
        Rename(from, to) => volume.rename((ROOT, from.as_ref()), (ROOT, to.as_ref()), 0),
        Remove(name) => volume.unlink(ROOT, name.as_ref(), false),
        SyncAll => volume.sync_all(true),
        Wait(seconds) => volume.tick(volume.now() + Duration::from_secs(seconds)),
    }
}

/// The files `new` and `old` after the steps and a power loss.
fn survivors(model: Model, steps: &[Step]) -> String {
    let (_temporary, mut volume) = volume(model);
    steps.iter().for_each(|step| apply(&mut volume, *step).unwrap());
    volume.power_loss(PowerCut::default()).unwrap();
    let show =
        |name: &str| Some(format!("{name}={}", String::from_utf8(volume.durable(name.as_ref()).unwrap()?).unwrap()));
    ["new", "old"].into_iter().filter_map(show).collect::<Vec<_>>().join(" ")
}

#[test]
fn time_makes_changes_durable_on_ext4_and_probes_never_do() {
    let cases: &[(&[Step], &str, &str)] = &[
        // The steps, the outcome under ext4, and the outcome under POSIX.
        (&[Put("new", "a"), Sync("new")], "new=a old=OLD", "old=OLD"),
        (&[Put("new", "a"), Sync(".duress-probe")], "old=OLD", "old=OLD"),
        (&[Put("new", "a"), Rename("new", "old"), Wait(6)], "old=a", "old=OLD"),
        (&[Put("tmp", "a"), Rename("tmp", "new"), Wait(6)], "new= old=OLD", "old=OLD"),
        (&[Remove("old"), Wait(6)], "", "old=OLD"),
        (&[Put("new", "a"), Put("old", "b"), Wait(6)], "new= old=OLD", "old=OLD"),
        (&[Put("new", "a"), Put("old", "b"), Wait(31)], "new=a old=bLD", "old=OLD"),
        (&[Put("new", "a"), Truncate("old", 1), SyncAll], "new=a old=O", "new=a old=O"),
    ];
    for (number, (steps, ext4, posix)) in cases.iter().enumerate() {
        assert_eq!(survivors(Model::Ext4, steps), *ext4, "case {number} under ext4");
        assert_eq!(survivors(Model::Posix, steps), *posix, "case {number} under POSIX");
    }
}

#[test]
fn a_power_loss_names_the_lost_paths() {
    let (_temporary, mut volume) = volume(Model::Posix);
    volume.make(ROOT, "member".as_ref(), InodeKind::Directory(Directory::default()), OWNER).unwrap();
    for step in [Put("log", "abc"), Remove("old"), Put("a\u{1b}", ""), Put(".duress-probe", "x")] {
        apply(&mut volume, step).unwrap();
    }
    let paths = volume.power_loss(PowerCut::default()).unwrap().0.paths;
    let paths: Vec<String> = paths.iter().map(ToString::to_string).collect();
    assert_eq!(paths, ["a\\u{1b} (creation)", "log (3 bytes)", "member/ (creation)", "old (removal)"]);
}

#[test]
fn reordering_keeps_the_latest_write_and_loses_the_one_before() {
    for (seed, model) in (0..8).zip([Model::Ext4, Model::Posix].into_iter().cycle()) {
        let (_temporary, mut volume) = volume(model);
        let (log, handle) = open(&mut volume, "log");
        for page in 0..20 {
            volume.write(log, handle, page * 4096, &[1; 4096]).unwrap();
        }
        let (report, _) = volume.power_loss(PowerCut { torn: false, reorder: true, seed }).unwrap();
        let left = volume.durable("log".as_ref()).unwrap().unwrap();
        assert!(left.chunks(4096).all(|page| page.iter().all(|byte| *byte == page[0])), "pages are atomic");
        assert_eq!((left[18 * 4096], left[19 * 4096]), (0, 1));
        let kept = left.iter().filter(|byte| **byte == 1).count() as u64;
        assert_eq!((report.reordered, report.loss.bytes), (kept, 20 * 4096 - kept));
    }
}

#[test]
fn a_failed_syncfs_is_reported_and_sync_cannot_fail() {
    for (can_fail, result, left) in [(true, Err(Errno::EIO), "OLD"), (false, Ok(()), "aLD")] {
        let (_temporary, mut volume) = volume(Model::Ext4);
        apply(&mut volume, Put("old", "a")).unwrap();
        volume.conditions.syncs = SyncBehavior::Fail;
        assert_eq!(volume.sync_all(can_fail), result);
        assert_eq!(volume.durable("old".as_ref()).unwrap().unwrap(), left.as_bytes());
    }
}
