//! Answers each line with the wall clock and the time since its start, in nanoseconds. If the line
//! holds a number, two timed waits of that many milliseconds come first.

use std::sync::mpsc;
use std::time::{Duration, Instant, UNIX_EPOCH};

fn main() {
    let start = Instant::now();
    let (_sender, receiver) = mpsc::channel::<()>();
    for line in std::io::stdin().lines() {
        if let Ok(duration) = line.unwrap().parse().map(Duration::from_millis) {
            std::thread::sleep(duration);
            receiver.recv_timeout(duration).unwrap_err();
        }
        println!("{} {}", UNIX_EPOCH.elapsed().unwrap().as_nanos(), start.elapsed().as_nanos());
    }
}
