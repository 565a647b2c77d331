"""The breaks of the released interfaces that are intended. The changelog names each, with its upgrade step.

Snapshots are never edited. Empty this list when you record the next release.
"""

import re

# The patterns of the findings, by snapshot.
BREAKS = {
    "openapi": [
        # The second view of an order, whose stage `held` could mean unpaid.
        r"POST /api/v1/auctions/\{id\}/order: removed",
        r"schema (OrderAction|OrderActionName): removed",
        r"schema (Order|MyAuction\.order|SaleRecord)\.stage: removed",
        r"schema (OrderPage\.actions|OrderEventData\.status): removed",
        # Only the gateway of release 0.3.0 needed it. A request may still have it.
        r"schema GatewayRequest\.ip: removed",
    ],
    "routes": [r"POST /api/v1/auctions/\{id\}/order: not mounted"],
    "sources": [
        # No page of the manual named this benchmark. Its variable remains as that of the key `archive.url`.
        "make target bench-archive: removed",
        "variable RUSHROOM_ARCHIVE_URL: removed",
        # The stage `sim` runs these seeds.
        "stage seeds: removed",
    ],
    "grpc": [
        # Only release 0.2.0 left it unset. No node sends 0, so the bytes are the same.
        r"rushroom\.cluster\.v1\.MemberReport number 6: changed from optional uint32 to uint32",
    ],
}


def separate(snapshot: str, findings: list[str]) -> tuple[list[str], list[str]]:
    """Returns the findings that no pattern matches, and the patterns that match no finding."""
    patterns = BREAKS.get(snapshot, [])
    unintended = [finding for finding in findings if not any(re.fullmatch(each, finding) for each in patterns)]
    unused = [each for each in patterns if not any(re.fullmatch(each, finding) for finding in findings)]
    return unintended, unused
