"""Replicated registers on PySyncObj. Usage: server.py ADDRESS NODES

The library forwards each command to the leader and reports its result when this node has applied it, so every
operation needs this node to have caught up. The protocol and the log lines are described in ../README.md.
"""

import os
import socket
import sys
import zlib
from collections.abc import Callable
from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf, replicated
from pysyncobj.poller import POLL_EVENT_TYPE

CLIENT_PORT, RAFT_PORT = 8000, 7000
ROLES = ("follower", "candidate", "leader")
TICK_SECONDS = 0.05

Response = tuple[int, str]
Respond = Callable[[Response], None]


class Reporter:
    """Logs the changes of a node's Raft state. It reads private fields, because old versions have no accessors."""

    def __init__(self, node: "Registers", others: list[str]) -> None:
        self.node, self.others = node, others
        self.lines: list[str] = []
        self.latest: dict[str, str] = {}
        self.role_and_term = ("", 0)
        self.commit = 0
        # A peer that is removed and added again starts a new replication stream, with a new match index.
        self.streams: dict[str, int] = {}
        self.stream_count = 0

    def field(self, name: str) -> Any:
        return getattr(self.node, "_SyncObj__" + name)

    def members(self) -> list[str]:
        return sorted(node.id for node in {self.field("selfNode"), *self.field("otherNodes")})

    def log_change(self, subject: str, line: str) -> None:
        if self.latest.get(subject) != line:
            self.latest[subject] = line
            self.lines.append(line)

    def observe(self) -> None:
        role, term = ROLES[self.field("raftState")], self.field("raftCurrentTerm")
        still_leader = role == "leader" and self.role_and_term == (role, term)
        self.role_and_term = (role, term)
        self.log_change("role", f"became {role} in term {term}")

        log, commit = self.field("raftLog"), self.field("raftCommitIndex")
        if commit != self.commit:
            self.commit = commit
            self.lines.append(f"log ends at {log[-1][1]}, commit index at {commit}")
            line = f"commit {commit}"
            if 0 <= commit - log[0][1] < len(log):
                line += f" has term {log[commit - log[0][1]][2]}"
                line += f" at the leader of term {term}" if still_leader else ""
            self.lines.append(line)

        # A membership change takes effect when it is appended, so only nodes with the same last entry must agree.
        if self.field("raftLastApplied") == log[-1][1] == self.field("leaderCommitIndex"):
            # A node always counts itself, even after its removal.
            for other in self.others:
                self.log_change(f"member {other}", f"member {other} is {other in self.members()} at {log[-1][1]}")

        peers = self.field("otherNodes") if role == "leader" else ()
        self.streams = {peer.id: self.streams.get(peer.id) or self.new_stream() for peer in peers}
        for peer in peers:
            match, following = self.field("raftMatchIndex")[peer], self.field("raftNextIndex")[peer]
            self.log_change(peer.id, f"stream {self.streams[peer.id]} to {peer.id} match {match} next {following}")

    def new_stream(self) -> int:
        self.stream_count += 1
        return self.stream_count

    def flush(self) -> None:
        self.observe()
        if self.lines:
            os.write(2, "".join(line + "\n" for line in self.lines).encode())
            self.lines.clear()


class Registers(SyncObj):  # type: ignore[misc]
    def __init__(self, address: str, nodes: list[str]) -> None:
        others = [f"{node}:{RAFT_PORT}" for node in nodes if node != address]
        # Snapshots contain only the attributes that are set after the base class is initialized.
        self.reporter = Reporter(self, others)
        conf = SyncObjConf(
            journalFile="journal",
            fullDumpFile="dump",
            logCompactionMinEntries=int(os.environ["SNAPSHOT"]),
            dynamicMembershipChange=True,
            raftMinTimeout=0.3,
            raftMaxTimeout=0.6,
            appendEntriesPeriod=0.09,
            connectionTimeout=2,
            connectionRetryTime=0.3,
            commandsWaitLeader=False,
            autoTick=False,
            useFork=False,
        )
        super().__init__(f"{address}:{RAFT_PORT}", others, conf)
        self.addOnTickCallback(self.reporter.flush)
        self.values: dict[str, str] = {}
        self.digest = 0

    def _SyncObj__onMessageReceived(self, node: object, message: object) -> None:
        super()._SyncObj__onMessageReceived(node, message)
        self.reporter.observe()

    @replicated  # type: ignore
    def execute(self, command: str) -> Response:
        self.digest = zlib.crc32(command.encode(), self.digest)
        self.reporter.lines.append(f"applied {self.reporter.field('raftLastApplied') + 1} digest {self.digest:x}")
        match command.split("/")[1:]:
            case ["read", key]:
                return (200, self.values[key]) if key in self.values else (404, "")
            case ["write", key, value]:
                self.values[key] = value
            case ["cas", key, old, value]:
                if self.values.get(key, "null") != old:
                    return 409, ""
                self.values[key] = value
            case _:
                return 400, ""
        return 200, ""

    def handle(self, path: str, respond: Respond) -> None:
        match path.split("/")[1:]:
            case [("add" | "remove") as change, address]:
                self.change_members(change == "add", f"{address}:{RAFT_PORT}", respond)
            case _ if self._getLeader() is None:
                respond((409, ""))
            case _:
                self.execute(path, callback=lambda result, error: respond((500, "") if error else result))

    def change_members(self, add: bool, node: str, respond: Respond) -> None:
        def is_done() -> bool:
            return (node in self.reporter.members()) == add

        def finish(_result: object, error: int) -> None:
            respond((200 if error == FAIL_REASON.SUCCESS and is_done() else 500, ""))

        if not self._isLeader():
            respond((409, ""))
        elif is_done():
            # An earlier attempt made the change. It is committed once a later entry is.
            self.execute("/read/members", callback=finish)
        elif add:
            self.addNodeToCluster(node, finish)
        else:
            self.removeNodeFromCluster(node, finish)


class Connection:
    """A client's HTTP connection, served by the library's event loop. Requests have no body."""

    def __init__(self, registers: Registers, client: socket.socket) -> None:
        self.registers, self.client, self.received = registers, client, b""
        registers._poller.subscribe(client.fileno(), self.receive, POLL_EVENT_TYPE.READ | POLL_EVENT_TYPE.ERROR)

    def receive(self, descriptor: int, _events: int) -> None:
        try:
            data = self.client.recv(4096, socket.MSG_DONTWAIT)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self.registers._poller.unsubscribe(descriptor)
            self.client.close()
            return
        self.received += data
        if self.received.endswith(b"\r\n\r\n"):
            path, self.received = self.received.split()[1].decode(), b""
            self.registers.handle(path, self.respond)

    def respond(self, response: Response) -> None:
        status, body = response
        try:
            self.client.sendall(f"HTTP/1.1 {status} \r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        except OSError:
            pass  # The client has timed out.


def main() -> None:
    address, nodes = sys.argv[1], sys.argv[2].split(",")
    registers = Registers(address, nodes)
    listener = socket.create_server((address, CLIENT_PORT))
    listener.setblocking(False)

    def accept(_descriptor: int, _events: int) -> None:
        try:
            Connection(registers, listener.accept()[0])
        except (BlockingIOError, ConnectionError):
            pass

    registers._poller.subscribe(listener.fileno(), accept, POLL_EVENT_TYPE.READ)
    while True:
        registers.doTick(TICK_SECONDS)


if __name__ == "__main__":
    main()
