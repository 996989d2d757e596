//! Wall clocks that differ and step as far as a target claims to tolerate.
//!
//! They are a part of the environment, like latencies, and not faults. Checkers excuse anomalies that a clock fault can
//! explain, and these clocks are no excuse.

use std::time::Duration;

use duress_core::plugin::Value;
use duress_core::seed::Seed;
use duress_scenario::Target;
use duress_target_api::{ClockReading, NodeId};

/// The option by which a target declares the largest difference between wall clocks that its guarantees tolerate.
const MAX_CLOCK_OFFSET: &str = "max_clock_offset";

/// An error of the nodes' wall clocks, in addition to their natural one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WallClocks {
    /// The maximum offset of each clock, in either direction.
    pub offset: Duration,
    /// The interval at which each clock steps to a new offset. Invariant: not zero.
    pub step_every: Option<Duration>,
}

impl WallClocks {
    /// Adds the error of a node's wall clock to a reading.
    pub(crate) fn skew(self, seed: Seed, NodeId(node): NodeId, now: ClockReading) -> ClockReading {
        let decide = |key: u64| seed.decide(&[node.into(), key]);
        let steps = self.step_every.map_or(0, |every| {
            let phase = decide(0).between(Duration::ZERO, every);
            ((now.monotonic + phase).as_nanos() / every.as_nanos()) as u64
        });
        // Half of the offsets are at the bounds.
        let share = (2.0 * decide(1 + steps).unit() - 0.5).clamp(0.0, 1.0);
        ClockReading { wall: (now.wall + (self.offset * 2).mul_f64(share)).saturating_sub(self.offset), ..now }
    }
}

/// The largest difference between wall clocks that the target tolerates, if it declares one.
pub(crate) fn tolerated_offset(target: &Target) -> Option<Duration> {
    target.options().iter().find_map(|(option, value)| match value {
        Value::Duration(offset) if option.name == MAX_CLOCK_OFFSET => Some(*offset),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clocks_step_in_both_directions_and_reach_their_bounds() {
        let ms = Duration::from_millis;
        let clocks = WallClocks { offset: ms(50), step_every: Some(ms(100)) };
        let offset = |time: u64| {
            let now = ClockReading { wall: ms(1_000 + time), monotonic: ms(time) };
            let skewed = clocks.skew(Seed(1), NodeId(0), now);
            assert_eq!(skewed.monotonic, now.monotonic);
            skewed.wall.as_millis() as i64 - now.wall.as_millis() as i64
        };
        let offsets: Vec<i64> = (0..5_000).map(offset).collect();
        assert_eq!((offsets.iter().min(), offsets.iter().max()), (Some(&-50), Some(&50)));
        let steps = |is_step: fn(&[i64]) -> bool| offsets.windows(2).filter(|pair| is_step(pair)).count();
        let back = steps(|pair| pair[1] < pair[0]);
        let forward = steps(|pair| pair[1] > pair[0]);
        assert!(back > 10 && forward > 10 && back + forward <= 50, "{back} and {forward}");
    }
}
