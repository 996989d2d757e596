//! The kinds of faults: their names and the resources that they affect.

use std::fmt;

/// The resource that a fault kind affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum On {
    /// Directed links between hosts.
    Links,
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

            /// The short name: `partition`, `kill`, ….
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
    Partition, Links, "partition", "drops all traffic on the selected links";
    Kill, Hosts, "kill", "kills nodes with SIGKILL, then restarts them with their data";
    Pause, Hosts, "pause", "pauses hosts with SIGSTOP, then resumes them";
    Delay, Links, "delay", "adds latency and optional jitter to links";
    Loss, Links, "loss", "drops a fraction of frames";
    Reorder, Links, "reorder", "reorders a fraction of frames";
    Duplicate, Links, "duplicate", "delivers a fraction of frames twice";
    Corrupt, Links, "corrupt", "flips bits in a fraction of frames";
    Bandwidth, Links, "bandwidth", "limits the bandwidth of links";
    BlackHole, Links, "black-hole", "drops packets above a size (MTU black hole)";
    Reset, Links, "reset", "resets TCP connections at both ends";
    Flap, Links, "flap", "repeatedly cuts and restores links";
    Slow, Hosts, "slow", "limits nodes to a fraction of CPU time";
    CrashLoop, Hosts, "crash-loop", "repeatedly kills nodes shortly after they start";
    Memory, Hosts, "memory", "limits memory to current usage plus a headroom";
    Descriptors, Hosts, "descriptors", "limits the number of open file descriptors";
    NewAddress, Hosts, "new-address", "kills nodes and restarts them with a new IP address";
    ClockJump, Hosts, "clock-jump", "steps clocks forward or backward";
    ClockRate, Hosts, "clock-rate", "makes clocks drift fast or slow";
    ClockStrobe, Hosts, "clock-strobe", "repeatedly steps clocks forward and back";
    ClockFreeze, Hosts, "clock-freeze", "freezes clocks";
    PowerLoss, Hosts, "power-loss", "kills nodes and discards their unsynced writes";
    SlowDisk, Hosts, "slow-disk", "adds latency to disk I/O";
    FullDisk, Hosts, "full-disk", "fails writes that need space with ENOSPC";
    ReadOnlyDisk, Hosts, "read-only-disk", "fails all disk changes with EROFS";
    SyncFails, Hosts, "sync-fails", "fails fsync with EIO";
    SyncLies, Hosts, "sync-lies", "makes fsync succeed without persisting data";
    BitFlip, Hosts, "bit-flip", "flips one bit of durable data";
    ReadError, Hosts, "read-error", "fails disk reads with EIO";
    Shutdown, Hosts, "shutdown", "stops nodes gracefully, then restarts them";
    Byzantine, Hosts, "byzantine", "forges a fraction of the messages that nodes send";
    Adversary, Hosts, "adversary", "delays the messages that would let nodes decide";
    Suspend, Hosts, "suspend", "pauses hosts and their clocks, like a suspended VM";
    Action, Hosts, "action", "runs an action that the target declares, or a command";
    AddNode, Hosts, "add-node", "adds an absent node to the membership";
    RemoveNode, Hosts, "remove-node", "removes nodes from the membership and stops them";
    ReplaceNode, Hosts, "replace-node", "removes nodes, then adds them back with empty disks";
    Wipe, Hosts, "wipe", "kills nodes and restarts them with empty disks";
    Restore, Hosts, "restore", "kills nodes and restarts them with older data";
    Upgrade, Hosts, "upgrade", "restarts nodes one at a time as another variant";
    Damage, Hosts, "damage", "permanently corrupts, truncates or deletes a file";
    WriteError, Hosts, "write-error", "fails disk writes with EIO";
    Stall, Hosts, "stall", "holds one thread of each node, while its other threads run";
    LostReply, Hosts, "lost-reply", "delivers requests to nodes, and resets the connection in place of the reply";
    Failover, Hosts, "failover", "replaces nodes with their data intact, without closing their connections";
    DnsFailure, Hosts, "dns-failure", "fails the name lookups of nodes";
    Preempt, Hosts, "preempt", "briefly holds the threads that reach an instruction, while other threads run";
    Recreate, Hosts, "recreate", "stops containers gracefully, and replaces them with only their volumes kept";
}

impl Kind {
    /// Whether the effects of this kind are [administrative](crate::AdminFault).
    pub fn is_admin(self) -> bool {
        self.changes_membership()
            || matches!(self, Kind::Action | Kind::Wipe | Kind::Restore | Kind::Upgrade | Kind::Damage)
    }

    /// Whether an action with this kind's name hides it in a list of kinds. Scenarios had such actions first.
    pub fn yields_to_action(self) -> bool {
        self >= Kind::Stall
    }

    /// Whether this kind adds or removes members.
    pub fn changes_membership(self) -> bool {
        matches!(self, Kind::AddNode | Kind::RemoveNode | Kind::ReplaceNode)
    }

    /// Whether faults of this kind are never undone.
    pub fn is_permanent(self) -> bool {
        matches!(self, Kind::AddNode | Kind::Upgrade | Kind::Damage)
    }

    /// Whether a fault of this kind can have a duration. Damage outlasts its duration, which only delays its end event.
    pub fn allows_duration(self) -> bool {
        !matches!(self, Kind::AddNode | Kind::Upgrade)
    }

    /// Whether every fault of this kind needs a duration.
    pub fn needs_duration(self) -> bool {
        !self.is_admin() || matches!(self, Kind::Wipe | Kind::Restore)
    }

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
