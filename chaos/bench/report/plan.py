"""The benchmarks of the report: their commands, and how to read their output."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass

from .results import Figures, ReportError

OVERLOADS = ["bids", "joins", "sales", "checkouts", "reads", "search", "drop"]
# The cases of `chaos bench links`.
LINKS = {
    "single_2m": "One layer, 2 Mbit/s",
    "single_400k": "One layer, 400 kbit/s",
    "single_loss": "One layer, 2% loss",
    "layers_400k": "Three layers, 400 kbit/s",
    "layers_loss": "Three layers, 10% loss",
    "layers_delay": "Three layers, 150 ms",
    "layers_outage": "Three layers, 5 s outage",
    "seller_distant": "Seller, 250 ms and 5% loss",
    "seller_loss": "Seller, 10% loss",
    "seller_400k": "Seller, 400 kbit/s",
    "seller_outage": "Seller, 5 s outage",
    "trunk_narrow": "Trunk, 1.2 Mbit/s",
    "trunk_loss": "Trunk, 1% loss",
    "trunk_outage": "Trunk, 5 s outage",
}
# The parts of `chaos bench growth`. They share their cached sites, so a failed part repeats only its own measurement.
GROWTH_PARTS = ["start", "quiet-hour", "restore", "reads"]
REQUEST_FIGURE = re.compile(r"_(cpu_ratio|(cpu_us|bytes|leader_calls|records|archive_rows)_(small|large))$")
# Some media servers refuse a loopback address. This one exists only inside the benchmark's network namespace.
MEDIA_ADDRESS = "192.0.2.1"
INSTALL_MEDIA_PEERS = (
    "chaos/peers/install out/peers media && cargo build --release --locked -p forwarder"
    ' && install -D "$TARGET/release/forwarder" out/peers/bin/forwarder'
)


def parse_json(stdout: str, status: int) -> Figures:
    """Reads the last line of `chaos bench`. Status 1 is a complete run that missed a target or broke a guarantee."""
    line = stdout.strip().rpartition("\n")[2]
    if status not in (0, 1) or not line.startswith("{"):
        raise ReportError(f"exit status {status}: {line[:300] or 'no output'}")
    return dict(json.loads(line))


def parse_restore(stdout: str, status: int) -> Figures:
    """Adds the figures of the largest restore, under keys that do not depend on its size."""
    figures = parse_json(stdout, status)
    size = max(int(match[1]) for key in figures if (match := re.fullmatch(r"seconds_(\d+)", key)))
    return figures | {"auctions": size} | {key: figures[f"{key}_{size}"] for key in ("seconds", "node_peak_mib")}


def parse_growth_reads(stdout: str, status: int) -> Figures:
    """Replaces the figures of each request, which stay in the log, with those of the search that grew most."""
    figures = parse_json(stdout, status)
    requests = [key.removesuffix("_cpu_ratio") for key in figures if key.endswith("_cpu_ratio")]
    searches = [request for request in requests if request.startswith("search")]
    worst = max(searches, key=lambda search: figures[f"{search}_cpu_ratio"])
    dropped = set(requests) - {"idle_second", "page_load"}
    kept = {key: value for key, value in figures.items() if REQUEST_FIGURE.sub("", key) not in dropped}
    ends = ("cpu_us_small", "cpu_us_large", "cpu_ratio")
    return kept | {f"worst_search_{end}": figures[f"{worst}_{end}"] for end in ends}


def parse_delay(stdout: str, status: int) -> Figures:
    """Reads the diagnostic of delay.test.mjs. Its assertions check the emulated link, so a failed test is no result."""
    match = re.search(r"glass to glass, (\d+) \w+: p50 / p99 / max ([\d.]+) / ([\d.]+)", stdout)
    if status != 0 or not match:
        raise ReportError(f"the browser test failed or printed no delay (exit status {status})")
    return {"frames": int(match[1]), "p50_ms": float(match[2]), "p99_ms": float(match[3])}


def default_shards(init_help: str) -> int:
    """The shard count that `rushroom cluster init` chooses, according to its help."""
    option = re.search(r"^\s*--shards\b(.*?)(?=^\s*-|\Z)", init_help, re.MULTILINE | re.DOTALL)
    if not option or not (default := re.search(r"\[default: (\d+)\]", option[1])):
        raise ReportError("`rushroom cluster init --help` shows no default for --shards")
    return int(default[1])


@dataclass(frozen=True)
class Benchmark:
    """Its commands are shell commands that run in the repository's root, with `chaos` on the PATH."""

    name: str
    command: str
    parse: Callable[[str, int], Figures] = parse_json
    # Installs what the command needs. Unlike the command, it runs outside the network namespace.
    prepare: str = ""
    # Stops servers that outlive a killed command.
    cleanup: str = ""
    # An address for the network namespace, besides loopback.
    address: str = ""
    timeout_s: float = 1_800


def benchmarks(shards: int, *, short: bool) -> list[Benchmark]:
    """Each overload is a benchmark of its own, because `chaos bench overload` prints nothing if one load fails."""

    def chaos(arguments: str, full: str, brief: str) -> str:
        return f"chaos bench {arguments} {f'{brief} --debug-build' if short else full}".strip()

    brief_overload = "--seconds 2 --recovery-seconds 1 --peak-seconds 1 --clients 4 --cores 0"
    plan = [
        Benchmark("failover", chaos(f"failover --shards {shards}", "--kills 20", "--kills 1")),
        Benchmark("sales", chaos("sales", "", "--sales 8 --clients 4")),
        *(
            Benchmark(f"overload-{load}", chaos(f"overload --loads {load}", "", brief_overload), timeout_s=600)
            for load in (["sales"] if short else OVERLOADS)
        ),
        Benchmark(
            "restore",
            chaos("restore", "--auctions 3000,30000 --clients 128", "--auctions 4,40 --clients 4 --shards 2"),
            parse_restore,
            prepare="type age-keygen && .ci/services/s3 install",
            cleanup='for run in "$TMPDIR"/.tmp*/s3; do [ ! -d "$run" ] || .ci/services/s3 stop "${run%/s3}"; done',
        ),
        Benchmark("audience", chaos("audience --parts crowd", "", "--viewers 1000")),
        Benchmark(
            "media",
            chaos(
                f"media --beside out/peers --ip {MEDIA_ADDRESS} --rounds 1",
                "--seconds 8 --joining 32",
                "--seconds 2 --viewers 4 --only mediamtx",
            ),
            prepare="chaos/peers/install out/peers hls" if short else INSTALL_MEDIA_PEERS,
            address=MEDIA_ADDRESS,
        ),
    ]
    if short:
        return plan
    return [
        *plan,
        *(
            Benchmark(
                f"growth-{part}",
                f"chaos bench growth --only {part}",
                parse_growth_reads if part == "reads" else parse_json,
                prepare="type faketime age-keygen",
                timeout_s=3_600,
            )
            for part in GROWTH_PARTS
        ),
        Benchmark("lone-bid", "chaos bench bids --clients 1"),
        Benchmark("bids", "chaos bench baselines", prepare="chaos/peers/install out/peers log"),
        Benchmark(
            "links",
            "chaos bench links --beside out/peers",
            prepare="chaos/peers/install out/peers links && . .ci/lib/tools.sh && npm_ready && whip_ffmpeg_ready",
            address=MEDIA_ADDRESS,
        ),
        Benchmark(
            "delay",
            "node --test router/web/tests/delay.test.mjs",
            parse_delay,
            prepare=". .ci/lib/tools.sh && npm_ready",
        ),
    ]
