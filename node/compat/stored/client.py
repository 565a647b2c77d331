"""An HTTP API client that acts as one of a fixture's users, and treats any refusal as an error."""

from dataclasses import dataclass
from typing import Any

from cluster import Response, paced_request, wait_for


@dataclass(frozen=True)
class Client:
    url: str
    token: str

    def send(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Response:
        authorization = {"Authorization": f"Bearer {self.token}"}
        response = paced_request(self.url + path, method, body, authorization | (headers or {}))
        if response.status >= 300:
            raise AssertionError(f"{method} {path} returned {response.status}: {response.body.decode()}")
        return response

    def get(self, path: str) -> Any:
        return self.send("GET", f"/api/v1/{path}").json()

    def post(self, path: str, **body: object) -> Any:
        response = self.send("POST", f"/api/v1/{path}", body)
        return response.json() if response.body else None

    def put(self, path: str, **body: object) -> None:
        self.send("PUT", f"/api/v1/{path}", body)

    def pre_bid(self, auction: str, amount: int) -> None:
        self.send("PUT", f"/api/v1/auctions/{auction}/pre-bid", {"amount": amount}, {"Idempotency-Key": "pre-bid"})

    def withdraw_pre_bid(self, auction: str) -> None:
        self.send("DELETE", f"/api/v1/auctions/{auction}/pre-bid", None, {"Idempotency-Key": "withdrawal"})

    def bid(self, auction: str, key: str, body: dict[str, Any]) -> Any:
        return self.send("POST", f"/api/v1/auctions/{auction}/bids", body, {"Idempotency-Key": key}).json()

    def upload(self, auction: str, content: bytes) -> Any:
        """Adds an image or a video to an auction, and returns it once it has been converted."""
        path, tus = f"auctions/{auction}/media", {"Tus-Resumable": "1.0.0"}
        earlier = {item["id"] for item in self.get(path)["items"]}
        created = self.send("POST", f"/api/v1/{path}", headers=tus | {"Upload-Length": str(len(content))})
        upload = created.headers["Location"].rsplit("/", 1)[1]
        headers = tus | {"Upload-Offset": "0", "Content-Type": "application/offset+octet-stream"}
        self.send("PATCH", f"/api/v1/uploads/{upload}", content, headers)

        def converted() -> list[Any]:
            return [item for item in self.get(path)["items"] if item["work"] == "ready" and item["id"] not in earlier]

        (item,) = wait_for("the conversion of the upload", converted)
        return item
