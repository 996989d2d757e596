//! The built-in crash signatures: what common runtimes and servers print when they crash.
//!
//! A signature must not match anything that a healthy server logs, also while its peers are partitioned or killed.
//! Error messages and the stack traces of handled exceptions are therefore not signatures, unless an assertion failed.
//! An exception that only the runtime caught, at the end of a thread, task or callback, is not handled.

use std::sync::LazyLock;

use regex_lite::Regex;

use super::context::{Context, UNCAUGHT, regex};
use super::python::{Exception, HANDLER, SWALLOWED, TRACEBACK};

/// Whether an injected fault can explain a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// Like an abort, but a program that handles the error and carries on may print the same.
    Unclear,
    /// The program stopped on purpose. That is a reasonable response to a failing disk or to exhausted resources.
    Abort,
    /// A programming error, such as a bad memory access. No fault excuses it.
    Defect,
}

/// One crash message.
pub(super) struct Signature {
    /// Text that the line must contain. All literals are searched for in one pass.
    pub(super) literal: &'static str,
    /// A regular expression that the line must match as well.
    line: Option<Regex>,
    /// Inspects the surrounding lines. Returns `None` if they show that this is not a crash.
    classify: fn(&Context<'_>) -> Option<Severity>,
}

impl Signature {
    /// The severity of a line that contains [`literal`](Self::literal), or `None` if it is not a crash.
    pub(super) fn severity(&self, context: &Context<'_>) -> Option<Severity> {
        self.line.as_ref().is_none_or(|line| line.is_match(context.line)).then(|| (self.classify)(context))?
    }
}

/// The start of a line, after any timestamps or `service |` labels that a supervisor has added.
const START: &str = r"^(?:[\[\d][\dA-Z:.,+/\]-]* +|\S+ +\| +)*";

/// All signatures. In a line pattern, a leading `^` stands for [`START`].
pub(super) static SIGNATURES: LazyLock<Vec<Signature>> = LazyLock::new(|| {
    type Row = (&'static str, &'static str, fn(&Context<'_>) -> Option<Severity>);
    let rows: &[Row] = &[
        // Rust.
        ("panicked at", "", rust_panic),
        ("fatal runtime error", "", abort),
        ("has overflowed its stack", "", defect),
        ("memory allocation of", r"memory allocation of \d+ bytes failed", abort),
        // Go.
        ("panic: ", "^panic: ", abort),
        ("runtime error: ", r"panic(:| serving \S+) runtime error: ", defect),
        (" panic serving ", "http2?: panic serving ", |context| abort_unless(is_disconnect(context.line))),
        ("fatal error: ", r"(?:^|[\]:|] )fatal error: ", abort),
        ("fatal error: ", "^fatal error: (concurrent map|all goroutines are asleep|stack overflow|sync: )", defect),
        ("SIGSEGV: segmentation violation", "", defect),
        ("SIGABRT: abort", "", abort),
        ("WARNING: DATA RACE", "", defect),
        // C and C++: sanitizers, the C library, the standard libraries and the shell.
        ("Sanitizer", r"(Address|Thread|Memory|Leak|UndefinedBehavior)Sanitizer:", defect),
        ("runtime error: ", r"(\S:\d+:\d+|<unknown>): runtime error: ", defect),
        ("Assertion `", r"Assertion `.*' failed", abort),
        ("Assertion '", r":\d+: .*: Assertion '.*' failed\.", abort),
        ("Assertion failed: ", r"Assertion failed: .* \(\S+: \S+: \d+\)", abort),
        ("] Check failed: ", r"\bF\d{4,8} \S+ .*\] Check failed: ", abort),
        ("*** Check failure stack trace: ***", "", abort),
        ("terminate called ", "terminate called (after throwing|without an active exception|recursively)", abort),
        ("libc++abi: terminating", "", abort),
        ("*** stack smashing detected ***", "", defect),
        ("*** buffer overflow detected ***", "", defect),
        ("double free ", "double free (or corruption|detected)", defect),
        ("(): ", r"(malloc|free|realloc|munmap_chunk)\(\): (invalid|corrupted|unaligned|memory corruption)", defect),
        ("Segmentation fault", "", defect),
        ("(core dumped)", "", abort),
        // The JVM.
        ("A fatal error has been detected by the Java Runtime Environment", "", abort),
        ("There is insufficient memory for the Java Runtime Environment", "", abort),
        ("java.lang.OutOfMemoryError", "", abort),
        ("java.lang.StackOverflowError", "", defect),
        ("Exception in thread \"", "", java_exception),
        ("java.lang.AssertionError", r#"(?:^|: |" )java\.lang\.AssertionError\b"#, abort),
        // A field with the type. If the stack trace follows, that is the better finding.
        ("=java.lang.AssertionError", "", |context| {
            abort_unless(context.after.starts_with("java.lang.AssertionError"))
        }),
        // The last-resort handlers of Java and Node.js programs, which log what the runtime would print.
        ("ncaught", "", logged_as_uncaught),
        ("nhandled", "", logged_as_uncaught),
        // Python.
        (HANDLER, "", python_handler),
        (TRACEBACK, "", python_traceback),
        ("Fatal Python error: ", "", abort),
        // Node.js.
        ("Node.js v", r"^Node\.js v\d+\.\d+\.\d+\s*$", node_exception),
        ("UnhandledPromiseRejectionWarning: ", "", node_rejection),
        ("FATAL ERROR: ", "FATAL ERROR: .*out of memory", abort),
        ("# Fatal ", "^# Fatal (error in|JavaScript|process)", abort),
        // Erlang. A `CRASH REPORT` concerns one supervised process and is routine.
        ("Crash dump is being written to", "", abort),
        ("Kernel pid terminated", "", abort),
        // Redis and Valkey.
        (" BUG REPORT START", "(REDIS|VALKEY|KEYDB) BUG REPORT START", abort),
        ("crashed by signal: ", "", signal),
        ("=== ASSERTION FAILED", "", abort),
        ("Guru Meditation: ", "", abort),
        // PostgreSQL, in its stderr, csvlog and jsonlog formats.
        ("PANIC", r#"\bPANIC:  |,PANIC,[0-9A-Z]{5},|error_severity(=|":")PANIC"#, abort),
        ("TRAP: ", "TRAP: (failed Assert|FailedAssertion|BadArgument|BadState)", defect),
        ("was terminated by signal ", "", signal),
        // MySQL and MariaDB.
        (" got signal ", r"(mysqld|mariadbd) got signal ", signal),
        ("InnoDB", r"InnoDB(:|\]) Assertion failure|\[FATAL\] InnoDB|\[InnoDB\] \[FATAL\]", abort),
        // MongoDB.
        ("Fatal assertion", "", abort),
        ("Fatal Assertion", "", abort),
        ("Invariant failure", "", abort),
        ("aborting after ", r"aborting after (fassert|invariant)\(\) failure", abort),
        ("Got signal: ", "", signal),
        ("WT_PANIC", "", abort),
    ];
    let signature = |&(literal, line, classify): &Row| {
        let line = line.strip_prefix('^').map_or_else(|| line.to_owned(), |rest| format!("{START}{rest}"));
        Signature { literal, line: (!line.is_empty()).then(|| regex(&line)), classify }
    };
    let swallowed = SWALLOWED.map(|heading| -> Row { (heading, "", python_swallowed) });
    rows.iter().chain(&swallowed).map(signature).collect()
});

fn abort(_: &Context<'_>) -> Option<Severity> {
    Some(Severity::Abort)
}

fn abort_unless(is_harmless: bool) -> Option<Severity> {
    (!is_harmless).then_some(Severity::Abort)
}

fn defect(_: &Context<'_>) -> Option<Severity> {
    Some(Severity::Defect)
}

/// Classifies "signal N". Signals that come from outside, such as the SIGKILL of a crash fault, are not crashes.
fn signal(context: &Context<'_>) -> Option<Severity> {
    static NUMBER: LazyLock<Regex> = LazyLock::new(|| regex(r"signal:? (\d+)"));
    match &NUMBER.captures(context.line)?[1] {
        // SIGILL, SIGFPE and SIGSEGV.
        "4" | "8" | "11" => Some(Severity::Defect),
        // SIGABRT, and SIGBUS, which is how an I/O error reaches a program that uses mmap.
        "6" | "7" => Some(Severity::Abort),
        _ => None,
    }
}

fn rust_panic(context: &Context<'_>) -> Option<Severity> {
    static DEFECT: LazyLock<Regex> =
        LazyLock::new(|| regex(r"index out of bounds|attempt to \w+ (with overflow|by zero)|on a `None` value"));
    let is_defect = DEFECT.is_match(context.line) || DEFECT.is_match(context.message());
    let ends_connection = !context.line.contains("thread 'main'") && is_disconnect(context.message());
    if is_defect { Some(Severity::Defect) } else { abort_unless(ends_connection) }
}

/// Whether the text names an exception that a lost peer or a shutdown raises. Simple servers let those end the thread
/// of a connection. If one ends the whole node, the `node-ends` checker reports that.
fn is_disconnect(text: &str) -> bool {
    static DISCONNECT: LazyLock<Regex> = LazyLock::new(|| {
        regex(concat!(
            r"\b(Connection(Reset|Refused|Aborted)?Error|BrokenPipeError|TimeoutError|socket\.timeout",
            r"|IncompleteRead(Error)?|RemoteDisconnected|KeyboardInterrupt|No route to host|Network is unreachable",
            r"|Connect call failed|Connection timed out|Transport endpoint is not connected|i/o timeout",
            r"|(Socket|SocketTimeout|Connect|NoRouteToHost|ClosedChannel|Interrupted)Exception",
            r"|[Cc]onnection (reset|refused)|[Bb]roken pipe|ECONNRESET|ECONNREFUSED|EPIPE|ETIMEDOUT|EHOSTUNREACH",
            // A peer that goes away under TLS.
            r"|SSL(EOF|ZeroReturn)Error|UNEXPECTED_EOF_WHILE_READING|Remote host terminated the handshake",
            r"|socket disconnected before secure TLS|without sending TLS close_notify",
            // The drivers of PostgreSQL, MySQL and Redis, while their server is down or starts.
            r"|the database system is (starting up|shutting down|in recovery mode|not yet accepting connections)",
            r"|server closed the connection unexpectedly|terminating connection|Connection terminated|ConnectionTimeout",
            r"|MySQL server has gone away|(Lost connection|Can't connect) to MySQL server|is loading the dataset",
            // The wrappers of HTTP clients, and the kinds of Rust's I/O errors.
            r"|urlopen error .*timed out|(Read|Connect|Write)Timeout(Error)?|(Connect|MaxRetry|ClientConnector)Error",
            r"|ServerDisconnectedError|Http(Connect)?TimeoutException|socket hang up|ENETUNREACH",
            r"|kind: (TimedOut|WouldBlock|NotConnected|ConnectionAborted))\b",
        ))
    });
    DISCONNECT.is_match(text)
}

fn java_exception(context: &Context<'_>) -> Option<Severity> {
    let causes = context.stack().lines().filter(|line| line.starts_with("Caused by: "));
    abort_unless(causes.chain([context.line]).any(is_disconnect))
}

/// Frameworks use the same words for the errors of single requests, so only programming errors count.
fn logged_as_uncaught(context: &Context<'_>) -> Option<Severity> {
    static MISTAKE: LazyLock<Regex> = LazyLock::new(|| {
        regex(concat!(
            r"\b(NullPointer|\w*IndexOutOfBounds|ClassCast|Arithmetic|ConcurrentModification|NoSuchElement)Exception\b",
            r"|\b(Type|Reference|Assertion)Error\b",
        ))
    });
    let trace = context.logged_trace().filter(|_| !context.line.contains("UnhandledPromiseRejectionWarning"))?;
    let is_mistake = [context.line, context.message()].iter().any(|text| MISTAKE.is_match(text));
    // `fetch` reports every network error as a `TypeError`.
    abort_unless(
        !is_mistake || [context.line, trace].iter().any(|text| is_disconnect(text) || text.contains("fetch failed")),
    )
}

fn node_exception(context: &Context<'_>) -> Option<Severity> {
    abort_unless(is_disconnect(context.node_report()?))
}

/// Node.js warns twice about a rejection: with its error, and with advice.
fn node_rejection(context: &Context<'_>) -> Option<Severity> {
    let is_advice = context.line.contains("Warning: Unhandled promise rejection.");
    abort_unless(is_advice || is_disconnect(context.line) || is_disconnect(context.stack()))
}

/// Excuses the exceptions with which tasks and finalizers end during a shutdown.
fn python_swallowed(context: &Context<'_>) -> Option<Severity> {
    static SHUTDOWN: LazyLock<Regex> =
        LazyLock::new(|| regex(r"^\S*(CancelledError|SystemExit|Warning)\b|GeneratorExit|Event loop is closed"));
    let Exception { line, cause, .. } = context.python_exception()?;
    abort_unless(is_disconnect(line) || is_disconnect(cause) || SHUTDOWN.is_match(line))
}

/// A handler reads from its socket without any framing, so a peer that is cut off causes all kinds of parse errors. Only
/// programming errors count.
fn python_handler(context: &Context<'_>) -> Option<Severity> {
    static MISTAKE: LazyLock<Regex> = LazyLock::new(|| {
        regex("^(Attribute|Key|Name|NotImplemented|Recursion|Runtime|Type|UnboundLocal|ZeroDivision)Error$")
    });
    abort_unless(!MISTAKE.is_match(context.python_exception()?.name()))
}

/// Tells an uncaught exception from one that was caught and logged, as Patroni does whenever a peer is unreachable.
///
/// A traceback starts at the frame that caught the exception. For an uncaught one that is the top level of the program,
/// or the bootstrap function of a thread or process.
fn python_traceback(context: &Context<'_>) -> Option<Severity> {
    /// How many lines after the heading are searched for the first frame.
    const MAX_INTERLEAVED_LINES: usize = 64;
    static OUTERMOST: LazyLock<Regex> =
        LazyLock::new(|| regex(r", in (<module>|_run_module_as_main|_bootstrap_inner|_bootstrap)\s*$"));
    // The traceback is quoted in a line that could not be decoded, so the next lines are unrelated.
    if context.line.split_once(TRACEBACK).is_some_and(|(_, rest)| rest.starts_with(['\\', '"', '\''])) {
        return None;
    }
    let exception = context.python_exception();
    let name = exception.as_ref().map_or("", Exception::name);
    match &exception {
        Some(exception) if is_disconnect(exception.cause) => return None,
        // Also if a catch-all handler has logged it.
        _ if name == "AssertionError" => return Some(Severity::Abort),
        _ => {}
    }
    // Output of other threads can come between the heading and the first frame.
    let first_frame = context.after.lines().take(MAX_INTERLEAVED_LINES).find(|line| line.contains("  File \""));
    if first_frame.is_some_and(|frame| !OUTERMOST.is_match(frame)) || is_disconnect(context.message()) {
        return None;
    }
    match first_frame {
        // Only the runtime catches exceptions in these frames.
        Some(frame) if !frame.contains("<module>") => Some(Severity::Abort),
        // The process was killed right after the heading, so the exception may have been a handled one.
        None if context.message().is_empty() => None,
        _ => (!is_logged(context)).then_some(Severity::Unclear),
    }
}

/// Whether a handler logged a traceback that starts at the top level. The traceback of an uncaught exception looks the
/// same, so only the log record that precedes it can tell.
fn is_logged(context: &Context<'_>) -> bool {
    static PROBLEM: LazyLock<Regex> = LazyLock::new(|| {
        regex(concat!(
            r"(?i)\b(warn(ing)?|error|critical|fatal|exception|fail(ed|s|ure)?|cannot|can't|could not|couldn't|unable",
            r"|retry(ing)?|ignor(ed|ing)|skip(ped|ping)|fall(ing)? ?back|invalid|missing|unavailable|not found)\b",
        ))
    });
    if let Some(headline) = context.headline {
        return !UNCAUGHT.is_match(headline);
    }
    let mut before = context.before.lines().rev().filter(|line| !line.trim().is_empty());
    let is_chain = |line: &&str| line.starts_with("During handling of the above") || line.starts_with("The above exc");
    let mut previous = before.next();
    while previous.as_ref().is_some_and(is_chain) {
        previous = before.find(|line| line.contains(TRACEBACK)).and_then(|_| before.next());
    }
    // A logger may put the heading on the line of its record.
    let own = context.line.split(TRACEBACK).next().filter(|prefix| prefix.contains(char::is_alphabetic));
    own.into_iter().chain(previous).any(|record| PROBLEM.is_match(record) && !UNCAUGHT.is_match(record))
}

#[cfg(test)]
mod tests {
    use super::is_disconnect;

    #[test]
    fn a_database_that_starts_is_a_lost_peer_but_a_wrong_query_is_not() {
        let failed =
            r#"psycopg.OperationalError: connection failed: connection to server at "10.86.0.3", port 5432 failed"#;
        assert!(is_disconnect(&format!("{failed}: FATAL:  the database system is starting up")));
        assert!(is_disconnect("redis.exceptions.BusyLoadingError: Redis is loading the dataset in memory"));
        assert!(!is_disconnect(&format!(r#"{failed}: FATAL:  role "me" does not exist"#)));
        assert!(!is_disconnect(r#"psycopg.errors.UndefinedTable: relation "orders" does not exist"#));
    }
}
