//! The default parameters of each kind of fault.

use std::time::Duration;

use crate::effect::{Checksum, ClockChange, Clocks, DiskHarm, HostHarm, LinkHarm, Share};
use crate::{Effect, Kind, Shape};

impl Kind {
    /// The default effects of this kind, from which plans draw.
    pub fn typical(self) -> Vec<Effect> {
        let ms = Duration::from_millis;
        let nanos = |ms: i64| ms * 1_000_000;
        let clock = |clocks: Clocks, changes: &[ClockChange]| {
            changes.iter().map(|change| Effect::Hosts(HostHarm::Clock { clocks, change: *change })).collect()
        };
        let disk = |harm| vec![Effect::Hosts(HostHarm::Disk(harm))];
        let links = |harms: &[LinkHarm]| harms.iter().map(|harm| Effect::Links(*harm)).collect();
        let hosts = |harms: &[HostHarm]| harms.iter().map(|harm| Effect::Hosts(*harm)).collect();
        match self {
            Kind::Partition => links(&[LinkHarm::Cut]),
            Kind::Delay => links(&[LinkHarm::Delay { by: ms(200), jitter: Duration::ZERO, shape: Shape::Constant }]),
            Kind::Loss => links(&[LinkHarm::Loss(Share::percent(5)), LinkHarm::Loss(Share::percent(30))]),
            Kind::Reorder => links(&[LinkHarm::Reorder { share: Share::percent(10), by: ms(5) }]),
            Kind::Duplicate => links(&[LinkHarm::Duplicate(Share::percent(20))]),
            Kind::Corrupt => links(
                &[Checksum::Wrong, Checksum::Right]
                    .map(|checksum| LinkHarm::Corrupt { share: Share::percent(5), checksum }),
            ),
            Kind::Bandwidth => links(&[LinkHarm::Bandwidth { rate: 1_000_000 }]),
            Kind::BlackHole => links(&[LinkHarm::BlackHole { above: 576 }]),
            Kind::Reset => links(&[LinkHarm::Reset]),
            Kind::Flap => links(&[LinkHarm::Flap { every: ms(200) }]),
            Kind::Crash => hosts(&[HostHarm::Kill]),
            Kind::Shutdown => hosts(&[HostHarm::Shutdown]),
            Kind::Byzantine => hosts(&[HostHarm::Lie(Share::percent(30)), HostHarm::Lie(Share::ALL)]),
            Kind::Adversary => hosts(&[HostHarm::Stall(ms(20))]),
            Kind::Pause => hosts(&[HostHarm::Stop]),
            Kind::Suspend => hosts(&[HostHarm::Suspend]),
            Kind::Slow => hosts(&[HostHarm::Slow(Share::percent(5)), HostHarm::Slow(Share::percent(30))]),
            Kind::CrashLoop => hosts(&[HostHarm::CrashLoop { every: ms(10) }, HostHarm::CrashLoop { every: ms(300) }]),
            Kind::Memory => hosts(&[HostHarm::Memory { headroom: 1 << 20 }]),
            Kind::Descriptors => hosts(&[HostHarm::Descriptors { spare: 1 }]),
            Kind::NewAddress => hosts(&[HostHarm::NewAddress]),
            Kind::ClockJump => {
                clock(Clocks::Wall, &[500, -500, 60_000, -60_000].map(|by| ClockChange::Jump(nanos(by))))
            }
            Kind::ClockRate => clock(Clocks::All, &[500, -500, 50_000, -50_000].map(ClockChange::Rate)),
            Kind::ClockStrobe => clock(Clocks::Wall, &[ClockChange::Strobe { by: nanos(200), every: ms(10) }]),
            Kind::ClockFreeze => clock(Clocks::Wall, &[ClockChange::Freeze]),
            Kind::PowerLoss => hosts(&[false, true].map(HostHarm::power_loss)),
            Kind::SlowDisk => disk(DiskHarm::Slow(ms(20))),
            Kind::FullDisk => disk(DiskHarm::Full),
            Kind::ReadOnlyDisk => disk(DiskHarm::ReadOnly),
            Kind::SyncFails => disk(DiskHarm::SyncFails),
            Kind::SyncLies => disk(DiskHarm::SyncLies),
            Kind::BitFlip => disk(DiskHarm::BitFlip),
            Kind::ReadError => disk(DiskHarm::ReadError),
        }
    }
}
