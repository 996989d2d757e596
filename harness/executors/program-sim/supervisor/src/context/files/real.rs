//! The real files behind the kernel's files.
//!
//! The supervisor keeps a duplicate of each foreign file and of the placeholder of each channel and counter, until the
//! programs close it. One edge-triggered epoll instance collects the events of all foreign files.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal;
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;

use duress_kernel::{Channel, Kernel, Kind, Stored};
use nix::fcntl::{FcntlArg, fcntl};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags, EpollTimeout};

use crate::context::memory::PAGE;
use crate::context::signals::SignalSets;
use crate::sys::{self, Identity};
use crate::{Call, Errno, FileId, Pid, Tid};

const BATCH: usize = 64;

/// The number of bytes up to which a pipe is writable: one of its pages must be free.
pub(crate) fn pipe_capacity(pipe: &OwnedFd) -> Result<u32, Errno> {
    Ok(fcntl(pipe, FcntlArg::F_GETPIPE_SZ)? as u32 - PAGE as u32)
}

pub(crate) struct RealFiles {
    events: Epoll,
    pub(super) duplicates: BTreeMap<FileId, Rc<OwnedFd>>,
    /// The identity of each device and foreign file, and of the placeholders that can be found again by it.
    pub(super) identities: BTreeMap<FileId, Identity>,
    /// The simulated pipes, which a program can reopen through /proc, and the sockets that it has sent to another.
    /// For lookups only: inode numbers differ between runs.
    pub(super) placeholders: BTreeMap<(u64, u64), FileId>,
    /// Has an entry for each of those sockets, which Linux removes once the placeholder is closed everywhere.
    pub(super) survivors: Epoll,
    pub(super) sent: BTreeSet<FileId>,
    /// The epoll instances that a program has sent to another. They stay open, and have no inode of their own.
    pub(super) sent_instances: Vec<(FileId, OwnedFd)>,
    /// The signals of each signalfd. Its events depend on the thread that polls it, so its duplicate shows none.
    pub(super) signal_masks: BTreeMap<FileId, u64>,
    /// Their data arrives asynchronously, unless they are polled.
    terminals: BTreeSet<FileId>,
    /// The receiver and the number of the signal of each file with `O_ASYNC`.
    pub owners: BTreeMap<FileId, (Pid, i32)>,
    /// The processes to which Linux may have sent such a signal.
    pub(super) signalled: BTreeSet<Pid>,
    /// The sockets that the network has yet to look at.
    pub(super) changed_sockets: Vec<FileId>,
}

impl RealFiles {
    pub(crate) fn new() -> nix::Result<RealFiles> {
        Ok(RealFiles {
            events: Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?,
            duplicates: BTreeMap::new(),
            identities: BTreeMap::new(),
            placeholders: BTreeMap::new(),
            survivors: Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?,
            sent: BTreeSet::new(),
            sent_instances: Vec::new(),
            signal_masks: BTreeMap::new(),
            terminals: BTreeSet::new(),
            owners: BTreeMap::new(),
            signalled: BTreeSet::new(),
            changed_sockets: Vec::new(),
        })
    }

    /// Enters a descriptor that the caller's table lacks, given its duplicate.
    pub(crate) fn adopt(&mut self, kernel: &mut Kernel, call: &Call, fd: i32, real: OwnedFd) -> Result<FileId, Errno> {
        let identity = sys::identity(&real)?;
        let process = kernel.thread(call.thread).process;
        if matches!(identity.kind, libc::S_IFREG | libc::S_IFDIR) {
            let inode = identity.inode();
            let is_directory = identity.kind == libc::S_IFDIR;
            let syncs_writes = !is_directory && fcntl(&real, FcntlArg::F_GETFL)? & libc::O_DSYNC != 0;
            let stored = Stored { inode, is_directory, syncs_writes, is_named: false, is_log: false };
            return kernel.adopt_stored(call, fd, stored);
        }
        let instance = self.sent_instances.iter().find(|(_, other)| sys::is_same_file(&real, other) == Ok(true));
        let file = match self.placeholders.get(&identity.id).copied() {
            _ if let Some((instance, _)) = instance => *instance,
            Some(socket) if self.sent.contains(&socket) => {
                kernel.file_mut(socket).is_nonblocking = fcntl(&real, FcntlArg::F_GETFL)? & libc::O_NONBLOCK != 0;
                socket
            }
            pipe => {
                pipe.map_or(Ok(()), |pipe| self.hand_over(kernel, pipe))?;
                let file = kernel.create_file(Kind::Plain, false)?;
                // The shim removes plain files without notice.
                self.forget(file);
                self.identities.insert(file, identity);
                if identity.kind != libc::S_IFBLK {
                    self.observe(kernel, file, Rc::new(real))?;
                }
                file
            }
        };
        kernel.install(process, fd, Some(file))?;
        if identity.kind == libc::S_IFIFO {
            self.take_over_pipe(kernel, file)?;
        }
        Ok(file)
    }

    /// Makes a file foreign, unless Linux cannot poll it.
    fn observe(&mut self, kernel: &mut Kernel, file: FileId, real: Rc<OwnedFd>) -> Result<(), Errno> {
        let interest = EpollFlags::from_bits_retain(0xffff | libc::EPOLLET);
        match self.events.add(&real, EpollEvent::new(interest, file.number().into())) {
            Err(nix::Error::EPERM | nix::Error::EBADF) => return Ok(()),
            result => result?,
        }
        kernel.make_foreign(file);
        if real.is_terminal() {
            self.terminals.insert(file);
        }
        self.duplicates.insert(file, real);
        // The file's present state is no new event.
        self.collect(kernel, Some(file))
    }

    /// Simulates a real pipe, such as a named one, if the tables have exactly one file for either end of it. The first
    /// use of any other file for it hands the pipe over again.
    fn take_over_pipe(&mut self, kernel: &mut Kernel, file: FileId) -> Result<(), Errno> {
        let id = self.identities[&file].id;
        let is_end = |other: &FileId| self.identities.get(other).is_some_and(|other| other.id == id);
        let mut ends = Vec::new();
        for (end, real) in self.duplicates.iter().filter(|(other, _)| is_end(other)) {
            ends.push((fcntl(real, FcntlArg::F_GETFL)?, *end, real.clone()));
        }
        ends.sort_by_key(|(flags, ..)| flags & libc::O_ACCMODE);
        let mode = |flags: &i32| flags & (libc::O_ACCMODE | libc::O_DIRECT | libc::O_ASYNC);
        let [(read_flags, reader, source), (write_flags, writer, _)] = &ends[..] else { return Ok(()) };
        let capacity = pipe_capacity(source)?;
        let unread = sys::unread(source)?;
        let is_plain = (mode(read_flags), mode(write_flags)) == (libc::O_RDONLY, libc::O_WRONLY);
        if !is_plain || unread >= capacity as usize || [reader, writer].iter().any(|end| kernel.file(**end).is_closed())
        {
            return Ok(());
        }
        kernel.append_input(*reader, unread, |_, piece| Ok(nix::unistd::read(source, piece).map(drop)?))?;
        for (flags, end, real) in &ends {
            self.events.delete(real)?;
            let (peer, capacity) = if end == reader { (*writer, 0) } else { (*reader, capacity) };
            let state = kernel.file_mut(*end);
            state.kind = Kind::Channel(Channel { peer, is_readable: end == reader, capacity });
            state.is_nonblocking = flags & libc::O_NONBLOCK != 0;
        }
        self.placeholders.insert(id, *reader);
        Ok(())
    }

    /// Moves the contents of a channel or counter to its placeholder, and leaves the file to Linux from now on.
    pub(crate) fn hand_over(&mut self, kernel: &mut Kernel, file: FileId) -> Result<(), Errno> {
        let ends = match kernel.file(file).kind {
            Kind::Counter { value, .. } => {
                nix::unistd::write(&self.duplicates[&file], &value.to_ne_bytes())?;
                vec![file]
            }
            Kind::Channel(Channel { peer, .. }) => {
                for (reader, writer) in [(file, peer), (peer, file)] {
                    let unread = kernel.input(reader).collect::<Vec<_>>().concat();
                    kernel.discard_input(reader, unread.len());
                    // The channel's capacity is below that of the placeholder.
                    if !unread.is_empty() && nix::unistd::write(&self.duplicates[&writer], &unread)? < unread.len() {
                        return Err(Errno(libc::ENOBUFS));
                    }
                }
                vec![file, peer]
            }
            _ => return Ok(()),
        };
        for end in ends {
            self.forget_placeholder(end);
            self.observe(kernel, end, self.duplicates[&end].clone())?;
        }
        Ok(())
    }

    fn forget_placeholder(&mut self, file: FileId) {
        if let Some(identity) = self.identities.get(&file).filter(|id| self.placeholders.get(&id.id) == Some(&file)) {
            self.placeholders.remove(&identity.id);
        }
    }

    /// The current `poll` events of a foreign file, as the thread `tid` sees them.
    pub(crate) fn events(&self, file: FileId, tid: Tid) -> u32 {
        match self.signal_masks.get(&file) {
            Some(mask) => u32::from(SignalSets::of(tid).pending & mask != 0) * libc::POLLIN as u32,
            None => self.poll(file),
        }
    }

    fn poll(&self, file: FileId) -> u32 {
        let mut entry = [libc::pollfd { fd: self.duplicates[&file].as_raw_fd(), events: !0, revents: 0 }];
        sys::poll(&mut entry).map_or(0, |_| u32::from(entry[0].revents as u16))
    }

    /// Reports the new events of all foreign files, except those of `ignored`.
    pub(crate) fn collect(&mut self, kernel: &mut Kernel, ignored: Option<FileId>) -> Result<(), Errno> {
        self.terminals.iter().for_each(|terminal| _ = self.poll(*terminal));
        let mut events = Vec::new();
        let mut batch = [EpollEvent::empty(); BATCH];
        let mut count = BATCH;
        while count == BATCH {
            count = self.events.wait(&mut batch, EpollTimeout::ZERO)?;
            let decode = |event: &EpollEvent| Some((FileId::new(event.data() as u32)?, event.events().bits() as u32));
            events.extend(batch[..count].iter().filter_map(decode));
        }
        events.sort();
        for (file, events) in events.into_iter().filter(|(file, _)| Some(*file) != ignored) {
            self.signalled.extend(self.owners.get(&file).map(|(pid, _)| *pid));
            if !kernel.file(file).is_closed() {
                kernel.notify(file, events);
            }
        }
        Ok(())
    }

    pub(super) fn close(&mut self, kernel: &mut Kernel, file: FileId) -> Result<(), Errno> {
        self.hand_over(kernel, file)?;
        if let (Some(real), None) = (self.duplicates.remove(&file), self.signal_masks.remove(&file)) {
            self.events.delete(&real)?;
        }
        self.terminals.remove(&file);
        self.forget(file);
        kernel.remove_file(file);
        Ok(())
    }

    pub(super) fn forget(&mut self, file: FileId) {
        self.forget_placeholder(file);
        self.identities.remove(&file);
        self.owners.remove(&file);
    }

    /// Releases the sockets that were sent to another process and no longer exist anywhere.
    pub(super) fn release_sent(&mut self, kernel: &mut Kernel) -> Result<(), Errno> {
        let mut entries = vec![EpollEvent::empty(); self.sent.len()];
        let count = self.survivors.wait(&mut entries, EpollTimeout::ZERO)?;
        let alive: BTreeSet<_> = entries[..count].iter().map(EpollEvent::data).collect();
        self.sent.extract_if(.., |file| !alive.contains(&file.number().into())).for_each(|file| kernel.release(file));
        Ok(())
    }
}
