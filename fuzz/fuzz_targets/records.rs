//! Any bytes as CSV, JSON records, calls, intervals, or transactions by session.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| duress_fuzz::entries::records(bytes));
