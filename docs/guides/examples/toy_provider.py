"""A stand-in for a payment provider's API, for docs/guides/own-payment-provider.md. It moves no money.

POST /payments            creates a payment from {"amount", "currency", "metadata"}
GET  /payments/ID         returns it; `status` is "open", "paid" or "refunded"
POST /payments/ID/pay     stands for the buyer on the provider's payment page
POST /payments/ID/refund  refunds it; a repeat changes nothing
"""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

HOST, PORT = "127.0.0.1", 9100
TRANSITIONS = {("open", "pay"): "paid", ("paid", "refund"): "refunded", ("refunded", "refund"): "refunded"}

payments: dict[str, dict[str, Any]] = {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        payment = payments.get(self.path.removeprefix("/payments/"))
        self.respond(200 if payment else 404, payment or {"error": "no such payment"})

    def do_POST(self) -> None:
        if self.path == "/payments":
            request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            payment_id = f"pay_{len(payments) + 1}"
            url = f"http://{HOST}:{PORT}/payments/{payment_id}/pay"
            payments[payment_id] = request | {"id": payment_id, "status": "open", "url": url}
            return self.respond(201, payments[payment_id])
        payment_id, _, action = self.path.removeprefix("/payments/").partition("/")
        payment = payments.get(payment_id)
        if payment is None:
            return self.respond(404, {"error": "no such payment"})
        status = TRANSITIONS.get((payment["status"], action))
        if status is None:
            return self.respond(409, {"error": f"cannot {action} a payment that is {payment['status']}"})
        payment["status"] = status
        self.respond(200, payment)

    def respond(self, status: int, body: dict[str, Any]) -> None:
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode() + b"\n")


if __name__ == "__main__":
    HTTPServer((HOST, PORT), Handler).serve_forever()
