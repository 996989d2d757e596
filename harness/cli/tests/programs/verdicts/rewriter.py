"""A set whose file is empty for a moment during each update."""

import socket

with open("set", "a+") as file:
    file.seek(0)
    items = file.read().split()
listener = socket.create_server(("", 8000))
while True:
    with listener.accept()[0] as client:
        request = client.recv(1024).decode().split()
        if request[:1] == ["PUT"]:
            items.append(request[1].rpartition("/")[2])
            with open("set", "w") as file:
                file.write(" ".join(items))
        if request:
            client.send(f"HTTP/1.0 200 OK\r\n\r\n[{','.join(items)}]".encode())
