//! Tests of reading, validating and writing scenarios.

mod malformed;
mod nested_options;
mod reference;
mod spellings;
mod valid;
