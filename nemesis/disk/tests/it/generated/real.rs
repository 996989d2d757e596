//! Real file systems on loop devices.
//!
//! A copy of the image, mounted again, shows the state after a power loss. The images are on an ext4 file system,
//! because that fails the loop device's writes while its file is immutable.
#![expect(unsafe_code, reason = "requests for loop devices and file attributes")]

use std::fs::{self, File};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use nix::fcntl::{FallocateFlags, fallocate};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statvfs::fstatvfs;
use nix::unistd::{Whence, lseek, syncfs};

use super::run::{Interpreter, Outcome, Session, Storage, execute};
use super::sequence::Step;

const BLOCK: usize = 4096;

/// The type of a file system, the size of its image in MiB, and the arguments of `mkfs`.
pub(super) type Kind = (&'static str, u64, &'static str);
pub(super) const EXT4: Kind = ("ext4", 16, "-b 4096 -N 128 -m 0 -E lazy_itable_init=0");
pub(super) const XFS: Kind = ("xfs", 300, "");
pub(super) const BTRFS: Kind = ("btrfs", 120, "-m single");

fn tool(program: &str, arguments: &str, path: &Path) -> String {
    let output = Command::new(program).args(arguments.split_whitespace()).arg(path).output().unwrap();
    assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// A formatted image on a loop device.
struct Device {
    kind: &'static str,
    image: File,
    path: PathBuf,
    mount_point: PathBuf,
    /// The kernel detaches the device when this descriptor and the last mount are gone.
    device: File,
}

impl Device {
    fn new(mount_point: PathBuf, (kind, size, options): Kind) -> Device {
        let image_path = mount_point.with_extension("img");
        let image = File::create_new(&image_path).unwrap();
        image.set_len(size << 20).unwrap();
        tool(&format!("mkfs.{kind}"), options, &image_path);
        let path = PathBuf::from(tool("losetup", "--find --show", &image_path).trim());
        let device = File::open(&path).unwrap();
        tool("losetup", "--detach", &path);
        fs::create_dir(&mount_point).unwrap();
        Device { kind, image, path, mount_point, device }
    }

    fn mount(&self) -> nix::Result<()> {
        mount(Some(&self.path), &self.mount_point, Some(self.kind), MsFlags::MS_NOATIME, None::<&str>)
    }

    fn unmount(&self) {
        let _ = umount2(&self.mount_point, MntFlags::MNT_DETACH);
    }

    /// The blocks of the image that are not zero, with their offsets.
    fn save(&self) -> Vec<(u64, Vec<u8>)> {
        let mut blocks = Vec::new();
        let mut end = 0;
        while let Ok(start) = lseek(&self.image, end, Whence::SeekData) {
            end = lseek(&self.image, start, Whence::SeekHole).unwrap();
            let mut data = vec![0; (end - start) as usize];
            self.image.read_exact_at(&mut data, start as u64).unwrap();
            let all = (start as u64..).step_by(BLOCK).zip(data.chunks(BLOCK));
            blocks.extend(all.filter(|(_, block)| *block != [0; BLOCK]).map(|(at, block)| (at, block.to_vec())));
        }
        blocks
    }

    fn restore(&self, blocks: &[(u64, Vec<u8>)]) {
        const FLUSH_BUFFERS: libc::Ioctl = 0x1261;
        self.unmount();
        // SAFETY: the request has no argument.
        assert_eq!(unsafe { libc::ioctl(self.device.as_raw_fd(), FLUSH_BUFFERS, 0) }, 0);
        let size = self.image.metadata().unwrap().len();
        self.image.set_len(0).and_then(|()| self.image.set_len(size)).unwrap();
        blocks.iter().for_each(|(at, block)| self.image.write_all_at(block, *at).unwrap());
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        self.unmount();
    }
}

pub(super) struct RealFileSystem {
    device: Device,
    empty: Vec<(u64, Vec<u8>)>,
    /// The wait after each step, in which writeback that it has started can end.
    pause: Duration,
    is_full: bool,
    has_spare_blocks: bool,
    _images: Device,
}

impl RealFileSystem {
    pub(super) fn new(scratch: &Path, kind: Kind) -> RealFileSystem {
        let images = Device::new(scratch.join(kind.0), ("ext4", 200, "-b 4096 -O ^has_journal"));
        images.mount().unwrap();
        let device = Device::new(images.mount_point.join("disk"), kind);
        device.mount().unwrap();
        fs::create_dir(device.mount_point.join("data")).unwrap();
        device.unmount();
        RealFileSystem {
            empty: device.save(),
            device,
            pause: Duration::ZERO,
            is_full: false,
            has_spare_blocks: false,
            _images: images,
        }
    }

    /// Runs steps on an empty file system, and cuts its power.
    pub(super) fn run(&mut self, interpreter: &Interpreter, steps: &[Step], pause: Duration) -> Outcome {
        (self.pause, self.is_full, self.has_spare_blocks) = (pause, false, false);
        self.device.restore(&self.empty);
        self.device.mount().unwrap();
        let root = self.device.mount_point.join("data");
        let mut session = interpreter.start(&root);
        let mut outcome = execute(self, &mut session, steps);
        let crashed = self.device.save();
        (outcome.seen, outcome.has_spare_blocks) = (session.list(), self.has_spare_blocks);
        self.device.restore(&crashed);
        outcome.left = self.device.mount().ok().map(|()| interpreter.start(&root).list());
        outcome
    }

    fn sync(&self) {
        // `sync` would disturb the other file systems, and unlike this call it reports no earlier errors.
        let _ = syncfs(File::open(&self.device.mount_point).unwrap());
    }
}

impl Storage for RealFileSystem {
    fn set_failing(&mut self, fails: bool) {
        const EXTENTS: libc::c_int = 0x8_0000;
        const IMMUTABLE: libc::c_int = 0x10;
        let flags = if fails { EXTENTS | IMMUTABLE } else { EXTENTS };
        // SAFETY: the request reads one integer.
        assert_eq!(unsafe { libc::ioctl(self.device.image.as_raw_fd(), libc::FS_IOC_SETFLAGS, &raw const flags) }, 0);
    }

    fn fill(&mut self) {
        self.is_full = true;
    }

    fn perform(&mut self, session: &mut Session, step: &Step) -> i64 {
        match step {
            Step::Sync | Step::Fill => {
                self.sync();
                0
            }
            // btrfs writes its log together with the data, and shuts down if that fails too.
            Step::Failing(sync) if let (Step::Fsync(slot), "btrfs") = (&**sync, self.device.kind) => {
                session.result_of(&format!("writeback {slot}"))
            }
            _ => session.result_of(&step.to_string()),
        }
    }

    /// A full disk stays full, so this takes the space that the step has freed.
    fn after_step(&mut self) {
        std::thread::sleep(self.pause);
        if self.is_full {
            self.sync();
            let filler =
                File::options().create(true).append(true).open(self.device.mount_point.join("filler")).unwrap();
            for blocks in [1 << 12, 1 << 8, 1 << 4, 1] {
                let end = || filler.metadata().unwrap().len() as i64;
                while fallocate(&filler, FallocateFlags::empty(), end(), blocks * BLOCK as i64).is_ok() {}
            }
            // The filler returns its last blocks if its own extents need another one.
            self.sync();
            self.has_spare_blocks |= fstatvfs(&filler).unwrap().blocks_available() > 0;
        }
    }
}
