//! Any bytes as a small history, checked by every model.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| duress_fuzz::entries::models(bytes));
