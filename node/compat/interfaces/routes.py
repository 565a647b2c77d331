"""Routes, pages and error codes, as a running node serves them."""

import re

from cluster import request

from .snapshot import Json

# Served, but absent from the OpenAPI document.
UNLISTED_ROUTES = [
    "GET /api/v1/asyncapi.json",
    "GET /api/v1/openapi.json",
    "GET /healthz",
    "GET /metrics",
    "GET /readyz",
    "GET /ws",
    "OPTIONS /api/v1/auctions/{id}/media",
]
PAGES = [
    *("/", "/cluster", "/developers", "/me", "/purchases", "/sales", "/search", "/staff", "/studio"),
    *("/a/{auction}", "/checkout/{auction}", "/orders/{auction}", "/studio/{auction}"),
    *("/problems/{code}", "/s/{show}", "/studio/shows/{show}", "/u/{user}"),
    *("/privacy", "/terms", "/studio/prepare/{show}"),
    *("/activity", "/receipts/{auction}", "/unsubscribe"),
]


def describe(base_url: str, openapi: Json) -> Json:
    return {"routes": sorted({*openapi["operations"], *UNLISTED_ROUTES}), "pages": PAGES, "errors": _errors(base_url)}


def _errors(base_url: str) -> dict[str, int]:
    return {problem["code"]: problem["status"] for problem in request(f"{base_url}/api/v1/problems").json()}


def _url(base_url: str, template: str) -> str:
    return base_url + re.sub(r"\{\w+\}", "1", template)


def breaks(released: Json, base_url: str) -> list[str]:
    found = []
    for route in released["routes"]:
        method, path = route.split()
        # No route supports TRACE. The 405 response lists the mounted methods in `Allow` without running a handler,
        # whereas a handler's own 404 could not always be told from a missing route.
        response = request(_url(base_url, path), "TRACE")
        if method not in re.findall(r"\w+", response.headers.get("allow", "")):
            found.append(f"{route}: not mounted")
    for page in released["pages"]:
        response = request(_url(base_url, page))
        if response.status != 200 or not response.headers.get("content-type", "").startswith("text/html"):
            found.append(f"page {page}: not served (status {response.status})")
    errors = _errors(base_url)
    for code, status in released["errors"].items():
        if code not in errors:
            found.append(f"error code {code}: removed")
        elif errors[code] != status:
            found.append(f"error code {code}: status changed from {status} to {errors[code]}")
    return found
