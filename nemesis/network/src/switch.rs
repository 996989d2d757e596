//! Starting and stopping the switch.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;

use duress_core::seed::Seed;
use nix::sys::eventfd::{EfdFlags, EventFd};

use crate::capture::CaptureWriter;
use crate::forward::{Forwarder, Wakeups};
use crate::frame::MacTable;
use crate::links::{FabricLinks, Shared};
use crate::options::FabricOptions;
use crate::socket::PacketSocket;

/// One port: the switch's end of a veth pair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortSpec {
    /// The host's name, unique in the fabric.
    pub name: String,
    /// The interface that is the switch's end of the pair, in the calling thread's namespace.
    pub interface: String,
    /// The Ethernet address of the *host's* end of the pair.
    pub mac: [u8; 6],
}

/// Why a fabric could not be started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FabricError {
    /// Two ports share a name, an interface or an address, or there are too many of them.
    #[error("invalid fabric ports: {0}")]
    Ports(String),
    /// An interface could not be opened as a port.
    #[error("cannot open interface {interface} as a port of the fabric ({step}): {source}")]
    Interface {
        interface: String,
        /// The step that failed.
        step: &'static str,
        /// The OS error.
        source: std::io::Error,
    },
    /// The file for the capture could not be made.
    #[error("cannot write the capture {}: {source}", path.display())]
    Capture {
        /// The file.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
    /// The forwarding thread could not be set up.
    #[error("cannot start the fabric's forwarding thread ({step}): {source}")]
    Thread {
        /// The step that failed.
        step: &'static str,
        /// The OS error.
        source: std::io::Error,
    },
}

/// A running switch. Dropping it ends the forwarding thread and closes the ports.
#[derive(Debug)]
#[must_use = "the switch stops when this is dropped"]
pub struct Fabric {
    links: FabricLinks,
    stop: Arc<EventFd>,
    thread: Option<JoinHandle<()>>,
    capture: Option<CaptureWriter>,
}

impl Fabric {
    /// Opens the ports in the calling thread's network namespace and starts forwarding, with all links open. `seed`
    /// determines the per-frame decisions.
    ///
    /// # Errors
    /// If the ports are not distinct, an interface cannot be opened (it is missing, or CAP_NET_RAW or AF_PACKET is
    /// unavailable), or a thread or the capture cannot be started.
    pub fn start(ports: Vec<PortSpec>, seed: Seed) -> Result<Fabric, FabricError> {
        Fabric::start_with(ports, seed, &FabricOptions::default())
    }

    /// [`start`](Self::start), with options.
    ///
    /// # Errors
    /// As `start`.
    pub fn start_with(ports: Vec<PortSpec>, seed: Seed, options: &FabricOptions) -> Result<Fabric, FabricError> {
        check(&ports)?;
        let mac_table = MacTable::new(ports.iter().map(|port| port.mac))
            .map_err(|mac| FabricError::Ports(format!("duplicate Ethernet address {mac:02x?}")))?;
        let sockets = ports
            .iter()
            .map(|port| {
                PacketSocket::open(&port.interface).map_err(|(step, source)| FabricError::Interface {
                    interface: port.interface.clone(),
                    step,
                    source,
                })
            })
            .collect::<Result<Vec<_>, _>>()?;

        let failed = |step| move |errno: nix::Error| FabricError::Thread { step, source: errno.into() };
        let signal =
            || EventFd::from_flags(EfdFlags::EFD_CLOEXEC | EfdFlags::EFD_NONBLOCK).map_err(failed("create a signal"));
        let stop = Arc::new(signal()?);
        let changed = signal()?;
        let wakeups = Wakeups::new(&sockets, Arc::clone(&stop), &changed).map_err(failed("create the poller"))?;
        let names: Vec<String> = ports.into_iter().map(|port| port.name).collect();
        let capture = options.capture.as_ref().map(|path| {
            let failed = |source| FabricError::Capture { path: path.clone(), source };
            CaptureWriter::start(path, &names).map_err(failed)
        });
        let (capture, tap) = capture.transpose()?.unzip();
        let shared = Arc::new(Shared::new(names, tap, changed));
        let forwarder = Forwarder::new(seed, Arc::clone(&shared), sockets, mac_table, wakeups, options);
        let thread = std::thread::Builder::new()
            .name("fabric".to_owned())
            .spawn(move || forwarder.run())
            .map_err(|source| FabricError::Thread { step: "start the thread", source })?;
        Ok(Fabric { links: FabricLinks::new(shared), stop, thread: Some(thread), capture })
    }

    /// A handle on the links.
    pub fn links(&self) -> FabricLinks {
        self.links.clone()
    }

    /// Whether the forwarding thread is running. If not, no frames pass, which is a harness failure.
    pub fn is_running(&self) -> bool {
        self.thread.as_ref().is_some_and(|thread| !thread.is_finished())
    }

    /// Ends the forwarding thread and waits for it. Frames still held back are lost.
    pub fn stop(mut self) {
        self.shut_down();
    }

    fn shut_down(&mut self) {
        let Some(thread) = self.thread.take() else { return };
        if let Err(error) = self.stop.write(1) {
            // A single write to an eventfd cannot fail. If it did, joining would hang.
            tracing::error!(%error, "cannot signal the fabric thread to stop");
            return;
        }
        if thread.join().is_err() {
            tracing::error!("the fabric's forwarding thread panicked");
        }
        if let Some(capture) = self.capture.take() {
            capture.finish();
        }
    }
}

impl Drop for Fabric {
    fn drop(&mut self) {
        self.shut_down();
    }
}

fn check(ports: &[PortSpec]) -> Result<(), FabricError> {
    if ports.len() >= usize::from(u16::MAX) {
        return Err(FabricError::Ports(format!("too many ports ({})", ports.len())));
    }
    let mut names = BTreeSet::new();
    let mut interfaces = BTreeSet::new();
    for port in ports {
        if !names.insert(&port.name) {
            return Err(FabricError::Ports(format!("duplicate name {}", port.name)));
        }
        if !interfaces.insert(&port.interface) {
            return Err(FabricError::Ports(format!("duplicate interface {}", port.interface)));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(name: &str, interface: &str, mac: u8) -> PortSpec {
        PortSpec { name: name.to_owned(), interface: interface.to_owned(), mac: [2, 0, 0, 0, 0, mac] }
    }

    #[test]
    fn ports_must_differ() {
        for (twin, complaint) in [
            (port("a", "if1", 1), "duplicate name a"),
            (port("b", "if0", 1), "duplicate interface if0"),
            (port("b", "if1", 0), "duplicate Ethernet address [02, 00, 00, 00, 00, 00]"),
        ] {
            let error = Fabric::start(vec![port("a", "if0", 0), twin], Seed(1)).unwrap_err();
            assert!(error.to_string().ends_with(complaint), "{error}");
        }
    }

    #[test]
    fn a_missing_interface_is_named() {
        let error = Fabric::start(vec![port("a", "no-such-if", 0)], Seed(1)).unwrap_err();
        assert!(error.to_string().contains("interface no-such-if"), "{error}");
    }

    #[test]
    fn a_fabric_without_ports_starts_and_stops() {
        let fabric = Fabric::start(Vec::new(), Seed(1)).unwrap();
        assert!(fabric.is_running() && fabric.links().ports().is_empty());
        fabric.stop();
    }
}
