"""Runs the `rushroom` binary under test as real processes, and makes HTTP requests to it.

Ports are fixed, because a data directory stores its cluster's addresses. Run everything inside `.ci/netns`.
"""

import contextlib
import json
import os
import socket
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from email.message import Message
from pathlib import Path
from typing import Any, Self

TIMEOUT_S = 60
SHARDS = 4
FIRST_PORT = 18000
# A test-only value for `cluster.secret`. Recorded fixtures depend on it.
SECRET = "0123456789abcdef" * 4


# With only this handler, urllib uses no proxy, follows no redirect and raises no error for a 4xx or 5xx status.
_OPENER = urllib.request.OpenerDirector()
_OPENER.add_handler(urllib.request.HTTPHandler())


def binary() -> Path:
    """Returns the binary under test."""
    name = os.environ.get("RUSHROOM_BIN")
    if not name:
        raise RuntimeError("RUSHROOM_BIN is not set: set it to the rushroom binary to test")
    path = Path(name).resolve()
    if not path.is_file():
        raise RuntimeError(f"RUSHROOM_BIN names {path}, which is not a file: build the binary first")
    return path


def environment() -> dict[str, str]:
    """Returns this process's environment without the RUSHROOM_* variables, which would override settings."""
    return {name: value for name, value in os.environ.items() if not name.startswith("RUSHROOM_")}


def run(*arguments: str | Path, clock_offset_s: int = 0) -> subprocess.CompletedProcess[str]:
    """Runs one CLI command and captures its output. The caller checks the exit code."""
    command = [binary(), *arguments]
    variables = environment() | shifted_clock(clock_offset_s)
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)


def require_release(version: str, checkout: Path) -> None:
    """Raises `ValueError` unless the binary is a build of `checkout`, as far as its version and its API show."""
    reported = run("--version").stdout.split()[1]
    if reported != version:
        raise ValueError(f"{binary()} is version {reported}, not {version}")
    if json.loads(run("openapi").stdout) != json.loads((checkout / "docs/openapi.json").read_bytes()):
        raise ValueError(f"{binary()} is not a build of {checkout}: their OpenAPI documents differ")


def shifted_clock(offset_s: int) -> dict[str, str]:
    """Returns the environment variables that move a process's wall clock by `offset_s`."""
    return libfaketime() | {"FAKETIME": f"{offset_s:+}"} if offset_s else {}


def libfaketime() -> dict[str, str]:
    """Returns the environment variables that load libfaketime for the wall clock, and for no other clock."""
    patterns = ("lib*/faketime", "lib/*/faketime", "local/lib/faketime")
    found = [path for pattern in patterns for path in Path("/usr").glob(f"{pattern}/libfaketimeMT.so.1")]
    if not found:
        raise RuntimeError("libfaketime is missing: install the faketime package")
    return {
        "LD_PRELOAD": str(found[0]),
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "NO_FAKE_STAT": "1",
    }


def remove_faketime_files(pid: int) -> None:
    """libfaketime removes its shared memory only at a normal exit."""
    for name in (f"faketime_shm_{pid}", f"sem.faketime_sem_{pid}"):
        Path("/dev/shm", name).unlink(missing_ok=True)


def wait_for[T](what: str, probe: Callable[[], T | None], timeout_s: float = TIMEOUT_S) -> T:
    """Polls until `probe` returns a true value, and returns it."""
    deadline = time.monotonic() + timeout_s
    while not (value := probe()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout_s} s for {what}")
        time.sleep(0.05)
    return value


@dataclass(frozen=True)
class Response:
    """An HTTP response. Header lookup ignores case."""

    status: int
    headers: Message
    body: bytes

    def json(self) -> Any:
        return json.loads(self.body)


def request(url: str, method: str = "GET", body: object = None, headers: dict[str, str] | None = None) -> Response:
    """Returns the response whatever its status, and follows no redirect. A body that is not `bytes` is sent as JSON."""
    if body is None or isinstance(body, bytes):
        data, defaults = body, {}
    else:
        data, defaults = json.dumps(body).encode(), {"Content-Type": "application/json"}
    prepared = urllib.request.Request(url, data, defaults | (headers or {}), method=method)
    with _OPENER.open(prepared, timeout=TIMEOUT_S) as response:
        return Response(response.status, response.headers, response.read())


def _is_throttled(response: Response) -> bool:
    """Such a request has had no effect. Any other 503 is a failure."""
    return response.status == 429 or (response.status == 503 and b'"code":"busy"' in response.body)


def paced_request(url: str, method: str, body: object, headers: dict[str, str]) -> Response:
    """Like `request`, but waits out a rate limit or an overload, which depend on the machine's speed."""
    deadline = time.monotonic() + TIMEOUT_S
    while _is_throttled(response := request(url, method, body, headers)) and time.monotonic() < deadline:
        time.sleep(0.1)
    return response


class NodeExited(RuntimeError):
    """A node's process ended before the node was ready."""


class Node:
    """One `rushroom node` process. It runs in `directory`, and keeps its data in `directory/data`."""

    def __init__(self, node_id: int, directory: Path, first_port: int) -> None:
        self.id = node_id
        self.directory = directory
        self.data = directory / "data"
        self.log = directory / "log"
        self.zone = chr(ord("a") + node_id - 1)
        self.http_port, self.grpc_port, self.trunk_port = (first_port + 10 * node_id + i for i in range(3))
        self.http = f"http://127.0.0.1:{self.http_port}"
        self.grpc = f"127.0.0.1:{self.grpc_port}"
        self.process: subprocess.Popen[bytes] | None = None

    def member_row(self) -> str:
        """Returns this node's row of `cluster.initial_members`."""
        addresses = f"grpc={self.grpc} http={self.http} trunk=127.0.0.1:{self.trunk_port}"
        return f"id={self.id} zone={self.zone} region=local {addresses}"

    def start(self, settings: dict[str, str], clock_offset_s: int, extra: dict[str, str] | None = None) -> None:
        """`extra` has more environment variables. Its LD_PRELOAD is loaded beside libfaketime."""
        # Fails if the port is taken. Otherwise another server's /readyz could pass for this node's.
        socket.create_server(("127.0.0.1", self.http_port)).close()
        own = {
            "node.id": str(self.id),
            "node.zone": self.zone,
            "node.dir": self.data.name,
            "http.listen": f"127.0.0.1:{self.http_port}",
            "grpc.listen": self.grpc,
            "media.trunk_port": str(self.trunk_port),
        }
        command = [str(binary()), "node", "--die-with", str(os.getpid())]
        for key, value in (own | settings).items():
            command += ["--set", f"{key}={value}"]
        self.directory.mkdir(parents=True, exist_ok=True)
        additions = (shifted_clock(clock_offset_s), extra or {})
        variables = environment() | additions[0] | additions[1]
        if libraries := [each["LD_PRELOAD"] for each in additions if "LD_PRELOAD" in each]:
            variables["LD_PRELOAD"] = ":".join(libraries)
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                command, cwd=self.directory, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )

    def exit_code(self) -> int | None:
        return self.process.poll() if self.process else None

    def is_ready(self) -> bool:
        with contextlib.suppress(urllib.error.URLError, ConnectionError):
            return request(f"{self.http}/readyz").status == 200
        return False

    def log_tail(self) -> str:
        lines = self.log.read_text(errors="replace").splitlines() if self.log.exists() else []
        return "\n".join([f"--- log of node {self.id}", *lines[-20:]])


class Cluster:
    """A context manager that starts `size` nodes in `directory/node1`, `directory/node2`, and so on.

    `settings` maps dotted config keys to values, and overrides the defaults below. Existing data directories are
    reopened. Clusters that run at the same time need `first_port` values at least 100 apart. Start a cluster from
    the main thread: `--die-with` kills a node when the thread that started it ends.
    """

    def __init__(
        self, directory: Path, size: int, settings: dict[str, str] | None = None, first_port: int = FIRST_PORT
    ) -> None:
        self.nodes = [Node(i, directory.resolve() / f"node{i}", first_port) for i in range(1, size + 1)]
        self.settings = {
            "cluster.shards": str(SHARDS),
            "cluster.secret": SECRET,
            "log.segment_bytes": str(4 << 20),
            # A busy test machine must not cause elections, and a small disk must not refuse uploads.
            "raft.election_max_ms": "10000",
            "items.free_bytes": "0",
            "media.record_free_bytes": "0",
        }
        if size > 1:
            self.settings["cluster.initial_members"] = ";".join(node.member_row() for node in self.nodes)
        self.settings |= settings or {}
        # How far the nodes' wall clock is ahead of this machine's, from their next start.
        self.clock_offset_s = 0
        # More environment variables, from their next start.
        self.variables: dict[str, str] = {}

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def start(self) -> None:
        """Starts every node with the current `settings`, and waits until all are ready."""
        try:
            for node in self.nodes:
                node.start(self.settings, self.clock_offset_s, self.variables)
        except BaseException:
            self.kill()
            raise
        self.await_ready()

    def await_ready(self) -> None:
        """Kills the nodes unless all become ready."""
        try:
            wait_for("/readyz of every node", self._is_ready)
        except BaseException as error:
            self.kill()
            error.add_note("\n".join(node.log_tail() for node in self.nodes))
            raise

    def now_s(self) -> float:
        """Returns the nodes' Unix time."""
        return time.time() + self.clock_offset_s

    def kill(self) -> None:
        """Sends SIGKILL to every node, then waits for the processes to end."""
        processes = [node.process for node in self.nodes if node.process]
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()
            if self.clock_offset_s:
                remove_faketime_files(process.pid)

    def _is_ready(self) -> bool:
        for node in self.nodes:
            if node.process and node.process.poll() is not None:
                raise NodeExited(f"node {node.id} exited with code {node.process.returncode}")
        return all(node.is_ready() for node in self.nodes)
