"""Creates accounts through the test OpenID Connect provider. Only the recorder uses this."""

import base64
import contextlib
import hashlib
import json
import shlex
import subprocess
import urllib.parse
from collections.abc import Iterator
from http.cookies import SimpleCookie
from pathlib import Path
from typing import Any

from cluster import request

from stored.fixtures import REPOSITORY

# 2200-01-01.
FAR_FUTURE_S = 7_258_118_400
# The PKCS #8 header of an Ed25519 seed (RFC 8410). Python's standard library has no Ed25519, and the provider needs
# Node.js anyway.
PKCS8_PREFIX = bytes.fromhex("302e020100300506032b657004220420")
SIGN_JS = """
const [key, message] = process.argv.slice(1);
const options = { key: Buffer.from(key, "hex"), format: "der", type: "pkcs8" };
process.stdout.write(require("node:crypto").sign(null, Buffer.from(message), options).toString("base64url"));
"""


@contextlib.contextmanager
def provider(directory: Path) -> Iterator[dict[str, str]]:
    """Runs `.ci/services/oidc`, and yields the node settings that use it."""
    script = REPOSITORY / ".ci/services/oidc"
    exports = subprocess.run([script, "start", directory], stdout=subprocess.PIPE, text=True, check=True).stdout
    try:
        variables = dict(word.split("=", 1) for word in shlex.split(exports) if "=" in word)
        yield {
            "auth.oidc_issuer": variables["RUSHROOM_TEST_OIDC_ISSUER"],
            "auth.oidc": variables["RUSHROOM_TEST_OIDC_CLIENT_ID"],
            "auth.oidc_secret": variables["RUSHROOM_TEST_OIDC_CLIENT_SECRET"],
        }
    finally:
        subprocess.run([script, "stop", directory], check=True)


def follow_redirects(url: str, marker: str) -> str:
    """Follows redirects as a browser does, until a URL contains `marker`. Returns the text after it."""
    cookies = SimpleCookie()
    for _ in range(16):
        header = "; ".join(f"{name}={cookie.value}" for name, cookie in cookies.items())
        response = request(url, headers={"Cookie": header, "User-Agent": "Firefox/128.0 (Linux)"})
        for line in response.headers.get_all("Set-Cookie", []):
            cookies.load(line.split(";")[0])
        if "Location" not in response.headers:
            raise RuntimeError(f"sign-in stopped at {url} with status {response.status}")
        url = urllib.parse.urljoin(url, response.headers["Location"])
        if marker in url:
            return url.split(marker)[1]
    raise RuntimeError(f"sign-in is in a redirect loop at {url}")


def sign_in(url: str, name: str) -> Any:
    """Returns the new session: `{token, user, refresh_token}`."""
    key = follow_redirects(f"{url}/auth/oidc?back=/&login_hint={name}", "#signed-in=")
    return request(f"{url}/api/v1/auth/refresh", "POST", {"refresh_token": key}).json()


def extend(token: str, secret: bytes) -> str:
    """Re-signs a token of the release with a far expiry, using the fixture cluster's own secret.

    No setting makes a token or a session last as long as the fixtures must.
    """
    header, payload, _ = token.split(".")
    claims = json.loads(base64.urlsafe_b64decode(payload + "==")) | {"exp": FAR_FUTURE_S}
    message = f"{header}.{base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip('=')}"
    key = PKCS8_PREFIX + hashlib.sha256(b"rushroom token key 1\n" + secret).digest()
    signed = subprocess.run(["node", "-e", SIGN_JS, key.hex(), message], stdout=subprocess.PIPE, text=True, check=True)
    return f"{message}.{signed.stdout}"
