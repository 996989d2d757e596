//! The requests that a volume in virtual time treats differently.

use nix::errno::Errno;

use crate::content::{PAGE, WHOLE_FILE};
use crate::volume::Volume;
use crate::wire::{Body, Request, op};

/// The reported numbers of blocks and of inodes. The real ones depend on the machine.
const CAPACITY: u64 = 1 << 24;

/// Brings a simulated volume up to date for a request. Returns the reply if the request needs no further handling.
pub(super) fn intercept(volume: &mut Volume, request: &Request<'_>) -> nix::Result<Option<Body>> {
    if !volume.is_simulated() {
        return Ok(None);
    }
    let inode = request.inode;
    match request.opcode {
        op::INIT | op::RELEASEDIR => {}
        // A flush may come from the supervisor's duplicate of a descriptor, so it must not advance the volume.
        op::INTERRUPT | op::FLUSH => return Err(Errno::ENOSYS),
        op::RELEASE => volume.apply_pages(inode, WHOLE_FILE),
        op::SETATTR | op::FALLOCATE => {
            volume.read_clock();
            volume.apply_pages(inode, WHOLE_FILE);
        }
        op::STATFS => {
            volume.read_clock();
            let free = if volume.conditions.full { 0 } else { CAPACITY };
            let counts = Body::default().u64s(&[CAPACITY, free, free, CAPACITY, CAPACITY]);
            return Ok(Some(counts.u32s(&[PAGE as u32, 255, PAGE as u32]).u32s(&[0; 7])));
        }
        _ => volume.read_clock(),
    }
    Ok(None)
}
