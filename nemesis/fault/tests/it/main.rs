//! Property tests of faults, plans and triggers.

mod kinds;
mod plan;
mod resolve;
mod rounds;
mod trigger;
