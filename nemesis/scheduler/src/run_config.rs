//! What a run is to be, in whichever world.

use std::time::Duration;

use duress_core::history::Host;
use duress_core::seed::Seed;
use duress_fault::Timed;
use smol_str::SmolStr;

/// What every world is asked for alike. What only one of them needs is in that world's own plan.
#[derive(Clone, Debug)]
pub struct Course {
    /// The scenario's name.
    pub scenario: SmolStr,
    /// The members of the target.
    pub nodes: Vec<Host>,
    /// Clients ask the first so many of them, at least one. The others only have to run.
    pub asked: usize,
    /// The client hosts, at least one.
    pub clients: Vec<Host>,
    /// How many processes are at work at a time.
    pub concurrency: usize,
    /// How long the main phase lasts.
    pub time: Duration,
    /// The main phase goes on for [`time`](Course::time) if the clients finish earlier than this. At a low rate
    /// their last operation can precede a scheduled fault. Invariant: `min_time <= time`.
    pub min_time: Duration,
    /// What is done to the target meanwhile, in the order of its injection.
    pub schedule: Vec<Timed>,
    /// Fixes everything that is asked for.
    pub seed: Seed,
    /// How long the healed target may take to answer again.
    pub recovery: Duration,
    /// So many nodes, drawn from the seed, are healed first and must answer within
    /// [`recovery`](Course::recovery), while all others are down or cut off from everybody. `None`:
    /// everything is healed at once.
    pub heal_first: Option<usize>,
    /// An operation may take this long before its client host is given up on.
    pub patience: Duration,
    /// The name of the operation by which nodes are asked whether they serve.
    pub probe: &'static str,
    /// Whether the resource that locks protect checks tokens.
    pub fencing: bool,
    /// The main phase ends when this many operations have ended.
    pub max_operations: u64,
}

impl Default for Course {
    /// Nothing is asked of nobody.
    fn default() -> Course {
        Course {
            scenario: SmolStr::default(),
            nodes: Vec::new(),
            asked: 0,
            clients: Vec::new(),
            concurrency: 0,
            time: Duration::ZERO,
            min_time: Duration::ZERO,
            schedule: Vec::new(),
            seed: Seed(0),
            recovery: Duration::from_secs(15),
            heal_first: None,
            patience: Duration::from_secs(30),
            probe: "write",
            fencing: true,
            max_operations: u64::MAX,
        }
    }
}
