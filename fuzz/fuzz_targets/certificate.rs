//! Any bytes as the certificate of a TLS server.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    duress_clients::fuzz::certificate(bytes);
});
