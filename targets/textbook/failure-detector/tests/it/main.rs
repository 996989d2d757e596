//! Integration tests of `duress-failure-detector`.

mod suspicion;
