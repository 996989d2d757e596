//! Runs an engine's client program, with bounds on its time and output.

use std::io::{Read, Write};
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use duress_engine::Failure;

use crate::batch::job::Reply;

const TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The maximum size of each output stream, in bytes.
const MAX_OUTPUT: u64 = 16 << 20;

/// Runs `command` with `input` on its standard input.
pub(crate) fn call(command: &mut Command, input: &str) -> Result<Reply, Failure> {
    let program = command.get_program().display().to_string();
    let failed = |reason: &str| Failure::Infrastructure(format!("{program} failed: {reason}"));
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|e| Failure::infrastructure(&format!("cannot run {program} from the PATH"), e))?;
    let stdin = child.stdin.take();
    let input = input.to_owned();
    // A client that does not read its input reports the reason itself.
    std::thread::spawn(move || stdin.map(|mut stdin| stdin.write_all(input.as_bytes())));
    let streams = [capture(child.stdout.take()), capture(child.stderr.take())];
    let deadline = Instant::now() + TIMEOUT;
    let status = loop {
        match child.try_wait().map_err(|e| failed(&e.to_string()))? {
            Some(status) => break status,
            None if Instant::now() < deadline => std::thread::sleep(POLL_INTERVAL),
            None => {
                let _ = child.kill().and_then(|()| child.wait());
                return Err(failed(&format!("no reply within {} s", TIMEOUT.as_secs())));
            }
        }
    };
    let [output, errors] = streams.map(|text| text.recv_timeout(deadline.saturating_duration_since(Instant::now())));
    match (status.success(), output) {
        (true, Ok(output)) => Ok(Reply { output, warnings: errors.unwrap_or_default() }),
        (true, Err(_)) => Err(failed(&format!("its output is unreadable or exceeds {} MiB", MAX_OUTPUT >> 20))),
        (false, _) => Err(failed(&format!("{} ({status})", errors.unwrap_or_default().trim()))),
    }
}

/// Reads a stream to its end in the background. Nothing arrives if it is too long.
fn capture(stream: Option<impl Read + Send + 'static>) -> Receiver<String> {
    let (sender, receiver) = mpsc::channel();
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        stream?.take(MAX_OUTPUT).read_to_end(&mut bytes).ok().filter(|length| (*length as u64) < MAX_OUTPUT)?;
        sender.send(String::from_utf8_lossy(&bytes).into_owned()).ok()
    });
    receiver
}
