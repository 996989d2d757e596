//! The entry points of the agent process: starting in a sandbox, and reattaching to a running agent.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread;

use duress_deploy_api::{Error, Network};
use duress_local::sandbox;

use super::handler::{Agent, RECONNECT_SOCKET, dup_as_file};
use crate::time::now;

/// The environment variable that sets the agent's run directory, for launchers that need to know it.
pub const AGENT_DIR_VARIABLE: &str = "DURESS_AGENT_FOLDER";

/// The agent's flag for staying on the host's own network.
pub const HOST_NETWORK_FLAG: &str = "--host-network";

/// Serves the controller on standard input and output until it disconnects.
///
/// `folder` is the run directory, and is given only to the inner, sandboxed process. A `resumable` agent waits for a
/// [reconnection](reattach) when its connection breaks.
///
/// # Errors
/// If the sandbox cannot be created.
pub fn run_agent(folder: Option<&Path>, resumable: bool, network: Network) -> Result<ExitCode, Error> {
    if let Some(folder) = folder {
        sandbox::prepare_inside(network).map_err(Error::failed)?;
        return Agent::serve(folder.to_owned(), resumable, network).map(|()| ExitCode::SUCCESS).map_err(Error::failed);
    }
    let default_dir = || std::env::temp_dir().join(format!("duress-run-{}-{}", std::process::id(), now()));
    let folder = std::env::var_os(AGENT_DIR_VARIABLE).map_or_else(default_dir, PathBuf::from);
    std::fs::create_dir_all(&folder).map_err(|e| Error::failed(format!("cannot create {}: {e}", folder.display())))?;
    let mut args: Vec<OsString> = vec!["agent".into(), "--folder".into(), folder.clone().into()];
    args.extend(resumable.then(|| "--lasting".into()));
    args.extend((network == Network::Host).then(|| HOST_NETWORK_FLAG.into()));
    let status = sandbox::enter(&args, network).and_then(|child| child.wait()).map_err(Error::failed);
    // Files that cannot be removed were created by another user.
    let _ = std::fs::remove_dir_all(&folder);
    let status = status?;
    let code = status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default());
    Ok(ExitCode::from(code as u8))
}

/// Connects standard input and output to the running agent whose run directory is `folder`.
///
/// # Errors
/// If that agent has exited.
pub fn reattach(folder: &Path) -> Result<ExitCode, Error> {
    let gone = |e| Error::gone(format!("cannot reconnect to the agent of {}: {e}", folder.display()));
    let mut stream = UnixStream::connect(folder.join(RECONNECT_SOCKET)).map_err(gone)?;
    let mut to_agent = stream.try_clone().map_err(gone)?;
    let mut input = dup_as_file(io::stdin()).map_err(gone)?;
    let mut output = dup_as_file(io::stdout()).map_err(gone)?;
    thread::spawn(move || {
        // Signal EOF to the agent, whatever ended the copy.
        let _ = relay(&mut input, &mut to_agent);
        let _ = to_agent.shutdown(Shutdown::Write);
    });
    relay(&mut stream, &mut output).map_err(gone)?;
    Ok(ExitCode::SUCCESS)
}

/// Copies bytes as they arrive. `io::copy` would splice in the kernel, which locks the pipe while waiting for data.
fn relay(from: &mut dyn Read, to: &mut dyn Write) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            read => to.write_all(&buffer[..read])?,
        }
    }
}
