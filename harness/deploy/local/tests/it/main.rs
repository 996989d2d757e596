//! Tests the local backend with real namespaces, interfaces, processes and signals.
//!
//! This uses a custom test harness, because a sandbox must start single-threaded. Each case runs in its own process as
//! the current user and, if that is root, again as the user `nobody`.

mod cases;
mod inside;
mod node;

use std::env;
use std::io::{Read, Seek};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode, ExitStatus, Stdio};

use duress_testkit::Case;
use nix::unistd::{alarm, geteuid};

/// The user that owns nothing, by convention (user_namespaces(7)).
const NOBODY: u32 = 65534;
/// The timeout of a case, in seconds.
const TIMEOUT_SECS: u32 = 60;

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args.as_slice() {
        ["case", name] => {
            alarm::set(TIMEOUT_SECS);
            (cases::find(name).expect("a case by that name").run)();
            ExitCode::SUCCESS
        }
        ["missing"] => {
            print!("{}", duress_local::preflight());
            ExitCode::from(u8::from(!duress_local::preflight().ok()))
        }
        ["inside", mode, rest @ ..] => inside::main(mode, rest),
        ["node", mode] => node::main(mode),
        ["victim", path] => cases::victim(path),
        _ => run_all(),
    }
}

fn run_all() -> ExitCode {
    let users: &[(&str, Option<u32>)] =
        if geteuid().is_root() { &[("", Some(NOBODY)), ("::as_root", None)] } else { &[("", None)] };
    let mut tests = Vec::new();
    for &(suffix, user) in users {
        let missing = missing(user).map(|report| {
            let user_name = user.map_or("this user", |_| "nobody");
            format!("what runs as {user_name} needs more than there is here:\n{report}")
        });
        for case in cases::ALL {
            let run = move || {
                let (status, output) = run_one(case.name, user);
                if !status.success() {
                    return Err(format!("{status}\n{output}"));
                }
                // Show measurements even when the case passes.
                output.lines().filter(|line| line.starts_with("measured: ")).for_each(|line| println!("     {line}"));
                Ok(())
            };
            tests.push(Case::new(format!("{}{suffix}", case.name), run).lacking(missing.clone()));
        }
    }
    duress_testkit::run_cases(tests)
}

/// Runs a case and returns its status and output. The output goes to a file, because a pipe would stay open as long as
/// any leaked process.
fn run_one(case: &str, user: Option<u32>) -> (ExitStatus, String) {
    let mut output = tempfile::tempfile().expect("a file");
    let copy = || output.try_clone().expect("a file can be opened twice");
    let mut command = this_program(&["case", case], user);
    let status = command.stdin(Stdio::null()).stdout(copy()).stderr(copy()).status();
    let mut text = Vec::new();
    output.rewind().and_then(|()| output.read_to_end(&mut text)).expect("the output is readable");
    (status.expect("this program can be started"), String::from_utf8_lossy(&text).into_owned())
}

/// The preflight report, if a prerequisite is missing for `user`.
fn missing(user: Option<u32>) -> Option<String> {
    let output = this_program(&["missing"], user).output().expect("this program can be started");
    (!output.status.success()).then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

fn this_program(args: &[&str], user: Option<u32>) -> Command {
    // The user `nobody` may have no access to the executable's directory. This path avoids the lookup.
    let mut command = Command::new("/proc/self/exe");
    command.args(args).current_dir("/");
    if let Some(id) = user {
        command.uid(id).gid(id);
    }
    command
}
