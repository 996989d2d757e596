//! Dispatches an agent's messages, and reconnects after a broken connection or a power loss.

use std::io::{self, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use duress_deploy_api::Error;
use duress_local::Tunnel;

use super::{AgentConnection, AgentStream, HANDSHAKE_TIMEOUT, RECONNECT_DELAY};
use crate::broker;
use crate::launcher::LaunchRequest;
use crate::protocol::sidecar_logs;
use crate::protocol::stream::{LEASE, MessageKind, MessageReader, resume};

impl AgentConnection {
    pub(super) fn receive_loop(self: &Arc<Self>, mut reader: MessageReader) {
        let reason = loop {
            let (kind, number, body) = match reader.next() {
                Ok(message) => message,
                Err(_) if self.is_off() => match self.boot(&mut reader) {
                    Ok(()) => continue,
                    Err(error) => break error,
                },
                Err(error) => match self.reconnect(&mut reader) {
                    Ok(()) => continue,
                    Err(_) => break error,
                },
            };
            match kind {
                MessageKind::Frame => {
                    if let Some(wire) = &self.tunnel {
                        wire.inject(body);
                    }
                }
                MessageKind::Reply => {
                    let reply = postcard::from_bytes(body).unwrap_or_else(|e| Err(Error::failed(e)));
                    self.calls.complete(number, reply);
                }
                MessageKind::Control => {
                    let mut processes = self.processes.lock();
                    let Some(outputs) = processes.get_mut(&number) else { continue };
                    // Treat a channel without a reader as closed.
                    let closed = body.is_empty()
                        || outputs.control.as_mut().is_none_or(|control| control.write_all(body).is_err());
                    if let Some(control) = outputs.control.take_if(|_| closed) {
                        let _ = control.shutdown(Shutdown::Both);
                    }
                }
                MessageKind::Log => {
                    if let Some(outputs) = self.processes.lock().get_mut(&number)
                        && let Err(error) = outputs.log.write_all(body)
                    {
                        tracing::warn!(host = self.host, %error, "a node log is incomplete");
                    }
                }
                MessageKind::SidecarLog => {
                    if let Some(outputs) = self.processes.lock().get(&number)
                        && let Err(error) = sidecar_logs::append(&outputs.log_dir, body)
                    {
                        tracing::warn!(host = self.host, %error, "a sidecar log is incomplete");
                    }
                }
                MessageKind::Heartbeat => self.writer.acknowledge(number),
                MessageKind::Request | MessageKind::Shutdown => {}
            }
        };
        self.give_up(match reason.kind() {
            io::ErrorKind::WouldBlock => format!("no heartbeat from the agent for {} s", LEASE.as_secs()),
            io::ErrorKind::UnexpectedEof => "the agent closed the connection".into(),
            _ => format!("the agent connection failed: {reason}"),
        });
        self.writer.disable_resume();
        self.machine.iter().filter(|machine| machine.is_off()).for_each(|machine| machine.finish_boot(false));
        self.end_processes();
        self.tunnel.iter().for_each(Tunnel::close);
    }

    /// Reconnects after the connection broke, retrying until the agent's lease expires.
    fn reconnect(&self, reader: &mut MessageReader) -> io::Result<()> {
        let Some(remote_dir) = self.remote_dir.get().filter(|_| self.resumable) else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        self.disconnect();
        let launch = LaunchRequest { reconnect_to: Some(remote_dir.clone()), ..self.launch.clone() };
        let started = Instant::now();
        let mut last_error = io::Error::from(io::ErrorKind::NotConnected);
        while started.elapsed() < LEASE && self.calls.closed().is_none() {
            let attempt = broker::request_agent(&launch).and_then(|stream| {
                stream.set_read_timeout(Some(LEASE))?;
                reader.switch_to(stream.try_clone()?);
                reader.read_handshake().map_err(|reason| io::Error::other(reason.unwrap_or_default()))?;
                *self.stream.lock() = stream.try_clone()?;
                resume(&self.writer, reader, stream)
            });
            match attempt {
                Ok(()) => {
                    self.incidents.lock().downtime += started.elapsed();
                    let gone = started.elapsed().as_millis();
                    tracing::warn!("{} was disconnected from the controller and the network for {gone} ms", self.host);
                    return Ok(());
                }
                Err(error) => last_error = error,
            }
            thread::sleep(RECONNECT_DELAY);
        }
        Err(last_error)
    }

    /// Reboots the VM after a power loss, and replays the persistent requests to its new agent.
    fn boot(self: &Arc<Self>, reader: &mut MessageReader) -> io::Result<()> {
        let started = Instant::now();
        self.end_processes();
        self.calls.fail_all(|| Error::gone(format!("{} lost power", self.host)));
        let stream = broker::request_agent(&self.launch)?;
        stream.set_read_timeout(Some(HANDSHAKE_TIMEOUT))?;
        reader.switch_to(AgentStream { stream: stream.try_clone()?, machine: None });
        reader
            .read_handshake()
            .map_err(|reason| io::Error::other(reason.unwrap_or_else(|| broker::stderr_head(&self.host))))?;
        stream.set_read_timeout(Some(LEASE))?;
        self.writer.restart(stream.try_clone()?);
        *self.stream.lock() = stream;
        let connection = self.clone();
        thread::spawn(move || {
            let requests = connection.replay_on_boot.lock().clone();
            let replayed = requests.iter().try_for_each(|request| connection.call_encoded(request).map(drop));
            match &replayed {
                Ok(()) => tracing::info!("{} rebooted in {} ms", connection.host, started.elapsed().as_millis()),
                Err(error) => tracing::error!(host = connection.host, %error, "set-up after the reboot failed"),
            }
            connection.machine.iter().for_each(|machine| machine.finish_boot(replayed.is_ok()));
        });
        Ok(())
    }
}
