//! The effects of faults on links and hosts, with their parameters.

use std::fmt;
use std::time::Duration;

use duress_core::seed::DelayDistribution;

use crate::{AdminFault, DiskScope, Kind, LookupFailure, Preemption, Share};

/// The checksum of a corrupted frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Checksum {
    /// Left unchanged, so that the receiving kernel detects the corruption and drops the packet.
    #[default]
    Wrong,
    /// Recomputed, so that the corruption reaches the receiving program.
    Right,
}

/// A fault on links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LinkFault {
    /// All frames are dropped.
    Cut,
    /// All frames are delayed.
    Delay {
        /// The base delay.
        by: Duration,
        /// The variation of the delay.
        jitter: Duration,
        shape: DelayDistribution,
    },
    /// A share of the frames is lost.
    Loss(Share),
    /// A share of the frames is held back by `by`, so that later ones overtake them.
    Reorder {
        /// The share of affected frames.
        share: Share,
        /// The extra delay.
        by: Duration,
    },
    /// A share of the frames arrives twice.
    Duplicate(Share),
    /// In a share of the frames a bit of the payload is flipped.
    Corrupt {
        /// The share of affected frames.
        share: Share,
        /// Whether the receiving kernel can detect the corruption.
        checksum: Checksum,
    },
    /// The link is rate-limited. Excess frames are queued, and dropped when the queue is full.
    Bandwidth {
        /// Bits per second.
        rate: u64,
    },
    /// Large packets are silently dropped, as in a path MTU black hole.
    BlackHole {
        /// The largest IP packet that passes, in bytes.
        above: u32,
    },
    /// Every TCP connection that sends data is reset at both ends.
    Reset,
    /// Every TCP connection is reset at both ends once it has carried a number of bytes.
    ResetAfter {
        /// The payload bytes that pass first; at least 1.
        bytes: u64,
    },
    /// The link alternates between cut and open.
    Flap {
        /// The duration of each state.
        every: Duration,
    },
}

/// The clocks that a fault affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Clocks {
    /// `CLOCK_REALTIME`.
    #[default]
    Wall,
    /// `CLOCK_MONOTONIC` and `CLOCK_BOOTTIME`, which never run backwards.
    Monotonic,
    All,
}

/// A signed time, in nanoseconds: ahead if positive.
pub type Nanos = i64;

/// A kind of clock skew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ClockChange {
    /// The clock jumps ahead, or back if negative.
    Jump(Nanos),
    /// The clock drifts by this many parts per million; negative is slow.
    Rate(i32),
    /// The clock alternates between true time and an offset.
    Strobe {
        /// The offset.
        by: Nanos,
        /// The duration of each state.
        every: Duration,
    },
    /// The clock stops.
    Freeze,
}

/// A fault on hosts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HostFault {
    /// Nodes are killed without warning (SIGKILL) and started again at the fault's end.
    Kill,
    /// Nodes are stopped gracefully (SIGTERM, unless the target says otherwise), killed after a timeout and restarted
    /// at the fault's end.
    Shutdown,
    /// Processes are paused (SIGSTOP), without being notified, until the fault's end.
    Stop,
    /// Hosts and their clocks stop until the fault's end. The clocks then resume where they stopped, behind those of
    /// other hosts.
    Suspend,
    /// Nodes run for only this share of every [`SLICE`].
    Slow(Share),
    /// Nodes are repeatedly killed and restarted. A short interval kills them during startup.
    CrashLoop {
        /// The lifetime of each incarnation.
        every: Duration,
    },
    /// The memory of nodes is limited. A node that exceeds the limit dies and is restarted at the fault's end.
    Memory {
        /// The bytes allowed beyond current usage.
        headroom: u64,
    },
    /// The number of open files and sockets of nodes is limited.
    Descriptors {
        /// The descriptors allowed beyond current usage.
        spare: u32,
    },
    /// Nodes are killed, and come back at the fault's end under another address.
    NewAddress,
    /// The clocks of hosts are skewed.
    Clock {
        /// The affected clocks.
        clocks: Clocks,
        /// The skew.
        change: ClockChange,
    },
    /// Nodes lose power, and with it their memory and unsynced writes. They restart at the fault's end.
    PowerLoss {
        /// Whether the last unsynced write may survive in part, instead of not at all.
        torn: bool,
        /// Whether a later unsynced write may survive an earlier one.
        reorder: bool,
        /// The durability rules of the disks. All power losses of a run have the same.
        model: DiskModel,
    },
    /// The disks of nodes misbehave.
    Disk(DiskFault),
    /// They misbehave for only some calls. The scope is not [`DiskScope::ALL`], and the fault is not a bit flip.
    ScopedDisk(DiskFault, DiskScope),
    /// This share of a node's messages is forged: withheld, replaced by an earlier message or mutated.
    Lie(Share),
    /// A message that would bring a node closer to a decision waits until no other has arrived for this long.
    Stall(Duration),
    /// One thread of each node does not run until the fault's end.
    StallThread,
    /// This share of the data segments that nodes send on accepted connections is replaced by a reset.
    LostReply(Share),
    /// Nodes fall silent, and return at the fault's end with all of their data and none of their connections. With DNS,
    /// they also get a new address.
    Failover,
    /// The name lookups of nodes fail.
    DnsFailure(LookupFailure),
    /// The threads of nodes lose the CPU at an instruction.
    Preempt(Preemption),
    /// Containers are stopped as by [`Shutdown`](Self::Shutdown), and lose their writable layers.
    Recreate,
}

/// Combines message faults into the forged share and the stall time.
pub fn tampered(faults: &[HostFault]) -> (Share, Duration) {
    let none = (Share::ppm(0), Duration::ZERO);
    faults.iter().fold(none, |(lies, stalls), fault| match fault {
        HostFault::Lie(share) => (lies.max(*share), stalls),
        HostFault::Stall(by) => (lies, stalls.max(*by)),
        _ => (lies, stalls),
    })
}

/// The rules that decide when a change to a disk becomes durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum DiskModel {
    /// Like ext4 with its default mount options.
    #[default]
    Ext4,
    /// Only what POSIX guarantees.
    Posix,
}

impl DiskModel {
    /// The model's name in scenarios and histories.
    pub fn name(self) -> &'static str {
        match self {
            DiskModel::Ext4 => "ext4",
            DiskModel::Posix => "posix",
        }
    }
}

/// A fault on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DiskFault {
    /// Reads, writes and syncs take this much longer.
    Slow(Duration),
    /// Writes that need more space fail with `ENOSPC`.
    Full,
    /// All modifications fail with `EROFS`.
    ReadOnly,
    /// Syncs fail with `EIO` and make nothing durable.
    SyncFails,
    /// Syncs succeed at once, and make nothing durable.
    SyncLies,
    /// One bit of durable data is flipped, in a file chosen by the seed.
    BitFlip,
    /// Reads fail with `EIO`.
    ReadError,
    /// Writes fail with `EIO` and change nothing.
    WriteError,
}

impl DiskFault {
    /// The corresponding fault kind.
    pub fn kind(&self) -> Kind {
        match self {
            DiskFault::Slow(_) => Kind::SlowDisk,
            DiskFault::Full => Kind::FullDisk,
            DiskFault::ReadOnly => Kind::ReadOnlyDisk,
            DiskFault::SyncFails => Kind::SyncFails,
            DiskFault::SyncLies => Kind::SyncLies,
            DiskFault::BitFlip => Kind::BitFlip,
            DiskFault::ReadError => Kind::ReadError,
            DiskFault::WriteError => Kind::WriteError,
        }
    }
}

/// The period in which a [slow](HostFault::Slow) host gets its share of the processor.
pub const SLICE: Duration = Duration::from_millis(100);

/// The effect of a resolved fault.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    /// An effect on links.
    Links(LinkFault),
    /// An effect on hosts.
    Hosts(HostFault),
    /// An administrative operation on nodes.
    Admin(AdminFault),
}

impl Effect {
    /// The corresponding fault kind.
    pub fn kind(&self) -> Kind {
        match self {
            Effect::Links(fault) => fault.kind(),
            Effect::Hosts(fault) => fault.kind(),
            Effect::Admin(fault) => fault.kind(),
        }
    }
}

impl LinkFault {
    /// Describes the effect together with the port that it is limited to.
    pub(crate) fn on_port(&self, port: Option<u16>) -> String {
        port.map_or_else(|| self.to_string(), |port| format!("{self} on port {port}"))
    }

    /// The corresponding fault kind.
    pub fn kind(&self) -> Kind {
        match self {
            LinkFault::Cut => Kind::Partition,
            LinkFault::Delay { .. } => Kind::Delay,
            LinkFault::Loss(_) => Kind::Loss,
            LinkFault::Reorder { .. } => Kind::Reorder,
            LinkFault::Duplicate(_) => Kind::Duplicate,
            LinkFault::Corrupt { .. } => Kind::Corrupt,
            LinkFault::Bandwidth { .. } => Kind::Bandwidth,
            LinkFault::BlackHole { .. } => Kind::BlackHole,
            LinkFault::Reset | LinkFault::ResetAfter { .. } => Kind::Reset,
            LinkFault::Flap { .. } => Kind::Flap,
        }
    }
}

impl HostFault {
    /// A power loss under the default disk model, without reordering.
    pub const fn power_loss(torn: bool) -> HostFault {
        HostFault::PowerLoss { torn, reorder: false, model: DiskModel::Ext4 }
    }

    /// A disk fault on the calls in a scope.
    pub fn disk(fault: DiskFault, scope: DiskScope) -> HostFault {
        if scope == DiskScope::ALL { HostFault::Disk(fault) } else { HostFault::ScopedDisk(fault, scope) }
    }

    /// The disk fault and its scope, if this is one.
    pub fn as_disk(&self) -> Option<(DiskFault, DiskScope)> {
        match *self {
            HostFault::Disk(fault) => Some((fault, DiskScope::ALL)),
            HostFault::ScopedDisk(fault, scope) => Some((fault, scope)),
            _ => None,
        }
    }

    /// The disk model that this fault needs, if it depends on one.
    pub fn disk_model(&self) -> Option<DiskModel> {
        if let HostFault::PowerLoss { model, .. } = self { Some(*model) } else { None }
    }

    /// The corresponding fault kind.
    pub fn kind(&self) -> Kind {
        match self {
            HostFault::Kill => Kind::Kill,
            HostFault::Shutdown => Kind::Shutdown,
            HostFault::Stop => Kind::Pause,
            HostFault::Suspend => Kind::Suspend,
            HostFault::Slow(_) => Kind::Slow,
            HostFault::CrashLoop { .. } => Kind::CrashLoop,
            HostFault::Memory { .. } => Kind::Memory,
            HostFault::Descriptors { .. } => Kind::Descriptors,
            HostFault::NewAddress => Kind::NewAddress,
            HostFault::Clock { change: ClockChange::Jump(_), .. } => Kind::ClockJump,
            HostFault::Clock { change: ClockChange::Rate(_), .. } => Kind::ClockRate,
            HostFault::Clock { change: ClockChange::Strobe { .. }, .. } => Kind::ClockStrobe,
            HostFault::Clock { change: ClockChange::Freeze, .. } => Kind::ClockFreeze,
            HostFault::PowerLoss { .. } => Kind::PowerLoss,
            HostFault::Disk(fault) | HostFault::ScopedDisk(fault, _) => fault.kind(),
            HostFault::Lie(_) => Kind::Byzantine,
            HostFault::Stall(_) => Kind::Adversary,
            HostFault::StallThread => Kind::Stall,
            HostFault::LostReply(_) => Kind::LostReply,
            HostFault::Failover => Kind::Failover,
            HostFault::DnsFailure(_) => Kind::DnsFailure,
            HostFault::Preempt(_) => Kind::Preempt,
            HostFault::Recreate => Kind::Recreate,
        }
    }

    /// Whether the fault applies only to nodes, not to client hosts.
    pub fn nodes_only(&self) -> bool {
        !matches!(self, HostFault::Kill | HostFault::Stop | HostFault::Suspend | HostFault::Clock { .. })
    }

    /// Whether the fault needs a fault-injecting file system.
    pub fn needs_disk(&self) -> bool {
        matches!(self, HostFault::PowerLoss { .. } | HostFault::Disk(_) | HostFault::ScopedDisk(..))
    }

    /// Whether the fault tampers with messages. That requires a state-machine node, so external programs are excluded.
    pub fn tampers(&self) -> bool {
        matches!(self, HostFault::Lie(_) | HostFault::Stall(_))
    }

    /// Whether an affected node is down until the fault's end.
    pub fn takes_down(&self) -> bool {
        use HostFault::{Failover, Kill, NewAddress, PowerLoss};
        self.stops_gracefully() || matches!(self, Kill | NewAddress | Failover | PowerLoss { .. })
    }

    /// Whether an affected node gets its stop signal, and time to exit.
    pub fn stops_gracefully(&self) -> bool {
        matches!(self, HostFault::Shutdown | HostFault::Recreate)
    }
}

/// A signed time as people write it: `-500ms`, `+2s`.
fn signed(nanos: Nanos) -> String {
    let sign = if nanos < 0 { '-' } else { '+' };
    format!("{sign}{:?}", Duration::from_nanos(nanos.unsigned_abs()))
}

impl fmt::Display for LinkFault {
    /// Formats the kind with its parameters, such as "delay of 100ms".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind();
        match self {
            LinkFault::Cut | LinkFault::Reset => write!(f, "{kind}"),
            LinkFault::Delay { by, shape: DelayDistribution::Constant, .. } => write!(f, "delay of {by:?}"),
            LinkFault::Delay { by, jitter, shape } => {
                let shape = match shape {
                    DelayDistribution::Constant => "constant",
                    DelayDistribution::Uniform => "uniform",
                    DelayDistribution::Normal => "normal",
                    DelayDistribution::Pareto => "Pareto",
                };
                write!(f, "delay of {by:?} and {jitter:?} of {shape} jitter")
            }
            LinkFault::Loss(share) | LinkFault::Duplicate(share) => write!(f, "{kind} of {share}"),
            LinkFault::Reorder { share, by } => write!(f, "reorder of {share} by {by:?}"),
            LinkFault::Corrupt { share, checksum: Checksum::Wrong } => write!(f, "corruption of {share}"),
            LinkFault::Corrupt { share, checksum: Checksum::Right } => {
                write!(f, "corruption of {share} with valid checksums")
            }
            LinkFault::Bandwidth { rate } => write!(f, "bandwidth of {rate} bit/s"),
            LinkFault::BlackHole { above } => write!(f, "black-hole for packets above {above} bytes"),
            LinkFault::ResetAfter { bytes } => write!(f, "{kind} after {bytes} bytes"),
            LinkFault::Flap { every } => write!(f, "flap every {every:?}"),
        }
    }
}

impl fmt::Display for HostFault {
    /// Formats the kind with its parameters, such as "slow to 10%".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind();
        match self {
            HostFault::Kill | HostFault::Shutdown | HostFault::Stop | HostFault::Suspend => kind.fmt(f),
            HostFault::NewAddress | HostFault::Recreate => kind.fmt(f),
            HostFault::StallThread => f.write_str("stall of one thread"),
            HostFault::LostReply(share) => write!(f, "{kind} of {share}"),
            HostFault::DnsFailure(how) => write!(f, "{kind} ({})", how.name()),
            HostFault::Preempt(preemption) => write!(f, "{kind} at {preemption}"),
            HostFault::Slow(share) => write!(f, "slow to {share}"),
            HostFault::CrashLoop { every } => write!(f, "crash-loop every {every:?}"),
            HostFault::Memory { headroom } => write!(f, "memory limited to {headroom} more bytes"),
            HostFault::Descriptors { spare } => write!(f, "descriptors limited to {spare} more"),
            HostFault::Clock { clocks, change } => {
                match change {
                    ClockChange::Jump(by) => write!(f, "{kind} of {}", signed(*by))?,
                    // From 1% upwards, a factor such as `2x` is easier to read.
                    ClockChange::Rate(ppm) if ppm.unsigned_abs() >= 10_000 => {
                        write!(f, "{kind} of {}x", f64::from(1_000_000 + ppm) / 1e6)?;
                    }
                    ClockChange::Rate(ppm) => write!(f, "{kind} of {ppm:+} ppm")?,
                    ClockChange::Strobe { by, every } => write!(f, "{kind} of {} every {every:?}", signed(*by))?,
                    ClockChange::Freeze => write!(f, "{kind}")?,
                }
                match clocks {
                    Clocks::Wall => Ok(()),
                    Clocks::Monotonic => f.write_str(" of monotonic clocks"),
                    Clocks::All => f.write_str(" of all clocks"),
                }
            }
            HostFault::PowerLoss { torn, reorder, model } => {
                let writes = match (torn, reorder) {
                    (false, false) => "",
                    (true, false) => " with torn writes",
                    (false, true) => " with reordered writes",
                    (true, true) => " with torn and reordered writes",
                };
                let model = if *model == DiskModel::Posix { " under the POSIX disk model" } else { "" };
                write!(f, "{kind}{writes}{model}")
            }
            HostFault::Disk(DiskFault::Slow(by)) => write!(f, "{kind} by {by:?}"),
            HostFault::Lie(share) => write!(f, "{kind}: {share} of messages forged"),
            HostFault::Stall(by) => write!(f, "{kind}: decisive messages wait {by:?}"),
            HostFault::Disk(_) | HostFault::Failover => write!(f, "{kind}"),
            HostFault::ScopedDisk(fault, scope) => write!(f, "{}{scope}", HostFault::Disk(*fault)),
        }
    }
}
