//! Rate limiting for a link. No I/O: the caller supplies the time in nanoseconds.

/// The queue capacity of a slow link, in bytes.
const QUEUE_BYTES: u64 = 64 << 10;
/// The queue capacity of a faster link, in nanoseconds of transmission time.
const QUEUE_NANOS: u64 = 100_000_000;

/// Models a link that transmits queued frames one at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shaper {
    /// When the last queued frame finishes transmitting.
    free_at: u64,
}

impl Shaper {
    /// Queues a frame on a link of `rate` bits per second. Returns when its transmission ends, or `None` if the queue
    /// is full.
    pub fn admit(&mut self, now: u64, bytes: usize, rate: u64) -> Option<u64> {
        let rate = rate.max(1);
        let starts = self.free_at.max(now);
        if starts - now > Self::max_wait(rate) {
            return None;
        }
        self.free_at = starts.saturating_add(Self::transmission_time(bytes as u64, rate));
        Some(self.free_at)
    }

    fn transmission_time(bytes: u64, rate: u64) -> u64 {
        let nanos = u128::from(bytes) * 8_000_000_000 / u128::from(rate);
        u64::try_from(nanos).unwrap_or(u64::MAX)
    }

    fn max_wait(rate: u64) -> u64 {
        Self::transmission_time(QUEUE_BYTES, rate).max(QUEUE_NANOS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEGABIT: u64 = 1_000_000;

    #[test]
    fn frames_leave_one_after_the_other() {
        let mut link = Shaper::default();
        // 1000 bytes at a megabit a second take 8 ms.
        assert_eq!(link.admit(0, 1000, MEGABIT), Some(8_000_000));
        assert_eq!(link.admit(1_000_000, 1000, MEGABIT), Some(16_000_000));
        assert_eq!(link.admit(50_000_000, 1000, MEGABIT), Some(58_000_000), "idle time earns no credit");
    }

    /// The output never exceeds the rate, regardless of the offered load.
    #[test]
    fn the_rate_is_kept_and_the_queue_is_bounded() {
        for rate in [1, 56_000, MEGABIT, 1000 * MEGABIT] {
            let mut link = Shaper::default();
            let mut left = 0u64;
            let mut last = 0;
            let mut dropped = 0;
            for i in 0..10_000u64 {
                let now = i * 10_000;
                match link.admit(now, 1500, rate) {
                    Some(at) => {
                        assert!(
                            at >= last && at - now <= Shaper::max_wait(rate) + Shaper::transmission_time(1500, rate)
                        );
                        last = at;
                        left += 1500;
                    }
                    None => dropped += 1,
                }
            }
            let carried = u128::from(last) * u128::from(rate) / 8_000_000_000;
            assert!(u128::from(left) <= carried + 10_000, "{left} bytes at {rate} bit/s in {last} ns");
            // 1.2 Gbit/s are offered for a tenth of a second.
            assert_eq!(dropped > 0, rate < 1000 * MEGABIT, "at {rate} bit/s");
        }
    }

    #[test]
    fn zero_rate_does_not_divide_by_zero() {
        let mut link = Shaper::default();
        assert!(link.admit(0, 65_000, 0).is_some());
        assert_eq!(Shaper { free_at: u64::MAX }.admit(0, 1, 0), None);
    }
}
