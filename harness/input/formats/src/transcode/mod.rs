//! Formats that are read by converting them to one of the text formats.

pub(crate) mod binary;
pub(crate) mod dbcop_json;
mod fressian;
pub(crate) mod jepsen_store;
