//! Keeps the kernel's socket files in step with the model's sockets.
//!
//! The bytes that a stream has received wait in its file, and so do the bytes that the program has written until the
//! supervisor's next turn or their direct delivery. Everything else about a socket is in the model.

use std::collections::BTreeMap;

use duress_kernel::{Kind, Route};
use duress_supervisor::{Context, Errno, FileId, Host};

use crate::network::model::{Model, Phase, Protocol, SocketId};
use crate::network::tables::Row;

/// The inode numbers of sockets start here, far from those of files.
const FIRST_INODE: u64 = 3_000_000_000;
/// The events that wake all watchers when they appear, as every change of a socket's state does in Linux.
const STATE_EVENTS: u32 = (libc::POLLERR | libc::POLLHUP | libc::POLLRDHUP) as u32;

/// A socket that programs can refer to.
pub(super) struct Entry {
    pub(super) id: SocketId,
    /// The protocol and the port of a netlink socket, which uses only the model's queue of datagrams.
    pub(super) netlink: Option<(i32, u32)>,
    /// The device and inode of the placeholder.
    placeholder: (u64, u64),
    /// The socket's phase and its number of arrivals when its watchers were last notified.
    announced: (Phase, u64),
}

/// The host, the protocol and the family of a socket, and the level, the name and the given value of an option.
type Setting = (Host, Protocol, bool, i32, i32, Vec<u8>);

pub(super) struct Bridge {
    pub(super) model: Model,
    /// The values that Linux has accepted, as it returns them.
    pub(super) rounded_options: BTreeMap<Setting, Vec<u8>>,
    entries: BTreeMap<FileId, Entry>,
    /// The file and the inode number of each socket.
    files: BTreeMap<SocketId, (FileId, u64)>,
    /// The inode numbers by placeholder. For lookups only: real numbers differ between runs.
    inodes: BTreeMap<(u64, u64), u64>,
    last_inode: u64,
}

impl Bridge {
    pub(super) fn new(model: Model) -> Bridge {
        Bridge {
            model,
            rounded_options: BTreeMap::new(),
            entries: BTreeMap::new(),
            files: BTreeMap::new(),
            inodes: BTreeMap::new(),
            last_inode: FIRST_INODE,
        }
    }

    /// Binds a new file to a socket of the model.
    pub(super) fn attach(&mut self, file: FileId, id: SocketId, placeholder: (u64, u64), netlink: Option<(i32, u32)>) {
        self.last_inode += 1;
        self.entries.insert(file, Entry { id, netlink, placeholder, announced: (Phase::Idle, 0) });
        self.files.insert(id, (file, self.last_inode));
        self.inodes.insert(placeholder, self.last_inode);
        self.model.changed.insert(id);
    }

    pub(super) fn entry(&self, file: FileId) -> Option<&Entry> {
        self.entries.get(&file)
    }

    /// Ends a socket's connection, and gives the socket a new identity for the next one.
    pub(super) fn renew(&mut self, file: FileId) -> Result<SocketId, Errno> {
        let entry = self.entries.get_mut(&file).ok_or(Errno(libc::ENOTSOCK))?;
        let known = self.files.remove(&entry.id);
        // The peer loses its route.
        self.model.changed.insert(entry.id.peer());
        entry.id = self.model.disconnect(entry.id)?;
        self.files.extend(known.map(|known| (entry.id, known)));
        Ok(entry.id)
    }

    pub(super) fn inode(&self, placeholder: (u64, u64)) -> Option<u64> {
        self.inodes.get(&placeholder).copied()
    }

    /// The bound sockets of a host.
    pub(super) fn rows(&self, host: usize) -> Vec<Row> {
        let rows = self.model.visible(host).map(|(id, socket)| {
            let is_listening = socket.phase == Phase::Listening;
            Row {
                protocol: socket.protocol,
                is_ipv6: socket.is_ipv6,
                local: socket.local,
                remote: socket.peer().unwrap_or(socket.unbound()),
                state: socket.linux_state(),
                unread: if is_listening { socket.accept_queue.len() } else { socket.unread() } as u32,
                unsent: if is_listening { socket.backlog } else { socket.unacknowledged() } as u32,
                inode: self.files.get(&id).map_or(0, |(_, inode)| *inode),
            }
        });
        rows.collect()
    }

    /// Adds the kernel's latest deliveries to the model's trace. This does not change the run.
    pub(super) fn report_deliveries(&mut self, cx: &mut Context) {
        let mut payload = Vec::new();
        while let Some(delivery) = cx.kernel_mut().report_delivery(|piece| payload.extend_from_slice(piece)) {
            self.model.record_delivery(self.entries[&delivery.sender].id, &delivery, std::mem::take(&mut payload));
        }
    }

    /// Like [`exchange`](Self::exchange), during a call. A trigger must see a packet from another host before its receiver
    /// runs, so such a packet makes the subsystems settle.
    pub(super) fn synchronize(&mut self, cx: &mut Context) -> Result<(), Errno> {
        self.exchange(cx)?;
        if self.model.wire.trace.iter().any(|packet| packet.from.0 != packet.to.0) {
            cx.kernel_mut().request_supervisor();
        }
        Ok(())
    }

    /// Advances the model, and exchanges all changes with the kernel.
    pub(super) fn exchange(&mut self, cx: &mut Context) -> Result<(), Errno> {
        self.report_deliveries(cx);
        for delivery in cx.kernel().messages.journal() {
            self.model.account_for(self.entries[&delivery.sender].id, delivery);
        }
        cx.kernel_mut().messages.clear_journal();
        self.model.advance(cx.now());
        for file in cx.take_changed_sockets() {
            self.pull(cx, file);
        }
        // Frames within a host take no time.
        self.model.advance(cx.now());
        while let Some(id) = self.model.changed.pop_first() {
            self.push(cx, id)?;
            if !self.model.changed.contains(&id.peer()) {
                self.update_route(cx, id.peer());
            }
        }
        Ok(())
    }

    /// Passes the bytes that a program has written to the model, including those that are in flight in the kernel.
    pub(super) fn take_output(&mut self, cx: &mut Context, file: FileId, id: SocketId) {
        let bytes = cx.kernel().file(file).unsent();
        if bytes == 0 {
            return;
        }
        if cx.kernel().messages.is_sending(file) {
            cx.note(format_args!("the model takes over {bytes} bytes in flight from socket {}", id.0));
        }
        let mut written = Vec::new();
        cx.kernel_mut().take_output(file, |bytes| written.extend_from_slice(bytes));
        // The file's events must not change before `push`, which would then miss that it becomes writable.
        if let Kind::Socket(socket) = &mut cx.kernel_mut().file_mut(file).kind {
            socket.unacknowledged += written.len() as u32;
        }
        self.model.write(id, &written);
    }

    /// Passes a program's reads, writes and `close` on to the model.
    fn pull(&mut self, cx: &mut Context, file: FileId) {
        let Some(&Entry { id, placeholder, .. }) = self.entries.get(&file) else { return };
        let is_closed = cx.kernel().file(file).is_closed();
        self.model.set_unread(id, cx.kernel().file(file).unread());
        if is_closed || !cx.kernel().messages.is_sending(file) {
            self.take_output(cx, file, id);
        }
        if is_closed {
            self.model.close(id, false);
            // The peer loses its route.
            self.model.changed.insert(id.peer());
            self.entries.remove(&file);
            self.files.remove(&id);
            self.inodes.remove(&placeholder);
            cx.remove_socket(file);
        }
    }

    /// The route of a socket. Without one, the model takes over the socket's messages in flight.
    fn route_or_take_over(&mut self, cx: &mut Context, file: FileId, id: SocketId) -> Option<Route> {
        let route = self.files.get(&id.peer()).and_then(|&(peer, _)| self.model.direct_route(id, peer));
        if route.is_none() {
            self.take_output(cx, file, id);
        }
        route
    }

    /// A route depends on both ends of its connection.
    fn update_route(&mut self, cx: &mut Context, id: SocketId) {
        let Some(&(file, _)) = self.files.get(&id) else { return };
        let route = self.route_or_take_over(cx, file, id);
        if let Kind::Socket(socket) = &mut cx.kernel_mut().file_mut(file).kind {
            socket.route = route.into();
        }
    }

    /// Updates a socket's file, and notifies its watchers.
    fn push(&mut self, cx: &mut Context, id: SocketId) -> Result<(), Errno> {
        let Some(&(file, _)) = self.files.get(&id) else { return Ok(()) };
        let route = self.route_or_take_over(cx, file, id);
        let socket = self.model.socket(id)?;
        let kernel = cx.kernel_mut();
        let before = kernel.file(file).events().unwrap_or(0);
        let received = socket.take_received();
        kernel.append_input(file, received.len(), |at, piece| {
            piece.copy_from_slice(&received[at..][..piece.len()]);
            Ok(())
        })?;
        let state = kernel.file_mut(file);
        (state.kind, state.receive_timeout) =
            (Kind::Socket(socket.summary(route)), socket.options.timeout(libc::SO_RCVTIMEO).into());
        let events = state.events().unwrap_or(0);
        let current = (socket.phase, socket.arrivals);
        let Some(entry) = self.entries.get_mut(&file) else { return Ok(()) };
        let (phase, arrivals) = std::mem::replace(&mut entry.announced, current);
        let mut edges =
            if phase != current.0 || events & !before & STATE_EVENTS != 0 { events } else { events & !before };
        if arrivals != current.1 {
            edges |= (libc::POLLIN | libc::POLLRDNORM) as u32 | events & libc::POLLERR as u32;
        }
        if edges != 0 {
            cx.notify_socket(file, edges);
        }
        Ok(())
    }
}
