//! The thread that owns a mounted disk.
//!
//! The supervisor accesses files on behalf of programs. If it also held the FUSE device, it could not be killed while
//! it waits for a reply; see [`on_isolated_thread`]. Each disk therefore lives in a descriptor table of its own.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, OnceLock, Weak};
use std::thread;

use duress_core::seed::Seed;
use duress_deploy_api::Error;
use duress_disk::{FuseDisk, VirtualClock, on_isolated_thread};
use duress_supervisor::{SharedDiskQueue, share_traps};
use nix::errno::Errno;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::statfs::statfs;
use serde::Serialize;

use crate::disk::direct::ShimCalls;
use crate::disk::protocol::{Operation, Reply};

type Job = Box<dyn FnOnce(&FuseDisk) + Send>;

/// The supervisor's handle on a disk.
#[derive(Debug)]
pub(crate) struct Worker {
    directory: PathBuf,
    jobs: Sender<Job>,
    /// The thread keeps the disk alive until `jobs` is dropped.
    disk: Weak<FuseDisk>,
    /// See [`ShimCalls::failure`].
    failure: Arc<OnceLock<Errno>>,
}

impl Worker {
    pub(crate) fn mount(directory: &Path, clock: VirtualClock, queue: SharedDiskQueue) -> Result<Self, Error> {
        let failure = Arc::new(OnceLock::new());
        let direct_calls = Box::new(ShimCalls { queue, failure: Arc::clone(&failure) });
        let (jobs, queue) = mpsc::channel::<Job>();
        let (report, mounted) = mpsc::channel();
        let path = directory.to_owned();
        let serve = move || {
            // The server inherits this setting, and takes turns with the programs at every request.
            share_traps(true);
            let disk = FuseDisk::mount_simulated(&path, clock, Some(direct_calls)).map(Arc::new);
            if let (Ok(()), Ok(disk)) = (report.send(disk.as_ref().map(Arc::downgrade).map_err(Error::failed)), disk) {
                queue.into_iter().for_each(|job| job(&disk));
            }
        };
        // Signals to the supervisor are meant for its main thread, except for the faults of trapped instructions.
        let mut blocked = SigSet::all();
        blocked.remove(Signal::SIGSEGV);
        let start = move || blocked.thread_block().map(|()| on_isolated_thread(serve));
        thread::Builder::new().name("disk control".into()).spawn(start).map_err(Error::failed)?;
        Ok(Self { directory: directory.into(), jobs, disk: mounted.recv().map_err(|_| ended())??, failure })
    }

    /// Fails if the disk could not apply a call that has already succeeded. The run then says nothing about the target.
    pub(crate) fn check(&self) -> Result<(), Error> {
        match self.failure.get() {
            Some(errno) => {
                Err(Error::failed(format!("cannot store a change in {}: {errno}", self.directory.display())))
            }
            None => Ok(()),
        }
    }

    /// Like [`run`](Self::run), on the calling thread, for a method that uses no descriptor.
    pub(crate) fn query<T>(&self, method: impl FnOnce(&FuseDisk) -> T) -> Result<T, Error> {
        statfs(&self.directory).map_err(Error::failed)?;
        self.disk.upgrade().map(|disk| method(&disk)).ok_or_else(ended)
    }

    /// Runs `job` once the disk has handled all queued requests of the kernel, and waits for the result.
    pub(crate) fn run<T: Send + 'static>(&self, job: impl FnOnce(&FuseDisk) -> T + Send + 'static) -> Result<T, Error> {
        statfs(&self.directory).map_err(Error::failed)?;
        let (report, result) = mpsc::channel();
        self.jobs.send(Box::new(move |disk| drop(report.send(job(disk))))).map_err(|_| ended())?;
        result.recv().map_err(|_| ended())
    }

    pub(crate) fn apply(&self, operation: Operation) -> Reply {
        let is_query = matches!(operation, Operation::Counters | Operation::Modifications | Operation::RuleReports);
        let apply = move |disk: &FuseDisk| match operation {
            Operation::Mount(_) => Err(Error::failed("the host already has a disk")),
            Operation::TakeProbeDelay | Operation::WatchOutsideFiles | Operation::OutsideState => {
                Err(Error::failed("only the subsystem sees the programs' calls"))
            }
            Operation::Set(conditions) => encode(&disk.set(|active| *active = conditions)),
            Operation::SetRules(rules) => encode(&disk.set_rules(&rules).map_err(Error::failed)?),
            Operation::RuleReports => encode(&disk.rule_reports()),
            Operation::SetModel(model) => encode(&disk.set_model(model)),
            Operation::Counters => encode(&disk.counters()),
            Operation::Modifications => encode(&disk.modifications()),
            Operation::IsDamaged => encode(&disk.is_damaged()),
            Operation::Checkpoint => encode(&disk.checkpoint().map_err(Error::failed)?),
            Operation::CutPower(cut) => encode(&disk.cut_power(cut).map_err(Error::failed)?),
            Operation::Flip(seed) => encode(&disk.flip(Seed(seed)).map_err(Error::failed)?),
            Operation::RestoreBit(flip) => encode(&disk.restore_bit(&flip).map_err(Error::failed)?),
            Operation::Durable(path) => encode(&disk.durable(&path).map_err(Error::failed)?),
            Operation::ChangeData(path, change) => encode(&disk.change_data(&path, &change).map_err(Error::failed)?),
            Operation::Unmount => encode(&disk.unmount().map_err(Error::failed)?),
        };
        if is_query { self.query(apply)? } else { self.run(apply)? }
    }
}

fn encode(result: &impl Serialize) -> Reply {
    serde_json::to_value(result).map_err(Error::failed)
}

fn ended() -> Error {
    Error::failed("the thread of a simulated disk has ended")
}
