//! A durable set of numbers, which is rewritten after each change. findings.py plants bugs in it.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;

static NUMBERS: Mutex<Vec<u64>> = Mutex::new(Vec::new());

fn save(numbers: &[u64]) -> io::Result<()> {
    let mut file = File::create("numbers.tmp")?;
    file.write_all(&numbers.iter().flat_map(|number| number.to_le_bytes()).collect::<Vec<u8>>())?;
    file.sync_data()?;
    fs::rename("numbers.tmp", "numbers")?;
    File::open(".")?.sync_all()
}

fn serve(mut client: TcpStream) -> io::Result<()> {
    let mut buffer = [0; 1024];
    while let length @ 1.. = client.read(&mut buffer)? {
        let request = String::from_utf8_lossy(&buffer[..length]);
        let added = request.split(' ').nth(1).and_then(|path| path.strip_prefix("/add/")?.parse().ok());
        let mut numbers = NUMBERS.lock().unwrap();
        let mut body = String::new();
        match added {
            Some(number) => {
                numbers.push(number);
                save(&numbers)?;
            }
            None => body = format!("{numbers:?}"),
        }
        client.write_all(format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
    }
    Ok(())
}

fn main() -> io::Result<()> {
    for bytes in fs::read("numbers").unwrap_or_default().chunks_exact(8) {
        NUMBERS.lock().unwrap().push(u64::from_le_bytes(bytes.try_into().unwrap()));
    }
    for client in TcpListener::bind("0.0.0.0:8000")?.incoming() {
        let client = client?;
        std::thread::spawn(move || serve(client));
    }
    Ok(())
}
