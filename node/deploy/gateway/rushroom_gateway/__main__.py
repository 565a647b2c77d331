"""Reads the settings, opens the RTMP listeners, and runs MediaMTX for SRT until either is told to stop."""

import asyncio
import os
import signal
import socket
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor

from .server import IngestServer
from .transcoder import Budget

HTTP_THREADS = 128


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


def read_budget() -> Budget:
    cpus = sorted(os.sched_getaffinity(0), reverse=True)
    cores = count_setting("GATEWAY_TRANSCODE_CORES", max(1, len(cpus) // 2))
    if cores > len(cpus):
        raise ValueError(f"GATEWAY_TRANSCODE_CORES is {cores}, but only {len(cpus)} are available")
    return Budget(cpus[:cores], count_setting("GATEWAY_TRANSCODE_STREAMS", cores))


def read_listeners() -> list[tuple[str | None, int, ssl.SSLContext | None]]:
    """The RTMP settings have MediaMTX's names, like those of SRT."""
    encryption = os.environ.get("MTX_RTMPENCRYPTION", "no")
    if encryption not in ("no", "false", "optional", "strict", "yes", "true"):
        raise ValueError("MTX_RTMPENCRYPTION must be no, optional or strict")
    listeners: list[tuple[str | None, int, ssl.SSLContext | None]] = []
    if os.environ.get("MTX_RTMP", "").lower() in ("no", "false"):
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


async def start_mediamtx(rtmp_port: int, hook_port: int) -> asyncio.subprocess.Process:
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MTX_RTMP")}
    environment |= {"MTX_RTMPADDRESS": f"127.0.0.1:{rtmp_port}", "GATEWAY_HOOK_PORT": str(hook_port)}
    # An orphan would keep the SRT port from the next gateway.
    command = ["setpriv", "--pdeathsig", "INT", os.environ["MEDIAMTX"], "mediamtx.yml"]
    return await asyncio.create_subprocess_exec(*command, env=environment)


async def main() -> int:
    loop = asyncio.get_running_loop()
    loop.set_default_executor(ThreadPoolExecutor(HTTP_THREADS))
    with socket.create_server(("127.0.0.1", 0)) as unused:
        mediamtx_port = unused.getsockname()[1]
    try:
        ingest, listeners = IngestServer(read_budget(), mediamtx_port), read_listeners()
        servers = [await asyncio.start_server(ingest.serve_rtmp, host, port, ssl=tls) for host, port, tls in listeners]
    except (ValueError, OSError) as error:
        sys.stderr.write(f"rushroom-gateway: {error}\n")
        return os.EX_CONFIG if isinstance(error, ValueError) else 1
    for host, port, tls in listeners:
        sys.stderr.write(f"listening for {'RTMPS' if tls else 'RTMP'} on {host or ''}:{port}\n")
    hook = await asyncio.start_server(ingest.serve_srt_hook, "127.0.0.1", 0)
    mediamtx = await start_mediamtx(mediamtx_port, hook.sockets[0].getsockname()[1])

    def stop() -> None:
        if mediamtx.returncode is None:
            mediamtx.send_signal(signal.SIGINT)

    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop)
    status = await mediamtx.wait()
    for server in (*servers, hook):
        server.close()
    await ingest.close()
    return 1 if status else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
