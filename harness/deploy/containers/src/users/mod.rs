//! A model of user IDs and file owners, for a sandbox in which every process is root and owns every file.
//!
//! Entrypoints change owners and switch users, and servers check the result. The model gives them Linux's answers. It
//! enforces no file permissions. A test compares it with the kernel on generated calls.

mod call;
mod credentials;
mod processes;
mod status;

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use duress_disk::{Overlay, OverlayDevices};
use duress_linux::notify::Condition;
use nix::errno::Errno;

pub use self::call::SystemCall;
use self::call::{Effect, FILE_CALLS, Target};
use self::credentials::{Credentials, merged};
use self::processes::Processes;
pub use self::status::FileStatus;
use crate::entry::entered_marker;
use crate::host_directory::announced_overlay;
use crate::image::{FileIndex, ImageFile, UnpackedImage};

/// How many later calls look for a file that a thread was about to create.
const MAX_LOOKUPS: u8 = 4;

/// The state that all containers of a run share.
#[derive(Debug, Default)]
struct Shared {
    processes: Processes,
    /// The owners of the files in volumes, by device and inode.
    owners: BTreeMap<(u64, u64), [u32; 2]>,
}

/// A file whose creation has been passed to the kernel.
#[derive(Debug)]
struct NewFile {
    thread: i32,
    path: PathBuf,
    owner: [u32; 2],
    lookups: u8,
}

/// The users of one container.
#[derive(Debug)]
pub struct Users {
    shared: Arc<Mutex<Shared>>,
    index: Arc<FileIndex>,
    /// The inode of the image's marker file in the cache.
    marker: u64,
    /// The devices of the overlays, which change with each incarnation.
    devices: OverlayDevices,
    /// The bits that overlayfs adds to the inode numbers of the image's files.
    prefix: Option<u64>,
    /// The owners of the overlays' files, by inode, unless they are the image's.
    owners: BTreeMap<(Overlay, u64), [u32; 2]>,
    new_files: Vec<NewFile>,
}

impl Users {
    /// The users of the containers of one run, in the order of their images.
    pub fn of_run<'a>(images: impl Iterator<Item = &'a UnpackedImage>) -> io::Result<Vec<Users>> {
        let shared = Arc::default();
        let mut indexes = BTreeMap::new();
        let create = |image: &'a UnpackedImage| {
            if !indexes.contains_key(&image.0) {
                indexes.insert(&image.0, Arc::new(image.index()?));
            }
            let index = Arc::clone(&indexes[&image.0]);
            let marker = marker_of(image)?;
            let (devices, prefix, owners, new_files) = Default::default();
            Ok(Users { shared: Arc::clone(&shared), index, marker, devices, prefix, owners, new_files })
        };
        images.map(create).collect()
    }

    /// Forgets the files of the container, which gets an empty layer over `image`. Those of its volumes keep their owners.
    pub fn replace_container(&mut self, image: &UnpackedImage) -> io::Result<()> {
        self.index = Arc::new(image.index()?);
        self.marker = marker_of(image)?;
        self.prefix = None;
        self.owners.retain(|(overlay, _), _| *overlay != Overlay::Root);
        Ok(())
    }

    /// The calls for [`handle`](Self::handle). Without `with_stat`, the caller applies [`attributes`](Self::attributes).
    pub fn calls(with_stat: bool) -> Vec<(i64, Condition)> {
        let files = FILE_CALLS.iter().filter_map(|&(number, effect, _)| match effect {
            Effect::Stat(_) if !with_stat => None,
            Effect::Open(flags) => Some((number, Condition::HasAny(flags, libc::O_CREAT))),
            _ => Some((number, Condition::Always)),
        });
        let others = [
            (libc::SYS_getsockopt, Condition::Equals(2, libc::SO_PEERCRED)),
            (libc::SYS_mount, Condition::Always),
            (libc::SYS_pivot_root, Condition::Always),
            (libc::SYS_prctl, Condition::Equals(0, libc::PR_SET_KEEPCAPS)),
            (libc::SYS_unshare, Condition::HasAny(0, libc::CLONE_NEWUSER)),
        ];
        files.chain(others).chain(processes::CALLS.map(|number| (number, Condition::Always))).collect()
    }

    /// The devices of the container's overlays, once a process has entered it.
    pub fn devices(&self) -> &OverlayDevices {
        &self.devices
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn credentials(&self, thread: i32) -> Option<Credentials> {
        Some(self.shared().processes.get(thread)).filter(|own| !own.is_native)
    }

    /// The result of a call, or `None` if the kernel is to execute it. This may access the node's disk.
    pub fn handle(&mut self, call: SystemCall) -> Option<nix::Result<i64>> {
        let SystemCall { thread, number, args } = call;
        if number == libc::SYS_pivot_root {
            let marker = entered_marker(thread)?;
            self.devices.insert(Overlay::Root, marker.dev());
            self.prefix.get_or_insert(marker.ino() ^ self.marker);
            return None;
        }
        if number == libc::SYS_mount {
            let (overlay, device) = announced_overlay(thread, args)?;
            self.devices.insert(overlay, device);
            return None;
        }
        let Some(&(_, effect, name)) = FILE_CALLS.iter().find(|(known, ..)| *known == number) else {
            let own = self.credentials(thread)?;
            return self.shared().processes.handle(call, own).transpose();
        };
        if matches!(effect, Effect::Open(flags) if args[flags] as i32 & libc::O_CREAT == 0) {
            return None;
        }
        let own = self.credentials(thread)?;
        self.find_new_files(thread);
        match (effect, Target::of(call, name)) {
            (Effect::Chown(at), target) => {
                let new = [args[at] as u32, args[at + 1] as u32];
                Some(target.and_then(|target| self.chown(thread, &own, &target, new)).map(|()| 0))
            }
            (Effect::Stat(output), Ok(target)) if !target.depends_on_caller() => {
                let file = target.open(thread).ok()?;
                status::put(call, args[output], &file, self.look_up(&own, FileStatus::of(&file).ok()?))
                    .ok()
                    .map(|()| Ok(0))
            }
            (Effect::Create | Effect::Open(_), Ok(Target::Path(path, _))) => {
                let new = self.owner_after_creation(thread, &own, &path);
                self.new_files.extend(new.map(|owner| NewFile { thread, path, owner, lookups: 0 }));
                None
            }
            _ => None,
        }
    }

    /// The owner that a thread sees for a file, and its number of links if that differs from the real one.
    pub fn attributes(&mut self, thread: i32, file: FileStatus) -> Option<([u32; 2], Option<u32>)> {
        let own = self.credentials(thread)?;
        self.find_new_files(thread);
        Some(self.look_up(&own, file))
    }

    /// The attributes of a file of the image that the container has not changed.
    pub fn image_file(&self, device: u64, inode: u64) -> Option<ImageFile> {
        self.index.get(inode ^ self.prefix.filter(|_| self.devices.overlay(device) == Some(Overlay::Root))?)
    }

    /// A file of unknown origin, such as a socket or a restored backup, belongs to the caller.
    fn look_up(&self, own: &Credentials, FileStatus { device, inode, mode }: FileStatus) -> ([u32; 2], Option<u32>) {
        let recorded = match self.devices.overlay(device) {
            Some(overlay) => self.owners.get(&(overlay, inode)).copied(),
            None => self.shared().owners.get(&(device, inode)).copied(),
        };
        let original = self.image_file(device, inode);
        let kind = mode & libc::S_IFMT;
        let is_public = kind == libc::S_IFCHR || mode & libc::S_ISVTX != 0;
        let owner =
            recorded.or(original.map(|file| file.owner)).unwrap_or(if is_public { [0; 2] } else { own.owner() });
        (owner, original.filter(|_| kind != libc::S_IFDIR).map(|file| file.links))
    }

    fn record(&mut self, FileStatus { device, inode, .. }: FileStatus, owner: [u32; 2]) {
        match self.devices.overlay(device) {
            Some(overlay) => self.owners.insert((overlay, inode), owner),
            None => self.shared().owners.insert((device, inode), owner),
        };
    }

    fn chown(&mut self, thread: i32, own: &Credentials, target: &Target, new: [u32; 2]) -> nix::Result<()> {
        let file = match target.open(thread) {
            // Entrypoints give their standard streams to the service's user, also through links such as nginx's logs.
            _ if target.depends_on_caller() => return Ok(()),
            Err(Errno::EXDEV) => return Ok(()),
            Err(Errno::ENOENT) if target.links_to_caller(thread) => return Ok(()),
            file => FileStatus::of(&file?)?,
        };
        let (old, _) = self.look_up(own, file);
        own.may_change_owner(old, new).then(|| self.record(file, merged(old, new))).ok_or(Errno::EPERM)
    }

    /// The owner of the new inode that a call may create. overlayfs also creates one when a file of the image is written.
    fn owner_after_creation(&self, thread: i32, own: &Credentials, path: &Path) -> Option<[u32; 2]> {
        match status_at(thread, path) {
            Ok(file) => self.image_file(file.device, file.inode).map(|_| self.look_up(own, file).0),
            Err(_) => {
                let parent = status_at(thread, &path.parent()?.join(".")).ok()?;
                let [user, group] = own.owner();
                Some([user, if parent.mode & libc::S_ISGID == 0 { group } else { self.look_up(own, parent).0[1] }])
            }
        }
    }

    /// Records the owners of the files that have been created since the last call.
    fn find_new_files(&mut self, thread: i32) {
        for new in std::mem::take(&mut self.new_files) {
            // The creator may have exited, and the caller may have other mounts.
            match status_at(new.thread, &new.path).or_else(|_| status_at(thread, &new.path)) {
                Ok(file) => self.record(file, new.owner),
                Err(_) if new.thread == thread || new.lookups == MAX_LOOKUPS => {}
                Err(_) => self.new_files.push(NewFile { lookups: new.lookups + 1, ..new }),
            }
        }
    }
}

fn marker_of(image: &UnpackedImage) -> io::Result<u64> {
    Ok(image.root().join(UnpackedImage::MARKER).metadata()?.ino())
}

fn status_at(thread: i32, path: &Path) -> nix::Result<FileStatus> {
    FileStatus::of(&Target::Path(path.into(), false).open(thread)?)
}
