//! The bounds that make the state space finite.

use std::fmt;

use duress_workload_api::ModelWorkload;

/// The bounds of an exploration. A result holds only within them, so print them with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Each client's sequence of operations, from [`ModelWorkload::names`]. An operation may go to any node at any time, and a
    /// client stops after an unanswered one. Truncated to 255 clients of 255 operations.
    pub clients: Vec<Vec<&'static str>>,
    /// The number of timers that may fire, over all nodes.
    pub timeouts: u8,
    /// The number of crashes, which lose memory and unsynced writes and then restart the node. A node that stays down
    /// simply takes no more steps. Fencing does not count.
    pub crashes: u8,
    /// The number of messages that may be delivered twice.
    pub duplicates: u8,
    /// The number of client retries, to any node.
    pub retries: u8,
    /// No node goes beyond this term: a round of Paxos, a view of primary-backup.
    pub terms: u64,
    /// Whether messages on a link may overtake each other. If not, delivering a message drops the earlier undelivered
    /// ones. Any message may be lost either way.
    pub reordering: bool,
    /// The capacity of a link, at least 1. A new message displaces the oldest. Ignored with `reordering`.
    pub in_flight: u8,
    /// Whether a node handles inputs during a sync. If not, it can only crash then, which greatly reduces the state
    /// space.
    pub overlapping_syncs: bool,
    /// Whether each node's wall clock runs an hour ahead of the one before; else all agree.
    pub skewed_clocks: bool,
    /// Whether to start after all initial messages were delivered, with the first node as leader, instead of with
    /// freshly started nodes.
    pub warm: bool,
    /// The maximum number of transitions. One takes about 10 µs, and a tenth to a third reach a new state of about 1
    /// KB.
    pub max_steps: usize,
}

impl Bounds {
    /// Default bounds that suit most machines with two or three nodes. The `operations` repeat the pattern of one
    /// client that writes and another that reads twice.
    pub fn new(small: &ModelWorkload, operations: usize) -> Self {
        let [first, second] = small.usual;
        let mut clients: Vec<Vec<&'static str>> = Vec::new();
        for i in 0..operations {
            match i % 3 {
                // The same client does the second read.
                2 => clients[i - 1].push(second),
                1 => clients.push(vec![second]),
                _ => clients.push(vec![first]),
            }
        }
        Bounds {
            clients,
            timeouts: 1,
            crashes: 0,
            duplicates: 0,
            retries: 0,
            terms: 4,
            reordering: false,
            in_flight: 2,
            overlapping_syncs: false,
            skewed_clocks: false,
            warm: true,
            max_steps: 5_000_000,
        }
    }

    /// How many operations there are.
    pub fn operations(&self) -> usize {
        self.clients.iter().map(Vec::len).sum()
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let clients: Vec<String> = self.clients.iter().map(|script| script.join(" then ")).collect();
        write!(f, "{} ({})", count(self.clients.len(), "client"), clients.join(" | "))?;
        write!(f, ", {}", count(self.timeouts.into(), "timeout"))?;
        write!(f, ", {}", count(self.crashes.into(), "crash"))?;
        write!(f, ", {}", count(self.duplicates.into(), "duplicate"))?;
        write!(f, ", {}", if self.retries == 1 { "1 retry".into() } else { format!("{} retries", self.retries) })?;
        write!(f, ", terms up to {}, arbitrary message loss and delay", self.terms)?;
        if self.reordering {
            f.write_str(", arbitrary reordering")?;
        } else {
            write!(f, ", FIFO links with at most {} in flight", self.in_flight.max(1))?;
        }
        f.write_str(if self.overlapping_syncs { ", asynchronous disk syncs" } else { ", blocking disk syncs" })?;
        if self.skewed_clocks {
            f.write_str(", wall clocks an hour apart")?;
        }
        f.write_str(if self.warm { ", warm start" } else { ", cold start" })
    }
}

fn count(number: usize, noun: &str) -> String {
    match (number, noun) {
        (1, _) => format!("1 {noun}"),
        (_, "crash") => format!("{number} crashes"),
        _ => format!("{number} {noun}s"),
    }
}
