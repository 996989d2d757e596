//! `duress serve`: the kept runs in a browser: found, compared, watched, repeated.
//!
//! Whoever can reach it can start runs, so it listens on this machine only, or asks for a token. Pages of other
//! sites can't use a browser that may: requests must name this host, and what changes something needs a secret
//! that only our own pages have. Stored files may come from anyone, so they are served in a sandbox with an origin of its
//! own, from which that secret cannot be read.

mod live;
mod pages;
mod report;
mod retention;
mod store;

use std::fs::DirBuilder;
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Form, Path, Query, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use clap::Args;
use serde::Deserialize;

use self::retention::Limits;
use self::store::{Search, Store};
use crate::check::input::size;
use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::signals::Signals;
use crate::{options, out, plugs, program};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress serve                                    http://127.0.0.1:8080: the runs in duress-runs
  duress serve /srv/runs --listen 0.0.0.0:8080    for others; prints an address with a token
  duress serve --keep-for 30d --keep-size 20GiB   removes older runs, those that failed last

Ctrl-C ends it. Runs that it has started go on.";

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Where runs are kept
    #[arg(default_value = "duress-runs")]
    directory: PathBuf,
    /// Where to listen
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8080")]
    listen: SocketAddr,
    /// Remove runs that are older, now and every hour; those that failed stay ten times as long
    #[arg(long, value_name = "DURATION")]
    keep_for: Option<String>,
    /// Keep at most so many runs; those that passed go first, then the oldest
    #[arg(long, value_name = "N")]
    keep_runs: Option<usize>,
    /// Keep at most so much, such as 20GiB
    #[arg(long, value_name = "SIZE", value_parser = size)]
    keep_size: Option<u64>,
    /// Let "run again" start the programs that a stored scenario names, and let bundles include its files
    #[arg(long)]
    allow_programs: bool,
    /// Say where it listens as JSON
    #[arg(long)]
    json: bool,
}

/// What every request is answered with.
struct Served {
    store: Store,
    /// Only our own pages know it.
    secret: String,
    /// Whether whoever asks must know it, too.
    guarded: bool,
    /// Whether the user trusts the stored scenarios with running programs and naming files.
    allow_programs: bool,
}

/// The content security policy of stored files. `sandbox` without `allow-same-origin` gives a report an opaque origin, and
/// the rest permits only what a self-contained report needs.
const STORED_FILE_POLICY: &str = "sandbox allow-scripts; default-src 'none'; style-src 'unsafe-inline'; \
    script-src 'unsafe-inline'; img-src data:; form-action 'none'; base-uri 'none'; frame-ancestors 'self'";
/// The policy of the server's own pages: no other page may frame their buttons.
const OWN_PAGE_POLICY: &str = "frame-ancestors 'none'";

type Shared = State<Arc<Served>>;

pub(crate) fn serve(args: &ServeArgs) -> Result<ExitCode, Failure> {
    let failed = |e| Failure::Usage(format!("can't serve {}: {e}", args.directory.display()));
    let store = Store::open(&args.directory).map_err(failed)?;
    let limits = Limits {
        age: args.keep_for.as_ref().map(|text| options::duration("--keep-for", text)).transpose()?,
        runs: args.keep_runs,
        bytes: args.keep_size,
    };
    let guarded = !args.listen.ip().is_loopback();
    let secret = format!("{:016x}{:016x}", random()?, random()?);
    let served =
        Arc::new(Served { store: store.clone(), secret: secret.clone(), guarded, allow_programs: args.allow_programs });
    let router = Router::new()
        .route("/", get(list))
        .route("/compare", get(compare))
        .route("/runs/{scenario}/{time}/{file}", get(file))
        .route("/live/{scenario}/{time}", get(live::page))
        .route("/events/{scenario}/{time}", get(live::events))
        .route("/bundle/{scenario}/{time}", get(bundle))
        .route("/again", post(again))
        .route("/replay", post(replay))
        .layer(from_fn_with_state(served.clone(), admit))
        .with_state(served);
    let failure = |e| Failure::infrastructure(&format!("can't listen on {}", args.listen), e);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failure)?;
    runtime.block_on(async {
        let listener = tokio::net::TcpListener::bind(args.listen).await.map_err(failure)?;
        let address = listener.local_addr().map_err(failure)?;
        let token = if guarded { format!("/?token={secret}") } else { "/".into() };
        let url = format!("http://{address}{token}");
        match args.json {
            true => out::json("serve", None, serde_json::json!({ "url": url })),
            false => println!("{url} has the runs of {}; Ctrl-C ends it", args.directory.display()),
        }
        tokio::spawn(keep(store, limits));
        let mut signals = Signals::listen().map_err(failure)?;
        tokio::select! {
            ended = async { axum::serve(listener, router).await } => ended.map_err(failure),
            // Browsers that watch a run would keep it for ever.
            () = signals.next() => Ok(()),
        }
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Keeps a store within its limits.
async fn keep(store: Store, limits: Limits) {
    let mut hours = tokio::time::interval(Duration::from_secs(3600));
    loop {
        hours.tick().await;
        let store = store.clone();
        match tokio::task::spawn_blocking(move || limits.apply(&store)).await {
            Ok((0, _)) | Err(_) => {}
            Ok((runs, bytes)) => eprintln!("removed {runs} runs, {:.1} MiB", bytes as f64 / f64::from(1 << 20)),
        }
    }
}

/// A number that nobody can guess.
fn random() -> Result<u64, Failure> {
    let mut bytes = [0; 8];
    let read =
        std::fs::File::open("/dev/urandom").and_then(|mut file| std::io::Read::read_exact(&mut file, &mut bytes));
    read.map(|()| u64::from_ne_bytes(bytes)).map_err(|e| Failure::infrastructure("there is no randomness", e))
}

/// Lets in who may: on this machine who names it as such; elsewhere who knows the token.
async fn admit(State(served): Shared, request: Request, next: Next) -> Response {
    let headers = request.headers();
    if !served.guarded && !names_this_machine(headers) {
        return (StatusCode::FORBIDDEN, "ask for it by the address that it printed").into_response();
    }
    let cookie = format!("duress={}", served.secret);
    let text = |name: header::HeaderName| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let known = text(header::COOKIE).split("; ").any(|one| one == cookie);
    if served.guarded && !known {
        if !request.uri().query().unwrap_or_default().split('&').any(|one| one == format!("token={}", served.secret)) {
            return (StatusCode::FORBIDDEN, "this needs the address with the token that it printed").into_response();
        }
        let mut answer = Redirect::to("/").into_response();
        // Not `Strict`: a link from one sandboxed report to another counts as cross-site.
        if let Ok(value) = HeaderValue::from_str(&format!("{cookie}; HttpOnly; SameSite=Lax; Path=/")) {
            answer.headers_mut().insert(header::SET_COOKIE, value);
        }
        return answer;
    }
    let policy = if request.uri().path().starts_with("/runs/") { STORED_FILE_POLICY } else { OWN_PAGE_POLICY };
    let mut answer = next.run(request).await;
    answer.headers_mut().insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    answer.headers_mut().insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    answer.headers_mut().insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(policy));
    answer
}

/// Whether a request was made for an address of this machine: another site's name that leads here is none.
fn names_this_machine(headers: &HeaderMap) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let Some(host) = format!("http://{host}").parse::<Uri>().ok().and_then(|uri| uri.host().map(str::to_owned)) else {
        return false;
    };
    host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

async fn list(State(served): Shared, Query(search): Query<Search>) -> Response {
    let began = std::time::Instant::now();
    let (looked, wanted) = (served.clone(), search.clone());
    match tokio::task::spawn_blocking(move || looked.store.runs(&wanted)).await {
        Ok(runs) => Html(pages::list(&runs, &search, began.elapsed(), &served.secret)).into_response(),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

#[derive(Deserialize)]
struct Two {
    #[serde(default)]
    run: String,
    #[serde(default)]
    with: String,
}

/// Two reports side by side.
async fn compare(State(served): Shared, Query(two): Query<Two>) -> Response {
    let found = |run: &String| {
        let (scenario, time) = run.split_once('/')?;
        report::is_available(&served.store, scenario, time).then(|| run.clone())
    };
    match (found(&two.run), found(&two.with)) {
        (Some(one), Some(other)) => Html(pages::compare(&one, &other)).into_response(),
        _ => (StatusCode::NOT_FOUND, "choose two runs that have reports").into_response(),
    }
}

async fn file(State(served): Shared, Path((scenario, time, name)): Path<(String, String, String)>) -> Response {
    let Some(path) = served.store.file(&scenario, &time, &name) else {
        if name != report::FILE || !report::is_available(&served.store, &scenario, &time) {
            return StatusCode::NOT_FOUND.into_response();
        }
        let rendered = tokio::task::spawn_blocking(move || report::render(&served.store, &scenario, &time)).await;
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

/// The run as one file. It is made anew, by a process of this program.
async fn bundle(State(served): Shared, Path((scenario, time)): Path<(String, String)>) -> Response {
    let Some(directory) = served.store.run(&scenario, &time) else { return StatusCode::NOT_FOUND.into_response() };
    let name = format!("duress-{scenario}-{time}.zip");
    // A new private folder: in a shared one, another user could plant a link under the file's name.
    let folder = random().ok().map(|random| std::env::temp_dir().join(format!("duress-bundle-{random:016x}")));
    let Some(folder) = folder.filter(|folder| DirBuilder::new().mode(0o700).create(folder).is_ok()) else {
        return (StatusCode::INTERNAL_SERVER_ERROR, "can't create a temporary folder").into_response();
    };
    let made = async {
        let mut command = tokio::process::Command::new(std::env::current_exe().ok()?);
        command.arg("bundle").arg(directory).arg("-o").arg(folder.join(&name));
        // A received scenario can name any file of this machine.
        command.args((!served.allow_programs).then_some("--no-files"));
        let ended = command.stdout(Stdio::null()).stdin(Stdio::null()).status().await.ok()?;
        let bytes = tokio::fs::read(folder.join(&name)).await.ok()?;
        ended.success().then_some(bytes)
    };
    let bytes = made.await;
    let _ = tokio::fs::remove_dir_all(&folder).await;
    let Some(bytes) = bytes else { return (StatusCode::INTERNAL_SERVER_ERROR, "it can't be bundled").into_response() };
    let name = format!("attachment; filename=\"{name}\"");
    ([(header::CONTENT_TYPE, "application/zip".to_owned()), (header::CONTENT_DISPOSITION, name)], Body::from(bytes))
        .into_response()
}

#[derive(Deserialize)]
struct Again {
    secret: String,
    scenario: String,
    time: String,
}

/// Asks for the same run again, in a process that outlives this one.
async fn again(State(served): Shared, Form(asked): Form<Again>) -> Response {
    if asked.secret != served.secret {
        return (StatusCode::FORBIDDEN, "this must come from one of our own pages").into_response();
    }
    let Some(file) = served.store.file(&asked.scenario, &asked.time, "scenario.yaml") else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let Ok(run) = RunDir::open(file.parent().unwrap_or(&file)) else { return StatusCode::NOT_FOUND.into_response() };
    if let Err((status, reason)) = may_run(&run, served.allow_programs) {
        return (status, Html(pages::said("The run was not started", &reason))).into_response();
    }
    let simulated = run.is_simulated();
    let began = std::env::current_exe().and_then(|program| {
        let mut command = tokio::process::Command::new(program);
        command.arg("run").arg(&file).arg("--out").arg(served.store.path());
        if simulated {
            command.args(["--world", "sim"]);
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn()
    });
    match began {
        Ok(mut child) => {
            tokio::spawn(async move { child.wait().await });
            Redirect::to("/").into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("it can't be started: {error}")).into_response(),
    }
}

/// Refuses a stored scenario that is unreadable, or that runs programs without the user's consent.
fn may_run(run: &RunDir, allow_programs: bool) -> Result<(), (StatusCode, String)> {
    let unreadable = |failure: Failure| (StatusCode::UNPROCESSABLE_ENTITY, failure.to_string());
    let scenario = options::stored(run).map_err(unreadable)?;
    if allow_programs || plugs::of(&scenario).map_err(unreadable)?.programs().is_none() {
        return Ok(());
    }
    let reason = format!(
        "This scenario runs programs with your permissions. Read it below. To allow that, restart `{} serve` with \
         --allow-programs.\n\n{}",
        program::name(),
        scenario.to_yaml()
    );
    Err((StatusCode::FORBIDDEN, reason))
}

#[derive(Deserialize)]
struct Replayed {
    secret: String,
    run: String,
    file: String,
}

/// No finding takes longer to be repeated.
const REPLAY: Duration = Duration::from_secs(120);

/// Repeats a finding in the simulator, and shows what was said.
async fn replay(State(served): Shared, Form(asked): Form<Replayed>) -> Response {
    if asked.secret != served.secret {
        return (StatusCode::FORBIDDEN, "this must come from one of our own pages").into_response();
    }
    let file = asked.run.split_once('/').and_then(|(scenario, time)| served.store.file(scenario, time, &asked.file));
    let Some(file) = file.filter(|file| file.extension().is_some_and(|kind| kind == "yaml")) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let said = async {
        let mut command = tokio::process::Command::new(std::env::current_exe()?);
        command.arg("replay").arg(&file).stdin(Stdio::null()).kill_on_drop(true);
        command.output().await
    };
    match tokio::time::timeout(REPLAY, said).await {
        Ok(Ok(output)) => {
            let said = [output.stdout, output.stderr].concat();
            Html(pages::said(&file.display().to_string(), &String::from_utf8_lossy(&said))).into_response()
        }
        Ok(Err(error)) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
        Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, "it takes too long").into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_this_machine_are_answered_to() {
        let named = |host: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::HOST, HeaderValue::from_str(host).unwrap());
            names_this_machine(&headers)
        };
        assert!(named("127.0.0.1:8080") && named("localhost") && named("[::1]:80"));
        assert!(!named("evil.example:8080") && !named("127.0.0.1.evil.example") && !named("") && !named("10.0.0.1"));
    }
}
