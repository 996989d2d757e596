//! The errors of `run`.

use duress::{Error, RunOptions};

use crate::register::scenario;

#[test]
fn a_missing_or_unrelated_binary_gives_no_verdict() {
    for binary in ["./missing", "true", "false"] {
        let result = duress::run(&scenario("none"), &RunOptions::new(binary));
        assert!(matches!(&result, Err(Error::Infrastructure(message)) if message.contains(binary)), "{result:?}");
    }
}
