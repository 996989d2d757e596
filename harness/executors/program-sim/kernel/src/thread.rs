//! Threads and processes.

use core::sync::atomic::Ordering;

use crate::Maybe::{self, Just, Nothing};
use crate::clock::Reads;
use crate::event::{Events, Family};
use crate::files::{Table, Watch};
use crate::shared::shared;
use crate::slab::Id;
use crate::{Call, Errno, FileId, FutexKey, Host, Kernel, Nanos, Pid, ProcessId, ThreadId, Tid, Wait};

shared! {
    /// The scheduling state of a thread. Only [`Kernel::set_state`] changes it.
    #[derive(Clone, Copy, Debug)]
    pub enum State {
        /// The thread has the turn.
        Running,
        /// Queued with this rank. The lowest rank runs first.
        Ready(u64),
        /// Blocked in a call.
        Parked(Wait),
        /// Runnable, but paused, throttled or backing off from a busy wait, possibly until an instant.
        Held(Maybe<Nanos>),
        /// Waiting until a `vfork` child executes a program or exits.
        Vforking,
        /// A first thread that exited before the others. It stays stopped so that its ID still gives access to the
        /// process's memory and descriptors.
        Exited,
    }
}

shared! {
    /// A thread's place in the queue of a futex.
    #[derive(Clone, Copy)]
    pub(crate) struct FutexWaiter {
        pub(crate) key: FutexKey,
        pub(crate) bits: u32,
        pub(crate) next: Option<ThreadId>,
    }
}

shared! {
    /// A thread of a simulated program.
    pub struct Thread {
        /// The real thread ID.
        pub tid: Tid,
        /// The ID that the thread has in its own PID namespace.
        pub local_tid: Tid,
        /// The thread's process.
        pub process: ProcessId,
        pub(crate) state: State,
        /// The call that the thread has made, until it completes.
        pub call: Maybe<Call>,
        /// The result of the latest call that has completed.
        pub result: i64,
        /// The result of [`call`](Self::call), if the shim has let Linux run it and then left it to the supervisor.
        pub executed: Maybe<i64>,
        /// The registers of a thread that sleeps in the shim, in the order in which the shim saves them. `None` for a
        /// thread that ptrace has stopped.
        pub frame: Maybe<[u64; 10]>,
        /// Whether a signal may be pending. Such a thread stays out of the shim.
        pub signalled: bool,
        /// The virtual time for which the thread has run.
        pub cpu_time: Nanos,
        /// The reading of the wall clock for which the call waits, if any.
        pub wall_deadline: Maybe<u64>,
        /// The file to which a blocked call refers, even if its descriptor is closed meanwhile.
        pub(crate) pinned: Option<FileId>,
        /// The start of the list of the thread's watches.
        pub(crate) watches: Option<Id<Watch>>,
        pub(crate) futex: Maybe<FutexWaiter>,
        /// The number of yields since the thread was last parked.
        pub(crate) yields: u32,
        /// Whether the thread has been in a spin loop since it last yielded or was parked.
        pub has_spun: bool,
        /// The number of consecutive calls without any effect, since the thread was last parked.
        pub(crate) polls: u64,
        /// The latest distinct stack pointers at which the thread has executed `rdtsc`.
        pub(crate) counter_stacks: [u64; 8],
        pub(crate) reads: Reads,
        pub(crate) events: Events,
        /// The number of [free](Call::is_free) writes since the thread was last parked.
        pub(crate) free_writes: u32,
        /// Whether a fault holds the thread.
        pub is_stalled: bool,
        /// Whether the thread is to be held at its next call, until the supervisor has settled.
        pub is_watched: bool,
        /// The instant before which a trap keeps the thread from running.
        pub trapped_until: Nanos,
        /// Until this instant, it runs only if no other thread can.
        pub demoted_until: Nanos,
    }
}

impl Thread {
    /// The scheduling state.
    pub fn state(&self) -> State {
        self.state
    }

    /// Whether the thread waits in the queue of a futex.
    pub fn waits_for_futex(&self) -> bool {
        self.futex.is_some()
    }
}

shared! {
    /// A process of a simulated program.
    pub struct Process {
        /// The real process ID.
        pub pid: Pid,
        /// The machine on which the process runs.
        pub host: Host,
        /// Whether the process is in the PID namespace of a container, from which it cannot signal the supervisor.
        pub is_nested: bool,
        /// Whether a fault has paused the process.
        pub paused: bool,
        /// Whether a signal has stopped the process.
        pub group_stopped: bool,
        /// The time for which the process runs at the start of each period, and the period, which is positive.
        pub duty_cycle: Maybe<[Nanos; 2]>,
        /// The virtual time that calibration loops may still take.
        pub calibration_budget: Nanos,
        /// Whether the process has opened or entered a directory of `/proc` or `/sys`, where relative paths may then lead.
        pub browses_kernel_files: bool,
        /// The number of further calls up to the one whose thread is stalled, or 0.
        pub calls_until_stall: u32,
        /// Whether its reads and writes on sockets are left to the supervisor.
        pub inspects_sockets: bool,
        /// The time for which it was frozen, and by which its clocks are behind those of its host.
        pub clock_lag: Nanos,
        /// Whether the supervisor follows its threads instruction by instruction. They stay out of the shim.
        pub is_stepped: bool,
        /// The stack pointer with which the program began.
        pub first_sp: u64,
        pub(crate) table: Id<Table>,
        pub(crate) threads: Family,
    }
}

impl Process {
    /// The call site of a thread with this stack pointer: the depth of its stack in words, modulo 256.
    ///
    /// Different chains of callers rarely have the same depth (Mytkowicz et al., "Inferred call path profiling", OOPSLA
    /// 2009), so this needs neither symbols nor unwinding. The stacks of threads and goroutines are aligned to at least
    /// 256 words. The first stack is not, because it begins with the arguments and the environment.
    pub fn site(&self, sp: u64) -> u8 {
        /// Linux maps nothing else this close to the first stack.
        const STACK_GAP: u64 = 128 << 20;
        let depth = self.first_sp.checked_sub(sp).filter(|depth| *depth < STACK_GAP);
        (depth.unwrap_or(sp.wrapping_neg()) / 8) as u8
    }

    /// The state in which runnable threads wait, if the process may not run now.
    pub fn hold(&self, now: Nanos) -> Option<State> {
        if self.paused || self.group_stopped {
            return Some(State::Held(Nothing));
        }
        let [run, period] = self.duty_cycle.get()?;
        (now % period >= run).then(|| State::Held(Just(now - now % period + period)))
    }
}

impl Kernel {
    /// Creates a process without threads. It inherits the descriptors of `parent`, or shares its table.
    pub fn create_process(
        &mut self,
        pid: Pid,
        host: Host,
        parent: Option<ProcessId>,
        shares_table: bool,
    ) -> Result<ProcessId, Errno> {
        let calibration_budget = parent.map_or(0, |parent| self.processes[parent].calibration_budget);
        let table = self.inherit_table(parent.map(|parent| self.processes[parent].table), shares_table)?;
        let threads = self.family_of_new_process(host);
        let id = self.processes.insert(Process {
            pid,
            host,
            is_nested: false,
            paused: false,
            group_stopped: false,
            duty_cycle: Nothing,
            calibration_budget,
            browses_kernel_files: parent.is_some_and(|parent| self.processes[parent].browses_kernel_files),
            calls_until_stall: 0,
            inspects_sockets: parent.is_some_and(|parent| self.processes[parent].inspects_sockets),
            clock_lag: parent.map_or(0, |parent| self.processes[parent].clock_lag),
            is_stepped: false,
            first_sp: parent.map_or(0, |parent| self.processes[parent].first_sp),
            table,
            threads,
        });
        self.allocated(id)
    }

    /// Removes a process whose threads are gone, and closes its descriptors.
    pub fn remove_process(&mut self, id: ProcessId) {
        self.release_table(self.processes[id].table);
        self.processes.remove(id);
    }

    /// Creates a thread, and queues it.
    pub fn create_thread(&mut self, tid: Tid, process: ProcessId) -> Result<ThreadId, Errno> {
        let events = self.events_of_new_thread(process);
        let id = self.threads.insert(Thread {
            tid,
            local_tid: tid,
            process,
            state: State::Held(Nothing),
            call: Nothing,
            result: 0,
            executed: Nothing,
            frame: Nothing,
            signalled: false,
            cpu_time: 0,
            wall_deadline: Nothing,
            pinned: None,
            watches: None,
            futex: Nothing,
            yields: 0,
            has_spun: false,
            polls: 0,
            counter_stacks: [0; 8],
            reads: Reads::default(),
            events,
            free_writes: 0,
            is_stalled: false,
            is_watched: false,
            trapped_until: 0,
            demoted_until: 0,
        });
        let id = self.allocated(id)?;
        self.turns[id.index()].store(0, Ordering::Relaxed);
        self.enqueue(id);
        Ok(id)
    }

    /// Removes a thread that no longer exists in Linux.
    pub fn remove_thread(&mut self, id: ThreadId) {
        self.set_state(id, State::Exited);
        self.finish_call(id);
        self.threads.remove(id);
    }

    /// A live thread.
    pub fn thread(&self, id: ThreadId) -> &Thread {
        &self.threads[id]
    }

    /// A live thread, for a change other than that of its state.
    pub fn thread_mut(&mut self, id: ThreadId) -> &mut Thread {
        &mut self.threads[id]
    }

    /// A live process.
    pub fn process(&self, id: ProcessId) -> &Process {
        &self.processes[id]
    }

    /// A live process, for a change.
    pub fn process_mut(&mut self, id: ProcessId) -> &mut Process {
        &mut self.processes[id]
    }

    /// The process of a thread.
    pub fn process_of(&self, thread: ThreadId) -> &Process {
        &self.processes[self.threads[thread].process]
    }
}
