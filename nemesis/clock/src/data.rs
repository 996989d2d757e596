//! The data page from which the stub reads its clock settings. The layout and arithmetic here must match `stub/*.s`.

pub use duress_deploy_api::clocks::Clock;
use duress_deploy_api::clocks::Reading;

/// The true value of a clock, in nanoseconds.
pub(crate) fn now(clock: Clock) -> i64 {
    let id = match clock {
        Clock::Realtime => nix::time::ClockId::CLOCK_REALTIME,
        Clock::Monotonic => nix::time::ClockId::CLOCK_MONOTONIC,
        Clock::Boottime => nix::time::ClockId::CLOCK_BOOTTIME,
    };
    let now = nix::time::clock_gettime(id).expect("the kernel has this clock");
    now.tv_sec() * 1_000_000_000 + now.tv_nsec()
}

/// The skew of one clock. All times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClockSetting {
    /// The true time at which the setting took effect.
    pub(crate) base: i64,
    /// The skewed time at `base`.
    pub(crate) value: i64,
    /// The rate error, as a fraction of 2^32. `-1 << 32` stops the clock.
    pub(crate) rate: i64,
    /// The strobe's period, or zero for no strobe.
    pub(crate) period: i64,
    /// The offset added in odd periods.
    pub(crate) strobe_offset: i64,
    /// Whether the clock is skewed.
    pub(crate) active: bool,
}

/// The skewed clock behind a kernel clock id. The stub has the same table.
pub(crate) fn clock_of(id: i32) -> Option<Clock> {
    match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => Some(Clock::Realtime),
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE => Some(Clock::Monotonic),
        libc::CLOCK_BOOTTIME => Some(Clock::Boottime),
        _ => None,
    }
}

/// The [`ClockSetting::rate`] of a clock that runs twice as fast.
pub(crate) const ONE: i64 = 1 << 32;

impl ClockSetting {
    /// The skewed time at the true time `now`, exactly as the stub computes it.
    pub(crate) fn skewed_time(&self, now: i64) -> i64 {
        if !self.active {
            return now;
        }
        let mut time = self.steady(now);
        if self.period > 0 && (now.wrapping_sub(self.base) / self.period) % 2 != 0 {
            time = time.wrapping_add(self.strobe_offset);
        }
        time.max(0)
    }

    /// The state of `clock` at the true time `now`.
    pub(crate) fn reading(&self, clock: Clock, now: i64, reads: u64) -> Reading {
        Reading {
            clock,
            skewed: self.active,
            at_ns: now,
            ahead_ns: self.skewed_time(now) - now,
            rate_ppm: if self.active { self.rate as f64 / ONE as f64 * 1e6 } else { 0.0 },
            reads,
        }
    }

    /// The skewed time without the strobe.
    pub(crate) fn steady(&self, now: i64) -> i64 {
        if !self.active {
            return now;
        }
        let d = now.wrapping_sub(self.base);
        let drift = ((i128::from(d) * i128::from(self.rate)) >> 32) as i64;
        self.value.wrapping_add(d).wrapping_add(drift)
    }
}

/// The size of a setting in the page, in bytes.
const SETTING: usize = 64;
/// The offset of the first block of settings, and the size of a block.
const BLOCKS: usize = 512;
const BLOCK: usize = 256;
/// The number of blocks. One is active. The others hold old settings, which a thread stopped inside the stub may still
/// read, and space for new ones.
const BLOCK_COUNT: usize = 14;
/// The offset of the per-clock read counters.
const READS: usize = 32;
/// The offset of the word that points to the active block.
const CURRENT: usize = 24;
/// The offset of the saved vDSO entry points: an address and eight original bytes each.
const SAVED: usize = 64;
const MAGIC: u64 = u64::from_le_bytes(*b"duressSD");
/// Changes whenever the layout of the page or the stub's entry points do.
const VERSION: u64 = 2;

/// The bytes of a page of data.
#[derive(Clone)]
pub(crate) struct DataPage(Vec<u8>);

/// The address and original bytes of a patched vDSO entry point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SavedEntry {
    pub(crate) address: u64,
    pub(crate) bytes: [u8; 8],
}

impl DataPage {
    /// Bytes of the page that are used.
    pub(crate) const LENGTH: usize = BLOCKS + BLOCK * BLOCK_COUNT;
    /// The maximum number of saved entry points.
    pub(crate) const MAX_ENTRIES: usize = 4;

    pub(crate) fn new(saved: &[SavedEntry]) -> DataPage {
        let mut page = DataPage(vec![0; DataPage::LENGTH]);
        page.put(0, MAGIC);
        page.put(8, VERSION);
        page.put(16, saved.len() as u64);
        page.put(CURRENT, BLOCKS as u64);
        for (number, entry) in saved.iter().enumerate() {
            page.put(SAVED + number * 16, entry.address);
            page.put(SAVED + number * 16 + 8, u64::from_le_bytes(entry.bytes));
        }
        page
    }

    /// Validates a page read from a process.
    pub(crate) fn from_bytes(bytes: Vec<u8>) -> Option<DataPage> {
        let page = DataPage(bytes);
        let is_valid = page.0.len() == DataPage::LENGTH
            && page.get(0) == MAGIC
            && page.get(8) == VERSION
            && page.get(16) as usize <= DataPage::MAX_ENTRIES
            && (0..BLOCK_COUNT).any(|number| BLOCKS + number * BLOCK == page.get(CURRENT) as usize);
        is_valid.then_some(page)
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn saved(&self) -> Vec<SavedEntry> {
        let entry = |number: usize| SavedEntry {
            address: self.get(SAVED + number * 16),
            bytes: self.get(SAVED + number * 16 + 8).to_le_bytes(),
        };
        (0..self.get(16) as usize).map(entry).collect()
    }

    pub(crate) fn reads(&self, clock: Clock) -> u64 {
        self.get(READS + clock as usize * 8)
    }

    pub(crate) fn settings(&self) -> [ClockSetting; 3] {
        let block = self.get(CURRENT) as usize;
        Clock::ALL.map(|clock| {
            let at = block + clock as usize * SETTING;
            ClockSetting {
                base: self.get(at) as i64,
                value: self.get(at + 8) as i64,
                rate: self.get(at + 16) as i64,
                period: self.get(at + 24) as i64,
                strobe_offset: self.get(at + 32) as i64,
                active: self.get(at + 40) != 0,
            }
        })
    }

    /// Picks a block that is neither active nor `in_use`, which takes a range of page offsets. Returns its offset and
    /// the encoded settings. To activate them, write the bytes and then store the offset at [`DataPage::CURRENT`].
    pub(crate) fn next_block(
        &self,
        settings: &[ClockSetting; 3],
        in_use: impl Fn(std::ops::Range<usize>) -> bool,
    ) -> Option<(usize, Vec<u8>)> {
        let current = (self.get(CURRENT) as usize - BLOCKS) / BLOCK;
        // Prefer the least recently active block.
        let mut offsets = (1..BLOCK_COUNT).map(|after| BLOCKS + (current + after) % BLOCK_COUNT * BLOCK);
        let at = offsets.find(|offset| !in_use(*offset..offset + BLOCK))?;
        let mut block = DataPage(vec![0; SETTING * 3]);
        for (number, setting) in settings.iter().enumerate() {
            let words = [
                setting.base,
                setting.value,
                setting.rate,
                setting.period,
                setting.strobe_offset,
                i64::from(setting.active),
            ];
            for (word, value) in words.into_iter().enumerate() {
                block.put(number * SETTING + word * 8, value as u64);
            }
        }
        Some((at, block.0))
    }

    /// The offset of the word that points to the active block.
    pub(crate) const CURRENT: usize = CURRENT;
    /// The offset of the read counters, one word per clock.
    pub(crate) const READS: usize = READS;

    fn get(&self, at: usize) -> u64 {
        u64::from_le_bytes(self.0[at..at + 8].try_into().expect("eight bytes"))
    }

    fn put(&mut self, at: usize, value: u64) {
        self.0[at..at + 8].copy_from_slice(&value.to_le_bytes());
    }
}
