//! Any bytes as xz, UTF-16, a Cobra log or a dbcop history.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| duress_fuzz::entries::binary(bytes));
