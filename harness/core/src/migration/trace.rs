//! The text of a trace, which is all that releases before 0.2.1 stored of a simulated run's events.

use serde_json::{Value, json};

/// The file in a run's directory had at most 256 MiB of messages and log lines.
pub const MAX_BYTES: u64 = 512 << 20;

/// The event of `events.jsonl` for a line such as `1.500000s  n1:40000 -> n2:6379 tcp PING` or `1.500000s  n1 | ready`.
/// `None` for the other lines, which repeat the history.
pub fn event(line: &str) -> Option<Value> {
    let (seconds, rest) = line.trim_start().split_once("s  ")?;
    let time = (seconds.parse::<f64>().ok()? * 1e9) as u64;
    let (source, rest) = rest.split_once(' ')?;
    if let Some(text) = rest.strip_prefix("| ") {
        let (node, sidecar) = source.split_once('/').map_or((source, None), |(node, name)| (node, Some(name)));
        return Some(json!({"time": time, "host": node, "detail": {"log": {"sidecar": sidecar, "text": text}}}));
    }
    let ["->", destination, protocol, contents] = rest.splitn(4, ' ').collect::<Vec<_>>()[..] else { return None };
    let (from, from_port) = source.split_once(':')?;
    let (to, to_port) = destination.split_once(':')?;
    let dropped = contents.strip_prefix("dropped ");
    let payload = match dropped.unwrap_or(contents) {
        "[SYN]" => json!("connect"),
        "[FIN]" => json!("close"),
        "[RST]" => json!("reset"),
        data => json!({"data": data}),
    };
    let message = json!({
        "to": to,
        "ports": [from_port.parse::<u16>().ok()?, to_port.parse::<u16>().ok()?],
        "protocol": protocol,
        "is_dropped": dropped.is_some(),
        "transit_ns": 0,
        "payload": payload,
    });
    Some(json!({"time": time, "host": from, "detail": {"message": message}}))
}
