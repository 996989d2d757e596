//! Real servers on this machine, for tests.

use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use duress_history::{Function, Op, Value};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use super::Answer;
use super::sessions::{Language, Session, Sessions};

/// A server that is killed when the test ends, with all that it has started.
pub(crate) struct Server {
    child: Child,
    pub(crate) address: SocketAddr,
}

impl Server {
    /// Starts what `command` makes of a free port, and waits until it takes connections.
    pub(crate) fn start(command: impl FnOnce(u16) -> Command) -> Server {
        let address = free_address();
        let mut command = command(address.port());
        let log = tempfile::NamedTempFile::new().unwrap();
        let output = || log.as_file().try_clone().unwrap();
        let child = command.process_group(0).stdout(output()).stderr(output()).spawn().expect("it starts");
        let mut server = Server { child, address };
        let until = Instant::now() + Duration::from_secs(120);
        while TcpStream::connect(address).is_err() {
            if Instant::now() > until || server.child.try_wait().unwrap().is_some_and(|status| !status.success()) {
                let said = std::fs::read(log.path()).unwrap();
                panic!("{command:?} does not listen at {address}:\n{}", String::from_utf8_lossy(&said));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        server
    }
}

/// An address on this machine at which nobody listens. Servers take seconds until they do, so it is below the ports that
/// the kernel hands out meanwhile; the next few are left to servers that take those, too.
pub(crate) fn free_address() -> SocketAddr {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let next = |_| {
        let port = 10_000 + (std::process::id() * 196 + TAKEN.fetch_add(4, Ordering::Relaxed)) % 10_000;
        SocketAddr::from(([127, 0, 0, 1], port as u16))
    };
    (0..100).map(next).find(|address| TcpStream::connect(address).is_err()).expect("a free port")
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = killpg(Pid::from_raw(self.child.id() as i32), Signal::SIGKILL);
        let _ = self.child.wait();
    }
}

/// Whether a program is there. Where CI is set it must be.
pub(crate) fn has(program: &str, package: &str) -> bool {
    let there = Command::new(program).arg("--version").stdout(Stdio::null()).status().is_ok_and(|s| s.success());
    needs(there, program, package)
}

/// Whether a test can run that needs what may be `there`. Where CI is set it must be.
pub(crate) fn needs(there: bool, program: &str, package: &str) -> bool {
    assert!(there || std::env::var_os("CI").is_none(), "CI must have {program}: apt-get install {package}");
    if !there {
        eprintln!("SKIPPED: there is no {program}: apt-get install {package}");
    }
    there
}

/// Runs something that needs a runtime, within a bound.
pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(Duration::from_secs(60), work).await.expect("it ends") })
}

/// Carries out all kinds of operations on a table `t` of keys `k` and values `v`, where `a` has one; `write` is the statement
/// in which servers differ.
pub(crate) fn carries_out_sql<S: Session>(server: &Server, login: &str, write: &str) {
    let statements = [
        ("read", "SELECT v FROM t WHERE k = '{key}'"),
        ("write", write),
        ("cas", "UPDATE t SET v = {to} WHERE k = '{key}' AND v = {from}"),
        ("release", "UPDATE t SET v = 0 WHERE k = 'nobody'"),
    ];
    let statements = statements.map(|(name, text)| (name.to_owned(), text.to_owned())).to_vec();
    let language = Language { logins: vec![login.into()], port: 0, statements };
    let int = |number: i64| Value::Int(number);
    let key = r"it's \";
    block_on(async {
        let sessions = Sessions::<S>::new(vec![server.address], language, Duration::from_secs(5));
        for (op, wanted) in [
            (Op::on(Function::Read, key, Value::Nil), Answer::ok(Value::Nil)),
            (Op::on(Function::Write, key, 3), Answer::ok(Value::Nil)),
            (Op::on(Function::Cas, key, vec![int(4), int(5)]), Answer::failed("not-done")),
            (Op::on(Function::Cas, key, vec![int(3), int(3)]), Answer::ok(Value::Nil)),
            (Op::on(Function::Cas, key, vec![int(3), int(5)]), Answer::ok(Value::Nil)),
            (Op::on(Function::Read, key, Value::Nil), Answer::ok(int(5))),
            (Op::on(Function::Release, key, Value::Nil), Answer::unknown("no-row")),
        ] {
            assert_eq!(sessions.ask(&op, 0).await, wanted, "{op}");
        }
        let step = |name: &str, key: &str, value: Value| Value::Vector(vec![name.into(), key.into(), value]);
        let txn = Op::new(Function::Txn, vec![step("w", "a", int(8)), step("r", "a", Value::Nil)]);
        let done = vec![step("w", "a", int(8)), step("r", "a", int(8))];
        assert_eq!(sessions.ask(&txn, 0).await, Answer::ok(done.into()));
    });
}
