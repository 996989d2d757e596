//! The treatment of system calls by their numbers.

/// Of several rules for one number, the variant listed first wins. A call without any rule aborts the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Stops the thread and calls [`Subsystem::syscall`](crate::Subsystem::syscall).
    Stop(i64),
    /// `(number, argument index, value)`: stops if the argument's low 32 bits equal the value, and passes otherwise.
    /// The handler also sees the calls that other rules stop.
    StopIf(i64, u8, u32),
    /// `(number, errno)`: the call is [refused](crate::Context::refuse).
    Fail(i64, i32),
    /// Fails with `ENOSYS` without a stop. C libraries try the call routinely, and always have a fallback.
    Absent(i64),
    /// Runs without a stop. The call must be deterministic and must not block.
    Pass(i64),
}

impl Rule {
    pub(crate) fn number(self) -> i64 {
        let (Rule::Stop(number)
        | Rule::StopIf(number, ..)
        | Rule::Fail(number, _)
        | Rule::Absent(number)
        | Rule::Pass(number)) = self;
        number
    }
}
