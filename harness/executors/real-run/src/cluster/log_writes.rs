//! Waits for writes to the nodes' logs.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::path::PathBuf;

use duress_deploy_api::Deployment;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify, WatchDescriptor};

/// Reports the writes to some files.
pub(super) enum Writes {
    Inotify(Inotify, Vec<WatchDescriptor>),
    /// An eventfd for each file, in which the backend counts the writes.
    Counted(Vec<OwnedFd>),
}

impl Writes {
    pub(super) fn watch(site: &dyn Deployment, paths: &[PathBuf]) -> io::Result<Writes> {
        if let Some(access) = site.direct_access() {
            let count = |path| access.count_writes(File::open(path)?.as_fd()).map_err(io::Error::other);
            return paths.iter().map(count).collect::<io::Result<_>>().map(Writes::Counted);
        }
        let events = Inotify::init(InitFlags::IN_CLOEXEC)?;
        let watches = paths.iter().map(|path| events.add_watch(path, AddWatchFlags::IN_MODIFY));
        let watches = watches.collect::<Result<_, _>>()?;
        Ok(Writes::Inotify(events, watches))
    }

    /// Waits for a write, and marks the files that were written since the last call.
    pub(super) fn wait(&self, written: &mut [bool]) -> nix::Result<()> {
        match self {
            Writes::Inotify(events, watches) => {
                for event in events.read_events()? {
                    match watches.iter().position(|watch| *watch == event.wd) {
                        Some(file) => written[file] = true,
                        // The queue has overflowed.
                        None => written.fill(true),
                    }
                }
            }
            Writes::Counted(counters) => {
                let mut polled: Vec<_> = counters.iter().map(|fd| PollFd::new(fd.as_fd(), PollFlags::POLLIN)).collect();
                poll(&mut polled, PollTimeout::NONE)?;
                for (counter, is_written) in polled.iter().zip(written).filter(|(fd, _)| fd.any() == Some(true)) {
                    nix::unistd::read(counter, &mut [0; 8])?;
                    *is_written = true;
                }
            }
        }
        Ok(())
    }
}
