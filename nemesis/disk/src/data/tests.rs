//! Tests of wiping, restoring and damaging data directories.

use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

use duress_deploy_api::data::FileDamage;

use super::*;

/// A node's folder. Its data has a padded log, and three kinds of link to `outside/secret.log`.
fn node() -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    let outside = folder.path().join("outside");
    fs::create_dir_all(data.join("wal")).unwrap();
    fs::create_dir(&outside).unwrap();
    fs::write(folder.path().join(PREPARED_MARKER), "").unwrap();
    fs::write(data.join("wal/0.log"), log()).unwrap();
    fs::write(outside.join("secret.log"), "intact").unwrap();
    symlink(&outside, data.join("directory")).unwrap();
    symlink(outside.join("secret.log"), data.join("soft.log")).unwrap();
    fs::hard_link(outside.join("secret.log"), data.join("hard.log")).unwrap();
    (folder, data)
}

fn log() -> Vec<u8> {
    [b"records".as_slice(), &vec![0; scan::BLOCK]].concat()
}

fn damage(files: &str, how: FileDamage) -> DataOperation {
    DataOperation::Damage { files: files.into(), how, seed: 1 }
}

#[test]
fn nothing_outside_the_directory_changes() {
    let damages = [FileDamage::BitFlip, FileDamage::Truncate, FileDamage::Delete].map(|how| damage("*.log", how));
    for operation in damages.into_iter().chain([DataOperation::Wipe]) {
        let (folder, data) = node();
        change_data(&data, &operation).unwrap();
        assert!(!fs::read(data.join("wal/0.log")).unwrap_or_default().starts_with(b"records"), "{operation:?}");
        assert_eq!(fs::read(folder.path().join("outside/secret.log")).unwrap(), b"intact", "{operation:?}");
    }
}

#[test]
fn a_flip_changes_one_bit_at_the_reported_offset() {
    let (_folder, data) = node();
    let report = change_data(&data, &damage("wal/*", FileDamage::BitFlip)).unwrap();
    let differences =
        fs::read(data.join("wal/0.log")).unwrap().into_iter().zip(log()).map(|(a, b)| (a ^ b).count_ones());
    let changed: Vec<(usize, u32)> = differences.enumerate().filter(|(_, bits)| *bits > 0).collect();
    let [(offset, 1)] = changed[..] else { panic!("{changed:?}") };
    assert!(report.damage.as_ref().unwrap().starts_with(&format!("byte {offset} of wal/0.log ")), "{report:?}");
}

#[test]
fn a_glob_without_a_match_is_an_error() {
    let (_folder, data) = node();
    for glob in ["*.db", "./0.log", "directory/*", "../outside/*", "soft.log", "wal"] {
        let error = change_data(&data, &damage(glob, FileDamage::Delete)).unwrap_err().to_string();
        assert_eq!(error, format!("no file matches `{glob}` (the data directory has hard.log, wal/0.log)"));
    }
}

#[test]
fn a_restore_undoes_a_wipe() {
    let (folder, data) = node();
    fs::set_permissions(data.join("wal"), fs::Permissions::from_mode(0o700)).unwrap();
    fs::hard_link(data.join("wal/0.log"), data.join("current")).unwrap();
    change_data(&data, &DataOperation::Copy(7)).unwrap();
    change_data(&data, &DataOperation::Wipe).unwrap();
    assert!(!folder.path().join(PREPARED_MARKER).exists());
    fs::write(data.join("newer"), "x").unwrap();
    change_data(&data, &DataOperation::Restore(7)).unwrap();
    change_data(&data, &DataOperation::Discard(7)).unwrap();
    assert!(change_data(&data, &DataOperation::Restore(7)).is_err());
    assert!(fs::read(data.join("wal/0.log")).unwrap() == log());
    assert_eq!(data.join("wal").metadata().unwrap().mode() & 0o777, 0o700);
    assert_eq!(data.join("current").metadata().unwrap().nlink(), 2);
    assert!(data.join("directory").is_symlink() && !data.join("newer").exists());
    assert!(folder.path().join(PREPARED_MARKER).exists());
}
