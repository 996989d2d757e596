//! The kinds of faults: their names and the resources that they affect.

use std::fmt;

/// The resource that a fault kind affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum On {
    /// Directed links between hosts.
    Links,
    /// Hosts.
    Hosts,
}

macro_rules! kinds {
    ($($kind:ident, $on:ident, $name:literal, $line:literal;)*) => {
        /// The kinds of faults.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $(#[doc = $line] $kind,)*
        }

        impl Kind {
            /// Every kind, with a one-line description.
            pub const ALL: &'static [(Kind, &'static str)] = &[$((Kind::$kind, $line),)*];

            /// The short name: `partition`, `crash`, ….
            pub const fn name(self) -> &'static str {
                match self {
                    $(Kind::$kind => $name,)*
                }
            }

            /// The resource that this kind affects.
            pub fn on(self) -> On {
                match self {
                    $(Kind::$kind => On::$on,)*
                }
            }
        }
    };
}

// The order affects the schedules drawn from a seed, so append new kinds at the end.
kinds! {
    Partition, Links, "partition", "cuts links between hosts; what is sent on them is lost";
    Crash, Hosts, "crash", "kills nodes without warning and starts them again from their disks";
    Pause, Hosts, "pause", "stops hosts in their tracks and resumes them, without their noticing";
    Delay, Links, "delay", "makes links slow, evenly or not; everything arrives, but late";
    Loss, Links, "loss", "loses a share of the frames on links";
    Reorder, Links, "reorder", "lets frames on links overtake others";
    Duplicate, Links, "duplicate", "delivers a share of the frames on links twice";
    Corrupt, Links, "corrupt", "flips bits in a share of the frames on links";
    Bandwidth, Links, "bandwidth", "lets only so many bits a second pass";
    BlackHole, Links, "black-hole", "swallows large packets; small ones pass";
    Reset, Links, "reset", "resets the TCP connections on links, at both ends";
    Flap, Links, "flap", "cuts links and opens them again, in turn";
    Slow, Hosts, "slow", "leaves nodes a share of the processor's time";
    CrashLoop, Hosts, "crash-loop", "kills nodes again and again, soon after each start";
    Memory, Hosts, "memory", "leaves nodes little more memory than they use";
    Descriptors, Hosts, "descriptors", "leaves nodes hardly any file descriptors";
    NewAddress, Hosts, "new-address", "kills nodes, which come back under another address";
    ClockJump, Hosts, "clock-jump", "sets the clocks of hosts ahead or back";
    ClockRate, Hosts, "clock-rate", "lets the clocks of hosts run fast or slow";
    ClockStrobe, Hosts, "clock-strobe", "lets the clocks of hosts flip ahead and back, again and again";
    ClockFreeze, Hosts, "clock-freeze", "lets the clocks of hosts stand still";
    PowerLoss, Hosts, "power-loss", "kills nodes, whose disks lose what was not synced";
    SlowDisk, Hosts, "slow-disk", "lets the disks of nodes take longer";
    FullDisk, Hosts, "full-disk", "leaves no room on the disks of nodes";
    ReadOnlyDisk, Hosts, "read-only-disk", "lets the disks of nodes refuse every change";
    SyncFails, Hosts, "sync-fails", "lets syncs of nodes fail";
    SyncLies, Hosts, "sync-lies", "lets syncs of nodes succeed that make nothing durable";
    BitFlip, Hosts, "bit-flip", "flips a bit of what nodes had made durable";
    ReadError, Hosts, "read-error", "lets reads from the disks of nodes fail";
    Shutdown, Hosts, "shutdown", "asks nodes to end, as an operator does, and starts them again";
    Byzantine, Hosts, "byzantine", "lets nodes lie: a share of what they send each other is forged";
    Adversary, Hosts, "adversary", "shows nodes messages in the worst order: what would bring them closer to a decision comes last";
    Suspend, Hosts, "suspend", "stops hosts and their clocks, as moving a virtual machine does; they fall behind";
}

impl Kind {
    /// The kind with this name.
    pub fn named(name: &str) -> Option<Kind> {
        Kind::ALL.iter().map(|(kind, _)| *kind).find(|kind| kind.name() == name)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
