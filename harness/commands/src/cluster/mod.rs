//! The subcommands for long-running clusters.

pub(crate) mod args;
pub(crate) mod context;
pub(crate) mod down;
pub(crate) mod events;
pub(crate) mod exec;
pub(crate) mod fault;
pub(crate) mod heal;
pub(crate) mod kv;
pub(crate) mod load;
pub(crate) mod lock;
pub(crate) mod logs;
pub(crate) mod membership;
mod operation;
pub(crate) mod ps;
pub(crate) mod record;
pub(crate) mod status;
pub(crate) mod up;
