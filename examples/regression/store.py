"""A set of numbers that is saved after each change. docs/regression-tests.md finds its bug, and fixes it."""

import socket
from pathlib import Path

FILE = Path("numbers")


def save_in_place(text: str) -> None:
    FILE.write_text(text)


def save_by_renaming(text: str) -> None:
    temporary = FILE.with_suffix(".new")
    temporary.write_text(text)
    temporary.replace(FILE)


save = save_in_place
numbers = FILE.read_text().split() if FILE.exists() else []
server = socket.create_server(("", 8000))
while True:
    with server.accept()[0] as client:
        try:
            path = client.recv(1024).decode().partition(" HTTP")[0].partition(" ")[2]
            if path.startswith("/add/"):
                numbers.append(path.removeprefix("/add/"))
                save(" ".join(numbers))
            client.sendall(f"HTTP/1.0 200 OK\r\n\r\n[{','.join(numbers)}]".encode())
        except ConnectionError:
            pass
