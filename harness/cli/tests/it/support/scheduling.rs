//! Keeps heavy cluster tests apart under plain `cargo test`.
//!
//! nextest runs each test in its own process, so there `.config/nextest.toml` does this instead.

use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

static MACHINE: RwLock<()> = RwLock::new(());

/// Excludes all other clusters. Only for tests in `cluster::exclusive`.
pub(crate) fn reserve_machine() -> RwLockWriteGuard<'static, ()> {
    MACHINE.write().unwrap_or_else(PoisonError::into_inner)
}

/// Waits until no exclusive test is running. Not reentrant.
pub(crate) fn share_machine() -> RwLockReadGuard<'static, ()> {
    MACHINE.read().unwrap_or_else(PoisonError::into_inner)
}
