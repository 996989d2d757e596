//! The requests that wait for the disk: reads, writes and syncs.

use nix::errno::Errno;

use crate::content::WHOLE_FILE;
use crate::volume::{InterruptedWrite, SyncRequest, Volume};
use crate::wire::{Body, Request, op};

/// The arguments of `FUSE_WRITE`.
pub(super) struct Write<'a> {
    pub(super) handle: u64,
    pub(super) offset: u64,
    pub(super) data: &'a [u8],
    /// Whether the kernel is writing mapped pages back, so that no call waits for the result.
    pub(super) is_writeback: bool,
    /// The descriptor's status flags, including those that `pwritev2` adds.
    flags: i32,
}

impl<'a> Write<'a> {
    /// Fails for any other request.
    pub(super) fn parse(mut request: Request<'a>) -> nix::Result<Write<'a>> {
        const WRITE_CACHE: u32 = 1;
        if request.opcode != op::WRITE {
            return Err(Errno::EINVAL);
        }
        let [handle, offset] = request.u64s()?;
        let [size, write_flags] = request.u32s()?;
        let [_lock_owner] = request.u64s()?;
        let [flags, _] = request.u32s()?;
        let data = request.bytes(size as usize)?;
        let is_writeback = write_flags & WRITE_CACHE != 0;
        Ok(Write { handle, offset, data, is_writeback, flags: flags as i32 })
    }

    fn has(&self, flag: i32) -> bool {
        self.flags & flag == flag
    }
}

/// Whether a request reads pages into the kernel's cache, as for a mapping. Only the read of a program has a lock owner.
pub(super) fn fills_page_cache(mut request: Request<'_>) -> bool {
    const HAS_LOCK_OWNER: u32 = 2;
    if request.opcode != op::READ {
        return false;
    }
    match (request.u64s(), request.u32s()) {
        (Ok([_handle, _offset]), Ok([_size, read_flags])) => read_flags & HAS_LOCK_OWNER == 0,
        _ => true,
    }
}

/// Performs a request. `is_cached` says whether its file goes through the page cache.
pub(super) fn perform(volume: &mut Volume, mut request: Request<'_>, is_cached: bool) -> nix::Result<Body> {
    const DATA_ONLY: u32 = 1;
    let Request { inode, thread, .. } = request;
    volume.read_clock();
    volume.tick(volume.now())?;
    match request.opcode {
        op::READ => {
            let [handle, offset] = request.u64s()?;
            let [size] = request.u32s()?;
            volume.read(inode, handle, offset, size.into()).map(Body)
        }
        op::FSYNC => {
            let [handle] = request.u64s()?;
            let [flags] = request.u32s()?;
            let sync =
                SyncRequest { inode, handle: Some(handle), range: WHOLE_FILE, is_data_only: flags & DATA_ONLY != 0 };
            volume.sync_expected(thread, sync).map(|()| Body::default())
        }
        op::FSYNCDIR => volume.sync_directory(inode).map(|()| Body::default()),
        _ => {
            let write = Write::parse(request)?;
            let range = volume.write(inode, write.handle, write.offset, write.data)?;
            let reply = Body::written(range.end - range.start);
            match write.has(libc::O_DSYNC) {
                // After a write through the page cache the kernel sends the sync itself.
                true if is_cached => volume.expect_sync_of_write(thread, inode, range),
                true => {
                    let is_data_only = !write.has(libc::O_SYNC);
                    volume.sync_file(SyncRequest { inode, handle: Some(write.handle), range, is_data_only })?;
                }
                false if write.has(libc::O_DIRECT) => volume.submit_early(inode, range)?,
                false => {}
            }
            Ok(reply)
        }
    }
}

/// Drops a request whose caller was killed while it waited.
pub(super) fn abandon(volume: &mut Volume, request: Request<'_>) {
    let inode = request.inode;
    if let Ok(write) = Write::parse(request)
        && (write.has(libc::O_DSYNC) || write.has(libc::O_DIRECT))
    {
        volume.interrupt_write(InterruptedWrite { inode, offset: Some(write.offset), data: write.data.to_vec() });
    }
}
