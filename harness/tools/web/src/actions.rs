//! Handlers that start a child process: bundle, run again and replay.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::process::Stdio;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Form, Path, State};
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use duress_engine::{Engine, Failure, RunDir, program, scenario};
use serde::Deserialize;

use crate::access::random;
use crate::pages;
use crate::state::SharedState;

/// Responds with a fresh bundle of the run, built by a child process.
pub(crate) async fn bundle(State(state): SharedState, Path((scenario, time)): Path<(String, String)>) -> Response {
    let Some(directory) = state.store.run(&scenario, &time) else { return StatusCode::NOT_FOUND.into_response() };
    let name = format!("duress-{scenario}-{time}.zip");
    // A new private folder: in a shared one, another user could plant a link under the file's name.
    let folder = random().ok().map(|random| std::env::temp_dir().join(format!("duress-bundle-{random:016x}")));
    let Some(folder) = folder.filter(|folder| DirBuilder::new().mode(0o700).create(folder).is_ok()) else {
        return (StatusCode::INTERNAL_SERVER_ERROR, "Cannot create a temporary directory.").into_response();
    };
    let made = async {
        let mut command = tokio::process::Command::new(std::env::current_exe().ok()?);
        command.arg("bundle").arg(directory).arg("-o").arg(folder.join(&name));
        // A received scenario can name any file of this machine.
        command.args((!state.allow_programs).then_some("--no-files"));
        let ended = command.stdout(Stdio::null()).stdin(Stdio::null()).status().await.ok()?;
        let bytes = tokio::fs::read(folder.join(&name)).await.ok()?;
        ended.success().then_some(bytes)
    };
    let bytes = made.await;
    let _ = tokio::fs::remove_dir_all(&folder).await;
    let Some(bytes) = bytes else {
        return (StatusCode::INTERNAL_SERVER_ERROR, "Cannot create the bundle. See the server's output.")
            .into_response();
    };
    let name = format!("attachment; filename=\"{name}\"");
    ([(header::CONTENT_TYPE, "application/zip".to_owned()), (header::CONTENT_DISPOSITION, name)], Body::from(bytes))
        .into_response()
}

#[derive(Deserialize)]
pub(crate) struct RerunForm {
    secret: String,
    scenario: String,
    time: String,
}

/// Repeats a run in a child process that may outlive the server.
pub(crate) async fn rerun(State(state): SharedState, Form(form): Form<RerunForm>) -> Response {
    if form.secret != state.secret {
        return (StatusCode::FORBIDDEN, "Invalid CSRF token. Reload the page.").into_response();
    }
    let Some(file) = state.store.file(&form.scenario, &form.time, "scenario.yaml") else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let Ok(run) = RunDir::open(file.parent().unwrap_or(&file)) else { return StatusCode::NOT_FOUND.into_response() };
    if let Err((status, reason)) = may_run(&state.engine, &run, state.allow_programs) {
        return (status, Html(pages::text_page("The run was not started", &reason))).into_response();
    }
    let simulated = run.has_virtual_time();
    let spawned = std::env::current_exe().and_then(|program| {
        let mut command = tokio::process::Command::new(program);
        command.arg("run").arg(&file).arg("--runs-dir").arg(state.store.path());
        if simulated {
            command.args(["--backend", "sim"]);
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn()
    });
    match spawned {
        Ok(mut child) => {
            tokio::spawn(async move { child.wait().await });
            Redirect::to("/").into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("Cannot start the run: {error}")).into_response(),
    }
}

/// Refuses a stored scenario that is unreadable, or that runs programs without the user's consent.
fn may_run(engine: &Engine, run: &RunDir, allow_programs: bool) -> Result<(), (StatusCode, String)> {
    let unreadable = |failure: Failure| (StatusCode::UNPROCESSABLE_ENTITY, failure.to_string());
    let scenario = scenario::stored(engine, run).map_err(unreadable)?;
    if allow_programs || !duress_engine::replay::runs_programs(engine, &scenario) {
        return Ok(());
    }
    let reason = format!(
        "This scenario runs programs with your permissions. Review it below. To allow programs, restart `{} serve` with \
         --allow-programs.\n\n{}",
        program::name(),
        scenario.to_yaml()
    );
    Err((StatusCode::FORBIDDEN, reason))
}

#[derive(Deserialize)]
pub(crate) struct ReplayForm {
    secret: String,
    run: String,
    file: String,
}

/// The time limit for replaying a finding.
const REPLAY_TIMEOUT: Duration = Duration::from_secs(120);

/// Replays a finding in the simulator and shows the output.
pub(crate) async fn replay(State(state): SharedState, Form(form): Form<ReplayForm>) -> Response {
    if form.secret != state.secret {
        return (StatusCode::FORBIDDEN, "Invalid CSRF token. Reload the page.").into_response();
    }
    let file = form.run.split_once('/').and_then(|(scenario, time)| state.store.file(scenario, time, &form.file));
    let Some(file) = file.filter(|file| file.extension().is_some_and(|kind| kind == "yaml")) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let captured = async {
        let mut command = tokio::process::Command::new(std::env::current_exe()?);
        command.arg("replay").arg(&file).stdin(Stdio::null()).kill_on_drop(true);
        command.output().await
    };
    match tokio::time::timeout(REPLAY_TIMEOUT, captured).await {
        Ok(Ok(output)) => {
            let captured = [output.stdout, output.stderr].concat();
            Html(pages::text_page(&file.display().to_string(), &String::from_utf8_lossy(&captured))).into_response()
        }
        Ok(Err(error)) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
        Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, "The replay timed out.").into_response(),
    }
}
