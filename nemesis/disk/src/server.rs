//! The FUSE server: turns each request of the kernel into a call on the [`Volume`].

mod lookups;
mod simulated;
mod transfer;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::sync::Arc;

use nix::errno::Errno;
use parking_lot::{Mutex, MutexGuard};

use self::lookups::{attributes, entry};
use crate::content::FileContent;
use crate::delay::{Delays, Latency, Release};
use crate::tree::{Directory, InodeKind, Owner, file_time, is_probe_name};
use crate::volume::Volume;
use crate::wire::{self, Body, MAX_WRITE, Request, op};

/// The state that the server's threads share with the [`FuseDisk`](crate::FuseDisk).
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) device: File,
    pub(crate) delays: Delays,
    /// `None` once the disk is unmounted.
    pub(crate) volume: Mutex<Option<Volume>>,
}

impl Shared {
    /// Locks the volume. No holder of the lock panics in the middle of a change.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<Volume>> {
        self.volume.lock()
    }
}

/// Serves one mount, one request at a time.
pub(crate) struct Server {
    shared: Arc<Shared>,
    /// Whether files go through the page cache. Before Linux 6.6 shared mappings require that.
    cached: bool,
    /// For each open directory by handle, the names when reading began. Offsets are positions in this snapshot, so
    /// concurrent changes to the directory neither skip nor repeat an entry.
    listings: BTreeMap<u64, Vec<OsString>>,
}

impl Server {
    pub(crate) fn new(shared: Arc<Shared>, cached: bool) -> Server {
        Server { shared, cached, listings: BTreeMap::new() }
    }

    /// Serves requests until the file system is unmounted.
    pub(crate) fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        let mut buffer = vec![0; MAX_WRITE as usize + 4096];
        loop {
            let message = match nix::unistd::read(&shared.device, &mut buffer) {
                Ok(length) => &buffer[..length],
                // ENOENT: the request was aborted before it was read.
                Err(Errno::ENOENT | Errno::EINTR | Errno::EAGAIN) => continue,
                Err(_) => return,
            };
            let Ok(request) = Request::parse(message) else { return };
            if matches!(request.opcode, op::FORGET | op::BATCH_FORGET) {
                continue;
            }
            let unique = request.unique;
            let result = shared.lock().as_mut().map_or(Err(Errno::EIO), |volume| self.serve(volume, request, message));
            if let Some(result) = result.transpose() {
                wire::reply(&shared.device, unique, result);
            }
        }
    }

    /// Returns the reply to a request, unless a slow disk delays it.
    fn serve(&mut self, volume: &mut Volume, request: Request<'_>, message: &[u8]) -> nix::Result<Option<Body>> {
        if lookups::OPCODES.contains(&request.opcode) {
            return lookups::answer(volume, request).map(Some);
        }
        volume.apply_direct_calls();
        // Linux writes back and invalidates its pages of a file only for the calls that it runs itself.
        if transfer::fills_page_cache(request.clone()) {
            volume.exclude_from_direct_calls(request.inode);
        }
        let reply = self.serve_in_order(volume, request, message);
        if !self.cached {
            volume.update_direct_calls();
        }
        reply
    }

    /// Like [`serve`](Self::serve), for a request that follows all direct calls so far.
    fn serve_in_order(
        &mut self,
        volume: &mut Volume,
        mut request: Request<'_>,
        message: &[u8],
    ) -> nix::Result<Option<Body>> {
        if let Some(pages) = transfer::Write::parse(request.clone()).ok().filter(|write| write.is_writeback) {
            volume.receive_pages(request.inode, pages.handle, pages.offset, pages.data);
            return Ok(Some(Body::written(pages.data.len() as u64)));
        }
        if matches!(request.opcode, op::READ | op::WRITE | op::FSYNC | op::FSYNCDIR) {
            let latency = volume.latency(Some(request.inode));
            let is_cached = !self.is_direct(volume, request.inode);
            if latency.total().is_zero() {
                return transfer::perform(volume, request, is_cached).map(Some);
            }
            // Under the volume's lock, so that a concurrent heal finds the request and releases it.
            self.delay(latency, request.thread, message.to_vec(), is_cached);
            return Ok(None);
        }
        if let Some(reply) = simulated::intercept(volume, &request)? {
            return Ok(Some(reply));
        }
        volume.tick(volume.now())?;
        if volume.is_work_directory(request.inode) {
            return volume.without_faults(|volume| self.handle(volume, &mut request)).map(Some);
        }
        self.handle(volume, &mut request).map(Some)
    }

    /// Performs a read, write or sync once its latency has passed.
    fn delay(&self, latency: Latency, thread: u32, message: Vec<u8>, is_cached: bool) {
        let shared = Arc::clone(&self.shared);
        self.shared.delays.hold(latency, thread, move |release| {
            let Ok(request) = Request::parse(&message) else { return };
            let unique = request.unique;
            let result = shared.lock().as_mut().map_or(Err(Errno::EIO), |volume| match release {
                Release::Due => transfer::perform(volume, request, is_cached),
                Release::CallerKilled => {
                    transfer::abandon(volume, request);
                    Err(Errno::EINTR)
                }
            });
            wire::reply(&shared.device, unique, result);
        });
    }

    fn handle(&mut self, volume: &mut Volume, request: &mut Request<'_>) -> nix::Result<Body> {
        let inode = request.inode;
        let done = |()| Body::default();
        match request.opcode {
            op::INIT => wire::handshake(request, volume.is_simulated()).map(|(body, maps_direct_files)| {
                self.cached |= !maps_direct_files;
                body
            }),
            op::SETATTR => set_attributes(volume, request),
            op::SYMLINK | op::MKNOD | op::MKDIR => make(volume, request),
            op::UNLINK | op::RMDIR => volume.unlink(inode, request.name()?, request.opcode == op::RMDIR).map(done),
            op::RENAME | op::RENAME2 => {
                let [to] = request.u64s()?;
                let [flags, _] = if request.opcode == op::RENAME2 { request.u32s()? } else { [0; 2] };
                volume.rename((inode, request.name()?), (to, request.name()?), flags).map(done)
            }
            op::LINK => {
                let [file] = request.u64s()?;
                volume.link(file, inode, request.name()?)?;
                entry(volume, file)
            }
            op::OPEN => {
                let [flags] = request.u32s()?;
                self.open(volume, inode, flags as i32, Body::default())
            }
            op::CREATE | op::TMPFILE => {
                let [flags, mode, _umask, _] = request.u32s()?;
                let owner = owner(request, mode);
                let file = match request.opcode {
                    op::CREATE => {
                        volume.make(inode, request.name()?, InodeKind::File(FileContent::default()), owner)?
                    }
                    _ => volume.make_unnamed(inode, owner)?,
                };
                let body = entry(volume, file)?;
                // The creation has already met the faults.
                self.open(volume, file, flags as i32 & !libc::O_ACCMODE, body)
            }
            op::FALLOCATE => {
                let [handle, offset, length] = request.u64s()?;
                let [mode] = request.u32s()?;
                volume.allocate(inode, handle, offset..offset.saturating_add(length), mode as i32).map(done)
            }
            op::LSEEK => {
                let [_handle, offset] = request.u64s()?;
                let [whence] = request.u32s()?;
                Ok(Body::default().u64s(&[volume.seek(inode, offset, whence as i32)?]))
            }
            op::IOCTL => match (request.u64s()?, request.u32s()?) {
                ([handle], [_flags, wire::TAKE_DISK_ERROR]) => {
                    volume.take_disk_error(handle).map(|()| Body::default().u32s(&[0; 4]))
                }
                _ => Err(Errno::ENOTTY),
            },
            op::OPENDIR => Ok(Body::default().opened(volume.open_file(inode, libc::O_RDONLY)?, false)),
            op::READDIR => self.list(volume, request),
            op::RELEASE | op::RELEASEDIR => {
                let [handle] = request.u64s()?;
                self.listings.remove(&handle);
                volume.close_file(inode, handle).map(done)
            }
            op::STATFS => {
                let room = volume.tree.backing.space()?;
                let free = |blocks: u64| if volume.conditions.full { 0 } else { blocks };
                let counts = [room.blocks(), free(room.blocks_free()), free(room.blocks_available())];
                let sizes = [room.block_size() as u32, 255, room.fragment_size() as u32];
                Ok(Body::default().u64s(&counts).u64s(&[room.files(), room.files_free()]).u32s(&sizes).u32s(&[0; 7]))
            }
            op::GETXATTR | op::SETXATTR | op::REMOVEXATTR if volume.has_layer => extended_attribute(volume, request),
            // The kernel then stops asking, and handles locks and copies itself.
            _ => Err(Errno::ENOSYS),
        }
    }

    /// Whether a file bypasses the page cache. The probe file always does: it is never mapped.
    fn is_direct(&self, volume: &Volume, inode: u64) -> bool {
        !self.cached || volume.is_probe(inode)
    }

    fn open(&self, volume: &mut Volume, inode: u64, flags: i32, body: Body) -> nix::Result<Body> {
        let handle = volume.open_file(inode, flags)?;
        Ok(body.opened(handle, self.is_direct(volume, inode)))
    }

    fn list(&mut self, volume: &Volume, request: &mut Request<'_>) -> nix::Result<Body> {
        let [handle, offset] = request.u64s()?;
        let [size] = request.u32s()?;
        let names = self.listings.entry(handle).or_default();
        let directory = volume.tree.directory(request.inode)?;
        if offset == 0 || names.is_empty() {
            let visible = directory.entries.keys().filter(|name| !is_probe_name(name)).cloned();
            *names = [".".into(), "..".into()].into_iter().chain(visible).collect();
        }
        let mut body = Body::default();
        for (at, name) in names.iter().enumerate().skip(offset as usize) {
            let inode = match at {
                0 => Some(&request.inode),
                1 => Some(&directory.parent),
                _ => directory.entries.get(name),
            };
            let Some(&inode) = inode else { continue };
            let kind = volume.tree.inode(inode).map_or(libc::S_IFDIR, |inode| inode.kind.file_type());
            if !body.push_entry(inode, at as u64 + 1, kind, name, size as usize) {
                break;
            }
        }
        Ok(body)
    }
}

/// The owner of a new inode. The kernel has applied the umask.
fn owner(request: &Request<'_>, mode: u32) -> Owner {
    Owner { mode: mode & 0o7777, user: request.user, group: request.group }
}

/// Creates a symbolic link, a directory, or a node such as a socket.
fn make(volume: &mut Volume, request: &mut Request<'_>) -> nix::Result<Body> {
    let (mode, name, kind): (u32, &OsStr, InodeKind) = match request.opcode {
        op::SYMLINK => (0o777, request.name()?, InodeKind::Link(request.name()?.into())),
        op::MKDIR => (request.u32s::<2>()?[0], request.name()?, InodeKind::Directory(Directory::default())),
        _ => {
            let [mode, device, _umask, _] = request.u32s()?;
            let kind = match mode & libc::S_IFMT {
                libc::S_IFREG => InodeKind::File(FileContent::default()),
                special @ (libc::S_IFSOCK | libc::S_IFIFO) => InodeKind::Special(special),
                libc::S_IFCHR if device == 0 && volume.has_layer => InodeKind::Special(libc::S_IFCHR),
                _ => return Err(Errno::EPERM),
            };
            (mode, request.name()?, kind)
        }
    };
    let made = volume.make(request.inode, name, kind, owner(request, mode))?;
    volume.tree.release_object(made);
    entry(volume, made)
}

fn extended_attribute(volume: &mut Volume, request: &mut Request<'_>) -> nix::Result<Body> {
    let [size, _flags] = if request.opcode == op::REMOVEXATTR { [0; 2] } else { request.u32s()? };
    let inode = request.inode;
    let name = request.name()?;
    if request.opcode != op::GETXATTR {
        let value = (request.opcode == op::SETXATTR).then(|| request.bytes(size as usize)).transpose()?;
        return volume.set_attribute(inode, name, value).map(|()| Body::default());
    }
    match volume.attribute(inode, name)? {
        value if size == 0 => Ok(Body::default().u32s(&[value.len() as u32, 0])),
        value if value.len() > size as usize => Err(Errno::ERANGE),
        value => Ok(Body(value.into())),
    }
}

fn set_attributes(volume: &mut Volume, request: &mut Request<'_>) -> nix::Result<Body> {
    const MODE: u32 = 1;
    const USER: u32 = 1 << 1;
    const GROUP: u32 = 1 << 2;
    const SIZE: u32 = 1 << 3;
    const ACCESSED: u32 = 1 << 4;
    const MODIFIED: u32 = 1 << 5;
    const ACCESSED_NOW: u32 = 1 << 7;
    const MODIFIED_NOW: u32 = 1 << 8;

    let inode = request.inode;
    let [valid, _] = request.u32s()?;
    let [_handle, size, _lock_owner, accessed, modified, _changed] = request.u64s()?;
    let [accessed_nanos, modified_nanos, _, mode, _, user, group] = request.u32s()?;
    let has = |fields: u32| valid & fields != 0;
    if has(SIZE) {
        volume.truncate(inode, size)?;
    }
    if !has(SIZE) || has(MODE | USER | GROUP) {
        volume.set_owner(inode, |owner| {
            owner.mode = if has(MODE) { mode & 0o7777 } else { owner.mode };
            owner.user = if has(USER) { user } else { owner.user };
            owner.group = if has(GROUP) { group } else { owner.group };
        })?;
    }
    let set = volume.tree.inode_mut(inode)?;
    if has(ACCESSED) {
        set.accessed = if has(ACCESSED_NOW) { file_time() } else { wire::time(accessed, accessed_nanos)? };
    }
    if has(MODIFIED) {
        set.modified = if has(MODIFIED_NOW) { file_time() } else { wire::time(modified, modified_nanos)? };
    }
    Ok(Body::status(&attributes(volume, inode)?))
}
