//! Tests of the standard workloads against in-memory services.

mod checkers;
mod fake_service;
mod generators;
mod lease;
mod requests;
