"""Runs the stand-in of a payment provider, with the customers and charges that a fixture refers to.

A stand-in keeps its state in memory, and derives its ids from a seed. The recorder therefore logs every request that
changes it, and a test replays those requests at their recorded times.
"""

import os
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Self

from cluster import Response, binary, environment, libfaketime, remove_faketime_files, request

from stored.server import BackgroundServer, SerialServer

FORWARDED_HEADERS = ("Authorization", "Content-Type", "Idempotency-Key", "Stripe-Account", "Stripe-Version")


@dataclass(frozen=True)
class Provider:
    """A stand-in's program and ports. Orders store the URLs of payment pages, so fixtures depend on `port`."""

    program_name: str
    port: int
    proxy_port: int
    arguments: tuple[str, ...] = ()
    # The prefixes of the paths for which even a GET uses up an id.
    changing_reads: tuple[str, ...] = ()
    # Adapts a recorded body to the rules that the stand-in has gained since the recording.
    adapt_body: Callable[[str], str] = str

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def proxy_url(self) -> str:
        return f"http://127.0.0.1:{self.proxy_port}"

    def program(self) -> Path:
        name = self.program_name
        variable = f"{name.upper().replace('-', '_')}_BIN"
        path = Path(os.environ.get(variable) or binary().with_name(name)).resolve()
        if not path.is_file():
            raise RuntimeError(f"{path} is not a file: run `cargo build -p {name}`, or set {variable}")
        return path


@dataclass(frozen=True)
class Call:
    """A request that may have changed the stand-in, with the status and the object id of its response."""

    at_s: int
    method: str
    path: str
    headers: dict[str, str]
    body: str
    status: int
    id: str | None


def _object_id(response: Response) -> str | None:
    body = response.json() if response.headers.get_content_type() == "application/json" else None
    return body.get("id") if isinstance(body, dict) else None


def require_status(status: int, response: Response) -> Response:
    if response.status != status:
        raise AssertionError(f"expected status {status}, got {response.status}: {response.body!r}")
    return response


class StandIn:
    """A context manager that runs a stand-in, in the state that `calls` leave. It sends no webhooks."""

    def __init__(self, provider: Provider, directory: Path, calls: list[Call]) -> None:
        self.provider = provider
        self.clock_file = directory / "stand-in-clock"
        self.clock_offset_s = 0
        self.calls = calls

    def __enter__(self) -> Self:
        self.set_clock(0)
        clock = libfaketime() | {"FAKETIME_TIMESTAMP_FILE": str(self.clock_file), "FAKETIME_NO_CACHE": "1"}
        provider = self.provider
        command = [str(provider.program()), "--listen", f"127.0.0.1:{provider.port}", *provider.arguments]
        self.process = subprocess.Popen(command, env=environment() | clock, stdout=subprocess.PIPE)
        try:
            if not (self.process.stdout and self.process.stdout.readline()):
                raise RuntimeError(f"{provider.program_name} did not start at {provider.url}")
            for call in self.calls:
                self._replay(call)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()
        remove_faketime_files(self.process.pid)

    def set_clock(self, offset_s: int) -> None:
        """Sets how far the stand-in's wall clock is ahead of this machine's."""
        staged = self.clock_file.with_suffix(".new")
        staged.write_text(f"{offset_s:+}\n")
        staged.replace(self.clock_file)
        self.clock_offset_s = offset_s

    def _replay(self, call: Call) -> None:
        self.set_clock(call.at_s - int(time.time()))
        body = self.provider.adapt_body(call.body)
        response = request(self.provider.url + call.path, call.method, body.encode(), call.headers)
        if (response.status, _object_id(response)) != (call.status, call.id):
            name = self.provider.program_name
            raise RuntimeError(f"{name} no longer reproduces {call}: {response.status} {response.body!r}")


class RecordingProxy(BackgroundServer):
    """A context manager that forwards requests to a stand-in one at a time, and logs them. Only for recording."""

    def __init__(self, stand_in: StandIn) -> None:
        self.stand_in = stand_in
        self.calls: list[Call] = []
        # While this is set, every request gets a 503.
        self.is_down = False
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            def forward(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
                headers = {name: self.headers[name] for name in FORWARDED_HEADERS if name in self.headers}
                status, content = proxy.forward(self.command, self.path, headers, body)
                self.send_response_only(status)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            do_GET = do_POST = do_PUT = do_DELETE = forward

        super().__init__(SerialServer(("127.0.0.1", stand_in.provider.proxy_port), Handler))

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> tuple[int, bytes]:
        if self.is_down:
            return 503, b""
        response = request(self.stand_in.provider.url + path, method, body or None, headers)
        if method != "GET" or path.startswith(self.stand_in.provider.changing_reads):
            at_s = int(time.time()) + self.stand_in.clock_offset_s
            self.calls.append(Call(at_s, method, path, headers, body.decode(), response.status, _object_id(response)))
        return response.status, response.body
