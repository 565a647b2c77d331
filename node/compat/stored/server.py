"""The base class of the HTTP servers that the guard runs beside the nodes."""

import threading
from http.server import HTTPServer, ThreadingHTTPServer
from typing import Self

# A node sends dozens of requests at once.
BACKLOG = 256


class SerialServer(HTTPServer):
    request_queue_size = BACKLOG


class ConcurrentServer(ThreadingHTTPServer):
    request_queue_size = BACKLOG


class BackgroundServer:
    """A context manager that serves on a thread of its own."""

    def __init__(self, server: HTTPServer) -> None:
        self.server = server

    def __enter__(self) -> Self:
        threading.Thread(target=self.server.serve_forever, args=(0.05,)).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.server.shutdown()
        self.server.server_close()
