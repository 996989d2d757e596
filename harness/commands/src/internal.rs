//! Hidden subcommands for the processes that `duress` starts itself: nodes, client hosts, agents and the clock probe.

use std::ffi::OsString;
use std::os::fd::{FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_adapter::ProgramAdapter;
use duress_deploy_api::Network;
use duress_engine::Failure;
use duress_node_runtime::NodeConfig;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use serde::de::DeserializeOwned;

use crate::frontend::engine;

// For processes that only `duress` itself starts.
#[derive(Debug, Args)]
pub(crate) struct InternalArgs {
    /// The configuration, as JSON
    #[arg(long)]
    pub(crate) config: OsString,
    /// The number of the control channel's file descriptor
    #[arg(long)]
    pub(crate) control_fd: Option<i32>,
    /// The delay of a restart, in milliseconds
    #[arg(long, default_value_t = 0)]
    pub(crate) delay_ms: u64,
}

// For the agent, which its controller starts.
#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    /// The directory for the run's files; passed only to the worker process
    #[arg(long)]
    folder: Option<PathBuf>,
    /// Wait for a reconnect if the connection breaks
    #[arg(long)]
    lasting: bool,
    /// Use the host's existing network instead of the overlay
    #[arg(long)]
    host_network: bool,
    /// Reconnect to the running agent that uses this folder
    #[arg(long)]
    again: Option<PathBuf>,
}

/// Logs to standard error, which is the process's log file. Timestamps come from the process's own clock.
fn log() {
    let log = tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).with_target(false);
    log.with_max_level(tracing::Level::INFO).init();
}

pub(crate) fn node(args: &InternalArgs) -> Result<ExitCode, Failure> {
    log();
    let config: NodeConfig = config(args)?;
    let adapter = engine().target(&config.target).and_then(|adapter| adapter.machines());
    let adapter = adapter.ok_or_else(|| Failure::Usage(format!("unknown state machine {:?}", config.target)))?;
    adapter.run_node(config, control(args)?).map_err(|e| Failure::infrastructure("the node failed", e))?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn client(args: &InternalArgs) -> Result<ExitCode, Failure> {
    log();
    let control = control(args)?.ok_or_else(|| Failure::Usage("a client host needs --control-fd".into()))?;
    duress_node_runtime::client_host::run_client_host(config(args)?, control)
        .map_err(|e| Failure::infrastructure("the client host failed", e))?;
    Ok(ExitCode::SUCCESS)
}

/// Runs the node monitor of an external program.
pub(crate) fn monitor_node(args: &InternalArgs) -> Result<ExitCode, Failure> {
    with_program_adapter(args, |adapter, config, control| {
        adapter.run_monitor(config, control).map_err(|error| error.to_string())
    })
}

/// Executes one step of an external target on a node's host.
pub(crate) fn run_step(args: &InternalArgs) -> Result<ExitCode, Failure> {
    with_program_adapter(args, |adapter, config, control| {
        adapter.run_step(config, control).map_err(|error| error.to_string())
    })
}

/// Replaces this process with the command of the host's image.
pub(crate) fn contained(args: &InternalArgs) -> Result<ExitCode, Failure> {
    let (adapter, config) = program_adapter(args)?;
    std::thread::sleep(std::time::Duration::from_millis(args.delay_ms));
    Err(Failure::Infrastructure(adapter.contained(config, duress_docker::image_config())))
}

/// Runs one host's clients for a target of external programs.
pub(crate) fn clients(args: &InternalArgs) -> Result<ExitCode, Failure> {
    with_program_adapter(args, |adapter, config, control| {
        adapter.run_clients(config, control).map_err(|error| error.to_string())
    })
}

fn with_program_adapter(
    args: &InternalArgs,
    run: impl FnOnce(&dyn ProgramAdapter, serde_json::Value, UnixStream) -> Result<(), String>,
) -> Result<ExitCode, Failure> {
    let (adapter, config) = program_adapter(args)?;
    let control = control(args)?.ok_or_else(|| Failure::Usage("--control-fd is required".into()))?;
    run(adapter, config, control).map_err(|e| Failure::infrastructure("the target adapter failed", e))?;
    Ok(ExitCode::SUCCESS)
}

/// The program adapter named in `--config`, and its configuration.
fn program_adapter(args: &InternalArgs) -> Result<(&'static dyn ProgramAdapter, serde_json::Value), Failure> {
    let (target, config): (String, serde_json::Value) = config(args)?;
    let adapter = engine().target(&target).and_then(|adapter| adapter.programs());
    Ok((adapter.ok_or_else(|| Failure::Usage(format!("unknown external target {target:?}")))?, config))
}

/// Provides one host to a remote controller.
pub(crate) fn agent(args: &AgentArgs) -> Result<ExitCode, Failure> {
    let network = if args.host_network { Network::Host } else { Network::Overlay };
    let ended = match &args.again {
        Some(folder) => duress_agent::reattach(folder),
        None => duress_agent::run_agent(args.folder.as_deref(), args.lasting, network),
    };
    ended.map_err(|e| Failure::Infrastructure(e.to_string()))
}

/// Serves as the first process of a virtual machine.
pub(crate) fn machine() -> Result<ExitCode, Failure> {
    duress_qemu::run_guest_init().map_err(|e| Failure::Usage(e.to_string()))?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn serve_time() -> Result<ExitCode, Failure> {
    duress_doctor::host::serve_time().map_err(|e| Failure::infrastructure("cannot report the time", e))?;
    Ok(ExitCode::SUCCESS)
}

fn config<T: DeserializeOwned>(args: &InternalArgs) -> Result<T, Failure> {
    let text = args.config.to_str().ok_or_else(|| Failure::Usage("--config is not UTF-8".into()))?;
    serde_json::from_str(text).map_err(|e| Failure::Usage(format!("--config: {e}")))
}

#[expect(unsafe_code, reason = "an inherited descriptor can only be taken over by its number")]
fn control(args: &InternalArgs) -> Result<Option<UnixStream>, Failure> {
    let Some(number) = args.control_fd else { return Ok(None) };
    // The user's programs must not inherit the channel. A script's `>&3` would corrupt it.
    fcntl(borrow(number)?, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))
        .map_err(|e| Failure::Usage(format!("--control-fd {number}: {e}")))?;
    // SAFETY: the descriptor is open (checked above), and the parent created it for this process alone. No other code
    // here knows its number, so this is its only owner.
    let owned = unsafe { OwnedFd::from_raw_fd(number) };
    Ok(Some(UnixStream::from(owned)))
}

#[expect(unsafe_code, reason = "an inherited descriptor can only be inspected by its number")]
fn borrow(number: i32) -> Result<std::os::fd::BorrowedFd<'static>, Failure> {
    if number < 3 {
        return Err(Failure::Usage(format!("--control-fd {number} is a standard stream")));
    }
    // SAFETY: the number is not -1, and the borrow is used only to set a flag, which fails unless the descriptor is open.
    Ok(unsafe { std::os::fd::BorrowedFd::borrow_raw(number) })
}
