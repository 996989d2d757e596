//! Combines overlapping clock faults, for the simulator and for real processes alike.

use std::time::Duration;

use crate::{ClockChange, Clocks, Nanos};

/// One of a host's two independently skewed clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockKind {
    /// `CLOCK_REALTIME`.
    Wall,
    /// `CLOCK_MONOTONIC` and `CLOCK_BOOTTIME`.
    Monotonic,
}

/// The combined effect of the active faults on one clock, apart from jumps, which add up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Skew {
    /// The drift, in parts per million. Rates multiply, up to about 1000x, and a freeze is the rate 0.
    pub ppm: i32,
    /// The latest strobe: its index among the faults, its offset and the duration of each state.
    pub strobe: Option<(usize, Nanos, Duration)>,
}

impl Clocks {
    /// The selected clocks.
    pub fn kinds(self) -> &'static [ClockKind] {
        match self {
            Clocks::Wall => &[ClockKind::Wall],
            Clocks::Monotonic => &[ClockKind::Monotonic],
            Clocks::All => &[ClockKind::Wall, ClockKind::Monotonic],
        }
    }
}

impl ClockKind {
    /// The name in evidence and metrics.
    pub fn name(self) -> &'static str {
        match self {
            ClockKind::Wall => "wall",
            ClockKind::Monotonic => "monotonic",
        }
    }

    /// The effect on this clock of a host's faults, oldest first. `None` if no fault selects the clock.
    pub fn skew(self, faults: impl IntoIterator<Item = (Clocks, ClockChange)>) -> Option<Skew> {
        const MILLION: i64 = 1_000_000;
        let mut combined = None;
        for (index, (_, change)) in faults.into_iter().enumerate().filter(|(_, (on, _))| on.kinds().contains(&self)) {
            let skew: &mut Skew = combined.get_or_insert_default();
            match change {
                ClockChange::Rate(ppm) => {
                    let rate = (MILLION + i64::from(skew.ppm)) * (MILLION + i64::from(ppm)) / MILLION;
                    skew.ppm = (rate.clamp(0, 1001 * MILLION) - MILLION) as i32;
                }
                ClockChange::Freeze => skew.ppm = -MILLION as i32,
                ClockChange::Strobe { by, every } => skew.strobe = Some((index, by, every)),
                ClockChange::Jump(_) => {}
            }
        }
        combined
    }
}
