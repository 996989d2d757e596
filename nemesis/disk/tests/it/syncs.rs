//! `sync` and `syncfs` of other processes, and stalls that end with their fault.

use std::fs;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_disk::{SyncBehavior, intercept_calls};

use crate::Mounted;

pub(crate) fn sync_and_syncfs_make_everything_durable() {
    let Mounted { disk, root, _temporary } = Mounted::new();
    let disk = Arc::new(disk);
    // The command, the state of the disk, whether the command succeeds, and whether the file survives.
    for (sync, syncs, succeeds, survives) in [
        ("true", SyncBehavior::Work, true, false),
        ("sync -f /proc", SyncBehavior::Work, true, false),
        ("sync -f .", SyncBehavior::Lie, true, false),
        ("sync -f .", SyncBehavior::Fail, false, false),
        ("sync -f .", SyncBehavior::Work, true, true),
        ("sync", SyncBehavior::Work, true, true),
    ] {
        disk.set(|conditions| conditions.syncs = syncs);
        let mut command = Command::new("sh");
        command.args(["-c", &format!("d=$(mktemp -dp .) && echo $d && echo data > $d/file && {sync}")]);
        let (child, intercepted) = intercept_calls(&disk, || command.current_dir(&root).stdout(Stdio::piped()).spawn());
        intercepted.unwrap();
        let output = child.unwrap().wait_with_output().unwrap();
        disk.power_loss(None).unwrap();
        let left = fs::read_to_string(root.join(String::from_utf8(output.stdout).unwrap().trim()).join("file")).ok();
        assert_eq!((output.status.success(), left), (succeeds, survives.then(|| "data\n".into())), "{sync}, {syncs:?}");
    }
}

pub(crate) fn a_heal_releases_stalled_calls() {
    let mounted = Mounted::new();
    let path = mounted.durable("file", b"data");
    mounted.disk.set(|conditions| conditions.slow = Duration::from_secs(600));
    let reader = std::thread::spawn(move || fs::read(path).unwrap());
    wait_for("the read to stall", || mounted.disk.counters().slowed > 0);
    assert!(!reader.is_finished());
    mounted.disk.set(|conditions| conditions.slow = Duration::ZERO);
    wait_for("the read to complete", || reader.is_finished());
    assert_eq!(reader.join().unwrap(), b"data");
}

pub(crate) fn wait_for(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::yield_now();
    }
}

pub(crate) fn the_page_cache_hides_no_fault() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path().join("data");
    fs::create_dir(&root).unwrap();
    fs::write(root.join("file"), "old").unwrap();
    let disk = duress_disk::FuseDisk::mount_cached(&root).unwrap();
    let file = fs::File::open(root.join("file")).unwrap();
    let read = || std::os::unix::fs::FileExt::read_at(&file, &mut [0; 3], 0).map_err(|error| error.raw_os_error());
    assert_eq!(read(), Ok(3));
    disk.set(|conditions| conditions.read_error = true);
    assert_eq!(read(), Err(Some(libc::EIO)));
    disk.set(|conditions| conditions.read_error = false);
    drop(file);
    fs::write(root.join("file"), "longer").unwrap();
    disk.power_loss(None).unwrap();
    assert_eq!(fs::read(root.join("file")).unwrap(), b"old");
}
