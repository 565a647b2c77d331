"""Admits encoders, and runs one relay for each show or auction."""

import asyncio
import contextlib
import sys
import time

from .amf import ProtocolError
from .cluster import Stream
from .relay import KeyRefusedError, Relay
from .rtmp import CONNECTION_ERRORS, RtmpConnection
from .srt.transport import SrtConnection, SrtListener
from .transcoder import Budget

SETUP_TIMEOUT_S = 10
IDLE_TIMEOUT_S = 30
# Keeps clients with wrong keys from occupying the threads that running streams poll with.
MAX_CONCURRENT_AUTHORIZATIONS = 16

Connection = RtmpConnection | SrtConnection


class IngestServer:
    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._authorizations = asyncio.Semaphore(MAX_CONCURRENT_AUTHORIZATIONS)
        # Each room's encoder, and an event that is set once its relay has closed.
        self._encoders: dict[str, tuple[Connection, asyncio.Event]] = {}

    async def serve_rtmp(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            await self._serve(RtmpConnection(reader, writer))

    async def serve_srt(self, listener: SrtListener) -> None:
        # The event loop keeps only weak references to tasks.
        connections: dict[asyncio.Task[None], SrtConnection] = {}
        while True:
            connection = await listener.accept()
            task = asyncio.create_task(self._serve(connection))
            connections[task] = connection
            task.add_done_callback(lambda done: connections.pop(done).abort())

    async def _serve(self, connection: Connection) -> None:
        try:
            stream = await asyncio.wait_for(self._authorize(connection), SETUP_TIMEOUT_S)
        except (EOFError, ConnectionResetError):
            # A load balancer's health check.
            return
        except CONNECTION_ERRORS as error:
            sys.stderr.write(f"refused {connection.peer}: {str(error) or 'timed out'}\n")
            return
        stream.log(f"an encoder connected from {connection.peer}")
        connection.admit()
        await self._take_over(connection, stream)

    async def _take_over(self, connection: Connection, stream: Stream) -> None:
        """An encoder that changes networks reconnects before its old connection has timed out."""
        await self._disconnect(stream.room)
        self._encoders[stream.room] = (connection, asyncio.Event())
        try:
            await self._relay(connection, stream)
        except KeyRefusedError as refusal:
            stream.log(f"Rushroom refused the key ({refusal}); the encoder must reconnect with a valid one")
        except CONNECTION_ERRORS as error:
            stream.log(f"the encoder left: {error}")
        finally:
            self._encoders.pop(stream.room)[1].set()

    async def close(self) -> None:
        await asyncio.gather(*map(self._disconnect, self._encoders))

    async def _disconnect(self, room: str) -> None:
        while room in self._encoders:
            connection, closed = self._encoders[room]
            connection.abort()
            await closed.wait()

    async def _check_key(self, stream: Stream) -> int:
        async with self._authorizations:
            return (await stream.authorize(SETUP_TIMEOUT_S)).status

    async def _authorize(self, connection: Connection) -> Stream:
        """Nothing that the client sent is in a refusal's reason, because a garbled URL can have the key anywhere."""
        urls = await connection.accept()
        reason = "the stream's name must be live/ID?key=KEY, or publish:live/ID:key=KEY for SRT"
        if stream := next(filter(None, map(Stream.parse, urls)), None):
            if (status := await self._check_key(stream)) == 200:
                return stream
            reason = f"server replied with code {status}"
        elif keyless := next(filter(None, map(Stream.parse_room, urls)), None):
            # The refusal reaches the room's studio.
            await self._check_key(keyless)
        connection.refuse(reason)
        raise ProtocolError(reason)

    async def _relay(self, connection: Connection, stream: Stream) -> None:
        relay, received_at = Relay(stream, self._budget), time.monotonic()

        async def receive() -> None:
            nonlocal received_at
            while True:
                relay.push(await connection.receive())
                received_at = time.monotonic()

        tasks = [asyncio.create_task(receive()), asyncio.create_task(relay.run())]
        try:
            while (left_s := received_at + IDLE_TIMEOUT_S - time.monotonic()) > 0:
                failed, _ = await asyncio.wait(tasks, timeout=left_s, return_when=asyncio.FIRST_EXCEPTION)
                for task in failed:
                    task.result()
            raise TimeoutError(f"no data for {IDLE_TIMEOUT_S} s")
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            await relay.close()
