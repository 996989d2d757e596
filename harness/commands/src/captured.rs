//! What hosts sent each other in a run of real processes, from its capture: the frames that `--pcap` wrote down when
//! they were sent, with what became of them.
//!
//! The format is pcapng (draft-ietf-opsawg-pcapng), as our fabric writes it. A file that is cut short or was edited
//! gives what is understood of it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;

use duress_core::history::{Host, Time};
use duress_local::PROBE_PORT;
use duress_report::diagram::Diagram;
use smol_str::SmolStr;

/// No block is longer: frames are cut to less.
const LONGEST: usize = 1 << 16;

/// Draws what happened in this time; `started` is when the run began, in ns since 1970.
pub(crate) fn draw(file: &Path, started: u64, from: Time, to: Time, diagram: &mut Diagram) -> std::io::Result<()> {
    let mut reader = BufReader::with_capacity(1 << 18, File::open(file)?);
    let mut hosts: Vec<Host> = Vec::new();
    let mut addresses: BTreeMap<[u8; 4], Host> = BTreeMap::new();
    while let Some((kind, block)) = next(&mut reader) {
        match kind {
            1 => hosts.push(name(&block).unwrap_or_default()),
            6 => {
                let Some(frame) = Frame::of(&block) else { continue };
                let Some(host) = hosts.get(frame.port as usize) else { continue };
                addresses.insert(frame.from, host.clone());
                let at = Time(frame.at.saturating_sub(started));
                if at > to {
                    break;
                }
                if at < from || frame.text.is_empty() {
                    continue;
                }
                let [source, target] = [frame.from, frame.to].map(|address| addresses.get(&address));
                if let (Some(source), Some(target)) = (source, target) {
                    let (source, target) = (source.clone(), target.clone());
                    diagram.sent(at, &source, &target, &frame.text);
                    if !frame.lost {
                        diagram.received(at, &source, &target, &frame.text);
                    }
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// The next block: its type, and what is in it.
fn next(reader: &mut impl Read) -> Option<(u32, Vec<u8>)> {
    let mut head = [0; 8];
    reader.read_exact(&mut head).ok()?;
    let length = number(&head, 4)? as usize;
    if !(12..=LONGEST).contains(&length) || !length.is_multiple_of(4) {
        return None;
    }
    let mut block = vec![0; length - 8];
    reader.read_exact(&mut block).ok()?;
    block.truncate(length - 12);
    Some((number(&head, 0)?, block))
}

fn number(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

/// The value of an option in a list of them.
fn option(mut list: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let code = u16::from_le_bytes(list.get(..2)?.try_into().ok()?);
        let length = usize::from(u16::from_le_bytes(list.get(2..4)?.try_into().ok()?));
        if code == wanted {
            return list.get(4..4 + length);
        }
        list = list.get(4 + length.next_multiple_of(4)..).filter(|_| code != 0)?;
    }
}

/// The name of an interface, which is its host's.
fn name(block: &[u8]) -> Option<Host> {
    Some(SmolStr::new(std::str::from_utf8(option(block.get(8..)?, 2)?).ok()?))
}

/// A frame as its host sent it.
struct Frame {
    port: u32,
    /// In ns since 1970.
    at: u64,
    lost: bool,
    from: [u8; 4],
    to: [u8; 4],
    /// What it carries; empty if that says nothing.
    text: String,
}

impl Frame {
    fn of(block: &[u8]) -> Option<Frame> {
        let at = u64::from(number(block, 4)?) << 32 | u64::from(number(block, 8)?);
        let length = number(block, 12)? as usize;
        let data = block.get(20..20usize.checked_add(length)?)?;
        let options = block.get(20 + length.next_multiple_of(4)..).unwrap_or_default();
        // Inbound at the fabric is what the host sent; the rest is forged.
        if option(options, 2)?.first()? & 3 != 1 {
            return None;
        }
        let lost = option(options, 1).is_some_and(|comment| comment.starts_with(b"dropped"));
        // Ethernet, then IPv4.
        let packet = data.get(14..).filter(|_| data[12..14] == [8, 0])?;
        let head = usize::from(packet.first()? & 15) * 4;
        let whole = usize::from(u16::from_be_bytes(packet.get(2..4)?.try_into().ok()?));
        let inner = packet.get(head..)?;
        let port = |at: usize| Some(u16::from_be_bytes(inner.get(at..at + 2)?.try_into().ok()?));
        let (kind, skipped) = match packet.get(9)? {
            6 => ("TCP", usize::from(inner.get(12)? >> 4) * 4),
            // Those by which the harness looks whether links are whole say nothing of the target.
            17 if port(2)? != PROBE_PORT => ("UDP", 8),
            _ => return None,
        };
        let bytes = whole.saturating_sub(head + skipped);
        let text = match bytes {
            0 => String::new(),
            _ => words(inner.get(skipped..).unwrap_or_default()).unwrap_or_else(|| format!("{kind}, {bytes} bytes")),
        };
        let address = |at: usize| packet.get(at..at + 4)?.try_into().ok();
        Some(Frame { port: number(block, 0)?, at, lost, from: address(12)?, to: address(16)?, text })
    }
}

/// The first words of what is text, as HTTP is.
fn words(payload: &[u8]) -> Option<String> {
    let line = payload.split(|byte| matches!(byte, b'\r' | b'\n')).next()?;
    let text = std::str::from_utf8(line.get(..line.len().min(40))?).ok()?;
    (text.len() > 3 && !text.contains(char::is_control)).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A block with its lengths.
    fn block(kind: u32, inside: &[u8]) -> Vec<u8> {
        let length = (inside.len() as u32 + 12).to_le_bytes();
        [&kind.to_le_bytes()[..], &length, inside, &length].concat()
    }

    fn interface(name: &str) -> Vec<u8> {
        let mut inside = vec![1, 0, 0, 0, 0, 0, 0, 0, 2, 0, name.len() as u8, 0];
        inside.extend(name.as_bytes());
        inside.resize(inside.len().next_multiple_of(4), 0);
        block(1, &inside)
    }

    fn frame(port: u32, at: u64, lost: bool, from: u8, to: u8, payload: &[u8]) -> Vec<u8> {
        let mut data = vec![0; 12];
        data.extend([8, 0, 0x45, 0]);
        data.extend((40 + payload.len() as u16).to_be_bytes());
        data.extend([0, 0, 0, 0, 64, 6, 0, 0, 10, 0, 0, from, 10, 0, 0, to]);
        data.extend([0; 12]);
        data.extend([0x50, 0, 0, 0, 0, 0, 0, 0]);
        data.extend(payload);
        let numbers = [port, (at >> 32) as u32, at as u32, data.len() as u32, data.len() as u32];
        let mut inside: Vec<u8> = numbers.iter().flat_map(|number| number.to_le_bytes()).collect();
        inside.extend(data);
        inside.resize(inside.len().next_multiple_of(4), 0);
        inside.extend([2, 0, 4, 0, 1, 0, 0, 0]);
        if lost {
            inside.extend(b"\x01\0\x08\0dropped:");
        }
        inside.extend([0; 4]);
        block(6, &inside)
    }

    #[test]
    fn frames_become_arrows_and_rubbish_ends_the_reading() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("capture.pcapng");
        let answer = frame(1, 1_100, true, 2, 1, b"HTTP/1.1 200 OK\r\n");
        let lost = |svg: &str| svg.matches('\u{2717}').count();
        let whole = [
            interface("n1"),
            interface("n2"),
            // Who is who is known once both have sent something.
            frame(1, 1_001, false, 2, 1, b""),
            frame(0, 1_002, false, 1, 2, b"GET /kv/x HTTP/1.1\r\n"),
            answer.clone(),
        ]
        .concat();
        for cut in [0, 1, 7, answer.len() - 1] {
            std::fs::write(&file, &whole[..whole.len() - cut]).unwrap();
            let mut diagram = Diagram::new(vec!["n1".into(), "n2".into()]);
            draw(&file, 1_000, Time(0), Time(1_000), &mut diagram).unwrap();
            let svg = diagram.svg(Time(0), Time(1_000), true);
            assert!(svg.contains("GET /kv/x") && svg.contains("HTTP/1.1 200 OK") == (cut == 0), "{cut}: {svg}");
            assert_eq!(lost(&svg), usize::from(cut == 0), "{svg}");
        }
    }
}
