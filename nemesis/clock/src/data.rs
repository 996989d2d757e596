//! The data page from which the stub reads its clock settings. The layout and arithmetic here must match `stub/*.s`.

pub use duress_deploy_api::clocks::Clock;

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
pub(crate) struct Setting {
    /// The true time at which the setting took effect.
    pub(crate) base: i64,
    /// The skewed time at `base`.
    pub(crate) value: i64,
    /// The rate error, as a fraction of 2^32. `-1 << 32` stops the clock.
    pub(crate) rate: i64,
    /// The strobe's period, or zero for no strobe.
    pub(crate) period: i64,
    /// The offset added in odd periods.
    pub(crate) other: i64,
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

/// The [`Setting::rate`] of a clock that runs twice as fast.
pub(crate) const ONE: i64 = 1 << 32;

impl Setting {
    /// The skewed time at the true time `now`, exactly as the stub computes it.
    pub(crate) fn tell(&self, now: i64) -> i64 {
        if !self.active {
            return now;
        }
        let mut told = self.steady(now);
        if self.period > 0 && (now.wrapping_sub(self.base) / self.period) % 2 != 0 {
            told = told.wrapping_add(self.other);
        }
        told.max(0)
    }

    /// The skewed time without the strobe.
    pub(crate) fn steady(&self, now: i64) -> i64 {
        if !self.active {
            return now;
        }
        let d = now.wrapping_sub(self.base);
        let more = ((i128::from(d) * i128::from(self.rate)) >> 32) as i64;
        self.value.wrapping_add(d).wrapping_add(more)
    }
}

/// The size of a setting in the page, in bytes.
const SETTING: usize = 64;
/// The offset of the first block of settings, and the size of a block.
const BLOCKS: usize = 512;
const BLOCK: usize = 256;
/// The number of blocks. One is active. The others hold old settings, which a thread stopped inside the stub may still
/// read, and space for new ones.
const COUNT: usize = 14;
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
pub(crate) struct Page(Vec<u8>);

/// The address and original bytes of a patched vDSO entry point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Saved {
    pub(crate) address: u64,
    pub(crate) bytes: [u8; 8],
}

impl Page {
    /// Bytes of the page that are used.
    pub(crate) const LENGTH: usize = BLOCKS + BLOCK * COUNT;
    /// The maximum number of saved entry points.
    pub(crate) const ENTRIES: usize = 4;

    pub(crate) fn new(saved: &[Saved]) -> Page {
        let mut page = Page(vec![0; Page::LENGTH]);
        page.put(0, MAGIC);
        page.put(8, VERSION);
        page.put(16, saved.len() as u64);
        page.put(CURRENT, BLOCKS as u64);
        for (number, one) in saved.iter().enumerate() {
            page.put(SAVED + number * 16, one.address);
            page.put(SAVED + number * 16 + 8, u64::from_le_bytes(one.bytes));
        }
        page
    }

    /// Validates a page read from a process.
    pub(crate) fn from_bytes(bytes: Vec<u8>) -> Option<Page> {
        let page = Page(bytes);
        let fits = page.0.len() == Page::LENGTH
            && page.get(0) == MAGIC
            && page.get(8) == VERSION
            && page.get(16) as usize <= Page::ENTRIES
            && (0..COUNT).any(|number| BLOCKS + number * BLOCK == page.get(CURRENT) as usize);
        fits.then_some(page)
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(crate) fn saved(&self) -> Vec<Saved> {
        let one = |number: usize| Saved {
            address: self.get(SAVED + number * 16),
            bytes: self.get(SAVED + number * 16 + 8).to_le_bytes(),
        };
        (0..self.get(16) as usize).map(one).collect()
    }

    pub(crate) fn reads(&self, clock: Clock) -> u64 {
        self.get(READS + clock as usize * 8)
    }

    pub(crate) fn settings(&self) -> [Setting; 3] {
        let block = self.get(CURRENT) as usize;
        Clock::ALL.map(|clock| {
            let at = block + clock as usize * SETTING;
            Setting {
                base: self.get(at) as i64,
                value: self.get(at + 8) as i64,
                rate: self.get(at + 16) as i64,
                period: self.get(at + 24) as i64,
                other: self.get(at + 32) as i64,
                active: self.get(at + 40) != 0,
            }
        })
    }

    /// Picks a block that is neither active nor `in_use`, which takes a range of page offsets. Returns its offset and
    /// the encoded settings. To activate them, write the bytes and then store the offset at [`Page::CURRENT`].
    pub(crate) fn next_block(
        &self,
        settings: &[Setting; 3],
        in_use: impl Fn(std::ops::Range<usize>) -> bool,
    ) -> Option<(usize, Vec<u8>)> {
        let current = (self.get(CURRENT) as usize - BLOCKS) / BLOCK;
        // Prefer the least recently active block.
        let mut places = (1..COUNT).map(|after| BLOCKS + (current + after) % COUNT * BLOCK);
        let at = places.find(|place| !in_use(*place..place + BLOCK))?;
        let mut block = Page(vec![0; SETTING * 3]);
        for (number, setting) in settings.iter().enumerate() {
            let words =
                [setting.base, setting.value, setting.rate, setting.period, setting.other, i64::from(setting.active)];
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
