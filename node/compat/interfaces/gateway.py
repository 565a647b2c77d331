"""The encoder gateway's command, variables, ports, stream URLs and exit codes.

Each case starts the gateway, and observes its listening sockets, the key checks that it sends to a mock cluster when
ffmpeg publishes, and its exit code. The mock refuses every key, so no media is relayed.
"""

import contextlib
import json
import os
import re
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from cluster import binary

from .gateway_cases import CASES
from .program import TIMEOUT_S
from .snapshot import Json

COMMAND = "node/deploy/gateway/rushroom-gateway"
# The recorder does not know which listeners to wait for.
RECORDING_WAIT_S = 3
# Stands in for the capability lists of ffmpeg 8, which Debian 12 lacks.
FFMPEG_STAND_IN = "#!/bin/sh\necho '  E whip            WHIP'\necho ' V....D libx264              H.264'\n"


class MockCluster(HTTPServer):
    def __init__(self) -> None:
        self.key_checks: list[str] = []
        key_checks = self.key_checks

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                # Unlike `self.path`, the request line keeps a doubled slash.
                key_checks.append(f"{self.requestline.split()[1]} {body['action']} {body['path']}?{body['query']}")
                self.send_response_only(401)
                self.end_headers()

        super().__init__(("127.0.0.1", 0), Handler)


class Bench:
    """Runs one gateway at a time."""

    def __init__(self, command: Path, files: Path, cluster: MockCluster) -> None:
        self.command = command
        self.files = files
        self.cluster = cluster

    def observe(self, case: Json, listener_count: int | None = None) -> Json:
        """Waits until the gateway has exited or has this many listeners. Then publishes, and stops it."""
        places = {"files": self.files, "cluster": f"http://127.0.0.1:{self.cluster.server_port}"}
        variables = {"PATH": os.defpath, "RUSHROOM_BIN": str(binary())}
        variables |= {name: value.format(**places) for name, value in case["variables"].items()}
        self.cluster.key_checks.clear()
        others = _listeners()
        deadline = time.monotonic() + (TIMEOUT_S if listener_count else RECORDING_WAIT_S)
        with subprocess.Popen([self.command], env=variables, stdin=subprocess.DEVNULL) as gateway:
            try:
                while gateway.poll() is None and time.monotonic() < deadline:
                    if listener_count and len(_listeners() - others) >= listener_count:
                        break
                    time.sleep(0.05)
                for url in case["publish"]:
                    self._publish(url)
                listeners = sorted(_listeners() - others)
                gateway.send_signal(signal.Signals[case["signal"]])
                exit_code = gateway.wait(TIMEOUT_S)
            finally:
                gateway.kill()
        return {"listeners": listeners, "key checks": list(self.cluster.key_checks), "exit code": exit_code}

    def _publish(self, url: str) -> None:
        """Sends silence until the gateway refuses it."""
        container = "mpegts" if url.startswith("srt:") else "flv"
        command = ["ffmpeg", "-nostdin", "-v", "error", "-re", "-f", "lavfi", "-i", "anullsrc", "-c:a", "aac"]
        trust = ["-ca_file", str(self.files / "cert.pem")] if url.startswith("rtmps:") else []
        subprocess.run([*command, *trust, "-f", container, url], timeout=TIMEOUT_S, check=False)


def _listeners() -> set[str]:
    """Returns those of this network namespace, as in `tcp *:1935`."""
    table = subprocess.run(["ss", "-Hlntu"], capture_output=True, text=True, check=True).stdout
    rows = (line.split() for line in table.splitlines())
    return {row[0] + " " + re.sub(r"^(0\.0\.0\.0|\[::\])", "*", row[4]) for row in rows}


@contextlib.contextmanager
def _bench(command: Path) -> Iterator[Bench]:
    if os.environ.get("RUSHROOM_NETNS") != "1":
        raise RuntimeError("the gateway listens on every address: run this inside .ci/netns")
    with tempfile.TemporaryDirectory() as name, MockCluster() as cluster:
        files = Path(name)
        (files / "ffmpeg").write_text(FFMPEG_STAND_IN)
        (files / "ffmpeg").chmod(0o755)
        issue = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem"
        subject = ["-subj", "/CN=gateway", "-addext", "subjectAltName=IP:127.0.0.1"]
        subprocess.run([*issue.split(), *subject], cwd=files, capture_output=True, check=True)
        threading.Thread(target=cluster.serve_forever, args=(0.05,)).start()
        try:
            yield Bench(command, files, cluster)
        finally:
            cluster.shutdown()


def describe(command: Path) -> Json:
    with _bench(command) as bench:
        return {"cases": {name: case | {"outcome": bench.observe(case)} for name, case in CASES.items()}}


def breaks(released: Json, command: Path) -> list[str]:
    found = []
    with _bench(command) as bench:
        for name, case in released["cases"].items():
            # A gateway that listens instead of exiting ends the wait too.
            outcome = bench.observe(case, max(1, len(case["outcome"]["listeners"])))
            found += [
                f"gateway, {name}: {aspect} changed from {old} to {outcome[aspect]}"
                for aspect, old in case["outcome"].items()
                if old != outcome[aspect]
            ]
    return found
