"""Admits encoders, and runs one relay for each show or auction."""

import asyncio
import contextlib
import sys
import time

from .amf import ProtocolError
from .cluster import Stream
from .relay import KeyRefusedError, Relay
from .rtmp import CONNECTION_ERRORS, Connection
from .transcoder import Budget

SETUP_TIMEOUT_S = 10
IDLE_TIMEOUT_S = 30
# Keeps clients with wrong keys from occupying the threads that running streams poll with.
MAX_CONCURRENT_AUTHORIZATIONS = 16


class IngestServer:
    def __init__(self, budget: Budget, mediamtx_port: int) -> None:
        self._mediamtx_port = mediamtx_port
        self._budget = budget
        self._authorizations = asyncio.Semaphore(MAX_CONCURRENT_AUTHORIZATIONS)
        # Each room's encoder, and an event that is set once its relay has closed.
        self._encoders: dict[str, tuple[Connection, asyncio.Event]] = {}

    async def serve_rtmp(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        connection, peer = Connection(reader, writer), writer.get_extra_info("peername")
        with contextlib.closing(writer):
            try:
                stream = await asyncio.wait_for(self._authorize(connection), SETUP_TIMEOUT_S)
            except (EOFError, ConnectionResetError):
                # A load balancer's health check.
                return
            except CONNECTION_ERRORS as error:
                sys.stderr.write(f"refused {peer}: {str(error) or 'timed out'}\n")
                return
            stream.log(f"an encoder connected from {peer}")
            connection.admit()
            await self._take_over(connection, stream)

    async def serve_srt_hook(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Reads the stream that `republish` names from MediaMTX. Any local user can reach this listener."""
        with contextlib.closing(writer), contextlib.suppress(*CONNECTION_ERRORS, ValueError):
            line = await asyncio.wait_for(reader.readline(), SETUP_TIMEOUT_S)
            stream = Stream.parse(line.decode())
            if not stream or await self._check_key(stream) != 200:
                return
            connection = Connection(*await asyncio.open_connection("127.0.0.1", self._mediamtx_port))
            with contextlib.closing(connection.writer), contextlib.suppress(*CONNECTION_ERRORS):
                await asyncio.wait_for(connection.play(f"{stream.room}?key={stream.key}"), SETUP_TIMEOUT_S)
                await self._take_over(connection, stream)
                if connection.writer.is_closing():
                    return
            # If the hook outlives the stream, the encoder is still connected, but MediaMTX cannot pass its tracks on.
            await asyncio.sleep(1)
            if not reader.at_eof():
                await stream.report("other")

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
            connection.writer.transport.abort()
            await closed.wait()

    async def _check_key(self, stream: Stream) -> int:
        async with self._authorizations:
            return (await stream.authorize(SETUP_TIMEOUT_S)).status

    async def _authorize(self, connection: Connection) -> Stream:
        reason = "the stream's name must be live/ID?key=KEY"
        if stream := next(filter(None, map(Stream.parse, await connection.accept())), None):
            if (status := await self._check_key(stream)) == 200:
                return stream
            reason = f"server replied with code {status} for live/{stream.room}"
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
