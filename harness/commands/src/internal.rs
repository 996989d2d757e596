//! The processes that only `duress` itself starts: nodes, client hosts, and one that tells the time.

use std::ffi::OsString;
use std::os::fd::{FromRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_adapter::AsPrograms;
use duress_deploy_api::Network;
use duress_engine::Failure;
use duress_runtime::NodeConfig;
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
}

// For the agent, which its controller starts.
#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    /// Where it keeps what is the run's; named only in the process that works
    #[arg(long)]
    folder: Option<PathBuf>,
    /// Wait for another connection when one breaks
    #[arg(long)]
    lasting: bool,
    /// Leave its host on the network that it finds
    #[arg(long)]
    host_network: bool,
    /// Lead to the agent that is running already, with this folder
    #[arg(long)]
    again: Option<PathBuf>,
}

/// What a process has to say goes to standard error, which is its log. Its own clock tells when.
fn log() {
    let log = tracing_subscriber::fmt().with_writer(std::io::stderr).with_ansi(false).with_target(false);
    log.with_max_level(tracing::Level::INFO).init();
}

pub(crate) fn node(args: &InternalArgs) -> Result<ExitCode, Failure> {
    log();
    let config: NodeConfig = config(args)?;
    let kit = engine().target(&config.target).and_then(|kit| kit.machines());
    let kit = kit.ok_or_else(|| Failure::Usage(format!("there is no machine {:?}", config.target)))?;
    kit.run_node(config, control(args)?).map_err(|e| Failure::infrastructure("the node failed", e))?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn client(args: &InternalArgs) -> Result<ExitCode, Failure> {
    log();
    let control = control(args)?.ok_or_else(|| Failure::Usage("a client host needs --control-fd".into()))?;
    duress_runtime::client_host::run_client_host(config(args)?, control)
        .map_err(|e| Failure::infrastructure("the client host failed", e))?;
    Ok(ExitCode::SUCCESS)
}

/// Attends to a node of a target of programs.
pub(crate) fn attend(args: &InternalArgs) -> Result<ExitCode, Failure> {
    of_programs(args, |kit, config, control| kit.attend(config, control))
}

/// Becomes what the image of this host runs.
pub(crate) fn contained(args: &InternalArgs) -> Result<ExitCode, Failure> {
    let (kit, config) = programs(args)?;
    Err(Failure::Infrastructure(kit.contained(config, duress_docker::image_starts())))
}

/// Runs the clients of a host that ask a target of programs.
pub(crate) fn clients(args: &InternalArgs) -> Result<ExitCode, Failure> {
    of_programs(args, |kit, config, control| kit.run_clients(config, control))
}

fn of_programs(
    args: &InternalArgs,
    run: impl FnOnce(&dyn AsPrograms, serde_json::Value, UnixStream) -> Result<(), String>,
) -> Result<ExitCode, Failure> {
    let (kit, config) = programs(args)?;
    let control = control(args)?.ok_or_else(|| Failure::Usage("it needs --control-fd".into()))?;
    run(kit, config, control).map_err(|e| Failure::infrastructure("can't go on", e))?;
    Ok(ExitCode::SUCCESS)
}

/// The target of programs that is meant, and what it needs to know.
fn programs(args: &InternalArgs) -> Result<(&'static dyn AsPrograms, serde_json::Value), Failure> {
    let (target, config): (String, serde_json::Value) = config(args)?;
    let kit = engine().target(&target).and_then(|kit| kit.programs());
    Ok((kit.ok_or_else(|| Failure::Usage(format!("there are no programs {target:?}")))?, config))
}

/// Makes one host for a controller elsewhere.
pub(crate) fn agent(args: &AgentArgs) -> Result<ExitCode, Failure> {
    let network = if args.host_network { Network::Host } else { Network::Overlay };
    let ended = match &args.again {
        Some(folder) => duress_agent::again(folder),
        None => duress_agent::agent(args.folder.as_deref(), args.lasting, network),
    };
    ended.map_err(|e| Failure::Infrastructure(e.to_string()))
}

/// Serves as the first process of a virtual machine.
pub(crate) fn machine() -> Result<ExitCode, Failure> {
    duress_qemu::machine().map_err(|e| Failure::Usage(e.to_string()))?;
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn tell_time() -> Result<ExitCode, Failure> {
    duress_doctor::host::tell_time().map_err(|e| Failure::infrastructure("can't tell the time", e))?;
    Ok(ExitCode::SUCCESS)
}

fn config<T: DeserializeOwned>(args: &InternalArgs) -> Result<T, Failure> {
    let text = args.config.to_str().ok_or_else(|| Failure::Usage("--config is not UTF-8".into()))?;
    serde_json::from_str(text).map_err(|e| Failure::Usage(format!("--config: {e}")))
}

#[expect(unsafe_code, reason = "an inherited descriptor can only be taken over by its number")]
fn control(args: &InternalArgs) -> Result<Option<UnixStream>, Failure> {
    let Some(number) = args.control_fd else { return Ok(None) };
    nix::fcntl::fcntl(borrow(number)?, nix::fcntl::FcntlArg::F_GETFD)
        .map_err(|e| Failure::Usage(format!("--control-fd {number}: {e}")))?;
    // SAFETY: the descriptor is open (checked above) and was made for this process alone by the one
    // that started it; nothing else here knows its number, so this is its only owner.
    let owned = unsafe { OwnedFd::from_raw_fd(number) };
    Ok(Some(UnixStream::from(owned)))
}

#[expect(unsafe_code, reason = "an inherited descriptor can only be looked at by its number")]
fn borrow(number: i32) -> Result<std::os::fd::BorrowedFd<'static>, Failure> {
    if number < 3 {
        return Err(Failure::Usage(format!("--control-fd {number} is a standard stream")));
    }
    // SAFETY: not -1, and used only to ask whether it is open.
    Ok(unsafe { std::os::fd::BorrowedFd::borrow_raw(number) })
}
