//! Deterministic system calls for simulated programs: time, randomness, system information, file metadata and
//! blocking I/O. Sockets and data directories have modules of their own.

mod containers;
mod cpuid;
mod entropy;
mod files;
pub(crate) mod identity;
mod io;
pub(crate) mod iocb;
mod machine;
mod processes;
mod procfs;
pub(crate) mod results;
mod system;
mod time;

use std::rc::Rc;

use duress_supervisor::{Context, FileId, Host, Subsystem};

pub use containers::Containers;
pub use files::follow_writes;
pub use io::Io;
pub(crate) use io::descriptor::{Descriptor, WOULD_BLOCK, socket_timeout, wait_for_file};
pub use time::clocks::EPOCH_NS;
pub use time::control::VirtualClocks;

/// The network's part of `/proc`.
pub trait SocketTables {
    /// The text of a host's file in `/proc/net`.
    fn text(&self, cx: &mut Context, host: Host, name: &str) -> Option<String>;

    /// The inode number of the socket whose placeholder has this real device and inode.
    fn inode(&self, placeholder: (u64, u64)) -> Option<u64>;

    /// The host's name and the port at the other end, if a file is a connection that its program has opened.
    fn server(&self, file: FileId) -> Option<(duress_deploy_api::Host, u16)>;
}

impl std::fmt::Debug for dyn SocketTables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SocketTables")
    }
}

/// The subsystems for time, randomness, system information and file metadata. They observe reads and writes, so they
/// must come before [`Io`] and any other subsystem that completes calls on files.
pub fn subsystems(sockets: Rc<dyn SocketTables>, containers: Containers) -> Vec<Box<dyn Subsystem>> {
    let clocks = Rc::new(time::clocks::ClockTable::default());
    let processes = Rc::new(processes::Processes::default());
    vec![
        Box::new(time::Time::new(clocks.clone())),
        Box::new(time::tsc::TimeStampCounter),
        Box::new(cpuid::Cpuid::default()),
        Box::new(entropy::Entropy),
        Box::new(system::System::new(clocks.clone(), processes.clone(), containers.clone())),
        Box::new(files::Files::new(clocks, processes, sockets, containers)),
    ]
}
