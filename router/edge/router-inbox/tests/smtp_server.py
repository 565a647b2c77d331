"""Runs aiosmtpd on loopback: smtp_server.py DIRECTORY starttls|tls|none.

It reads cert.pem, key.pem and the current password from DIRECTORY, prints its port, and appends each message to
received.jsonl, as Python's `email` package parses it. While a file `reply` exists, its text is the reply to RCPT.
"""

import asyncio
import email
import email.policy
import json
import logging
import ssl
import sys
import warnings
from pathlib import Path

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session

DIRECTORY, MODE = Path(sys.argv[1]), sys.argv[2]


class Handler:
    async def handle_RCPT(self, _: SMTP, __: Session, envelope: Envelope, address: str, ___: list[str]) -> str:
        if (DIRECTORY / "reply").exists():
            return (DIRECTORY / "reply").read_text()
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _: SMTP, __: Session, envelope: Envelope) -> str:
        message = email.message_from_bytes(envelope.original_content, policy=email.policy.strict)
        fields = {name: str(value).strip() for name, value in message.items()}
        fields |= {part.get_content_subtype(): part.get_content() for part in message.iter_parts()}
        with (DIRECTORY / "received.jsonl").open("a") as file:
            file.write(json.dumps(fields | {"recipients": ",".join(envelope.rcpt_tos)}) + "\n")
        return "250 OK"


def authenticate(_: SMTP, __: Session, ___: Envelope, ____: str, login: LoginPassword) -> AuthResult:
    return AuthResult(success=login.password == (DIRECTORY / "password").read_bytes(), handled=False)


async def main() -> None:
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(DIRECTORY / "cert.pem", DIRECTORY / "key.pem")

    def connection() -> SMTP:
        return SMTP(
            Handler(),
            hostname="localhost",
            tls_context=tls if MODE == "starttls" else None,
            authenticator=authenticate,
            auth_required=True,
            auth_require_tls=MODE == "starttls",
        )

    loop = asyncio.get_running_loop()
    server = await loop.create_server(connection, "127.0.0.1", 0, ssl=tls if MODE == "tls" else None)
    print(server.sockets[0].getsockname()[1], flush=True)
    # The test holds the other end, so the server cannot outlive it.
    await asyncio.to_thread(sys.stdin.read)


logging.disable()
warnings.simplefilter("ignore")
asyncio.run(main())
