"""A show's or an auction's stream in the cluster: its key, its state and its WHIP endpoint."""

import asyncio
import functools
import http.client
import json
import os
import re
import ssl
import sys
import urllib.error
import urllib.request
from dataclasses import dataclass, field
from typing import Literal

State = Literal["live", "down", "invalid_key", "forbidden", "unknown"]
# The values of `EncoderProblem` in the OpenAPI description that the gateway reports.
Problem = Literal[
    "unsupported_codec",
    "b_frames",
    "no_video",
    "no_keyframe",
    "overloaded",
    "undecodable_audio",
    "server_unavailable",
    "other",
]
STREAM_URL = re.compile(
    r"(?:rtmps?://[^/]*)?/?live/+([\w-]{1,64})\?(?:[^&]*&)*?key=([\w.-]{1,256})(?:[&/].*|\s*)", re.ASCII
)
# The latest extension of each key that a stream has outlasted, oldest first. The encoder reconnects with the original.
_extended_keys: dict[str, str] = {}
MAX_EXTENDED_KEYS = 4_096


@dataclass
class Response:
    status: int
    body: bytes = b""
    location: str = ""


@functools.cache
def _opener(url: str) -> urllib.request.OpenerDirector:
    """Loads the system's certificates once, instead of for every request."""
    context = ssl.create_default_context() if url.startswith("https:") else None
    return urllib.request.build_opener(urllib.request.HTTPSHandler(context=context))


async def call(method: str, path: str, timeout_s: int, body: bytes | None = None, **headers: str) -> Response:
    """Sends a request to the cluster. A network error has the status 502."""
    url = os.environ["RUSHROOM_URL"]
    request = urllib.request.Request(url + path, body, {"User-Agent": "rushroom-gateway"}, method=method)
    for name, value in headers.items():
        request.add_unredirected_header(name.replace("_", "-"), value)

    def send() -> Response:
        try:
            with _opener(url).open(request, timeout=timeout_s) as response:
                return Response(response.status, response.read(), response.headers.get("Location", ""))
        except urllib.error.HTTPError as error:
            return Response(error.code)
        except (OSError, http.client.HTTPException):
            return Response(502)

    return await asyncio.to_thread(send)


@dataclass(frozen=True)
class Stream:
    room: str
    key: str = field(repr=False)

    @classmethod
    def parse(cls, url: str) -> "Stream | None":
        found = STREAM_URL.fullmatch(url)
        return cls(found[1], found[2]) if found else None

    @classmethod
    def parse_room(cls, url: str) -> "Stream | None":
        """The stream that a URL with a missing or garbled key is meant for."""
        found = re.search(r"live/+([\w-]{1,64})", url, re.ASCII)
        return cls(found[1], "") if found else None

    @property
    def _current_key(self) -> str:
        return _extended_keys.get(self.key, self.key)

    def _extend_key(self, extended: str) -> None:
        _extended_keys.pop(self.key, None)
        _extended_keys[self.key] = extended
        if len(_extended_keys) > MAX_EXTENDED_KEYS:
            del _extended_keys[next(iter(_extended_keys))]

    def log(self, message: str) -> None:
        sys.stderr.write(f"republish {self.room}: {message}\n")

    async def authorize(self, timeout_s: int, **fields: object) -> Response:
        body = json.dumps(
            {"action": "publish", "path": f"live/{self.room}", "query": f"key={self._current_key}", **fields}
        )
        return await call(
            "POST", "/api/v1/gateway/authorize", timeout_s, body.encode(), content_type="application/json"
        )

    async def report(self, problem: Problem | None) -> State:
        """Tells the seller's studio what is wrong, and returns the stream's state."""
        response = await self.authorize(2, report={"problem": problem})
        if response.status == 200:
            grant = json.loads(response.body)
            if extended := grant.get("extended_key"):
                self._extend_key(extended)
            return "live" if grant["live"] else "down"
        refusals: dict[int, State] = {401: "invalid_key", 403: "forbidden"}
        return refusals.get(response.status, "unknown")

    async def offer(self, sdp: bytes) -> Response:
        bearer = f"Bearer {self._current_key}"
        return await call("POST", f"/whip/{self.room}", 10, sdp, content_type="application/sdp", authorization=bearer)
