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

use super::handler::{Agent, DOOR, own};
use crate::time::now;

/// Where an agent keeps what is the run's, if others than itself have to know.
pub const FOLDER: &str = "DURESS_AGENT_FOLDER";

/// The option of an agent whose host is on the network that it finds.
pub const ON_THEIR_NETWORK: &str = "--host-network";

/// Serves the controller at standard input and output, until it is gone. The folder is named only in the process that
/// works, and is where it keeps what is the run's. One that is `lasting` waits a while for another connection when one
/// breaks; [`again`] makes it. Its host is on a network of ours, or on the one that it finds.
///
/// # Errors
/// If no sandbox can be had here.
pub fn agent(folder: Option<&Path>, lasting: bool, network: Network) -> Result<ExitCode, Error> {
    if let Some(folder) = folder {
        sandbox::prepare_inside(network).map_err(Error::failed)?;
        return Agent::serve(folder.to_owned(), lasting, network).map(|()| ExitCode::SUCCESS).map_err(Error::failed);
    }
    let own = || std::env::temp_dir().join(format!("duress-run-{}-{}", std::process::id(), now()));
    let folder = std::env::var_os(FOLDER).map_or_else(own, PathBuf::from);
    std::fs::create_dir_all(&folder).map_err(|e| Error::failed(format!("can't make {}: {e}", folder.display())))?;
    let mut args: Vec<OsString> = vec!["agent".into(), "--folder".into(), folder.clone().into()];
    args.extend(lasting.then(|| "--lasting".into()));
    args.extend((network == Network::Host).then(|| ON_THEIR_NETWORK.into()));
    let status = sandbox::enter(&args, network).and_then(|inside| inside.wait()).map_err(Error::failed);
    // What can't be removed was put there by others.
    let _ = std::fs::remove_dir_all(&folder);
    let code = status?.into_raw() >> 8;
    Ok(ExitCode::from(code as u8))
}

/// Leads from standard input and output to an agent that is running already, with this folder.
///
/// # Errors
/// If it is not there any more.
pub fn again(folder: &Path) -> Result<ExitCode, Error> {
    let gone = |e| Error::gone(format!("the agent of {} is gone: {e}", folder.display()));
    let mut stream = UnixStream::connect(folder.join(DOOR)).map_err(gone)?;
    let mut there = stream.try_clone().map_err(gone)?;
    let (mut input, mut output) = (own(io::stdin()).map_err(gone)?, own(io::stdout()).map_err(gone)?);
    thread::spawn(move || {
        // Whatever it is that ends it, the other side is to know.
        let _ = pass(&mut input, &mut there);
        let _ = there.shutdown(Shutdown::Write);
    });
    pass(&mut stream, &mut output).map_err(gone)?;
    Ok(ExitCode::SUCCESS)
}

/// Passes everything on, as it comes. `io::copy` would have the kernel do it, which keeps others from a pipe while it
/// waits for what comes next.
fn pass(from: &mut dyn Read, to: &mut dyn Write) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    loop {
        match from.read(&mut buffer)? {
            0 => return Ok(()),
            read => to.write_all(&buffer[..read])?,
        }
    }
}
