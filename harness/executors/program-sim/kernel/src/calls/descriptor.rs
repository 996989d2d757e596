//! `close`, `dup`, and the commands of `fcntl` and `ioctl` that concern simulated files.

use crate::abi::{F_SETFL, FCNTL, FIONBIO, FIONREAD, IOCTL, O_ASYNC, O_DIRECT, O_NONBLOCK};
use crate::{Call, Errno, Kernel, Kind, Machine, Outcome};

impl Kernel {
    pub(super) fn close(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let file = self.file_of(call);
        let is_stored = file.is_some_and(|id| self.files[id].stored.is_some());
        if let Some(id) = file {
            if self.files[id].is_supervised() && self.files[id].has_one_holder() {
                machine.require_supervisor()?;
            }
            self.install(self.threads[call.thread].process, call.args[0] as i32, None)?;
        }
        match is_stored {
            true => self.disturb_storage(),
            false => self.disturb(),
        }
        Ok(Outcome::Native)
    }

    /// Runs `dup` in the shim. Servers such as PostgreSQL count their free descriptors with it, at every start.
    pub(super) fn duplicate(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let Some(file) = self.file_of(call) else {
            self.disturb();
            return Ok(Outcome::Native);
        };
        let Some(result) = machine.execute(call) else { return Ok(Outcome::Next) };
        self.disturb();
        if result >= 0 {
            self.install(self.threads[call.thread].process, result as i32, Some(file))?;
        }
        Ok(Outcome::Return(result))
    }

    pub(super) fn control(&mut self, machine: &impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let [_, command, argument, ..] = call.args;
        let id = self.file_of(call);
        let is_nonblocking = match (call.number, command as u32, id) {
            (FCNTL, F_SETFL, _) if argument & (O_ASYNC | O_DIRECT) != 0 => return Ok(Outcome::Next),
            (FCNTL, F_SETFL, Some(id)) if self.files[id].is_asynchronous => return Ok(Outcome::Next),
            (FCNTL, F_SETFL, _) => argument & O_NONBLOCK != 0,
            (IOCTL, FIONBIO, Some(_)) => machine.get::<i32>(argument)? != 0,
            (IOCTL, FIONREAD, Some(id)) => {
                let unread = match self.files[id].kind {
                    Kind::Channel(end) => self.files[if end.is_readable { id } else { end.peer }].unread(),
                    Kind::Socket(socket) if socket.is_open => self.files[id].unread(),
                    _ => return Ok(Outcome::Next),
                };
                return machine.put(argument, &(unread as i32)).map(|()| Outcome::Return(0));
            }
            (IOCTL, FIONBIO, None) => return Ok(Outcome::Native),
            _ => return Ok(Outcome::Next),
        };
        id.into_iter().for_each(|id| self.files[id].is_nonblocking = is_nonblocking);
        Ok(Outcome::Native)
    }
}
