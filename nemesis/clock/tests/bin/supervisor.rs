//! The supervisor process for this crate's tests.

fn main() -> Result<(), duress_clock::ClockError> {
    duress_clock::supervise()
}
