//! The health checkers on small histories.

mod cases;
mod measurements;
mod obligations;
mod outages;
