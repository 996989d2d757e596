//! The built-in sequential specifications.

pub mod containers;
pub mod counter;
pub(crate) mod etcd;
pub mod kv;
pub mod locks;
pub mod log;
pub mod multi_register;
pub mod register;
pub mod set;
pub mod versioned;
