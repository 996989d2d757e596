//! The state that all request handlers share.

use std::sync::Arc;

use axum::extract::State;
use duress_engine::Engine;

use crate::store::Store;

/// What every request is answered with.
pub(crate) struct Served {
    pub(crate) engine: Engine,
    pub(crate) store: Store,
    /// Only our own pages know it.
    pub(crate) secret: String,
    /// Whether whoever asks must know it, too.
    pub(crate) guarded: bool,
    /// Whether the user trusts the stored scenarios with running programs and naming files.
    pub(crate) allow_programs: bool,
}

pub(crate) type Shared = State<Arc<Served>>;
