//! The built-in crash signatures: what common runtimes and servers print when they crash.
//!
//! A signature must not match anything that a healthy server logs, also while its peers are partitioned or killed.
//! Error messages and the stack traces of handled exceptions are therefore not signatures.

use std::sync::LazyLock;

use regex_lite::Regex;

/// Whether an injected fault can explain a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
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

/// Compiles a regular expression that is a constant of this module.
pub(super) fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a built-in pattern is valid")
}

/// The start of a line, after any timestamps or `service |` labels that a supervisor has added.
const START: &str = r"^(?:[\[\d][\dA-Z:.,+/\]-]* +|\S+ +\| +)*";

/// The first line of a Python stack trace.
pub(super) const TRACEBACK: &str = "Traceback (most recent call last):";

/// How many lines after [`TRACEBACK`] are searched for its first frame.
const MAX_INTERLEAVED_LINES: usize = 64;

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
        ("fatal error: ", r"(?:^|[\]:|] )fatal error: ", abort),
        ("fatal error: ", "^fatal error: (concurrent map|all goroutines are asleep|stack overflow|sync: )", defect),
        ("SIGSEGV: segmentation violation", "", defect),
        ("SIGABRT: abort", "", abort),
        ("WARNING: DATA RACE", "", defect),
        // C and C++: sanitizers, the C library, the standard libraries and the shell.
        ("Sanitizer", r"(Address|Thread|Memory|Leak|UndefinedBehavior)Sanitizer:", defect),
        ("runtime error: ", r"\.(c|cc|cpp|cxx|h|hh|hpp):\d+:\d+: runtime error: ", defect),
        ("Assertion `", r"Assertion `.*' failed", abort),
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
        // Python.
        (TRACEBACK, "", python_traceback),
        ("Fatal Python error: ", "", abort),
        // Node.js.
        ("Node.js v", r"^Node\.js v\d+\.\d+\.\d+\s*$", node_exception),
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
        ("PANIC", r#"\bPANIC:  |,PANIC,[0-9A-Z]{5},|"error_severity":"PANIC""#, abort),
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
    rows.iter().map(signature).collect()
});

fn abort(_: &Context<'_>) -> Option<Severity> {
    Some(Severity::Abort)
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
    Some(if is_defect { Severity::Defect } else { Severity::Abort })
}

/// Whether the text names an exception that a lost peer or a shutdown raises. Simple servers let those end the thread
/// of a connection. If one ends the whole node, the `node-ends` checker reports that.
fn is_disconnect(text: &str) -> bool {
    static DISCONNECT: LazyLock<Regex> = LazyLock::new(|| {
        regex(concat!(
            r"\b(Connection(Reset|Refused|Aborted)?Error|BrokenPipeError|TimeoutError|socket\.timeout",
            r"|IncompleteRead|RemoteDisconnected|KeyboardInterrupt|No route to host|Network is unreachable",
            r"|(Socket|SocketTimeout|Connect|NoRouteToHost|ClosedChannel|Interrupted)Exception",
            r"|Connection reset|Broken pipe|ECONNRESET|ECONNREFUSED|EPIPE|ETIMEDOUT|EHOSTUNREACH)\b",
        ))
    });
    DISCONNECT.is_match(text)
}

fn java_exception(context: &Context<'_>) -> Option<Severity> {
    (!is_disconnect(context.line)).then_some(Severity::Abort)
}

/// Node.js ends its report of an uncaught exception with a blank line and its version.
fn node_exception(context: &Context<'_>) -> Option<Severity> {
    let mut before = context.before.lines().rev();
    before.next().filter(|line| line.trim().is_empty())?;
    let mut report = before.take_while(|line| !line.trim().is_empty());
    (!report.any(is_disconnect)).then_some(Severity::Abort)
}

/// Tells an uncaught exception from one that was caught and logged, as Patroni does whenever a peer is unreachable.
///
/// A traceback starts at the frame that caught the exception. For an uncaught one that is the top level of the program,
/// or the bootstrap function of a thread or process.
fn python_traceback(context: &Context<'_>) -> Option<Severity> {
    static OUTERMOST: LazyLock<Regex> =
        LazyLock::new(|| regex(r", in (<module>|_run_module_as_main|_bootstrap_inner|_bootstrap)\s*$"));
    static LOG_RECORD: LazyLock<Regex> = LazyLock::new(|| regex(r"\b(ERROR|CRITICAL)\b"));
    // Output of other threads can come between the heading and the first frame.
    let first_frame = context.after.lines().take(MAX_INTERLEAVED_LINES).find(|line| line.contains("  File \""));
    if first_frame.is_some_and(|frame| !OUTERMOST.is_match(frame)) || is_disconnect(context.message()) {
        return None;
    }
    // The process was killed right after the heading, so the exception may have been a handled one.
    if first_frame.is_none() && context.message().is_empty() {
        return None;
    }
    // `logging.exception` at the top level prints a log record first, ahead of any chained tracebacks.
    let mut before = context.before.lines().rev().filter(|line| !line.trim().is_empty());
    let is_chain = |line: &&str| line.starts_with("During handling of the above") || line.starts_with("The above exc");
    let mut previous = before.next();
    while previous.as_ref().is_some_and(is_chain) {
        previous = before.find(|line| line.contains(TRACEBACK)).and_then(|_| before.next());
    }
    (!previous.is_some_and(|line| LOG_RECORD.is_match(line))).then_some(Severity::Abort)
}

/// A line and the text around it.
pub(super) struct Context<'a> {
    /// The lines before it.
    pub(super) before: &'a str,
    /// The line, without its line break.
    pub(super) line: &'a str,
    /// The lines after it.
    pub(super) after: &'a str,
}

impl Context<'_> {
    /// The line that says what went wrong, for runtimes that print it after the line that matched. Otherwise empty.
    pub(super) fn message(&self) -> &str {
        let mut after = self.after.lines();
        let message = if self.line.contains(TRACEBACK) {
            after.find(|line| !line.starts_with(' '))
        } else {
            after.next().filter(|_| self.line.contains("panicked at") && self.line.ends_with(':'))
        };
        message.unwrap_or_default()
    }
}
