//! The health checkers on small histories.

mod antithesis;
mod final_checks;
mod log_patterns;
mod maelstrom;
mod measurements;
mod obligations;
mod outages;
mod real_logs;
