//! The shared memory segment with the stub and its settings.
//!
//! It is System V shared memory because a process attaches that with one system call, without a
//! descriptor or a path. The segment is marked for removal at once, so it ends with its last user.

use std::sync::atomic::{AtomicU64, Ordering, fence};

use nix::errno::Errno;

use crate::data::{self, ClockSetting, DataPage};
use crate::{Clock, ClockError, ClockState, patch, stub};

pub(super) struct Segment {
    id: i32,
    /// The data page, in this process.
    words: &'static [AtomicU64],
    settings: [ClockSetting; 3],
}

impl Segment {
    /// Two pages of the machine. The stub ends the first and its data starts the second.
    pub(super) fn length() -> u64 {
        2 * patch::page_size().max(stub::PAGE)
    }

    /// The offset of the stub in the segment.
    pub(super) fn code_offset() -> u64 {
        Segment::length() / 2 - stub::PAGE
    }

    pub(super) fn create() -> Result<Segment, ClockError> {
        // Processes of the host may run as any user. The sandbox has its own IPC namespace.
        let flags = libc::IPC_CREAT | 0o777;
        // SAFETY: a system call without pointers.
        let id = unsafe { libc::shmget(libc::IPC_PRIVATE, Segment::length() as usize, flags) };
        let id = Errno::result(id).map_err(ClockError::SharedMemory)?;
        // SAFETY: the kernel picks an unused address.
        let base = Errno::result(unsafe { libc::shmat(id, std::ptr::null(), 0) });
        // SAFETY: IPC_RMID takes no buffer.
        unsafe { libc::shmctl(id, libc::IPC_RMID, std::ptr::null_mut()) };
        let base = base.map_err(ClockError::SharedMemory)?.cast::<u8>();
        // SAFETY: both pages lie inside the mapping, which is page-aligned, not yet shared and never detached.
        let words = unsafe {
            let code = base.add(Segment::code_offset() as usize);
            code.copy_from_nonoverlapping(stub::code().as_ptr(), stub::code().len());
            std::slice::from_raw_parts(code.add(stub::PAGE as usize).cast::<AtomicU64>(), DataPage::LENGTH / 8)
        };
        let segment = Segment { id, words, settings: Default::default() };
        segment.store(0, DataPage::new(&[]).bytes());
        Ok(segment)
    }

    pub(super) fn id(&self) -> i32 {
        self.id
    }

    pub(super) fn setting(&self, clock: Clock) -> ClockSetting {
        self.settings[clock as usize]
    }

    /// Replaces the settings. `change` gets the old ones and the true time of each clock. Readers wait
    /// meanwhile: one that applied the old rate to a later time could see a monotonic clock go back.
    pub(super) fn update(&mut self, change: impl FnOnce(&mut [ClockSetting; 3], [i64; 3])) {
        // A process may have overwritten the page.
        let page = self.page().unwrap_or_else(|| DataPage::new(&[]));
        let current = &self.words[DataPage::CURRENT / 8];
        current.store(0, Ordering::SeqCst);
        fence(Ordering::SeqCst);
        change(&mut self.settings, Clock::ALL.map(data::now));
        let (at, block) = page.next_block(&self.settings, |_| false).expect("no block is excluded");
        self.store(at, &block);
        current.store(at as u64, Ordering::SeqCst);
    }

    /// Counts a read that did not go through the stub.
    pub(super) fn count_read(&self, clock: Clock) {
        self.words[DataPage::READS / 8 + clock as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// The clocks as the processes find them in their memory.
    pub(super) fn state(&self) -> ClockState {
        patch::state(true, self.page().as_ref())
    }

    fn page(&self) -> Option<DataPage> {
        DataPage::from_bytes(self.words.iter().flat_map(|word| word.load(Ordering::Relaxed).to_le_bytes()).collect())
    }

    fn store(&self, offset: usize, bytes: &[u8]) {
        for (word, bytes) in self.words[offset / 8..].iter().zip(bytes.as_chunks().0) {
            word.store(u64::from_le_bytes(*bytes), Ordering::Relaxed);
        }
    }
}
