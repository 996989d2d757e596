"""Talks to its own server, and then compares the reply with $EXPECTED."""

import asyncio
import os
import unittest


class Listen(unittest.IsolatedAsyncioTestCase):
    async def test_reply(self):
        def reply(_, writer):
            writer.write(b"pong")
            writer.close()

        async with await asyncio.start_server(reply, "127.0.0.1") as server:
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
            self.assertEqual((await reader.read()).decode(), os.environ["EXPECTED"])
            writer.close()
