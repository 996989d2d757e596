//! Queues of bytes, as lists of chunks.

use crate::Maybe::{self, Just};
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
        /// The first and the last chunk.
        ends: Maybe<[Id<Chunk>; 2]>,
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
            let last = queue.ends.get().map(|[_, last]| last);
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
            queue.ends = Just([queue.ends.get().map_or(id, |[first, _]| first), id]);
            queue.length += count as u32;
            done += count;
        }
        Ok(())
    }

    /// Removes up to `count` bytes from the front.
    fn discard(&mut self, queue: &mut Queue, mut count: usize) {
        while let Some([first, last]) = queue.ends.get().filter(|_| count > 0) {
            let chunk = &mut self.chunks[first];
            let part = count.min((chunk.end - chunk.start).into());
            chunk.start += part as u16;
            queue.length -= part as u32;
            count -= part;
            if chunk.start == chunk.end {
                queue.ends = chunk.next.map(|next| [next, last]).into();
                self.chunks.remove(first);
            }
        }
    }

    fn pieces(&self, queue: Queue) -> impl Iterator<Item = &[u8]> {
        let first = queue.ends.get().map(|[first, _]| &self.chunks[first]);
        let chunks = core::iter::successors(first, |chunk| Some(&self.chunks[chunk.next?]));
        chunks.map(|chunk| &chunk.bytes[chunk.start.into()..chunk.end.into()])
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

    /// Removes the bytes that a program has written to a socket, and passes them to `take` in pieces.
    pub fn take_output(&mut self, id: FileId, take: impl FnMut(&[u8])) {
        let mut queue = core::mem::take(&mut self.files[id].output);
        self.pieces(queue).for_each(take);
        self.discard(&mut queue, usize::MAX);
    }
}
