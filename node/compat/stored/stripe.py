"""Runs the Stripe stand-in, `fake-stripe`, with the customers and charges that a fixture refers to.

The stand-in keeps its state in memory, and derives its ids from a seed. The recorder therefore logs every request that
changes it, and a test replays those requests at their recorded times.
"""

import hmac
import json
import os
import subprocess
import threading
import time
import urllib.parse
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any, Self

from cluster import Response, binary, environment, libfaketime, remove_faketime_files, request

# Orders store the URLs of payment pages, so recorded fixtures depend on this address.
ADDRESS = "127.0.0.1:18910"
URL = f"http://{ADDRESS}"
PROXY_PORT = 18911
PROXY_URL = f"http://127.0.0.1:{PROXY_PORT}"
WEBHOOK_SECRET = "whsec_simulated"
SETTINGS = {
    "auth.url": "http://127.0.0.1:18010",
    "payments.provider": "stripe",
    "payments.stripe_url": URL,
    "payments.stripe_secret_key": "sk_test_simulated",
    "payments.stripe_webhook_secret": WEBHOOK_SECRET,
    "payments.stripe_site": "compat",
    # Otherwise the node asks Stripe for these, and reports others while it is down.
    "payments.stripe_currencies": "KRW",
    "payments.stripe_payout_countries": "KR",
}
FORWARDED_HEADERS = ("Authorization", "Content-Type", "Idempotency-Key", "Stripe-Account", "Stripe-Version")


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
    return response.json().get("id") if response.headers.get_content_type() == "application/json" else None


def program() -> Path:
    path = Path(os.environ.get("FAKE_STRIPE_BIN") or binary().with_name("fake-stripe")).resolve()
    if not path.is_file():
        raise RuntimeError(f"{path} is not a file: run `cargo build -p fake-stripe`, or set FAKE_STRIPE_BIN")
    return path


class StandIn:
    """A context manager that runs `fake-stripe` at `URL`, in the state that `calls` leave. It sends no webhooks."""

    def __init__(self, directory: Path, calls: list[Call]) -> None:
        self.clock_file = directory / "stripe-clock"
        self.calls = calls

    def __enter__(self) -> Self:
        self.set_clock(0)
        clock = libfaketime() | {"FAKETIME_TIMESTAMP_FILE": str(self.clock_file), "FAKETIME_NO_CACHE": "1"}
        command = [str(program()), "--listen", ADDRESS, "--country", "KR"]
        self.process = subprocess.Popen(command, env=environment() | clock, stdout=subprocess.PIPE)
        try:
            if not (self.process.stdout and self.process.stdout.readline()):
                raise RuntimeError(f"fake-stripe did not start at {ADDRESS}")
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

    def _replay(self, call: Call) -> None:
        self.set_clock(call.at_s - int(time.time()))
        response = request(URL + call.path, call.method, call.body.encode(), call.headers)
        if (response.status, _object_id(response)) != (call.status, call.id):
            raise RuntimeError(f"fake-stripe no longer reproduces {call}: {response.status} {response.body!r}")


class RecordingProxy:
    """A context manager that forwards the requests to `PROXY_URL` one at a time, and logs them. Only for recording."""

    def __init__(self) -> None:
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

            do_GET = do_POST = do_DELETE = forward

        class Server(HTTPServer):
            request_queue_size = 256

        self.server = Server(("127.0.0.1", PROXY_PORT), Handler)

    def __enter__(self) -> Self:
        threading.Thread(target=self.server.serve_forever, args=(0.05,)).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.server.shutdown()
        self.server.server_close()

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> tuple[int, bytes]:
        if self.is_down:
            return 503, b""
        response = request(URL + path, method, body or None, headers)
        if method != "GET":
            at_s = int(time.time())
            self.calls.append(Call(at_s, method, path, headers, body.decode(), response.status, _object_id(response)))
        return response.status, response.body


@dataclass(frozen=True)
class Controls:
    """Acts at the stand-in as a browser or a bank does. `url` is its own, or that of the proxy."""

    url: str

    def submit_page(self, page_url: str, card: str = "success") -> None:
        """Completes a hosted page: a card setup, a payment or an onboarding."""
        url, form = self.url + urllib.parse.urlsplit(page_url).path, "application/x-www-form-urlencoded"
        _require(303, request(url, "POST", f"card={card}".encode(), {"Content-Type": form}))

    def charges(self, auction: str) -> list[Any]:
        """Returns the successful charges for a lot, with their refunds and transfers."""
        charges = request(f"{self.url}/control/books").json()["charges"]
        # The scenario's charges have one lot each. The metadata lists it as `auction:offer:…`.
        return [charge for charge in charges if charge["metadata"]["rushroom_lots_0"].startswith(f"{auction}:")]

    def balance_transfers(self) -> list[int]:
        """Returns the amounts of the transfers that belong to no charge."""
        return [each["amount"] for each in request(f"{self.url}/control/books").json()["balance_transfers"]]

    def balance(self) -> int:
        """Returns the platform's balance in the scenario's only currency."""
        (balance,) = request(f"{self.url}/control/books").json()["balance"].values()
        return int(balance)

    def set_chargeback(self, auction: str, status: str, node_url: str, now_s: float) -> None:
        """Changes the dispute of a lot's charge, and tells the node."""
        (charge,) = self.charges(auction)
        change = {"payment_intent": charge["payment_intent"], "status": status}
        _require(200, request(f"{self.url}/control/disputes", "POST", change))
        kind = "charge.dispute.closed" if status in ("won", "lost") else "charge.dispute.created"
        self.send_payment_event(auction, kind, node_url, now_s)

    def send_payment_event(self, auction: str, kind: str, node_url: str, now_s: float) -> None:
        """Sends a webhook about a lot's charge to a node whose clock shows `now_s`."""
        (charge,) = self.charges(auction)
        intent = charge["payment_intent"]
        # An event's object is the PaymentIntent, or a dispute that names it.
        subject = {"payment_intent": intent} if "dispute" in kind else {"id": intent, "metadata": charge["metadata"]}
        event = json.dumps({"type": kind, "data": {"object": subject}})
        signature = hmac.digest(WEBHOOK_SECRET.encode(), f"{int(now_s)}.{event}".encode(), "sha256").hex()
        headers = {"Stripe-Signature": f"t={int(now_s)},v1={signature}", "Content-Type": "application/json"}
        _require(204, request(f"{node_url}/api/v1/payments/stripe/webhook", "POST", event.encode(), headers))


def _require(status: int, response: Response) -> None:
    if response.status != status:
        raise AssertionError(f"expected status {status}, got {response.status}: {response.body!r}")
