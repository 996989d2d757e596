//! Measures the FUSE disk's overhead for small synced appends and large reads. The baselines are a plain directory,
//! which really syncs, and `/dev/shm`, which like the FUSE disk does not.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::Path;

use criterion::{Criterion, Throughput};
use duress_disk::FuseDisk;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

fn main() {
    let uid = nix::unistd::getuid();
    let gid = nix::unistd::getgid();
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNS).expect("create user and mount namespaces");
    for (path, text) in
        [("setgroups", "deny".to_owned()), ("uid_map", format!("0 {uid} 1")), ("gid_map", format!("0 {gid} 1"))]
    {
        fs::write(Path::new("/proc/self").join(path), text).expect("write the ID maps");
    }
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        .expect("make mounts private");
    let plain = tempfile::tempdir_in(".").expect("the file system has free space");
    let memory = tempfile::tempdir_in("/dev/shm").expect("shared memory is available");
    let below = tempfile::tempdir_in(".").expect("the file system has free space");
    let mount_point = below.path().join("data");
    fs::create_dir(&mount_point).expect("create a directory");
    let disk = FuseDisk::mount(&mount_point).expect("a disk can be mounted");
    let mut criterion = Criterion::default().configure_from_args();
    for (name, directory) in [("plain", plain.path()), ("memory", memory.path()), ("ours", disk.directory())] {
        appends(&mut criterion, name, directory);
        reads(&mut criterion, name, directory);
    }
    disk.unmount().expect("the disk can be unmounted");
    criterion.final_summary();
}

/// Writes and syncs 200 bytes in a preallocated file.
fn appends(criterion: &mut Criterion, name: &str, directory: &Path) {
    const FILE_BYTES: u64 = 8 << 20;
    let path = directory.join("log");
    let mut file = OpenOptions::new().write(true).create_new(true).open(&path).expect("create the file");
    file.write_all(&vec![0; FILE_BYTES as usize])
        .and_then(|()| file.sync_all())
        .expect("the file system has free space");
    let mut at = 0;
    criterion.bench_function(&format!("write and sync/{name}"), |bencher| {
        bencher.iter(|| {
            file.write_all_at(&[1; 200], at % (FILE_BYTES - 200))
                .and_then(|()| file.sync_data())
                .expect("disk I/O succeeds");
            at += 200;
        });
    });
}

/// Reads a whole 8 MiB file.
fn reads(criterion: &mut Criterion, name: &str, directory: &Path) {
    let path = directory.join("log");
    let mut group = criterion.benchmark_group("read");
    group.throughput(Throughput::Bytes(8 << 20));
    group.bench_function(name, |bencher| bencher.iter(|| fs::read(&path).expect("disk I/O succeeds").len()));
}
