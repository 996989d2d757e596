//! Mutual exclusion as it is taught: systems that let one client at a time into a critical section. No store, no
//! log, no leader.
//!
//! | target | how | messages to enter and leave |
//! |---|---|---|
//! | [`coordinator`] | everybody asks one node | 3 |
//! | [`ricart_agrawala`] | whoever wants to enter asks everybody | 2(N − 1) |
//! | [`maekawa`] | whoever wants to enter asks a row and a column | 3 for each of 2(√N − 1) others |
//! | [`ring`] | a token goes round, and is made anew when it seems lost | any number, also when nobody wants to enter |
//!
//! Clients ask all of them in the same words: [`api`].

pub mod api;
pub mod coordinator;
pub mod maekawa;
pub mod ricart_agrawala;
pub mod ring;
