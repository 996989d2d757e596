//! The invariant checkers against brute-force versions of their definitions.

mod collections;
mod kafka;
mod kafka_read_back;
mod lease_clocks;
mod locks;
mod lost_writes;
mod mutations;
mod observed;
mod pn_counter;
mod random;
mod registers;
mod reports;
mod roles;
