//! The routes and the main loop of the server.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::middleware::from_fn_with_state;
use axum::routing::{get, post};
use duress_engine::signals::Signals;
use duress_engine::{Engine, Failure};

use crate::access::{authorize, random};
use crate::actions::{bundle, replay, rerun};
use crate::browse::{compare, file, list};
use crate::retention::RetentionLimits;
use crate::state::ServerState;
use crate::store::RunStore;
use crate::{live, trends};

/// The server's settings.
#[derive(Debug)]
pub struct Options {
    /// The folder of stored runs.
    pub directory: PathBuf,
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The retention limits, applied at startup and then hourly.
    pub limits: RetentionLimits,
    /// Whether stored scenarios may start programs and have their files bundled.
    pub allow_programs: bool,
}

/// Serves until a termination signal arrives. `on_ready` receives the URL, with its token, once the server is listening.
pub fn serve(engine: &Engine, options: &Options, on_ready: &dyn Fn(&str)) -> Result<(), Failure> {
    let failed = |e| Failure::Usage(format!("cannot serve {}: {e}", options.directory.display()));
    let store = RunStore::open(&options.directory).map_err(failed)?;
    let failure = |e| Failure::infrastructure(&format!("cannot listen on {}", options.listen), e);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failure)?;
    let listener = runtime.block_on(tokio::net::TcpListener::bind(options.listen)).map_err(failure)?;
    let address = listener.local_addr().map_err(failure)?;
    let secret = format!("{:016x}{:016x}", random()?, random()?);
    let state = Arc::new(ServerState {
        engine: engine.clone(),
        store: store.clone(),
        secret: secret.clone(),
        port: address.port(),
        allow_programs: options.allow_programs,
    });
    let router = Router::new()
        .route("/", get(list))
        .route("/trends", get(trends::page))
        .route("/compare", get(compare))
        .route("/runs/{scenario}/{time}/{file}", get(file))
        .route("/live/{scenario}/{time}", get(live::page))
        .route("/events/{scenario}/{time}", get(live::events))
        .route("/bundle/{scenario}/{time}", get(bundle))
        .route("/again", post(rerun))
        .route("/replay", post(replay))
        .layer(from_fn_with_state(state.clone(), authorize))
        .with_state(state);
    runtime.block_on(async {
        on_ready(&format!("http://{address}/?token={secret}"));
        tokio::spawn(enforce_retention(engine.clone(), store, options.limits));
        let mut signals = Signals::listen().map_err(failure)?;
        tokio::select! {
            ended = async { axum::serve(listener, router).await } => ended.map_err(failure),
            // No graceful shutdown: open event streams would block it forever.
            () = signals.next() => Ok(()),
        }
    })
}

/// Keeps a store within its limits.
async fn enforce_retention(engine: Engine, store: RunStore, limits: RetentionLimits) {
    let mut hours = tokio::time::interval(Duration::from_secs(3600));
    loop {
        hours.tick().await;
        let task_engine = engine.clone();
        let store = store.clone();
        match tokio::task::spawn_blocking(move || limits.apply(&task_engine, &store)).await {
            Ok((0, _)) | Err(_) => {}
            Ok((runs, bytes)) => {
                let runs = duress_checker_api::text::count(runs, "run");
                engine.warn(&format!("removed {runs}, {:.1} MiB", bytes as f64 / f64::from(1 << 20)))
            }
        }
    }
}
