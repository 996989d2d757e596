//! Dispatches an agent's messages, and reconnects after a broken connection or a power loss.

use std::io::{self, Write};
use std::net::Shutdown;
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use duress_deploy_api::Error;
use duress_local::Wire;

use super::{AGAIN, Line, Patient, START};
use crate::broker;
use crate::launcher::Wanted;
use crate::protocol::sidecar_logs;
use crate::protocol::stream::{Kind, LEASE, Reader, go_on};
use crate::sync::lock;

impl Line {
    pub(super) fn listen(self: &Arc<Self>, mut reader: Reader) {
        let why = loop {
            let (kind, number, body) = match reader.next() {
                Ok(message) => message,
                Err(_) if self.is_off() => match self.boot(&mut reader) {
                    Ok(()) => continue,
                    Err(error) => break error,
                },
                Err(error) => match self.find_again(&mut reader) {
                    Ok(()) => continue,
                    Err(_) => break error,
                },
            };
            match kind {
                Kind::Frame => {
                    if let Some(wire) = &self.wire {
                        wire.put(body);
                    }
                }
                Kind::Answer => {
                    let answer = postcard::from_bytes(body).unwrap_or_else(|e| Err(Error::failed(e)));
                    self.calls.complete(number, answer);
                }
                Kind::Control => {
                    let mut processes = lock(&self.processes);
                    let Some(ends) = processes.get_mut(&number) else { continue };
                    // Treat a channel without a reader as closed.
                    let over =
                        body.is_empty() || ends.control.as_mut().is_none_or(|control| control.write_all(body).is_err());
                    if let Some(control) = ends.control.take_if(|_| over) {
                        let _ = control.shutdown(Shutdown::Both);
                    }
                }
                Kind::Log => {
                    if let Some(ends) = lock(&self.processes).get_mut(&number)
                        && let Err(error) = ends.log.write_all(body)
                    {
                        tracing::warn!(host = self.host, %error, "a log has gaps");
                    }
                }
                Kind::SidecarLog => {
                    if let Some(ends) = lock(&self.processes).get(&number)
                        && let Err(error) = sidecar_logs::append(&ends.folder, body)
                    {
                        tracing::warn!(host = self.host, %error, "a sidecar's log has gaps");
                    }
                }
                Kind::Alive => self.writer.heard(number),
                Kind::Ask | Kind::End => {}
            }
        };
        self.give_up(match why.kind() {
            io::ErrorKind::WouldBlock => format!("its agent has sent nothing for {} s", LEASE.as_secs()),
            io::ErrorKind::UnexpectedEof => "its agent has closed the connection".into(),
            _ => format!("the connection to its agent failed: {why}"),
        });
        self.writer.end();
        self.machine.iter().filter(|machine| machine.is_off()).for_each(|machine| machine.came_up(false));
        self.end_processes();
        self.wire.iter().for_each(Wire::cut);
    }

    /// Reconnects after the connection broke, retrying until the agent's lease expires.
    fn find_again(&self, reader: &mut Reader) -> io::Result<()> {
        let Some(there) = self.there.get().filter(|_| self.lasting) else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        self.disconnect();
        let wanted = Wanted { again: Some(there.clone()), ..self.wanted.clone() };
        let began = Instant::now();
        let mut last = io::Error::from(io::ErrorKind::NotConnected);
        while began.elapsed() < LEASE && self.calls.closed().is_none() {
            let found = broker::ask(&wanted).and_then(|stream| {
                stream.set_read_timeout(Some(LEASE))?;
                reader.turn_to(stream.try_clone()?);
                reader.greeted().map_err(|why| io::Error::other(why.unwrap_or_default()))?;
                *lock(&self.stream) = stream.try_clone()?;
                go_on(&self.writer, reader, stream)
            });
            match found {
                Ok(()) => {
                    lock(&self.mishaps).gone += began.elapsed();
                    let gone = began.elapsed().as_millis();
                    tracing::warn!("the connection to {} was gone for {gone} ms, and its network with it", self.host);
                    return Ok(());
                }
                Err(error) => last = error,
            }
            thread::sleep(AGAIN);
        }
        Err(last)
    }

    /// Reboots the VM after a power loss, and replays the persistent requests to its new agent.
    fn boot(self: &Arc<Self>, reader: &mut Reader) -> io::Result<()> {
        let began = Instant::now();
        self.end_processes();
        self.calls.fail_all(|| Error::gone(format!("{} has lost its power", self.host)));
        let stream = broker::ask(&self.wanted)?;
        stream.set_read_timeout(Some(START))?;
        reader.turn_to(Patient { stream: stream.try_clone()?, machine: None });
        reader.greeted().map_err(|why| io::Error::other(why.unwrap_or_else(|| broker::first_words(&self.host))))?;
        stream.set_read_timeout(Some(LEASE))?;
        self.writer.start_over(stream.try_clone()?);
        *lock(&self.stream) = stream;
        let line = self.clone();
        thread::spawn(move || {
            let lasts = lock(&line.lasts).clone();
            let made = lasts.iter().try_for_each(|ask| line.call(ask).map(drop));
            match &made {
                Ok(()) => tracing::info!("{} was up again after {} ms", line.host, began.elapsed().as_millis()),
                Err(error) => tracing::error!(host = line.host, %error, "the machine is not what it was"),
            }
            line.machine.iter().for_each(|machine| machine.came_up(made.is_ok()));
        });
        Ok(())
    }
}
