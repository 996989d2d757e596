//! The calls on timer descriptors; see timerfd_create(2). Event loops such as Erlang's set one before every wait.

use super::transfer::Buffers;
use crate::Maybe::{Just, Nothing};
use crate::abi::*;
use crate::{Call, Errno, FileId, Kernel, Kind, Machine, Nanos, Outcome, Timer};

const ABSOLUTE: u32 = 1;
const CANCEL_ON_SET: u32 = 2;
/// The expirations of a faster periodic timer are reported in batches.
const MIN_PERIOD: Nanos = 50_000;

impl Kernel {
    /// The timer in a call's first argument.
    fn timer_of(&mut self, machine: &mut impl Machine, call: &Call) -> Result<(FileId, Timer), Errno> {
        let id = self.resolve(machine, call, call.args[0] as i32)?;
        match self.files[id].kind {
            Kind::Timer(timer) => Ok((id, timer)),
            _ => Err(EINVAL),
        }
    }

    /// The current time on the clock that a timer follows.
    fn timer_time(&self, machine: &impl Machine, timer: &Timer) -> Result<u64, Errno> {
        match timer.host {
            Just(host) => self.reading(machine, host, timer.clock),
            Nothing => Ok(self.now),
        }
    }

    /// The instant at which a timer's clock reaches its value, unless it is disarmed.
    fn timer_instant(&self, machine: &impl Machine, timer: &Timer) -> Result<Option<Nanos>, Errno> {
        match timer.host {
            _ if timer.value == 0 => Ok(None),
            Just(host) => self.instant(machine, host, timer.clock, timer.value).map(Some),
            Nothing => Ok(Some(timer.value)),
        }
    }

    pub(super) fn set_timer(&mut self, machine: &mut impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let [_, flags, new_setting, old_setting, ..] = call.args;
        let interval = machine.read_timespec(new_setting)?;
        let value = machine.read_timespec(new_setting.wrapping_add(16))?;
        if flags as u32 & !(ABSOLUTE | CANCEL_ON_SET) != 0 {
            return Err(EINVAL);
        }
        let (id, old) = self.timer_of(machine, call)?;
        let old_time = self.timer_time(machine, &old)?;
        let mut timer = Timer { host: Nothing, value, interval, ..old };
        if flags as u32 & ABSOLUTE != 0 {
            timer.host = Just(call.host);
            if value != 0 {
                timer.value = value.saturating_add(self.process_of(call.thread).clock_lag);
            }
        } else if value != 0 {
            timer.value = value.saturating_add(self.now);
        }
        timer.due = self.timer_instant(machine, &timer)?.into();
        self.store_timer(id, timer);
        self.fire_due_timers();
        if old_setting != 0 {
            machine.put(old_setting, &old.setting(old_time))?;
        }
        Ok(Outcome::Return(0))
    }

    pub(super) fn get_timer(&mut self, machine: &mut impl Machine, call: &Call) -> Result<Outcome, Errno> {
        let (_, timer) = self.timer_of(machine, call)?;
        machine.put(call.args[1], &timer.setting(self.timer_time(machine, &timer)?))?;
        Ok(Outcome::Return(0))
    }

    /// Takes the expirations of a timer that has some.
    pub(super) fn read_timer(
        &mut self,
        machine: &impl Machine,
        id: FileId,
        mut timer: Timer,
        buffers: Buffers,
    ) -> Result<Outcome, Errno> {
        let count;
        (count, timer.value) = timer.expirations(self.timer_time(machine, &timer)?);
        let due = self.timer_instant(machine, &timer)?;
        timer.due = due.map(|due| due.max(self.now.saturating_add(MIN_PERIOD))).into();
        self.store_timer(id, timer);
        buffers.scatter(machine, &count.to_ne_bytes())?;
        Ok(Outcome::Return(8))
    }
}
