//! The default parameters of each kind of fault.

use std::time::Duration;

use crate::effect::{Checksum, ClockChange, Clocks, DiskFault, HostFault, LinkFault};
use crate::share::Share;
use crate::{AdminFault, Damage, DataFault, DelayDistribution, Effect, Kind, LookupFailure, Preemption};

impl Kind {
    /// The default effects of this kind, from which plans draw. Actions and upgrades have none, because each target
    /// declares its own.
    pub fn default_effects(self) -> Vec<Effect> {
        let ms = Duration::from_millis;
        let nanos = |ms: i64| ms * 1_000_000;
        let clock = |clocks: Clocks, changes: &[ClockChange]| {
            changes.iter().map(|change| Effect::Hosts(HostFault::Clock { clocks, change: *change })).collect()
        };
        let disk = |fault| vec![Effect::Hosts(HostFault::Disk(fault))];
        let links = |faults: &[LinkFault]| faults.iter().map(|fault| Effect::Links(*fault)).collect();
        let hosts = |faults: &[HostFault]| faults.iter().map(|fault| Effect::Hosts(*fault)).collect();
        let data = |fault| Effect::Admin(AdminFault::Data(fault));
        match self {
            Kind::Partition => links(&[LinkFault::Cut]),
            Kind::Delay => {
                links(&[LinkFault::Delay { by: ms(200), jitter: Duration::ZERO, shape: DelayDistribution::Constant }])
            }
            Kind::Loss => links(&[LinkFault::Loss(Share::percent(5)), LinkFault::Loss(Share::percent(30))]),
            Kind::Reorder => links(&[LinkFault::Reorder { share: Share::percent(10), by: ms(5) }]),
            Kind::Duplicate => links(&[LinkFault::Duplicate(Share::percent(20))]),
            Kind::Corrupt => links(
                &[Checksum::Wrong, Checksum::Right]
                    .map(|checksum| LinkFault::Corrupt { share: Share::percent(5), checksum }),
            ),
            Kind::Bandwidth => links(&[LinkFault::Bandwidth { rate: 1_000_000 }]),
            Kind::BlackHole => links(&[LinkFault::BlackHole { above: 576 }]),
            Kind::Reset => links(&[LinkFault::Reset]),
            Kind::Flap => links(&[LinkFault::Flap { every: ms(200) }]),
            Kind::Kill => hosts(&[HostFault::Kill]),
            Kind::Shutdown => hosts(&[HostFault::Shutdown]),
            Kind::Recreate => hosts(&[HostFault::Recreate]),
            Kind::Byzantine => hosts(&[HostFault::Lie(Share::percent(30)), HostFault::Lie(Share::ALL)]),
            Kind::Adversary => hosts(&[HostFault::Stall(ms(20))]),
            Kind::Pause => hosts(&[HostFault::Stop]),
            Kind::Stall => hosts(&[HostFault::StallThread]),
            // A partial loss lets a transaction get as far as its commit.
            Kind::LostReply => hosts(&[10, 30].map(Share::percent).map(HostFault::LostReply)),
            Kind::Failover => hosts(&[HostFault::Failover]),
            Kind::DnsFailure => hosts(&LookupFailure::ALL.map(HostFault::DnsFailure)),
            Kind::Preempt => hosts(&[HostFault::Preempt(Preemption::default())]),
            Kind::Suspend => hosts(&[HostFault::Suspend]),
            Kind::Slow => hosts(&[HostFault::Slow(Share::percent(5)), HostFault::Slow(Share::percent(30))]),
            Kind::CrashLoop => {
                hosts(&[HostFault::CrashLoop { every: ms(10) }, HostFault::CrashLoop { every: ms(300) }])
            }
            Kind::Memory => hosts(&[HostFault::Memory { headroom: 1 << 20 }]),
            Kind::Descriptors => hosts(&[HostFault::Descriptors { spare: 1 }]),
            Kind::NewAddress => hosts(&[HostFault::NewAddress]),
            Kind::ClockJump => {
                clock(Clocks::Wall, &[500, -500, 60_000, -60_000].map(|by| ClockChange::Jump(nanos(by))))
            }
            Kind::ClockRate => clock(Clocks::All, &[500, -500, 50_000, -50_000].map(ClockChange::Rate)),
            Kind::ClockStrobe => clock(Clocks::Wall, &[ClockChange::Strobe { by: nanos(200), every: ms(10) }]),
            Kind::ClockFreeze => clock(Clocks::Wall, &[ClockChange::Freeze]),
            Kind::PowerLoss => hosts(&[false, true].map(HostFault::power_loss)),
            Kind::SlowDisk => disk(DiskFault::Slow(ms(20))),
            Kind::FullDisk => disk(DiskFault::Full),
            Kind::ReadOnlyDisk => disk(DiskFault::ReadOnly),
            Kind::SyncFails => disk(DiskFault::SyncFails),
            Kind::SyncLies => disk(DiskFault::SyncLies),
            Kind::BitFlip => disk(DiskFault::BitFlip),
            Kind::ReadError => disk(DiskFault::ReadError),
            Kind::WriteError => disk(DiskFault::WriteError),
            Kind::Action | Kind::Upgrade => Vec::new(),
            Kind::AddNode => vec![Effect::Admin(AdminFault::AddNode)],
            Kind::RemoveNode => vec![Effect::Admin(AdminFault::RemoveNode)],
            Kind::ReplaceNode => vec![Effect::Admin(AdminFault::ReplaceNode)],
            Kind::Wipe => vec![data(DataFault::Wipe)],
            Kind::Restore => vec![data(DataFault::Restore { age: ms(2000) })],
            Kind::Damage => Damage::ALL.map(|how| data(DataFault::Damage { files: "*".into(), how })).into(),
        }
    }
}
