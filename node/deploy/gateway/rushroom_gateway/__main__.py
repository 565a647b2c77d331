"""Reads the settings, and serves RTMP and SRT until a signal arrives."""

import asyncio
import os
import re
import signal
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor

from .server import IngestServer
from .srt.transport import MissingLibraryError, SrtListener
from .transcoder import Budget

HTTP_THREADS = 128
# The listeners' settings have the names of MediaMTX, which the gateway of release 0.3.0 runs.
LISTENER_SETTING = re.compile(r"MTX_(RTMP(S?ADDRESS|ENCRYPTION|SERVERCERT|SERVERKEY)?|SRT(ADDRESS)?)")
SRT_PASSPHRASE = "MTX_PATHDEFAULTS_SRTPUBLISHPASSPHRASE"


def count_setting(name: str, default: int) -> int:
    value = os.environ.get(name, str(default))
    if not value.isdecimal():
        raise ValueError(f"{name} must be a whole number, not {value!r}")
    return int(value)


def address_setting(name: str, default: str) -> tuple[str | None, int]:
    host, colon, port = os.environ.get(name, default).rpartition(":")
    if not (colon and port.isdecimal() and int(port) < 2**16):
        raise ValueError(f"{name} must be HOST:PORT or :PORT")
    return host.strip("[]") or None, int(port)


def is_off(name: str) -> bool:
    return os.environ.get(name, "").lower() in ("no", "false")


def read_budget() -> Budget:
    cpus = sorted(os.sched_getaffinity(0), reverse=True)
    cores = count_setting("GATEWAY_TRANSCODE_CORES", max(1, len(cpus) // 2))
    if cores > len(cpus):
        raise ValueError(f"GATEWAY_TRANSCODE_CORES is {cores}, but only {len(cpus)} are available")
    return Budget(cpus[:cores], count_setting("GATEWAY_TRANSCODE_STREAMS", cores))


def read_listeners() -> list[tuple[str | None, int, ssl.SSLContext | None]]:
    encryption = os.environ.get("MTX_RTMPENCRYPTION", "no")
    if encryption not in ("no", "false", "optional", "strict", "yes", "true"):
        raise ValueError("MTX_RTMPENCRYPTION must be no, optional or strict")
    listeners: list[tuple[str | None, int, ssl.SSLContext | None]] = []
    if is_off("MTX_RTMP"):
        return listeners
    if encryption in ("no", "false", "optional"):
        listeners.append((*address_setting("MTX_RTMPADDRESS", ":1935"), None))
    if encryption not in ("no", "false"):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        try:
            tls.load_cert_chain(os.environ["MTX_RTMPSERVERCERT"], os.environ["MTX_RTMPSERVERKEY"])
        except (KeyError, OSError) as error:
            raise ValueError(f"MTX_RTMPSERVERCERT and MTX_RTMPSERVERKEY must name PEM files: {error}") from error
        listeners.append((*address_setting("MTX_RTMPSADDRESS", ":1936"), tls))
    return listeners


def open_srt_listener() -> SrtListener | None:
    # Child processes must not inherit it.
    passphrase = os.environ.pop(SRT_PASSPHRASE, "")
    if is_off("MTX_SRT"):
        return None
    if passphrase and not 10 <= len(passphrase.encode()) <= 79:
        raise ValueError(f"{SRT_PASSPHRASE} must have 10 to 79 bytes")
    host, port = address_setting("MTX_SRTADDRESS", ":8890")
    try:
        listener = SrtListener(host, port, passphrase)
    except MissingLibraryError as error:
        sys.stderr.write(f"rushroom-gateway: SRT is off, because {error}\n")
        return None
    sys.stderr.write(f"listening for SRT on {host or ''}:{port}\n")
    return listener


async def main() -> int:
    loop = asyncio.get_running_loop()
    loop.set_default_executor(ThreadPoolExecutor(HTTP_THREADS))
    stopping = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stopping.set)
    try:
        ingest, listeners = IngestServer(read_budget()), read_listeners()
        servers = [await asyncio.start_server(ingest.serve_rtmp, host, port, ssl=tls) for host, port, tls in listeners]
        srt = open_srt_listener()
    except (ValueError, OSError) as error:
        sys.stderr.write(f"rushroom-gateway: {error}\n")
        return os.EX_CONFIG if isinstance(error, ValueError) else 1
    for host, port, tls in listeners:
        sys.stderr.write(f"listening for {'RTMPS' if tls else 'RTMP'} on {host or ''}:{port}\n")
    for name in os.environ:
        if name.startswith("MTX_") and not LISTENER_SETTING.fullmatch(name):
            sys.stderr.write(f"rushroom-gateway: ignoring the unknown setting {name}\n")
    accepting = asyncio.create_task(ingest.serve_srt(srt)) if srt else None
    await stopping.wait()
    for server in servers:
        server.close()
    if accepting:
        accepting.cancel()
    await ingest.close()
    if srt:
        srt.close()
    return 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
