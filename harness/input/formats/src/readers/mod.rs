//! One reader for each text format.

pub(crate) mod calls;
pub(crate) mod csv;
pub(crate) mod events;
pub(crate) mod intervals;
pub(crate) mod jepsen_log;
pub(crate) mod op_map;
mod porcupine;
pub(crate) mod sessions;
