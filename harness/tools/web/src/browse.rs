//! Handlers that list, compare and read stored runs.

use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use duress_engine::Failure;
use serde::Deserialize;

use crate::state::SharedState;
use crate::store::RunQuery;
use crate::{pages, report};

pub(crate) async fn list(State(state): SharedState, Query(search): Query<RunQuery>) -> Response {
    let render = move || pages::list(&state, &state.store.runs(&search), &search);
    match tokio::task::spawn_blocking(render).await {
        Ok(page) => Html(page).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

#[derive(Deserialize)]
pub(crate) struct CompareQuery {
    #[serde(default)]
    run: String,
    #[serde(default)]
    with: String,
}

/// Two reports side by side.
pub(crate) async fn compare(State(state): SharedState, Query(query): Query<CompareQuery>) -> Response {
    let found = |run: &String| {
        let (scenario, time) = run.split_once('/')?;
        report::is_available(&state.store, scenario, time).then(|| run.clone())
    };
    match (found(&query.run), found(&query.with)) {
        (Some(one), Some(other)) => Html(pages::compare(&one, &other)).into_response(),
        _ => (StatusCode::NOT_FOUND, "Select two finished runs to compare.").into_response(),
    }
}

pub(crate) async fn file(
    State(state): SharedState,
    Path((scenario, time, name)): Path<(String, String, String)>,
) -> Response {
    let Some(path) = state.store.file(&scenario, &time, &name) else {
        if name != report::FILE || !report::is_available(&state.store, &scenario, &time) {
            return StatusCode::NOT_FOUND.into_response();
        }
        let rendered =
            tokio::task::spawn_blocking(move || report::render(&state.engine, &state.store, &scenario, &time)).await;
        return match rendered.unwrap_or_else(|error| Err(Failure::infrastructure("the renderer panicked", error))) {
            Ok(page) => Html(page).into_response(),
            Err(reason) => {
                (StatusCode::UNPROCESSABLE_ENTITY, format!("Cannot render the report: {reason}")).into_response()
            }
        };
    };
    let kind = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("json") => "application/json",
        Some("pcapng") => "application/octet-stream",
        _ => "text/plain; charset=utf-8",
    };
    match tokio::fs::read(path).await {
        Ok(bytes) => ([(header::CONTENT_TYPE, kind)], bytes).into_response(),
        Err(_) => StatusCode::NOT_FOUND.into_response(),
    }
}
