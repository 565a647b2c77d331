"""A webhook receiver, and the check of what it received (https://www.standardwebhooks.com)."""

import base64
import contextlib
import hmac
import json
import time
from collections.abc import Callable
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler
from typing import Any

from cluster import wait_for

from stored.exchange import compare
from stored.server import BackgroundServer, ConcurrentServer

Event = dict[str, Any]

# Stored deliveries name their endpoint by a hash of its URL, so recorded fixtures depend on this port.
PORT = 18900
KEY = b"a test-only webhook signing key."
ENDPOINT = f"http://127.0.0.1:{PORT}/hook whsec_{base64.b64encode(KEY).decode()}"
# Accepts Web Push messages.
PUSH_PATH = "/push"
ORDER_STEPS = ("created", "checked_out", "payment_reported", "paid", "shipped", "delivered", "canceled")
TYPES = {"auction.started", "auction.closed", *(f"order.{step}" for step in ORDER_STEPS)}
# Longer than a test runs, and shorter than the time for which a fixture was down.
TIMESTAMP_TOLERANCE_S = 1_800


@dataclass(frozen=True)
class Delivery:
    id: str
    timestamp: str
    signatures: str
    body: bytes

    @property
    def event(self) -> Event:
        event: Event = json.loads(self.body)
        return event


def signature(message_id: str, timestamp: str, body: bytes) -> str:
    digest = hmac.digest(KEY, f"{message_id}.{timestamp}.".encode() + body, "sha256")
    return f"v1,{base64.b64encode(digest).decode()}"


def differences(pending: dict[str, Event], deliveries: list[Delivery], now_s: float) -> list[str]:
    """Every pending event must arrive under its id. A receiver would take any other event of these types for news."""
    arrived = {delivery.id for delivery in deliveries}
    found = [
        f"webhook {key} ({event['type']}) was not delivered" for key, event in pending.items() if key not in arrived
    ]
    for delivery in deliveries:
        label, kind = f"webhook {delivery.id}", delivery.event["type"]
        if signature(delivery.id, delivery.timestamp, delivery.body) not in delivery.signatures.split():
            found.append(f"{label} has no valid signature")
        if abs(int(delivery.timestamp) - now_s) > TIMESTAMP_TOLERANCE_S:
            found.append(f"{label} has the stale timestamp {delivery.timestamp}")
        if delivery.id in pending:
            found += [f"{label}: {difference}" for difference in compare(pending[delivery.id], delivery.event)]
        elif kind in TYPES:
            found.append(f"{label} ({kind}) was not pending")
    return found


class Receiver(BackgroundServer):
    """A context manager that listens at `ENDPOINT`. It responds with 503 to the events that `accepts` rejects."""

    def __init__(self, accepts: Callable[[Event], bool] = lambda _: True) -> None:
        self.received: list[Delivery] = []
        received = self.received
        self.pushed: list[bytes] = []
        pushed = self.pushed

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                length = int(self.headers["Content-Length"])
                body = self.rfile.read(length)
                # The `commerce` fixtures have this second endpoint, which a 410 has disabled.
                if self.path == "/gone":
                    self.send_response_only(410)
                    self.end_headers()
                elif self.path == PUSH_PATH:
                    pushed.append(body)
                    self.send_response_only(201)
                    self.end_headers()
                # The body is short if its node was killed.
                elif len(body) == length:
                    message_id, timestamp = self.headers["webhook-id"], self.headers["webhook-timestamp"]
                    delivery = Delivery(message_id, timestamp, self.headers["webhook-signature"], body)
                    received.append(delivery)
                    self.send_response_only(204 if accepts(delivery.event) else 503)
                    self.end_headers()

        super().__init__(ConcurrentServer(("127.0.0.1", PORT), Handler))

    def differences(self, pending: dict[str, Event], now_s: Callable[[], float]) -> list[str]:
        """Waits for the pending events, and returns what is wrong with the deliveries so far."""
        with contextlib.suppress(TimeoutError):
            wait_for("webhooks", lambda: pending.keys() <= {delivery.id for delivery in self.received})
        return differences(pending, list(self.received), now_s())

    def wait_until_quiet(self, period_s: float) -> None:
        count = -1
        while count != len(self.received):
            count = len(self.received)
            time.sleep(period_s)
