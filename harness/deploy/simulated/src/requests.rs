//! A subsystem that follows the requests of a program and [holds it between two](duress_deploy_api::requests), and the
//! controller's end of that.

use std::collections::{BTreeMap, BTreeSet};

use duress_deploy_api::Error;
use duress_deploy_api::requests::{RequestCommand, RequestStatus};
use duress_kernel::{Kind, Socket};
use duress_supervisor::{
    Call, Context, Errno, FileId, Interrupt, Nanos, Outcome, Pid, Rule, Subsystem, Tid, Wait, control,
};

const NAME: &str = "requests";
const SENDS: [i64; 5] = [libc::SYS_write, libc::SYS_writev, libc::SYS_sendto, libc::SYS_sendmsg, libc::SYS_sendmmsg];
const RECEIVES: [i64; 4] = [libc::SYS_read, libc::SYS_readv, libc::SYS_recvfrom, libc::SYS_recvmsg];

/// `root` is a child of the controller.
pub(crate) fn send(root: Pid, command: RequestCommand) -> Result<RequestStatus, Error> {
    control::call(NAME, &(root, command))
        .map_err(|e| Error::failed(format!("the supervisor did not answer {command:?}: {e}")))?
}

/// A watched tree of processes.
#[derive(Default)]
struct Program {
    status: RequestStatus,
    hold_at: Option<u32>,
    held_since: Nanos,
    /// The threads whose calls begin again at the release.
    callers: Vec<Tid>,
    /// Whether the program has read a reply since its last gap.
    has_reply: bool,
    /// The connections on which it has sent last. They may have been closed since.
    awaiting: BTreeSet<FileId>,
    /// The connections from before the hold that have not delivered a reply since.
    unproven: BTreeSet<FileId>,
}

impl Program {
    /// Follows a call on a socket. Returns whether the program is to be held before that call.
    fn observe(&mut self, cx: &Context, root: Pid, call: &Call, file: FileId, socket: Socket) -> bool {
        if RECEIVES.contains(&call.number) {
            if cx.kernel().file(file).unread() > 0 && self.awaiting.remove(&file) {
                self.has_reply = true;
                self.unproven.remove(&file);
            }
            self.status.has_lost_connection |= !socket.is_open && self.unproven.contains(&file);
            return false;
        }
        if call.number == libc::SYS_connect {
            // A new socket may have the ID of a closed one.
            self.awaiting.remove(&file);
            self.unproven.remove(&file);
        }
        if self.has_reply && self.awaiting.is_disjoint(&connections(cx, root)) {
            self.has_reply = false;
            self.status.gaps += 1;
            if self.hold_at == Some(self.status.gaps) {
                return true;
            }
        }
        // The lookup of a name is a part of the request that follows it.
        if call.number != libc::SYS_connect && !socket.is_datagram {
            self.status.has_lost_connection |= !socket.is_open && self.unproven.contains(&file);
            self.awaiting.insert(file);
        }
        false
    }

    fn hold(&mut self, cx: &mut Context, root: Pid) {
        self.status.is_held = true;
        self.held_since = cx.now();
        self.unproven = connections(cx, root);
        for pid in own_processes(cx, root) {
            cx.freeze(pid);
        }
    }

    fn release(&mut self, cx: &mut Context, root: Pid) {
        if !std::mem::take(&mut self.status.is_held) {
            return;
        }
        for pid in own_processes(cx, root) {
            cx.thaw(pid, cx.now() - self.held_since);
        }
        for tid in self.callers.drain(..) {
            cx.restart_parked_call(tid);
        }
    }
}

/// The processes of a tree, without those of the harness that have started them.
fn own_processes(cx: &Context, root: Pid) -> Vec<Pid> {
    cx.family(root).into_iter().filter(|pid| !cx.is_harness(*pid)).collect()
}

/// The established connections of a tree of processes.
fn connections(cx: &Context, root: Pid) -> BTreeSet<FileId> {
    let mut all = BTreeSet::new();
    for pid in own_processes(cx, root) {
        all.extend(cx.simulated_files(pid));
    }
    all.retain(|file| matches!(cx.kernel().file(*file).kind, Kind::Socket(socket) if socket.is_open));
    all
}

/// The subsystem. It must precede the network, which would claim the calls.
#[derive(Default)]
pub(crate) struct Requests {
    /// By the roots of their trees.
    programs: BTreeMap<Pid, Program>,
    /// The root of each live process that is watched.
    roots: BTreeMap<Pid, Pid>,
}

impl Requests {
    fn apply(&mut self, cx: &mut Context, root: Pid, command: RequestCommand) -> Result<RequestStatus, Error> {
        if let RequestCommand::Watch { hold_at } = command {
            self.programs.insert(root, Program { hold_at, ..Program::default() });
            for pid in cx.family(root) {
                self.roots.insert(pid, root);
                cx.inspect_sockets(pid);
            }
        }
        let program = self.programs.get_mut(&root).ok_or_else(|| Error::failed(format!("{root} is not watched")))?;
        if command == RequestCommand::Release {
            program.release(cx, root);
        }
        Ok(program.status)
    }
}

impl Subsystem for Requests {
    fn name(&self) -> &'static str {
        NAME
    }

    fn rules(&self) -> Vec<Rule> {
        SENDS.into_iter().chain(RECEIVES).chain([libc::SYS_connect]).map(Rule::Stop).collect()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let Some(&root) = self.roots.get(&call.pid).filter(|_| !cx.is_harness(call.pid)) else {
            return Ok(Outcome::Next);
        };
        let (Some(program), Some(file)) = (self.programs.get_mut(&root), cx.kernel().file_of(call)) else {
            return Ok(Outcome::Next);
        };
        let Kind::Socket(socket) = cx.kernel().file(file).kind else { return Ok(Outcome::Next) };
        // A thread that was being created at the hold has not been frozen.
        if !program.status.is_held {
            let is_continued_send = call.woken.get().is_some() && !RECEIVES.contains(&call.number);
            if is_continued_send || !program.observe(cx, root, call, file, socket) {
                return Ok(Outcome::Next);
            }
            program.hold(cx, root);
        }
        program.callers.push(call.tid);
        Ok(Outcome::Park(Wait { interrupt: Interrupt::Never, ..Wait::default() }))
    }

    fn control(&mut self, cx: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        control::serve(request, |(root, command): (Pid, RequestCommand)| self.apply(cx, root, command))
    }

    fn fork(&mut self, _: &mut Context, parent: Pid, child: Pid) {
        if let Some(&root) = self.roots.get(&parent) {
            self.roots.insert(child, root);
        }
    }

    fn exit(&mut self, _: &mut Context, pid: Pid, _: i32) {
        self.roots.remove(&pid);
    }
}
