//! Any machine under [stateright](https://www.stateright.rs)'s exhaustive checker: every
//! state that a tiny cluster can reach, within bounds, instead of those that a run happens to.
//!
//! [`check`] explores; [`explore`] serves stateright's explorer. The machines are the very ones
//! that run as processes. A state of the model holds every node with its timers and disk, the
//! messages on their way, the clients and what they were told. What can happen: a message arrives, twice perhaps; a timer runs out,
//! on time or late; a disk finishes; a node crashes, with any part of what its disk had not yet
//! finished, and starts again; the controller shuts a node off that another asked it to; a client
//! asks. Loss, delay, pauses, partitions and dead nodes need no steps of their own: they are
//! messages that don't arrive and nodes that do nothing for as long as the story lasts.
//!
//! **Properties**: what clients are told is what the workload promises ([`Small`], judged by the judge
//! that judges runs); at most one node leads in a term, where nodes lead; nodes that have applied
//! equally much of the log have applied the same, where there is one. And, so that these are not kept by
//! doing nothing: a node leads some time, and all operations succeed some time.
//!
//! **Machines** are [`Nodes`]: [`Machines`] makes them of any
//! [`ModelCheckable`](duress_target_api::ModelCheckable) protocol, which may say by
//! [`Explored`](duress_target_api::Explored) how it makes for fewer states.
//!
//! **What is abstracted away**
//! - *Time.* All nodes share one monotonic clock. It stands still except when a timer runs out:
//!   then it advances to the timer's time, or, when late, past every time-out. So durations
//!   matter only as "not yet" or "long ago". Leases are explored with perfect clocks only, whatever
//!   drift is configured, and those of locks are no promise that anybody holds a lock alone: only
//!   tokens are judged.
//! - *Wall clocks* stand still, an hour apart if [`Bounds::skewed_clocks`] says so.
//! - *Lengths of time* that a machine says don't matter (`Explored::tamed`).
//! - *Requests* reach the node they are sent to at once, and answers their client, unless clients
//!   may ask again: then answers may be late or lost. A request that is refused at once, for
//!   certain, counts as not having been made.
//! - *The disk* loses a suffix of the writes it had not finished; it doesn't tear or corrupt.
//! - The bounds of [`Bounds`], among them that of terms, without which leaders could duel for
//!   ever.

mod actions;
mod bounds;
mod check;
mod cluster;
mod counterexample;
mod describe;
mod history;
mod model;
mod nodes;
mod state;
mod transition;
mod typed;

pub use duress_workload_api::Small;

pub use bounds::Bounds;
pub use check::{Outcome, Progress, Search, Stopped, check, explore};
pub use counterexample::{Place, Step, Story};
pub use nodes::{Given, Node, Nodes, Part, Spoken, Turned};
pub use typed::Machines;
