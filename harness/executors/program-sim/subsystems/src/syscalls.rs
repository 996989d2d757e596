//! Deterministic system calls for simulated programs: time, randomness, system information, file metadata and
//! blocking I/O. Sockets and data directories have modules of their own.

mod entropy;
mod files;
mod identity;
mod io;
mod machine;
mod procfs;
mod results;
mod system;
mod time;

use std::rc::Rc;

use duress_supervisor::Subsystem;

pub use io::Io;
pub use time::clocks::EPOCH_NS;
pub use time::control::VirtualClocks;

/// The subsystems for time, randomness, system information and file metadata. They observe reads and writes, so they
/// must come before [`Io`] and any other subsystem that completes calls on files.
pub fn subsystems() -> Vec<Box<dyn Subsystem>> {
    let clocks = Rc::new(time::clocks::ClockTable::default());
    vec![
        Box::new(time::Time::new(clocks.clone())),
        Box::new(time::tsc::TimeStampCounter),
        Box::new(entropy::Entropy::default()),
        Box::new(system::System),
        Box::new(files::Files::new(clocks)),
    ]
}
