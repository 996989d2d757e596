//! Reads the exception out of a Python traceback, or out of a report that contains one.

pub(super) use duress_logs::PYTHON_TRACEBACK as TRACEBACK;

/// The headings under which Python's runtime, `asyncio` and `concurrent.futures` report an exception and carry on.
pub(super) const SWALLOWED: [&str; 6] = [
    "Exception in callback ",
    " exception was never retrieved",
    "Fatal error: protocol.",
    "Unhandled exception in ",
    "Exception ignored ",
    "exception calling callback for ",
];
/// The heading of an exception in a handler of `socketserver` or `http.server`.
pub(super) const HANDLER: &str = " during processing of request from ";

/// How many unrelated lines, such as the output of other threads, may precede an exception.
const MAX_UNRELATED_LINES: usize = 8;

/// The last exception of a chain, or the first member of an exception group.
pub(super) struct Exception<'a> {
    /// Its type and message: `KeyError: 'term'`.
    pub(super) line: &'a str,
    /// The file and line number of the innermost frame outside the standard library.
    pub(super) frame: Option<(&'a str, &'a str)>,
    /// The exception that it was explicitly raised from, or an empty string.
    pub(super) cause: &'a str,
}

impl<'a> Exception<'a> {
    /// The exception that `text` begins to report.
    pub(super) fn parse(text: &'a str) -> Option<Exception<'a>> {
        let mut frame = None;
        let mut cause = "";
        let mut unrelated = 0;
        let mut lines = text.lines().filter(|line| !line.trim().is_empty()).peekable();
        while let Some(line) = lines.next().filter(|_| unrelated <= MAX_UNRELATED_LINES) {
            // Exception groups draw a margin.
            let line = line.trim_start().strip_prefix("| ").unwrap_or(line).trim_end();
            if line.starts_with(' ') {
                frame = own_frame(line).or(frame);
            } else if !is_exception(line) {
                unrelated += usize::from(line != TRACEBACK);
            } else if lines.next_if(|next| next.contains("The above exception was the direct cause")).is_some() {
                cause = line;
            } else if lines.next_if(|next| next.contains("During handling of the above exception")).is_some() {
                cause = "";
            } else if lines.next_if(|next| next.contains("+-+---")).is_none() {
                return Some(Exception { line, frame, cause });
            }
        }
        None
    }

    /// The name of its type.
    pub(super) fn name(&self) -> &'a str {
        self.line.split(':').next().unwrap_or_default()
    }
}

fn own_frame(line: &str) -> Option<(&str, &str)> {
    let (file, rest) = line.trim_start().strip_prefix("File \"")?.split_once("\", line ")?;
    let is_standard = file.starts_with("<frozen ") || (file.contains("/lib/python3") && !file.contains("-packages/"));
    Some((file, rest.split(',').next()?)).filter(|_| !is_standard)
}

/// Tells `KeyError: 1` and `socket.timeout` from `handle: <Handle>` and `ERROR: slow peer`.
fn is_exception(line: &str) -> bool {
    let name = line.split(": ").next().unwrap_or_default();
    name.chars().all(|c| c.is_alphanumeric() || "_.<>".contains(c))
        && name.contains(char::is_lowercase)
        && (name.starts_with(char::is_uppercase) || name.contains('.'))
}
