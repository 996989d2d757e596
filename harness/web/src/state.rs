//! The state that all request handlers share.

use std::sync::Arc;

use axum::extract::State;
use duress_engine::Engine;

use crate::store::Store;

/// The shared state of the server.
pub(crate) struct Served {
    pub(crate) engine: Engine,
    pub(crate) store: Store,
    /// The CSRF secret embedded in the server's own pages, which is also the access token.
    pub(crate) secret: String,
    /// Whether clients must present the secret for any access.
    pub(crate) guarded: bool,
    /// Whether the user trusts the stored scenarios with running programs and naming files.
    pub(crate) allow_programs: bool,
}

pub(crate) type Shared = State<Arc<Served>>;
