//! Faults on some files, or on a share of the calls.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_deploy_api::disks::{DiskEffect, DiskRule};
use nix::errno::Errno;

use crate::syncs::wait_for;
use crate::{Mounted, sync};

/// Appends to a file, syncs it and reads it. Returns the first error.
fn append(path: &Path) -> Result<(), Errno> {
    let calls = || {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        file.write_all_at(b"+", file.metadata()?.len())?;
        file.sync_data()?;
        file.read_exact_at(&mut [0], 0)
    };
    calls().map_err(|error: io::Error| Errno::from_raw(error.raw_os_error().unwrap()))
}

pub(crate) fn each_effect_spares_other_files() {
    // The result of an append to the matching file, and that file after two appends and power losses.
    for (effect, result, content) in [
        (DiskEffect::ReadOnly, Err(Errno::EROFS), "old"),
        (DiskEffect::WriteError, Err(Errno::EIO), "old"),
        (DiskEffect::SyncFails, Err(Errno::EIO), "old"),
        (DiskEffect::SyncLies, Ok(()), "old"),
        (DiskEffect::ReadError, Err(Errno::EIO), "old++"),
    ] {
        let mounted = Mounted::new();
        fs::create_dir(mounted.path("deep")).unwrap();
        let log = mounted.durable("deep/a.log", b"old");
        let table = mounted.durable("table", b"old");
        sync(&mounted.path("deep"));
        mounted.disk.set_rules(&[DiskRule::new(1, effect).on_files("*.log")]).unwrap();
        assert_eq!((append(&log), append(&table)), (result, Ok(())), "{effect:?}");
        assert_eq!(mounted.disk.counters().failed(), u64::from(result.is_err()), "{effect:?}");
        mounted.disk.power_loss(None).unwrap();
        assert_eq!(append(&log), result, "{effect:?} outlasts a power loss");
        mounted.disk.set_rules(&[]).unwrap();
        let report = &mounted.disk.rule_reports()[&1];
        assert_eq!((report.matched, report.affected, &report.other_files), (2, 2, &vec!["table".to_owned()]));
        mounted.disk.power_loss(None).unwrap();
        assert_eq!(fs::read_to_string(&log).unwrap(), content, "{effect:?}");
        assert_eq!(fs::read(&table).unwrap(), b"old+");
    }
}

pub(crate) fn globs_follow_renames_and_combine() {
    let mounted = Mounted::new();
    fs::create_dir(mounted.path("new")).unwrap();
    let first = mounted.durable("new/1", b"old");
    let second = mounted.durable("2", &[b'-'; 4095]);
    let rules = [
        DiskRule::new(1, DiskEffect::WriteError).on_files("wal/*"),
        DiskRule::new(2, DiskEffect::NoSpace).on_files("*.snap"),
    ];
    mounted.disk.set_rules(&rules).unwrap();
    assert_eq!((append(&first), append(&second)), (Ok(()), Ok(())));
    assert!(mounted.disk.rule_reports().values().all(|report| report.matched == 0 && !report.matched_before));
    fs::rename(mounted.path("new"), mounted.path("wal")).unwrap();
    fs::rename(&second, mounted.path("2.snap")).unwrap();
    let both = || (append(&mounted.path("wal/1")), append(&mounted.path("2.snap")));
    assert_eq!(both(), (Err(Errno::EIO), Err(Errno::ENOSPC)));
    assert_eq!(fs::write(mounted.path("3.snap"), "").unwrap_err().raw_os_error(), Some(libc::ENOSPC));
    mounted.disk.set_rules(&rules[1..]).unwrap();
    assert_eq!(both(), (Ok(()), Err(Errno::ENOSPC)));
    mounted.disk.set_rules(&[DiskRule::new(3, DiskEffect::SyncFails).on_files("wal/*")]).unwrap();
    assert!(mounted.disk.rule_reports()[&3].matched_before);
    // A sync of the whole disk reports the failure, and persists the other files.
    for name in ["wal/1", "2.snap"] {
        OpenOptions::new().write(true).open(mounted.path(name)).unwrap().write_all_at(b"NEW", 0).unwrap();
    }
    assert_eq!(mounted.disk.sync_all(true, None), Err(Errno::EIO));
    mounted.disk.power_loss(None).unwrap();
    assert_eq!(
        ["wal/1", "2.snap"].map(|name| fs::read_to_string(mounted.path(name)).unwrap().replace('-', "")),
        ["old++", "NEW+"]
    );
}

pub(crate) fn the_seed_selects_a_share_of_the_calls() {
    let failures = |seed| {
        let mounted = Mounted::new();
        let path = mounted.durable("file", b"old");
        mounted.disk.set_rules(&[DiskRule::new(1, DiskEffect::WriteError).with_share(0.25, Seed(seed))]).unwrap();
        (0..200).filter(|_| append(&path).is_err()).collect::<Vec<_>>()
    };
    let first = failures(1);
    assert!((30..70).contains(&first.len()), "{first:?}");
    assert_eq!(first, failures(1));
    assert_ne!(first, failures(2));
}

pub(crate) fn a_heal_releases_only_the_calls_of_its_rule() {
    let mounted = Mounted::new();
    let paths = ["a", "b", "c"].map(|name| mounted.durable(name, b"old"));
    let stall = |id, glob| DiskRule::new(id, DiskEffect::Delay(Duration::from_secs(600))).on_files(glob);
    mounted.disk.set_rules(&[stall(1, "a"), stall(2, "b")]).unwrap();
    let [a, b, c] = paths.map(|path| std::thread::spawn(move || append(&path)));
    wait_for("two calls to stall", || mounted.disk.counters().slowed == 2 && c.is_finished());
    mounted.disk.set_rules(&[stall(2, "b")]).unwrap();
    wait_for("the first call to complete", || a.is_finished());
    assert!(!b.is_finished());
    mounted.disk.set_rules(&[]).unwrap();
    wait_for("the second call to complete", || b.is_finished());
}
