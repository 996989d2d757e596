//! Handlers that list, compare and read stored runs.

use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use serde::Deserialize;

use crate::state::Shared;
use crate::store::Search;
use crate::{pages, report};

pub(crate) async fn list(State(served): Shared, Query(search): Query<Search>) -> Response {
    let began = std::time::Instant::now();
    let (looked, wanted) = (served.clone(), search.clone());
    match tokio::task::spawn_blocking(move || looked.store.runs(&wanted)).await {
        Ok(runs) => Html(pages::list(&served.engine, &runs, &search, began.elapsed(), &served.secret)).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

#[derive(Deserialize)]
pub(crate) struct Two {
    #[serde(default)]
    run: String,
    #[serde(default)]
    with: String,
}

/// Two reports side by side.
pub(crate) async fn compare(State(served): Shared, Query(two): Query<Two>) -> Response {
    let found = |run: &String| {
        let (scenario, time) = run.split_once('/')?;
        report::is_available(&served.store, scenario, time).then(|| run.clone())
    };
    match (found(&two.run), found(&two.with)) {
        (Some(one), Some(other)) => Html(pages::compare(&one, &other)).into_response(),
        _ => (StatusCode::NOT_FOUND, "choose two runs that have reports").into_response(),
    }
}

pub(crate) async fn file(
    State(served): Shared,
    Path((scenario, time, name)): Path<(String, String, String)>,
) -> Response {
    let Some(path) = served.store.file(&scenario, &time, &name) else {
        if name != report::FILE || !report::is_available(&served.store, &scenario, &time) {
            return StatusCode::NOT_FOUND.into_response();
        }
        let rendered =
            tokio::task::spawn_blocking(move || report::render(&served.engine, &served.store, &scenario, &time)).await;
        return match rendered.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(page) => Html(page).into_response(),
            Err(why) => {
                (StatusCode::UNPROCESSABLE_ENTITY, format!("the report can't be rendered: {why}")).into_response()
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
