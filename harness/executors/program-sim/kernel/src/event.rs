//! The keys of the kernel's random decisions.
//!
//! An event is a stop of a thread, named by the thread, the kind of stop and its occurrence: the third `fsync` of the second
//! thread of a host's first process. A rebuild that adds calls of one kind thus keeps the decisions at all other calls, and
//! in all other threads.

use crate::shared::shared;
use crate::{Host, Kernel, ProcessId, ThreadId};

/// The kinds of stops that are counted separately. All system calls have lower numbers.
const KINDS: usize = 512;

/// Folds `words` into a running hash, with the finalizer of SplitMix64.
pub fn mix<const N: usize>(hash: u64, words: [u64; N]) -> u64 {
    words.into_iter().fold(hash, |hash, word| {
        let mut hash = hash.wrapping_add(0x9e37_79b9_7f4a_7c15) ^ word;
        hash = (hash ^ hash >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        hash = (hash ^ hash >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        hash ^ hash >> 31
    })
}

/// The decisions that can be taken at one event.
#[derive(Clone, Copy)]
pub(crate) enum Decision {
    /// Whether the thread loses its turn.
    Preemption,
    /// The thread's place among those that become runnable at about the same time.
    Rank,
    /// The duration of a request to a disk.
    Latency,
}

shared! {
    /// The identity of a process or a host, from which its members get theirs.
    pub(crate) struct Family {
        key: u64,
        /// The number of threads or processes so far.
        members: u64,
    }
}

impl Family {
    fn next_member(&mut self) -> u64 {
        self.members += 1;
        mix(self.key, [self.members])
    }
}

shared! {
    /// The events of one thread.
    pub(crate) struct Events {
        thread: u64,
        /// The key of the latest event.
        latest: u64,
        /// The number of stops of each kind. A count that wraps around only repeats earlier decisions.
        occurrences: [u16; KINDS],
    }
}

impl Events {
    /// Makes a stop of this kind the latest event.
    pub(crate) fn add(&mut self, kind: i64) {
        let occurrence = &mut self.occurrences[kind.rem_euclid(KINDS as i64) as usize];
        *occurrence = occurrence.wrapping_add(1);
        self.latest = mix(self.thread, [kind as u64, u64::from(*occurrence)]);
    }
}

impl Kernel {
    pub(crate) fn family_of_new_process(&mut self, host: Host) -> Family {
        let member = self.hosts[host as usize].processes.next_member();
        Family { key: mix(member, [host.into()]), members: 0 }
    }

    pub(crate) fn events_of_new_thread(&mut self, process: ProcessId) -> Events {
        let thread = self.processes[process].threads.next_member();
        Events { thread, latest: thread, occurrences: [0; KINDS] }
    }

    /// The random bits of a decision at a thread's latest event.
    pub(crate) fn decide(&self, id: ThreadId, decision: Decision) -> u64 {
        mix(self.seed, [self.threads[id].events.latest, decision as u64])
    }

    /// Random bits for the duration of the request with this position in a thread's current call.
    pub fn latency_bits(&self, id: ThreadId, request: u64) -> u64 {
        mix(self.decide(id, Decision::Latency), [request])
    }
}
