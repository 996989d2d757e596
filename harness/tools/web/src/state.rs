//! The state that all request handlers share.

use std::sync::Arc;

use axum::extract::State;
use duress_engine::Engine;

use crate::store::RunStore;

/// The shared state of the server.
pub(crate) struct ServerState {
    pub(crate) engine: Engine,
    pub(crate) store: RunStore,
    /// The CSRF secret embedded in the server's own pages, which is also the access token.
    pub(crate) secret: String,
    /// The port that the server listens on.
    pub(crate) port: u16,
    /// Whether the user trusts the stored scenarios with running programs and naming files.
    pub(crate) allow_programs: bool,
}

pub(crate) type SharedState = State<Arc<ServerState>>;
