//! Runs, hunts, replays and checks as functions.
