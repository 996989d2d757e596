//! The FUSE requests that the disk implements. For the others, the kernel gets `ENOSYS` and stops asking. It then
//! handles locks and copies itself.

use std::borrow::Cow;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use fuser::{
    FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags, IoctlFlags,
    KernelConfig, LockOwner, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory,
    ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyLseek, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request,
    SecurityContext, SetAttr, Whence, WriteFlags, XattrFlags,
};
use nix::errno::Errno;

use super::changes::{self, make, owner};
use super::lookups::{self, CACHE_TIMEOUT, attributes};
use super::transfer::{Operation, Reply, Transfer};
use super::{Server, TAKE_DISK_ERROR, after_background_work};
use crate::content::{FileContent, WHOLE_FILE};
use crate::tree::{Directory, InodeKind};
use crate::volume::Volume;

/// The largest write that the kernel may send, in bytes.
const MAX_WRITE: u32 = 1 << 20;

const MAX_NAME: u32 = 255;

/// Inode numbers are never reused.
const GENERATION: Generation = Generation(0);

impl Filesystem for Server {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        config.set_max_write(MAX_WRITE).map_err(|_| Errno::EPROTO)?;
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        self.cached |= config.add_capabilities(InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP).is_err();
        if self.shared.lock().as_ref().is_some_and(Volume::is_simulated) {
            // Readahead is then synchronous, and no request overtakes one that the kernel sends in the background.
            config.remove_capabilities(InitFlags::FUSE_ASYNC_READ);
            config.set_max_background(u16::MAX).map_err(|_| Errno::EPROTO)?;
            config.set_congestion_threshold(u16::MAX).map_err(|_| Errno::EPROTO)?;
        }
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        send_entry(reply, self.shared.with_volume(|volume| lookups::entry(volume, parent.0, name)));
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        send_attributes(reply, self.shared.with_volume(|volume| attributes(volume, inode.0)));
    }

    fn readlink(&self, _: &Request, inode: INodeNo, reply: ReplyData) {
        match self.shared.with_volume(|volume| lookups::link_target(volume, inode.0)) {
            Ok(target) => reply.data(target.as_os_str().as_bytes()),
            Err(errno) => reply.error(errno),
        }
    }

    fn setattr(&self, _: &Request, inode: INodeNo, new: SetAttr, _: Option<FileHandle>, _: bool, reply: ReplyAttr) {
        let result = self.in_order(|volume| {
            volume.read_clock();
            apply_mapped_pages(volume, inode.0);
            after_background_work(volume, inode.0, |volume| changes::set_attributes(volume, inode.0, new))
        });
        send_attributes(reply, result);
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        file_type: FileType,
        mode: Mode,
        _umask: Mode,
        device: u32,
        creator: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let result = self.serve(parent.0, |volume| {
            let kind = changes::node_kind(volume, file_type, device)?;
            make(volume, parent.0, name, kind, owner(creator, mode))
        });
        send_entry(reply, result);
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _umask: Mode,
        creator: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let kind = InodeKind::Directory(Directory::default());
        send_entry(reply, self.serve(parent.0, |volume| make(volume, parent.0, name, kind, owner(creator, mode))));
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        creator: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let kind = InodeKind::Link(target.into());
        let owner = owner(creator, Mode::S_IRWXU | Mode::S_IRWXG | Mode::S_IRWXO);
        send_entry(reply, self.serve(parent.0, |volume| make(volume, parent.0, name, kind, owner)));
    }

    fn link(&self, _: &Request, inode: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let result = self.serve(parent.0, |volume| {
            volume.link(inode.0, parent.0, name)?;
            attributes(volume, inode.0)
        });
        send_entry(reply, result);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        send_status(reply, self.serve(parent.0, |volume| volume.unlink(parent.0, name, false)));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        send_status(reply, self.serve(parent.0, |volume| volume.unlink(parent.0, name, true)));
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let rename = |volume: &mut Volume| volume.rename((parent.0, name), (new_parent.0, new_name), flags.bits());
        send_status(reply, self.serve(parent.0, rename));
    }

    fn open(&self, _: &Request, inode: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        match self.serve(inode.0, |volume| self.open_file(volume, inode.0, flags.0)) {
            Ok((handle, caching)) => reply.opened(handle, caching),
            Err(errno) => reply.error(errno),
        }
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _umask: Mode,
        flags: OpenFlags,
        _: bool,
        creator: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let kind = InodeKind::File(FileContent::default());
        self.create_file(parent.0, flags, reply, |volume| volume.make(parent.0, name, kind, owner(creator, mode)));
    }

    fn tmpfile(
        &self,
        _: &Request,
        parent: INodeNo,
        mode: Mode,
        _umask: Mode,
        flags: OpenFlags,
        _: bool,
        creator: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        self.create_file(parent.0, flags, reply, |volume| volume.make_unnamed(parent.0, owner(creator, mode)));
    }

    fn read(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u32,
        _: OpenFlags,
        lock_owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        // Only the read of a program has a lock owner.
        let operation = Operation::Read { offset, length, fills_page_cache: lock_owner.is_none() };
        self.transfer(transfer(request, inode, handle, operation, &[]), Reply::Read(reply));
    }

    fn write(
        &self,
        request: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        if !write_flags.contains(WriteFlags::FUSE_WRITE_CACHE) {
            let operation = Operation::Write { offset, flags: flags.0 };
            return self.transfer(transfer(request, inode, handle, operation, data), Reply::Write(reply));
        }
        // The kernel is writing mapped pages back, so no call waits for the result.
        let result = self.in_order(|volume| {
            volume.receive_pages(inode.0, handle.0, offset, data);
            Ok(())
        });
        match result {
            Ok(()) => reply.written(data.len() as u32),
            Err(errno) => reply.error(errno),
        }
    }

    fn fsync(&self, request: &Request, inode: INodeNo, handle: FileHandle, is_data_only: bool, reply: ReplyEmpty) {
        self.transfer(transfer(request, inode, handle, Operation::SyncFile { is_data_only }, &[]), Reply::Sync(reply));
    }

    fn fsyncdir(&self, request: &Request, inode: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        self.transfer(transfer(request, inode, handle, Operation::SyncDirectory, &[]), Reply::Sync(reply));
    }

    fn release(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        // The kernel sends releases in the background, so they must not read the clock of a simulation.
        let result = self.in_order(|volume| {
            apply_mapped_pages(volume, inode.0);
            after_background_work(volume, inode.0, |volume| volume.close_file(inode.0, handle.0))
        });
        send_status(reply, result);
    }

    fn opendir(&self, _: &Request, inode: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        match self.serve(inode.0, |volume| volume.open_file(inode.0, libc::O_RDONLY)) {
            Ok(handle) => reply.opened(FileHandle(handle), FopenFlags::empty()),
            Err(errno) => reply.error(errno),
        }
    }

    fn readdir(&self, _: &Request, inode: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        match self.serve(inode.0, |volume| self.listings.lock().read(volume, inode.0, handle.0, offset, &mut reply)) {
            Ok(()) => reply.ok(),
            Err(errno) => reply.error(errno),
        }
    }

    fn releasedir(&self, _: &Request, inode: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.listings.lock().close(handle.0);
        let close = |volume: &mut Volume| volume.close_file(inode.0, handle.0);
        send_status(reply, self.in_order(|volume| after_background_work(volume, inode.0, close)));
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let result = self.in_order(|volume| {
            volume.read_clock();
            // A simulation sends this request to bring the disk up to date, which must not change its files.
            if !volume.is_simulated() {
                volume.tick(volume.now())?;
            }
            lookups::space(volume)
        });
        match result {
            Ok(space) => reply.statfs(
                space.blocks,
                space.free_blocks,
                space.available_blocks,
                space.inodes,
                space.free_inodes,
                space.block_size,
                MAX_NAME,
                space.fragment_size,
            ),
            Err(errno) => reply.error(errno),
        }
    }

    fn setxattr(
        &self,
        _: &Request,
        inode: INodeNo,
        name: &OsStr,
        value: &[u8],
        _: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        send_status(reply, self.serve(inode.0, |volume| layer(volume)?.set_attribute(inode.0, name, Some(value))));
    }

    fn removexattr(&self, _: &Request, inode: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        send_status(reply, self.serve(inode.0, |volume| layer(volume)?.set_attribute(inode.0, name, None)));
    }

    fn getxattr(&self, _: &Request, inode: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        match self.serve(inode.0, |volume| layer(volume)?.attribute(inode.0, name).map(<[u8]>::to_vec)) {
            Ok(value) if size == 0 => reply.size(value.len() as u32),
            Ok(value) if value.len() > size as usize => reply.error(fuser::Errno::ERANGE),
            Ok(value) => reply.data(&value),
            Err(errno) => reply.error(errno),
        }
    }

    fn ioctl(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        _: IoctlFlags,
        command: u32,
        _: &[u8],
        _: u32,
        reply: ReplyIoctl,
    ) {
        let result = self.serve(inode.0, |volume| match command {
            TAKE_DISK_ERROR => volume.take_disk_error(handle.0),
            _ => Err(Errno::ENOTTY),
        });
        match result {
            Ok(()) => reply.ioctl(0, &[]),
            Err(errno) => reply.error(errno),
        }
    }

    fn fallocate(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let range = offset..offset.saturating_add(length);
        let result = self.in_order(|volume| {
            volume.read_clock();
            apply_mapped_pages(volume, inode.0);
            after_background_work(volume, inode.0, |volume| volume.allocate(inode.0, handle.0, range, mode.bits()))
        });
        send_status(reply, result);
    }

    fn lseek(&self, _: &Request, inode: INodeNo, _: FileHandle, offset: u64, whence: Whence, reply: ReplyLseek) {
        let whence = match whence {
            Whence::Data => libc::SEEK_DATA,
            Whence::Hole => libc::SEEK_HOLE,
        };
        match self.serve(inode.0, |volume| volume.seek(inode.0, offset, whence)) {
            Ok(found) => reply.offset(found),
            Err(errno) => reply.error(errno),
        }
    }
}

impl Server {
    /// Opens the file that `make` creates in `directory`.
    fn create_file(
        &self,
        directory: u64,
        flags: OpenFlags,
        reply: ReplyCreate,
        make: impl FnOnce(&mut Volume) -> nix::Result<u64>,
    ) {
        let result = self.serve(directory, |volume| {
            let file = make(volume)?;
            let attributes = attributes(volume, file)?;
            // The creation has already met the faults.
            let (handle, caching) = self.open_file(volume, file, flags.0 & !libc::O_ACCMODE)?;
            Ok((attributes, handle, caching))
        });
        match result {
            Ok((attributes, handle, caching)) => {
                reply.created(&CACHE_TIMEOUT, &attributes, GENERATION, handle, caching)
            }
            Err(errno) => reply.error(errno),
        }
    }
}

fn transfer<'a>(
    request: &Request,
    inode: INodeNo,
    handle: FileHandle,
    operation: Operation,
    data: &'a [u8],
) -> Transfer<'a> {
    Transfer { inode: inode.0, handle: handle.0, thread: request.pid(), operation, data: Cow::Borrowed(data) }
}

/// A simulation holds back the pages that the kernel has written until a call depends on them.
fn apply_mapped_pages(volume: &mut Volume, inode: u64) {
    if volume.is_simulated() {
        volume.apply_pages(inode, WHOLE_FILE);
    }
}

/// Only a volume with the writable layer of an overlay has extended attributes.
fn layer(volume: &mut Volume) -> nix::Result<&mut Volume> {
    if volume.has_layer { Ok(volume) } else { Err(Errno::ENOSYS) }
}

fn send_status(reply: ReplyEmpty, result: Result<(), fuser::Errno>) {
    match result {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(errno),
    }
}

fn send_entry(reply: ReplyEntry, result: Result<FileAttr, fuser::Errno>) {
    match result {
        Ok(attributes) => reply.entry(&CACHE_TIMEOUT, &attributes, GENERATION),
        Err(errno) => reply.error(errno),
    }
}

fn send_attributes(reply: ReplyAttr, result: Result<FileAttr, fuser::Errno>) {
    match result {
        Ok(attributes) => reply.attr(&CACHE_TIMEOUT, &attributes),
        Err(errno) => reply.error(errno),
    }
}
