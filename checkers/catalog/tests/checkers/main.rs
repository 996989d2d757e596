//! Tests of the checkers as their users see them: histories in, reports out.

mod arbitrary;
mod check;
mod coverage;
mod growing;
mod notation;
mod read_back;
mod roles;
mod search;

mod size;
mod stories;
