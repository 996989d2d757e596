//! Programs on a [`HostClock`]: all of their processes share it, and their timed waits follow it.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use duress_clock::{Change, Clock, HostClock};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tempfile::TempDir;

use super::{SECOND, compiled, source, true_now};

const HOUR: i64 = 3_600 * SECOND;
/// A wait that is wrong by the size of a jump exceeds this.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Calls of `waits.c` that block, with the ids of the clocks that each supports.
const CALLS: [(&str, &[i32]); 9] = [
    ("clock_nanosleep", &[0, 1, 7]),
    ("cond", &[0, 1]),
    ("futex", &[0, 1]),
    ("futex_waitv", &[0, 1]),
    ("futex_wait", &[0, 1]),
    ("lock_pi", &[0, 1]),
    ("timerfd", &[0, 1, 7]),
    ("timer", &[0, 1, 7]),
    ("mq", &[0]),
];

/// A program with its own host clock.
struct Host {
    clock: HostClock,
    child: Child,
    lines: Receiver<String>,
}

impl Host {
    fn start(mut command: Command) -> Host {
        let clock = HostClock::start(Command::new(env!("CARGO_BIN_EXE_test-clock-supervisor"))).expect("a supervisor");
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = clock.spawn(command, |_| {}).expect("the program starts");
        let (sender, lines) = mpsc::channel();
        let stdout = BufReader::new(child.stdout.take().expect("stdout"));
        thread::spawn(move || stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Host { clock, child, lines }
    }

    fn waits() -> (Host, TempDir) {
        let folder = tempfile::tempdir().expect("a folder");
        let program = folder.path().join("waits");
        let status =
            Command::new("cc").arg("-o").arg(&program).arg(source("waits.c")).args(["-pthread", "-lrt"]).status();
        assert!(status.expect("a C compiler").success());
        (Host::start(Command::new(program)), folder)
    }

    fn pid(&self) -> i32 {
        self.child.id() as i32
    }

    fn request(&mut self, line: &str) -> String {
        writeln!(self.child.stdin.as_mut().expect("stdin"), "{line}").expect("the program reads");
        self.reply(line)
    }

    fn reply(&self, context: &str) -> String {
        self.lines.recv_timeout(TIMEOUT).unwrap_or_else(|e| panic!("{context}: {e}"))
    }

    /// Sends a line, and asserts that the first `count` numbers of the reply are the time `ahead` of the true one.
    fn assert_ahead(&mut self, line: &str, unit: i64, count: usize, ahead: i64) {
        let before = true_now();
        let reply = self.request(line);
        let after = true_now();
        let times: Vec<i64> = reply.split(' ').take(count).map(|time| time.parse().expect(&reply)).collect();
        let expected = before + ahead - 2 * SECOND..=after + ahead;
        assert!(times.iter().all(|time| expected.contains(&(time * unit))), "{line}: {reply} is not in {expected:?}");
    }

    fn skew(&self, clocks: &[Clock], change: Change) {
        let changes: Vec<_> = clocks.iter().map(|clock| (*clock, change)).collect();
        self.clock.skew(&changes).expect("the clock changes");
    }

    /// Makes `waits.c` compute a deadline, runs `between`, and returns when the program has begun to wait.
    fn begin(&mut self, call: &str, clock: i32, milliseconds: i64, between: impl FnOnce(&Host)) {
        assert_eq!(self.request(&format!("{call} {clock} {milliseconds}")), "ready");
        between(self);
        assert_eq!(self.request(""), "waiting");
        let stat = format!("/proc/{}/stat", self.pid());
        eventually("the program blocks", || std::fs::read_to_string(&stat).expect("the program runs").contains(") S "));
    }

    /// Waits for the end of a wait. Returns how far the clock was past the deadline by then.
    fn finish(&self, context: &str) -> i64 {
        self.reply(context).parse().expect("a number")
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn eventually(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "timed out until {what}");
        thread::park_timeout(Duration::from_micros(200));
    }
}

fn calls() -> impl Iterator<Item = (&'static str, i32)> {
    CALLS.into_iter().flat_map(|(call, clocks)| clocks.iter().map(move |clock| (call, *clock)))
}

/// Checks a program that makes two timed waits for a line with a number. Under no skew may they hang,
/// end early or spin.
pub(crate) fn timed_waits_work(command: Command) {
    const WAIT_MS: u32 = 30;
    let name = format!("{command:?}");
    let mut host = Host::start(command);
    host.assert_ahead("", 1, 1, 0);
    let steps: [(&[Clock], Change, u32); 7] = [
        (&Clock::ALL, Change::Rate(-500_000.0), 1),
        (&Clock::ALL, Change::Rate(2e6), 3),
        (&Clock::ALL, Change::Reset, 1),
        (&[Clock::Realtime], Change::Jump(-HOUR), 1),
        (&[Clock::Realtime], Change::Reset, 1),
        (&Clock::ALL, Change::Jump(HOUR), 1),
        (&Clock::ALL, Change::Reset, 1),
    ];
    for (clocks, change, speed) in steps {
        host.skew(clocks, change);
        let reads =
            |host: &Host| host.clock.read(host.pid()).expect("the program runs").clocks.map(|clock| clock.reads);
        let before = reads(&host);
        let began = Instant::now();
        host.request(&WAIT_MS.to_string());
        // Some runtimes round each wait down by a millisecond.
        let shortest = Duration::from_millis(u64::from(2 * (WAIT_MS - 2) / speed));
        assert!(began.elapsed() >= shortest, "{name}, {change:?}: ended after {:?}", began.elapsed());
        let reads: u64 = reads(&host).iter().zip(before).map(|(after, before)| after - before).sum();
        assert!((1..5_000).contains(&reads), "{name}, {change:?}: {reads} clock reads");
        if let Change::Jump(by) = change {
            host.assert_ahead("", 1, 1, by);
        }
    }
    host.assert_ahead("", 1, 1, 0);
    assert!(host.clock.verify().expect("all processes are patched") > 0);
}

#[duress_testkit::requires("node")]
#[test]
fn node() {
    let mut command = Command::new("node");
    command.arg(source("clock.js"));
    timed_waits_work(command);
}

#[test]
fn rust() {
    let folder = tempfile::tempdir().expect("a folder");
    let program = folder.path().join("clock");
    let status = Command::new("rustc").args(["--edition=2021", "-o"]).arg(&program).arg(source("clock.rs")).status();
    assert!(status.expect("rustc").success());
    timed_waits_work(Command::new(program));
}

#[test]
fn deadlines_expire_on_the_skewed_clock() {
    let (mut host, _folder) = Host::waits();
    let wall = &[Clock::Realtime][..];
    let skews = [
        (wall, Change::Jump(-HOUR)),
        (&Clock::ALL, Change::Jump(HOUR)),
        (&Clock::ALL, Change::Rate(-500_000.0)),
        (&Clock::ALL, Change::Rate(3e6)),
    ];
    for (clocks, change) in skews {
        host.clock.restart(&[]).expect("a restart");
        host.skew(clocks, change);
        for (call, clock) in calls() {
            host.begin(call, clock, 3, |_| {});
            let context = format!("{call} on clock {clock} after {change:?}");
            assert!(host.finish(&context) >= 0, "{context} ended early");
        }
    }
}

#[test]
fn a_jump_forward_ends_a_wait_in_progress() {
    let (mut host, _folder) = Host::waits();
    for (call, clock) in calls() {
        host.begin(call, clock, 600_000, |_| {});
        host.skew(&Clock::ALL, Change::Jump(HOUR));
        assert!(host.finish(call) >= HOUR - 600 * SECOND, "{call} on clock {clock}");
    }
}

#[test]
fn a_wait_on_a_frozen_clock_ends_after_the_heal() {
    let (mut host, _folder) = Host::waits();
    for (call, clock) in calls() {
        host.skew(&Clock::ALL, Change::Freeze);
        host.begin(call, clock, 1, |_| {});
        assert!(host.lines.recv_timeout(Duration::from_millis(5)).is_err(), "{call} on clock {clock} ended");
        host.skew(&Clock::ALL, Change::Reset);
        assert!(host.finish(call) >= 0, "{call} on clock {clock}");
    }
}

#[test]
fn a_wait_that_was_computed_ahead_does_not_outlast_the_heal() {
    let (mut host, _folder) = Host::waits();
    let heal = |host: &Host| host.skew(&[Clock::Realtime], Change::Reset);
    for (call, _) in CALLS {
        // The freeze keeps the wait from ending before the heal.
        let ahead = [(Clock::Realtime, Change::Freeze), (Clock::Realtime, Change::Jump(HOUR))];
        host.clock.restart(&ahead).expect("a restart");
        host.begin(call, 0, 1, |_| {});
        heal(&host);
        assert!(host.finish(call) < -HOUR / 2, "{call}, healed during the wait");
        host.clock.restart(&ahead).expect("a restart");
        host.begin(call, 0, 1, heal);
        assert!(host.finish(call) < -HOUR / 2, "{call}, healed before the wait");
    }
}

#[test]
fn a_stopped_process_stays_stopped_and_then_follows_the_clock() {
    let (mut host, _folder) = Host::waits();
    let pid = host.pid();
    for call in ["cond", "timerfd"] {
        host.begin(call, 1, 600_000, |_| {});
        assert!(!host.clock.is_stopped(pid));
        kill(Pid::from_raw(pid), Signal::SIGSTOP).expect("SIGSTOP");
        eventually("the process stops", || host.clock.is_stopped(pid));
        host.skew(&Clock::ALL, Change::Jump(HOUR));
        assert!(host.lines.recv_timeout(Duration::from_millis(20)).is_err() && host.clock.is_stopped(pid));
        kill(Pid::from_raw(pid), Signal::SIGCONT).expect("SIGCONT");
        assert!(host.finish(call) > 0);
    }
}

#[test]
fn direct_system_calls_are_skewed_and_counted() {
    let (mut host, _folder) = Host::waits();
    host.skew(&[Clock::Realtime], Change::Jump(-HOUR));
    host.assert_ahead("", SECOND, 4, -HOUR);
    assert!(host.clock.read(host.pid()).expect("the program runs").reading(Clock::Realtime).reads >= 2);
    host.skew(&[Clock::Realtime], Change::Reset);
    host.assert_ahead("", SECOND, 4, 0);
}

#[duress_testkit::requires("static-libc")]
#[test]
fn programs_that_start_during_a_fault_are_skewed_and_healed() {
    let folder = tempfile::tempdir().expect("a folder");
    let program = compiled(folder.path(), &["-static"]);
    let mut host = Host::start(Command::new("sh"));
    host.assert_ahead("date +%s", SECOND, 1, 0);
    host.skew(&[Clock::Realtime], Change::Jump(HOUR));
    host.assert_ahead("sh -c 'env -i date +%s'", SECOND, 1, HOUR);
    // A daemon in its own session takes over the input, and the shell exits.
    let daemon = format!("exec 9<&0; echo started; exec setsid --fork {} <&9", program.display());
    assert_eq!(host.request(&daemon), "started");
    host.assert_ahead("", 1, 1, HOUR);
    host.skew(&[Clock::Realtime], Change::Reset);
    host.assert_ahead("", 1, 1, 0);
    eventually("only the daemon is left", || host.clock.verify().expect("the process is patched") == 1);
}

#[test]
fn a_monotonic_clock_never_runs_backwards_while_its_rate_changes() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(compiled(folder.path(), &[]));
    // Its threads end the program if they see the clock go back.
    command.arg("2");
    let mut host = Host::start(command);
    host.request("");
    for change in [Change::Rate(1e9), Change::Freeze].into_iter().cycle().take(200) {
        host.skew(&[Clock::Monotonic], change);
    }
    host.assert_ahead("", 1, 1, 0);
}
