//! Loads a Compose project into one located document, for the `compose` target and for `validate`.

pub mod field;
pub mod load;
pub mod shell_words;
pub mod yaml;
