"""The findings of the benchmark: the project of each, its bug, and the changes that it must survive."""

from dataclasses import dataclass, field

# A file of the project, a text in it, and the text that replaces it.
Edit = tuple[str, str, str]
BUILD = "build.sh"


@dataclass(frozen=True)
class Project:
    # Files and directories, relative to `benchmarks`.
    sources: list[str]
    # The first arguments of `duress hunt`.
    scenario: str
    # The contents of build.sh. `$PACKAGES` holds the installed versions of libraries.
    build: str
    # Changes that leave every bug in place, by their names.
    changes: dict[str, list[Edit]]
    # Versions of libraries, as benchmarks/run.py names them.
    packages: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Finding:
    project: Project
    # Further arguments of `duress hunt`.
    options: str
    bug: list[Edit]
    # These apply to the project with the bug.
    wrong_fix: list[Edit]
    # By default, the fix is the project without the bug.
    fix: list[Edit] | None = None


def after(file: str, text: str, added: str) -> list[Edit]:
    return [(file, text, text + added)]


def before(file: str, text: str, added: str) -> list[Edit]:
    return [(file, text, added + text)]


def store(source: str, build: str, changes: dict[str, list[Edit]]) -> Project:
    return Project([f"repros/{source}", "repros/store.yaml"], "store.yaml", build, changes)


C = store("store.c", "cc -O2 -g -pthread store.c -o store", {
    "optimization": [(BUILD, "-O2", "-O0")],
    "log lines": after("store.c", "request[received] = '\\0';", 'fprintf(stderr, "request of %zd bytes\\n", received);'),
    "edit": before("store.c", 'recover("base");', 'dprintf(creat("pid", 0600), "%d", getpid()); usleep(3000);'),
})
GO = store("store.go", "CGO_ENABLED=0 go build -o store store.go", {
    "optimization": [(BUILD, "go build", "go build -gcflags='-N -l'")],
    "log lines": after("store.go", "defer mutex.Unlock()", "\nlog.Println(request.Method, request.URL)"),
    "edit": before("store.go", "\tmutex.Lock()", 'response.Header().Set("Server", "store/1.1")\n'),
})
NODE = store("store.js", "install store.js store", {
    "optimization": [("store.js", "/usr/bin/env node", "/usr/bin/env -S node --no-opt")],
    "log lines": after("store.js", "async function handle(path) {", "console.error(new Date(), path);"),
    "edit": after("store.js", '"use strict";', 'const started = require("node:os").uptime();'),
})
RUST = store("store.rs", "rustc --edition 2021 -C opt-level=3 store.rs -o store", {
    "optimization": [(BUILD, "opt-level=3", "opt-level=0")],
    "log lines": before("store.rs", "let mut body", 'eprintln!("request: {added:?}");'),
    "edit": before("store.rs", "let mut buffer", "client.set_nodelay(true)?;"),
})
PYTHON = store("store.py", "install store.py store", {
    "optimization": [("store.py", "python3 -S", "python3 -SOO")],
    "log lines": before("store.py", "return self.last", 'print("issued", self.last, flush=True)\n        '),
    "edit": before("store.py", "import socket", "import json\n"),
})
C_RACES = Project(["repros/races.c", "repros/races.yaml"], "races.yaml", "cc -O2 -g -pthread races.c -o races", {
    "optimization": [(BUILD, "-O2", "-O0")],
    "log lines": before("races.c", "issue(text);", 'fputs("request\\n", stderr);'),
    "edit": before("races.c", "issue(text);", "if (request[0] == '#') break;"),
})
GO_RACES = Project(["repros/races.go", "repros/races.yaml"], "races.yaml", "CGO_ENABLED=0 go build -o races races.go", {
    "optimization": [(BUILD, "go build", "go build -gcflags='-N -l'")],
    "log lines": before("races.go", "fmt.Fprint(", "log.Println(request.Method, request.URL)\n"),
    "edit": before("races.go", "fmt.Fprint(", 'response.Header().Set("Server", "races/1.1")\n'),
})


def compose(name: str, tests: str) -> Project:
    build = "printf 'IMAGE=docker-archive:%s/compose/image.tar\\nFIXED=\\n' \"$PACKAGES\" >.env"
    return Project([f"compose/{name}"], f". {tests}", build, {
        "log lines": before("api.py", "self.send_response(200)", 'print("replying to", self.path)\n        '),
        "edit": after("api.py", "self.send_response(200)", '\n        self.send_header("Cache-Control", "no-store")'),
    }, ["compose"])


def pysyncobj(version: str, fixed: str) -> Project:
    build = f'rm -rf pysyncobj; cp -r "$PACKAGES/pysyncobj-{version}/pysyncobj" .'
    return Project(["pysyncobj/server.py", "pysyncobj/pysyncobj.yaml"], "pysyncobj.yaml --set target.vary={}", build, {
        "log lines": before("server.py", "self.registers.handle(path,", 'print("request", path, flush=True)\n            '),
        "edit": before("server.py", "import os\n", "import json\n"),
    }, [f"pysyncobj={version}", f"pysyncobj={fixed}"])


def published(version: str, fixed: str, invariant: str, options: str) -> Finding:
    """A bug of PySyncObj. A version has several, so the hunt checks only the invariant that this one violates."""
    settings = f"--set 'target.invariants={{{invariant}}}' {options}"
    slower = [("server.py", "connectionRetryTime=0.3", "connectionRetryTime=0.4")]
    return Finding(pysyncobj(version, fixed), settings, [], slower, [(BUILD, version, fixed)])


ETCD_SCRIPT = """printf '#!/bin/sh\\nexec %s "$@"\\n' "$PACKAGES/etcd-3.4.16/bin/etcd" >etcd.sh; chmod +x etcd.sh"""
ETCD_OPTIONS = """--set target.vary={} --set 'target.command.0="{here}/etcd.sh"'"""
ETCD = Project(["etcd/etcd.yaml"], f"etcd.yaml {ETCD_OPTIONS}", ETCD_SCRIPT, {
    "log lines": after(BUILD, '"$@"', " --debug"),
    "edit": after(BUILD, '"$@"', " --max-snapshots=6"),
}, ["etcd=3.4.16"])

REDIS = Project(["../examples/systems/redis-power-loss.yaml"], "redis-power-loss.yaml", "", {
    "log lines": before("redis-power-loss.yaml", "--appendfsync $FSYNC", "--loglevel debug "),
    "edit": before("redis-power-loss.yaml", "--appendfsync $FSYNC", "--hz 25 "),
})

IDS = "--set 'workload={kind: unique-ids, rate: 100, concurrency: 4}'"
FIX_COMPOSE = [(BUILD, "FIXED=", "FIXED=1")]
PARTITIONS = "--set 'faults=[{at: 500ms, every: 700ms, times: 10, duration: 701ms, partition: leader-alone}]'"
TRUNCATE = "require(ftruncate(log_file, 0) == 0);"
REWRITE_LOG = "require(write(log_file, numbers, length * sizeof *numbers) >= 0);"
SYNC_LOG = "require(fdatasync(log_file) == 0);"
LOCK = "pthread_mutex_lock(&counter_mutex);"
APPEND = "fs.appendFileSync("
SYNC_NODE_LOG = 'const file = fs.openSync("log", "a"); fs.fsyncSync(file); fs.closeSync(file);\n'
UNLOCK = "pthread_mutex_unlock(&counter_mutex);"
LOCK_RECORD = "pthread_mutex_lock(&record_mutex);"
RENAME = 'fs::rename("numbers.tmp", "numbers")?;'

FINDINGS = {
    "c-early-truncation": Finding(
        C, "",
        bug=[("store.c", TRUNCATE, ""), *before("store.c", "require(rename(", TRUNCATE)],
        wrong_fix=before("store.c", TRUNCATE, "fsync(directory);"),
    ),
    "c-rewritten-log": Finding(
        C, "--set 'faults=[{when: {writes: log, nth: 17}, duration: 250ms, kill: n1}]'",
        bug=[("store.c", "require(rename(", "if (0) require(rename("), *after("store.c", TRUNCATE, REWRITE_LOG)],
        wrong_fix=after("store.c", REWRITE_LOG, SYNC_LOG),
    ),
    "c-race": Finding(
        C, f"{IDS} --faults none",
        bug=[("store.c", LOCK, ""), ("store.c", "pthread_mutex_unlock(&counter_mutex);", "/* unlock */")],
        wrong_fix=[*after("store.c", "last++;", LOCK), ("store.c", "/* unlock */", "pthread_mutex_unlock(&counter_mutex);")],
    ),
    "c-missing-sync": Finding(
        C, "--faults power-loss",
        bug=[("store.c", SYNC_LOG, "/* sync */")],
        wrong_fix=[("store.c", "/* sync */", f"if (logged % 4 == 0) {SYNC_LOG}")],
    ),
    "go-rewrite-in-place": Finding(
        GO, "",
        bug=[("store.go", 'require(os.Rename("numbers.tmp", "numbers"))', ""), ("store.go", "numbers.tmp", "numbers")],
        wrong_fix=before("store.go", "data, _ :=", 'flush(".")\n'),
    ),
    "go-unsynced-rename": Finding(
        GO, "--faults power-loss",
        bug=[("store.go", 'flush(".")', "// sync")],
        wrong_fix=[("store.go", "// sync", 'if len(numbers)%4 == 0 {\nflush(".")\n}')],
    ),
    "node-early-reply": Finding(
        NODE, "",
        bug=[("store.js", "return add(", "return void add(")],
        wrong_fix=[("store.js", "BATCH_MILLISECONDS = 10", "BATCH_MILLISECONDS = 5")],
    ),
    "node-race": Finding(
        NODE, f"{IDS} --faults none",
        bug=[("store.js", "(lastIssued = lastIssued.then(issue))", "issue()")],
        wrong_fix=[("store.js", "return issue()", "return lastIssued.then(issue)")],
    ),
    "rust-remove-before-rename": Finding(
        RUST, "",
        bug=before("store.rs", RENAME, 'let _ = fs::remove_file("numbers");'),
        wrong_fix=before("store.rs", RENAME, 'File::open(".")?.sync_all()?;'),
    ),
    "rust-late-save": Finding(
        RUST, "",
        bug=[("store.rs", "save(&numbers)?;", ""), *after("store.rs", "body.len()).as_bytes())?;", "save(&numbers)?;")],
        wrong_fix=before("store.rs", "save(&numbers)?;", "client.flush()?;"),
    ),
    "python-late-reservation": Finding(
        PYTHON, IDS,
        bug=[("store.py", "self.last == self.limit", "self.last == self.limit + BLOCK")],
        wrong_fix=[("store.py", "BLOCK = 10", "BLOCK = 4")],
    ),
    "compose-pid-file": Finding(
        compose("pid-file", ""), "", [],
        wrong_fix=before("api.py", "signal.signal(", "signal.signal(signal.SIGINT, lambda *_: sys.exit())\n"),
        fix=FIX_COMPOSE,
    ),
    "compose-lost-job": Finding(
        compose("lost-job", "--test tests --audit audit"), "", [],
        wrong_fix=[("worker.py", "time.sleep(0.5)", "time.sleep(0.3)")],
        fix=FIX_COMPOSE,
    ),
    "compose-pool": Finding(
        compose("pool", ""), "-- python3 -m unittest", [],
        wrong_fix=[("api.py", "range(2)", "range(4)")],
        fix=FIX_COMPOSE,
    ),
    "pysyncobj-202": published(
        "0.3.15", "0.3.17", "", "--set 'faults=[{at: 500ms, every: 1s, times: 8, duration: 50ms, kill: all}]'"
    ),
    "pysyncobj-166": published("0.3.11", "0.3.12", "commit-index: {never_decreases: commit, per: incarnation}", PARTITIONS),
    "pysyncobj-167": published(
        "0.3.11", "0.3.12", "next-index: {holds: next > match, covers: reporting}",
        """--set 'faults=[{at: 0s, duration: 10s, delay: {links: [{from: all, to: all}], by: 60ms, jitter: 40ms}},
        {at: 500ms, every: 900ms, times: 10, duration: 10ms, reset: leader-alone}]'""",
    ),
    "pysyncobj-133": published(
        "0.3.7", "0.3.8", "same-members: {agree: member, at: [last, node], covers: reporting}",
        """--duration 4s --set target.environment.SNAPSHOT=1000
        --set 'faults=[{at: 500ms, remove-node: follower}, {at: 2s, duration: 50ms, kill: follower}]'""",
    ),
    "etcd-14370": Finding(
        ETCD,
        """--nodes 1 --set target.final_checks={} --set 'workload={kind: register, rate: 200}' --set 'faults=[
        {at: 0s, duration: 9s, slow-disk: {hosts: all, by: 15ms}},
        {at: 500ms, every: 1s, times: 8, duration: 50ms, power-loss: {hosts: all, torn: true}}]'""",
        [],
        wrong_fix=after(BUILD, '"$@"', " --backend-batch-interval=50ms"),
        fix=[(BUILD, "$PACKAGES/etcd-3.4.16", "/usr")],
    ),
    "preempt-c-increment": Finding(
        C_RACES, "",
        bug=[("races.c", f"{LOCK} /* issue */", ""), ("races.c", f"{UNLOCK} /* issued */", "")],
        wrong_fix=[("races.c", "last = number;", f"{LOCK} last = number; {UNLOCK}")],
    ),
    "preempt-c-lock-order": Finding(
        C_RACES, "",
        bug=[("races.c", f"{LOCK} {LOCK_RECORD} /* record */", f"{LOCK_RECORD} {LOCK}")],
        wrong_fix=[("races.c", "if (client % 2) record();", "if (client % 4 == 1) record();")],
    ),
    "preempt-go-two-sections": Finding(
        GO_RACES, "",
        bug=after("races.go", "number := last + 1", "\nmutex.Unlock()\nmutex.Lock()"),
        wrong_fix=[("races.go", "last = number", "if number > last {\nlast = number\n}")],
    ),
    # The remaining findings were chosen after the design of the check was complete.
    "late-go-unlocked-save": Finding(
        GO, "--faults none --rate 300",
        bug=[("store.go", "\t\tsave()", "mutex.Unlock()\nsave()\nmutex.Lock()")],
        wrong_fix=[("store.go", 'flush("numbers.tmp")', 'flush(".")')],
    ),
    "late-node-unsynced-log": Finding(
        NODE, "--faults power-loss", [],
        wrong_fix=before("store.js", APPEND, SYNC_NODE_LOG),
        fix=before("store.js", "for (const { number, done }", SYNC_NODE_LOG),
    ),
    "late-python-rewritten-reservation": Finding(
        PYTHON, IDS,
        bug=[("store.py", 'RESERVED.with_suffix(".tmp")', "RESERVED"), ("store.py", "temporary.replace(RESERVED)", "pass")],
        wrong_fix=[("store.py", "BLOCK = 10", "BLOCK = 25")],
    ),
    "late-rust-ignored-error": Finding(
        RUST, "--faults write-error,kill",
        bug=[("store.rs", "save(&numbers)?;", "let _ = save(&numbers);")],
        wrong_fix=[("store.rs", "let _ = save(&numbers);", "let _ = save(&numbers).or_else(|_| save(&numbers));")],
    ),
    "late-redis-everysec": Finding(
        REDIS, "", [],
        wrong_fix=before("redis-power-loss.yaml", "--appendfsync $FSYNC", "--aof-rewrite-incremental-fsync yes "),
        fix=[("redis-power-loss.yaml", "{FSYNC: everysec}", "{FSYNC: always}")],
    ),
}
