"""Fails or handles an error in the way that the second argument names, with the logger that the first names."""

import asyncio
import importlib
import logging
import socket
import sys
import threading
import urllib.request

style, case = sys.argv[1:]
logging.basicConfig(level=logging.INFO)
if style == "json":
    formatter = importlib.import_module("pythonjsonlogger.jsonlogger").JsonFormatter
    logging.root.handlers[0].setFormatter(formatter("%(levelname)s %(message)s"))
elif style != "plain":
    structlog = importlib.import_module("structlog")
    renderer = {
        "structlog-json": structlog.processors.JSONRenderer,
        "structlog-pairs": structlog.processors.KeyValueRenderer,
    }[style]
    steps = [structlog.stdlib.add_log_level, structlog.processors.format_exc_info]
    formatter = structlog.stdlib.ProcessorFormatter(processor=renderer(), foreign_pre_chain=steps)
    logging.root.handlers[0].setFormatter(formatter)


def apply() -> None:
    raise KeyError("term")  # The defect.


def check() -> None:
    assert not case, "the index is past the log"  # The assertion.


def handle() -> None:
    try:
        check() if case == "logged-assertion" else apply()
    except (KeyError, AssertionError):
        logging.getLogger().exception("the request failed")


def fetch_from_silent_peer() -> None:
    with socket.create_server(("127.0.0.1", 0), backlog=0) as peer, socket.create_connection(peer.getsockname()):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        opener.open(f"http://127.0.0.1:{peer.getsockname()[1]}/", timeout=0.05)


async def heartbeat() -> None:
    handle() if case == "handled-in-task" else apply()


async def start_task() -> None:
    asyncio.create_task(heartbeat())
    await asyncio.sleep(0.01)


log = logging.getLogger()
log.info("started")
if case == "uncaught":
    apply()
elif case == "uncaught-with-hook":
    sys.excepthook = lambda *error: log.critical("Uncaught exception", exc_info=error)
    apply()
elif case == "thread":
    log.error("a peer is slow")
    threading.Thread(target=apply).start()
elif case == "peer-timeout":
    threading.Thread(target=fetch_from_silent_peer).start()
elif case in ("task", "handled-in-task"):
    asyncio.run(start_task())
elif case in ("handled", "logged-assertion"):
    handle()
elif case == "handled-at-top-level":
    try:
        apply()
    except KeyError:
        log.warning("using the default term", exc_info=True)
elif case == "optional-import":
    try:
        importlib.import_module("optional_accelerator")
    except ImportError:
        log.info("running in pure Python", exc_info=True)
else:
    sys.exit(f"no case {case}")
