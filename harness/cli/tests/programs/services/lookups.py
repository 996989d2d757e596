"""Prints each change in the C library's answer for a name, and its time.

Usage: lookups.py NAME
"""

import socket
import sys
import time

ERRORS = {socket.EAI_AGAIN: "again", socket.EAI_NONAME: "no-name"}
last = None
while True:
    began = time.monotonic()
    try:
        answer = socket.getaddrinfo(sys.argv[1], 0)[0][4][0]
    except socket.gaierror as error:
        answer = "timeout" if time.monotonic() - began > 0.9 else ERRORS.get(error.errno, error.errno)
    # The host's own name never fails.
    assert socket.gethostbyaddr(socket.gethostname())[0] == socket.gethostname()
    if answer != last:
        print(answer, time.monotonic(), flush=True)
    last = answer
    time.sleep(0.02)
