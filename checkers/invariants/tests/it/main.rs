//! The invariant checkers against brute-force versions of their definitions, and snapshots.

mod cases;
mod collections;
mod kafka;
mod lease_clocks;
mod locks;
mod random;
mod registers;
mod reports;
mod roles;
