"""An SRT listener and its connections, on the system's libsrt.

libsrt runs the protocol in its own threads, and has no file descriptor for asyncio to wait on. Its sockets are
therefore non-blocking, and polled.
"""

import asyncio
import contextlib
import ctypes
import functools
import socket
import time
import urllib.parse
from collections import deque

from ..flv import Tag
from .mpegts import Demuxer

LIBRARIES = [f"libsrt{tls}.so.{version}" for version in ("1.5", "1.4") for tls in ("", "-gnutls", "-openssl")]
# From srt.h.
SRTO_RCVSYN, SRTO_PASSPHRASE, SRTO_STREAMID, SRTO_IPV6ONLY = 2, 26, 46, 54
SRT_EASYNCRCV = 6002
MAX_PACKET_BYTES, MAX_STREAM_ID_BYTES = 1_500, 512
# libsrt's messages may quote a stream ID, and none is this severe.
LOG_ALERT = 1
BACKLOG = 64
ACCEPT_INTERVAL_S, READ_INTERVAL_S = 0.05, 0.01
# All connections share one thread, so each one pauses after it has used this much CPU time.
TURN_CPU_S = 0.005


class MissingLibraryError(OSError):
    """libsrt is not installed."""


@functools.cache
def _libsrt() -> ctypes.CDLL:
    for name in LIBRARIES:
        with contextlib.suppress(OSError):
            library = ctypes.CDLL(name)
            library.srt_getlasterror_str.restype = ctypes.c_char_p
            library.srt_setloglevel(LOG_ALERT)
            library.srt_startup()
            return library
    raise MissingLibraryError("libsrt is not installed (in Debian, libsrt1.5-gnutls)")


def _check(result: int) -> int:
    if result >= 0:
        return result
    kind = BlockingIOError if _libsrt().srt_getlasterror(None) == SRT_EASYNCRCV else OSError
    raise kind(f"SRT: {_libsrt().srt_getlasterror_str().decode()}")


def _sockaddr(host: str, port: int) -> bytes:
    family, *_, address = socket.getaddrinfo(host, port, type=socket.SOCK_DGRAM)[0]
    head, packed = bytes(ctypes.c_ushort(family)) + port.to_bytes(2, "big"), socket.inet_pton(family, str(address[0]))
    return head + (packed + bytes(8) if family == socket.AF_INET else bytes(4) + packed + bytes(4))


def _host_and_port(sockaddr: bytes) -> tuple[str, int]:
    family = ctypes.c_ushort.from_buffer_copy(sockaddr).value
    host = socket.inet_ntop(family, sockaddr[4:8] if family == socket.AF_INET else sockaddr[8:24])
    return host.removeprefix("::ffff:"), int.from_bytes(sockaddr[2:4], "big")


def stream_url(stream_id: str) -> str:
    """Converts `publish:PATH[:USER:PASSWORD]:QUERY`, which some encoders leave percent-encoded, to `PATH?QUERY`."""
    match urllib.parse.unquote(stream_id).partition("#")[0].split(":"):
        case ["publish", path, *rest]:
            return "?".join([path, *rest[-1:]])
    return ""


class SrtConnection:
    def __init__(self, handle: int, peer: tuple[str, int]) -> None:
        self.peer: object = peer
        self._handle = handle
        self._demuxer = Demuxer()
        self._tags: deque[Tag] = deque()

    async def accept(self) -> list[str]:
        text, size = ctypes.create_string_buffer(MAX_STREAM_ID_BYTES + 1), ctypes.c_int(MAX_STREAM_ID_BYTES + 1)
        _check(_libsrt().srt_getsockflag(self._handle, SRTO_STREAMID, text, ctypes.byref(size)))
        return [stream_url(text.value.decode(errors="replace"))]

    def admit(self) -> None:
        """The handshake has already ended, and libsrt has buffered the media since.

        libsrt can refuse a handshake, but every stream would stand still while the key is checked.
        """

    def refuse(self, _reason: str) -> None:
        self.abort()

    async def receive(self) -> Tag:
        while not self._tags:
            await asyncio.sleep(READ_INTERVAL_S)
            turn_ends_s = time.thread_time() + TURN_CPU_S
            packet = ctypes.create_string_buffer(MAX_PACKET_BYTES)
            with contextlib.suppress(BlockingIOError):
                while time.thread_time() < turn_ends_s:
                    if not (size := _check(_libsrt().srt_recvmsg(self._handle, packet, MAX_PACKET_BYTES))):
                        raise EOFError("the peer closed the connection")
                    self._tags.extend(self._demuxer.feed(packet.raw[:size]))
        return self._tags.popleft()

    def abort(self) -> None:
        _libsrt().srt_close(self._handle)


class SrtListener:
    def __init__(self, host: str | None, port: int, passphrase: str) -> None:
        self._handle = _check(_libsrt().srt_create_socket())
        off = bytes(ctypes.c_int(0))
        # Accepted sockets inherit these.
        for option, value in ((SRTO_RCVSYN, off), (SRTO_IPV6ONLY, off), (SRTO_PASSPHRASE, passphrase.encode())):
            _check(_libsrt().srt_setsockflag(self._handle, option, value, len(value)))
        address = _sockaddr(host or ("::" if socket.has_dualstack_ipv6() else "0.0.0.0"), port)
        _check(_libsrt().srt_bind(self._handle, address, len(address)))
        _check(_libsrt().srt_listen(self._handle, BACKLOG))

    async def accept(self) -> SrtConnection:
        address = ctypes.create_string_buffer(128)
        while True:
            await asyncio.sleep(ACCEPT_INTERVAL_S)
            if (handle := _libsrt().srt_accept(self._handle, address, ctypes.byref(ctypes.c_int(len(address))))) >= 0:
                return SrtConnection(handle, _host_and_port(address.raw))

    def close(self) -> None:
        """Also ends libsrt's threads, which must not run while the process exits."""
        _libsrt().srt_close(self._handle)
        _libsrt().srt_cleanup()
