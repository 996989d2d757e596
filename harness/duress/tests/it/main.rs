//! Tests of the library, written as a user would write them. Successful real runs need a binary, so they are in
//! `harness/cli/tests/it/library.rs`.

#[cfg(feature = "cli")]
mod backends;
#[cfg(feature = "formats")]
mod check;
mod hunt;
#[cfg(feature = "model-check")]
mod model_check;
mod nondeterminism;
mod register;
#[cfg(feature = "run")]
mod run;
#[cfg(feature = "tools")]
mod tools;

/// Asserts that `result` is a usage error whose message contains `expected`.
#[track_caller]
fn assert_usage_error<T: std::fmt::Debug>(result: Result<T, duress::Error>, expected: &str) {
    assert!(matches!(&result, Err(duress::Error::Usage(message)) if message.contains(expected)), "{result:?}");
}
