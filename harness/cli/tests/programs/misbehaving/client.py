"""A client program for the workloads that the built-in clients do not know. Usage: client.py ADDRESS"""
import _socket
import json
import sys


def perform(name, key, value):
    connection = _socket.socket()
    connection.settimeout(0.3)
    connection.connect((sys.argv[1], 8000))
    connection.sendall(f"POST /{name}/{key} HTTP/1.1\r\nContent-Length: {len(value)}\r\n\r\n{value}".encode())
    connection.shutdown(_socket.SHUT_WR)
    reply = b""
    while part := connection.recv(65536):
        reply += part
    head, body = reply.split(b"\r\n\r\n")
    return {"type": "ok", **json.loads(body)} if b" 200 " in head else {"type": "fail", "error": "busy"}


for request in map(json.loads, sys.stdin):
    try:
        key = "all" if request.get("key") is None else request["key"]
        answer = perform(request["f"], key, json.dumps(request.get("value")))
    except (OSError, ValueError):
        answer = {"type": "info", "error": "no-reply"}
    print(json.dumps(answer), flush=True)
