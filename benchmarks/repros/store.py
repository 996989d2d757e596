#!/usr/bin/python3 -S
"""A durable counter, which reserves its numbers in blocks. findings.py plants bugs in it."""

import socket
from pathlib import Path

BLOCK = 10
RESERVED = Path("reserved")


class Counter:
    def __init__(self) -> None:
        self.last = self.limit = int(RESERVED.read_text()) if RESERVED.exists() else 0

    def reserve(self) -> None:
        self.limit += BLOCK
        temporary = RESERVED.with_suffix(".tmp")
        temporary.write_text(str(self.limit))
        temporary.replace(RESERVED)

    def issue(self) -> int:
        if self.last == self.limit:
            self.reserve()
        self.last += 1
        return self.last


def main() -> None:
    counter, server = Counter(), socket.create_server(("", 8000))
    while True:
        with server.accept()[0] as client:
            try:
                if client.recv(1024):
                    body = str(counter.issue())
                    headers = f"Connection: close\r\nContent-Length: {len(body)}"
                    client.sendall(f"HTTP/1.1 200 OK\r\n{headers}\r\n\r\n{body}".encode())
            except ConnectionError:
                pass


main()
