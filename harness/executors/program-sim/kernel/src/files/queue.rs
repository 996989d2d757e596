//! Queues of bytes, as lists of chunks.

use crate::shared::shared;
use crate::slab::Id;
use crate::{Errno, FileId, Kernel};

const CHUNK_BYTES: usize = 2036;

shared! {
    pub(crate) struct Chunk {
        next: Option<Id<Chunk>>,
        /// The used range. Invariant: start < end, except while the chunk is being filled.
        start: u16,
        end: u16,
        bytes: [u8; CHUNK_BYTES],
    }
}

shared! {
    #[derive(Clone, Copy, Default)]
    pub(crate) struct Queue {
        /// Invariant: both chunks are present, or neither.
        first: Option<Id<Chunk>>,
        last: Option<Id<Chunk>>,
        length: u32,
    }
}

impl Queue {
    pub(crate) fn len(&self) -> usize {
        self.length as usize
    }
}

impl Kernel {
    /// Appends `length` bytes, which `fill` supplies in pieces. After an error, the earlier pieces stay.
    fn append(
        &mut self,
        queue: &mut Queue,
        length: usize,
        mut fill: impl FnMut(usize, &mut [u8]) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let mut done = 0;
        while done < length {
            let last = queue.last;
            let open = last.filter(|last| usize::from(self.chunks[*last].end) < CHUNK_BYTES);
            let id =
                open.or_else(|| self.chunks.insert(Chunk { next: None, start: 0, end: 0, bytes: [0; CHUNK_BYTES] }));
            let id = self.allocated(id)?;
            let chunk = &mut self.chunks[id];
            let free = &mut chunk.bytes[chunk.end.into()..];
            let count = free.len().min(length - done);
            if let Err(errno) = fill(done, &mut free[..count]) {
                open.is_none().then(|| self.chunks.remove(id));
                return Err(errno);
            }
            chunk.end += count as u16;
            if let (None, Some(last)) = (open, last) {
                self.chunks[last].next = Some(id);
            }
            (queue.first, queue.last) = (queue.first.or(Some(id)), Some(id));
            queue.length += count as u32;
            done += count;
        }
        Ok(())
    }

    /// Removes up to `count` bytes from the front.
    fn discard(&mut self, queue: &mut Queue, mut count: usize) {
        while let Some(first) = queue.first
            && count > 0
        {
            let chunk = &mut self.chunks[first];
            let part = count.min((chunk.end - chunk.start).into());
            chunk.start += part as u16;
            queue.length -= part as u32;
            count -= part;
            if chunk.start == chunk.end {
                (queue.first, queue.last) = (chunk.next, chunk.next.and(queue.last));
                self.chunks.remove(first);
            }
        }
    }

    fn pieces(&self, queue: Queue) -> impl Iterator<Item = &[u8]> {
        let first = queue.first.map(|first| &self.chunks[first]);
        let chunks = core::iter::successors(first, |chunk| Some(&self.chunks[chunk.next?]));
        chunks.map(|chunk| &chunk.bytes[chunk.start.into()..chunk.end.into()])
    }

    /// Removes up to `count` bytes from the front, and passes them to `take` in pieces.
    pub(super) fn take(&mut self, queue: &mut Queue, count: usize, mut take: impl FnMut(&[u8])) {
        let mut left = count;
        for piece in self.pieces(*queue) {
            if left == 0 {
                break;
            }
            let length = piece.len().min(left);
            take(&piece[..length]);
            left -= length;
        }
        self.discard(queue, count);
    }

    /// Removes `count` bytes from the front of `source`, and appends them to both `targets`.
    pub(super) fn transfer(
        &mut self,
        source: &mut Queue,
        count: usize,
        mut targets: [&mut Queue; 2],
    ) -> Result<(), Errno> {
        assert!(count <= source.len(), "a queue lacks the bytes of a message");
        let mut buffer = [0; CHUNK_BYTES];
        for start in (0..count).step_by(CHUNK_BYTES) {
            let mut length = 0;
            self.take(source, CHUNK_BYTES.min(count - start), |piece| {
                buffer[length..][..piece.len()].copy_from_slice(piece);
                length += piece.len();
            });
            for target in &mut targets {
                self.append(target, length, |at, piece| {
                    piece.copy_from_slice(&buffer[at..][..piece.len()]);
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    /// Appends to a file's unread bytes. `fill` gets the position and the destination of each piece.
    pub fn append_input(
        &mut self,
        id: FileId,
        length: usize,
        fill: impl FnMut(usize, &mut [u8]) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let mut queue = self.files[id].input;
        let result = self.append(&mut queue, length, fill);
        self.files[id].input = queue;
        result
    }

    /// Like [`append_input`](Self::append_input), for the bytes that a socket sends.
    pub(crate) fn append_output(
        &mut self,
        id: FileId,
        length: usize,
        fill: impl FnMut(usize, &mut [u8]) -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let mut queue = self.files[id].output;
        let result = self.append(&mut queue, length, fill);
        self.files[id].output = queue;
        result
    }

    /// A file's unread bytes, in pieces.
    pub fn input(&self, id: FileId) -> impl Iterator<Item = &[u8]> {
        self.pieces(self.files[id].input)
    }

    /// Removes up to `count` of a file's unread bytes.
    pub fn discard_input(&mut self, id: FileId, count: usize) {
        let mut queue = self.files[id].input;
        self.discard(&mut queue, count);
        self.files[id].input = queue;
    }

    /// Removes the bytes that a program has written to a socket, including those of its messages in flight, and passes them
    /// to `take` in pieces.
    pub fn take_output(&mut self, id: FileId, take: impl FnMut(&[u8])) {
        let mut queue = core::mem::take(&mut self.files[id].output);
        if queue.len() > 0 {
            self.messages.cancel(id);
            self.take(&mut queue, usize::MAX, take);
        }
    }
}
