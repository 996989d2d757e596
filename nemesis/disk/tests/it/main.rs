//! Tests a mounted disk through real system calls.
//!
//! This uses a custom test harness, because only a single-threaded process can enter the required namespaces. Without
//! user namespaces and /dev/fuse the tests are skipped, or fail if `CI` is set.

mod caches;
mod differential;
mod faults;
mod generated;
mod posix;
mod rules;
mod syncs;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use duress_disk::FuseDisk;
use duress_testkit::Case;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

const TESTS: &[(&str, fn())] = &[
    (
        "generated::power_losses_keep_synced_data_in_states_that_a_disk_can_leave",
        generated::power_losses_keep_synced_data_in_states_that_a_disk_can_leave,
    ),
    ("mounting_and_unmounting_preserve_files", posix::mounting_and_unmounting_preserve_files),
    (
        "files_are_locked_mapped_and_used_after_their_removal",
        posix::files_are_locked_mapped_and_used_after_their_removal,
    ),
    ("file_operations_match_a_plain_file_system", differential::file_operations_match_a_plain_file_system),
    (
        "a_listing_has_every_entry_once_while_the_directory_changes",
        differential::a_listing_has_every_entry_once_while_the_directory_changes,
    ),
    (
        "cached_names_and_attributes_follow_changes_and_power_losses",
        caches::cached_names_and_attributes_follow_changes_and_power_losses,
    ),
    ("lookups_do_not_advance_a_simulated_disk", caches::lookups_do_not_advance_a_simulated_disk),
    ("sync_and_syncfs_make_everything_durable", syncs::sync_and_syncfs_make_everything_durable),
    ("a_heal_releases_stalled_calls", syncs::a_heal_releases_stalled_calls),
    ("the_page_cache_hides_no_fault", syncs::the_page_cache_hides_no_fault),
    ("many_unsynced_bytes_are_written_back", posix::many_unsynced_bytes_are_written_back),
    ("a_torn_write_survives_in_whole_sectors", faults::a_torn_write_survives_in_whole_sectors),
    ("power_losses_report_their_totals", faults::power_losses_report_their_totals),
    ("syncs_fail_and_are_not_tried_again", faults::syncs_fail_and_are_not_tried_again),
    ("each_effect_spares_other_files", rules::each_effect_spares_other_files),
    ("globs_follow_renames_and_combine", rules::globs_follow_renames_and_combine),
    ("the_seed_selects_a_share_of_the_calls", rules::the_seed_selects_a_share_of_the_calls),
    ("a_heal_releases_only_the_calls_of_its_rule", rules::a_heal_releases_only_the_calls_of_its_rule),
    ("syncs_lie", faults::syncs_lie),
    ("a_copy_has_unsynced_data_and_leaves_it_unsynced", faults::a_copy_has_unsynced_data_and_leaves_it_unsynced),
    ("the_harness_s_own_files_leave_no_trace", faults::the_harness_s_own_files_leave_no_trace),
    ("a_full_disk_rejects_growth", faults::a_full_disk_rejects_growth),
    ("a_read_only_disk_changes_nothing", faults::a_read_only_disk_changes_nothing),
    ("a_slow_disk_delays_each_call_and_not_the_others", faults::a_slow_disk_delays_each_call_and_not_the_others),
    ("reads_fail_and_nothing_hides_it", faults::reads_fail_and_nothing_hides_it),
    ("one_bit_of_real_data_flips_even_under_a_mapping", faults::one_bit_of_real_data_flips_even_under_a_mapping),
    ("a_killed_server_leaves_only_what_is_durable", faults::a_killed_server_leaves_only_what_is_durable),
];

/// The tests that mount real file systems.
const ROOT_TESTS: &[(&str, fn())] = &[
    (
        "generated::the_manual_describes_both_models_and_ext4_as_root",
        generated::the_manual_describes_both_models_and_ext4_as_root,
    ),
    ("generated::the_disk_matches_real_file_systems_as_root", generated::the_disk_matches_real_file_systems_as_root),
];

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [mode, directory] = arguments.as_slice()
        && mode == faults::SERVE
    {
        return faults::serve(Path::new(directory));
    }
    // The root of a user namespace cannot mount block devices.
    let is_root = nix::unistd::getuid().is_root() && unshare(CloneFlags::CLONE_NEWNS).is_ok();
    let lacking = prepare(is_root).err();
    let case = |name: &str, test: fn(), also_lacking: Option<String>| {
        let run = move || {
            test();
            Ok(())
        };
        Case::new(name, run).lacking(lacking.clone().or(also_lacking))
    };
    let can_format = |kind: &str| Command::new(format!("mkfs.{kind}")).arg("-V").output().is_ok();
    let can_mount = is_root && ["ext4", "xfs", "btrfs"].into_iter().all(can_format);
    let lacks_root = (!can_mount).then(|| "root, e2fsprogs, xfsprogs and btrfs-progs".to_owned());
    let root_cases = ROOT_TESTS.iter().map(|(name, test)| case(name, *test, lacks_root.clone()));
    duress_testkit::run_cases(TESTS.iter().map(|(name, test)| case(name, *test, None)).chain(root_cases).collect())
}

fn prepare(is_root: bool) -> Result<(), String> {
    duress_disk::open_device().map_err(|error| error.to_string())?;
    if !is_root {
        enter_namespaces()?;
    }
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        .map_err(|error| format!("can't make mounts private: {error}"))
}

/// Puts the process, which must have one thread, into user and mount namespaces of its own.
fn enter_namespaces() -> Result<(), String> {
    let uid = nix::unistd::getuid();
    let gid = nix::unistd::getgid();
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS)
        .map_err(|error| format!("can't make user and mount namespaces: {error}"))?;
    let write =
        |path: &str, text: String| fs::write(path, text).map_err(|error| format!("can't write {path}: {error}"));
    write("/proc/self/setgroups", "deny".to_owned())?;
    write("/proc/self/uid_map", format!("0 {uid} 1"))?;
    write("/proc/self/gid_map", format!("0 {gid} 1"))
}

/// An empty disk with the POSIX model.
struct Mounted {
    disk: FuseDisk,
    root: PathBuf,
    _temporary: tempfile::TempDir,
}

impl Mounted {
    fn new() -> Mounted {
        let temporary = tempfile::tempdir().unwrap();
        let root = temporary.path().join("data");
        fs::create_dir(&root).unwrap();
        let disk = FuseDisk::mount(&root).unwrap();
        disk.set_model(duress_disk::Model::Posix);
        Mounted { disk, root, _temporary: temporary }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// Creates a file whose data and name are durable.
    fn durable(&self, name: &str, data: &[u8]) -> PathBuf {
        let path = self.path(name);
        fs::write(&path, data).unwrap();
        sync(&path);
        sync(&self.root);
        path
    }
}

/// Syncs a file or a directory.
fn sync(path: &Path) {
    fs::File::open(path).and_then(|file| file.sync_all()).unwrap();
}
