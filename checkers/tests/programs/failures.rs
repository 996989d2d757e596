//! Fails or handles an error in the way that the second argument names, with the log format that the first names.

use std::backtrace::Backtrace;
use std::io::Read;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;
use std::{env, panic, thread};

fn log(style: &str, message: &str) {
    match style {
        "json" => eprintln!(r#"{{"level":"ERROR","fields":{{"message":{message:?}}},"target":"node"}}"#),
        "logfmt" => eprintln!("level=error msg={message:?} target=node"),
        _ => eprintln!("\x1b[31mERROR\x1b[0m node: {message}"),
    }
}

fn apply() {
    "x".parse::<u64>().unwrap(); // The defect.
}

fn read_from_silent_peer() {
    let peer = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut stream = TcpStream::connect(peer.local_addr().unwrap()).unwrap();
    stream.set_read_timeout(Some(Duration::from_millis(10))).unwrap();
    stream.read_exact(&mut [0]).unwrap();
}

fn main() {
    let [_, style, case] = &env::args().collect::<Vec<_>>()[..] else { return };
    if style != "plain" {
        let style = style.clone();
        let name = || thread::current().name().unwrap_or("<unnamed>").to_owned();
        panic::set_hook(Box::new(move |info| log(&style, &format!("thread '{}' {info}", name()))));
    }
    match case.as_str() {
        "panic" => apply(),
        "thread" => drop(thread::spawn(apply).join()),
        "peer-timeout" => drop(thread::spawn(read_from_silent_peer).join()),
        _ => log(style, &format!("the request failed: {:?}\n{}", "x".parse::<u64>(), Backtrace::force_capture())),
    }
}
