//! The sequential specification of etcd's key-value API.

pub(crate) mod messages;
pub(crate) mod revisions;
pub(crate) mod store;
