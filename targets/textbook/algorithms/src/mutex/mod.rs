//! Textbook mutual exclusion: algorithms that admit one client at a time to a critical section, without a replicated
//! store, log or elected leader.
//!
//! | target | algorithm | messages to enter and leave |
//! |---|---|---|
//! | [`coordinator`] | one node grants the lock | 3 |
//! | [`ricart_agrawala`] | permission from all nodes | 2(N − 1) |
//! | [`maekawa`] | votes from a row and a column | 3 for each of 2(√N − 1) others |
//! | [`ring`] | a circulating token, regenerated on timeout | unbounded, even when idle |

mod api;
pub mod coordinator;
pub mod maekawa;
pub mod ricart_agrawala;
pub mod ring;
