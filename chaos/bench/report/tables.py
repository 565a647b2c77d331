"""Renders results as Markdown. Pure."""

import re
import textwrap
from dataclasses import dataclass
from math import inf

from .plan import LINKS, OVERLOADS
from .results import Figures, ReportError, Result, Results


def number(value: object) -> str:
    """Whole numbers from 100, and three significant digits below."""
    if isinstance(value, int | float):
        return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"
    return str(value)


def fill(template: str, figures: Figures) -> str:
    """Replaces each `{key}` with that figure."""

    def figure(match: re.Match[str]) -> str:
        if figures.get(match[1]) is None:
            raise ReportError(f"the benchmark reported no `{match[1]}`")
        return number(figures[match[1]])

    return re.sub(r"\{(\w+)\}", figure, template)


def judged(template: str, figures: Figures, at_least: float = -inf, at_most: float = inf) -> str:
    """Fills a template, in bold if its first figure misses the target. A figure such as "never" always does."""
    text, value = fill(template, figures), figures[re.findall(r"\{(\w+)\}", template)[0]]
    if isinstance(value, str):
        return f"**{value.capitalize()}**"
    return text if at_least <= value <= at_most else f"**{text}**"


@dataclass(frozen=True)
class Row:
    label: str
    value: str
    at_most: float = inf
    at_least: float = -inf

    def cells(self, figures: Figures) -> list[str]:
        return [fill(self.label, figures), judged(self.value, figures, self.at_least, self.at_most)]

    def target(self) -> str:
        if self.at_least > -inf:
            return f"At least {number(self.at_least)}"
        return f"At most {number(self.at_most)}" if self.at_most < inf else ""


def growth_row(label: str, key: str, unit: str, at_most: float = inf, ratio: str = "") -> Row:
    """The larger site's figure relative to the smaller one's, followed by both."""
    return Row(label, f"{{{ratio or key}_ratio}} ({{{key}_small}} and {{{key}_large}} {unit})", at_most)


# These rows must be clear without another page, so they have no targets.
README_ROWS = {
    "bids": Row(
        "Bids from 256 clients, each on disk on two of three nodes before its response",
        "{ours_256_per_s} a second; 99% within {ours_256_p99_ms} ms",
    ),
    "failover": Row(
        "Pause in bidding when a node is killed", "Median {failover_ms_p50} ms; longest {failover_ms_max} ms"
    ),
    "sales": Row("Sales from the listing to a simulated payment, on a RAM disk", "{sales_per_s} a second"),
    "audience": Row("Viewers who follow one auction's price by WebSocket, without video", "{crowd_viewers}"),
    "delay": Row(
        "Video delay from camera to screen, over an emulated link with 40 ms of delay and 1% loss",
        "Median {p50_ms} ms; 99% within {p99_ms} ms",
    ),
}
ROWS = {
    "bids": [
        Row("Durable bids, 256 clients", "{ours_256_per_s}/s, p99 {ours_256_p99_ms} ms (etcd: {etcd_256_p99_ms} ms)"),
        Row("CPU per bid, three nodes together", "{ours_256_cpu_us_per_op} µs (etcd: {etcd_256_cpu_us_per_op} µs)"),
        Row(
            "Durable bids on one shard relative to etcd's puts on its one log, 256 clients",
            "{ratio_one_etcd_256} times; {ratio_one_etcd_each_256} with a connection per etcd client",
        ),
        Row("The same with 1,024 clients", "{ratio_one_etcd_1024} times; {ratio_one_etcd_each_1024}"),
        Row(
            "The same on {shards} shards, with 64, 256 and 1,024 clients",
            "{ratio_etcd_64}, {ratio_etcd_256} and {ratio_etcd_1024} times",
        ),
        Row("Durable bids relative to BullMQ's jobs, 256 clients", "{ratio_bullmq_256} times"),
    ],
    "lone-bid": [
        Row("A lone bid relative to only its sockets and fsyncs", "{floor_ratio} ({p50_ms} and {floor_ms} ms)"),
    ],
    "failover": [
        Row("Failover after `SIGKILL`, {shards} shards", "p50 {failover_ms_p50} ms, p99 {failover_ms_p99} ms"),
        Row("Longest of {shards_lost} shard failovers", "{failover_ms_max} ms"),
        Row("Acknowledged bids lost in them", "{acked_lost} of {acked}", at_most=0),
    ],
    "sales": [
        Row("Sales, from the listing to the payment", "{sales_per_s}/s"),
        Row("Log entries per sale", "{entries_per_sale}", at_most=8),
        Row("The same after a snapshot", "{entries_per_sale_after_snapshot}", at_most=8),
        Row(
            "Quorum reads per sale, for {linearizable_reads_per_sale} linearizable reads",
            "{quorum_reads_per_sale}",
            at_most=8,
        ),
        Row("Unary gRPC calls per sale", "{unary_calls_per_sale}", at_most=2),
        Row("CPU time per sale, three nodes together", "{cpu_us_per_sale} µs"),
        Row("CPU time per sale after a snapshot, relative to before", "{cpu_after_snapshot_ratio}", at_most=1.1),
        Row("Log entries per checkout, with one seller and {clients} clients", "{entries_per_checkout}", at_most=0.25),
        Row(
            "Distant checkout of ten lots relative to its confirmation",
            "{distant_checkout_ratio} ({distant_checkout_ms} and {distant_confirmation_ms} ms)",
            at_most=1.5,
        ),
        Row(
            "The same, sent as soon as the last lot closes",
            "{distant_checkout_ratio_at_close} ({distant_checkout_ms_at_close} and "
            "{distant_confirmation_ms_at_close} ms)",
            at_most=1.5,
        ),
    ],
    "restore": [
        Row("Restore of {auctions} sold auctions", "{seconds} s; {node_peak_mib} MiB on the largest node"),
        Row("Its time relative to a restore of a tenth of them", "{seconds_ratio}", at_most=10),
    ],
    "audience": [
        Row("WebSocket viewers of one auction, without video, on {crowd_edges} edge processes", "{crowd_viewers}"),
        Row("Time until a killed edge's {crowd_displaced} viewers are all back", "{crowd_rejoin_s} s"),
        Row("Viewers with a wrong result", "{wrong_results}", at_most=0),
        Row("Gaps in the viewers' events", "{viewer_gaps}", at_most=0),
    ],
    "delay": [
        Row("Video, glass to glass across two emulated regions", "p50 {p50_ms} ms, p99 {p99_ms} ms"),
    ],
    "media": [
        Row(
            "Time a packet spends in the SFU, {viewers} viewers", "p50 {residence_ms_p50} ms, p99 {residence_ms_p99} ms"
        ),
    ],
}
GROWTH_ROWS = {
    "growth-start": [
        Row("Sales of the two sites", "{sales_small} and {sales_large}"),
        growth_row("CPU time of a start", "start_cpu_ms", "ms", 1.5),
        growth_row("Data read at a start", "start_read_kb", "kB", 1.5),
        growth_row("Memory when idle", "idle_memory_mib", "MiB", 1.3),
    ],
    "growth-quiet-hour": [
        growth_row("Data written in a quiet hour", "quiet_hour_written_kb", "kB", 1.5),
        growth_row("Data backed up in that hour", "quiet_hour_backup_kb", "kB", 1.5),
    ],
    "growth-restore": [
        growth_row("Peak memory of a node during a restore", "restore_node_peak_mib", "MiB", 1.5),
        growth_row("Peak memory of the restore command", "restore_cli_peak_mib", "MiB", 1.5),
        Row("CPU time of a restore per order, larger site", "{restore_cpu_us_per_order_large} µs"),
    ],
    "growth-reads": [
        growth_row("CPU time of an idle second", "idle_second_cpu_us", "µs", ratio="idle_second_cpu"),
        growth_row("CPU time of a page load", "page_load_cpu_us", "µs", ratio="page_load_cpu"),
        growth_row("CPU time of the search that grew most", "worst_search_cpu_us", "µs", ratio="worst_search_cpu"),
        Row("Leader calls per page load, larger site", "{page_load_leader_calls_large}", at_most=2),
        Row("Page loads, larger site", "{joins_per_s_large}/s"),
        Row("Extra memory of an archive rebuild, larger site", "{rebuild_extra_mib_large} MiB", at_most=100),
        Row("Archive per sale", "{archive_bytes_per_sale} bytes", at_most=3_000),
        Row("Disk and memory per order", "{disk_bytes_per_order} and {memory_bytes_per_order} bytes"),
        # The memory of 2,000 accounts is less than the variation between two starts.
        Row("Disk per account", "{disk_bytes_per_account} bytes"),
    ],
}
# Each peer, with the target for its CPU per viewer relative to ours.
SFU_PEERS = {"str0m": 2, "Medooze": 2, "LiveKit": 4, "MediaMTX": 2, "Janus": 2}
# Targets of single cases of `links`, in percent.
FROZEN_TARGETS = {"trunk_narrow": 15, "seller_distant": 5}
CONCEALED_TARGETS = {"single_400k": 2, "layers_400k": 2, "seller_400k": 2, "layers_loss": 3, "seller_loss": 3}
# Counts that qualify a result, by the end of their keys.
CAVEATS = {
    "distant_failures": "distant checkouts failed",
    "distant_failures_at_close": "distant checkouts failed at the close",
    "g5_broken": "failovers broke G5",
    "rate_limited_percent": "percent were rate-limited",
    "starved_viewers": "viewers were starved",
    "_failed": "of a peer's runs failed",
}


def table(header: list[str], rows: list[list[str]]) -> str:
    lines = [f"| {' | '.join(cells)} |" for cells in [header, *rows]]
    return "\n".join([lines[0], "|---" * len(header) + "|", *lines[1:]])


def measured(result: Result) -> str:
    return f"{result.date}, {result.commit}" + (", dev build" if result.figures.get("debug_build") else "")


def with_prefix(figures: Figures, prefix: str) -> Figures:
    return {key.removeprefix(prefix): value for key, value in figures.items() if key.startswith(prefix)}


def overload_figures(results: Results) -> dict[str, Figures]:
    loads = [load for load in OVERLOADS if f"overload-{load}" in results]
    return {load: with_prefix(results[f"overload-{load}"].figures, f"{load}_") for load in loads}


def targets_table(rows: dict[str, list[Row]], results: Results) -> str:
    cells = [
        [*row.cells(results[name].figures), row.target()] for name in rows if name in results for row in rows[name]
    ]
    return table(["Measurement", "Result", "Target"], cells) if cells else "Not measured."


def growth_table(results: Results) -> str:
    text = targets_table(GROWTH_ROWS, results)
    if reads := results.get("growth-reads"):
        names = reads.figures.get("reading_more")
        listed = "not measured" if names is None else ", ".join(f"`{name}`" for name in names.split()) or "none"
        paragraph = f"**Requests that read more on the larger site:** {listed}."
        text += "\n\n" + textwrap.fill(paragraph, 120, break_long_words=False, break_on_hyphens=False)
    return text


def overload_table(results: Results) -> str:
    rows = []
    for load, figures in overload_figures(results).items():
        goodput = judged("{goodput_percent}%", figures, at_least=70)
        if load == "drop":
            joins = judged("{join_goodput_percent}%", figures, at_least=10)
            sales = judged("{sale_goodput_percent}%", figures, at_least=10)
            worst = fill("{worst_kind} {worst_goodput_percent}%", figures)
            goodput = f"Of each kind's own peak: joins {joins}, sales {sales}; worst: {worst}"
        cells = [
            fill("{peak_per_s}/s", figures),
            goodput,
            fill("{refused_percent}%", figures),
            judged("{unanswered_percent}% ({not_sent_percent}%)", figures, at_most=1),
            judged("{failed_health_checks}", figures, at_most=0),
            judged("{new_epochs}", figures, at_most=0),
            judged("{stall_max_ms} ms", figures, at_most=250),
            judged("{close_late_max_ms} ms", figures, at_most=250),
            judged("{recovery_ms} ms", figures, at_most=10_000),
        ]
        rows.append([f"`{load}`", *cells])
    outcomes = ["Peak", "Goodput", "Refused", "Unanswered (not sent)", "Failed probes"]
    return table(["Load", *outcomes, "Epochs", "Stall", "Latest close", "Recovery"], rows) if rows else "Not measured."


def peer_cell(template: str, figures: Figures, at_least: float = -inf) -> str:
    """A peer that fails has no figures, which does not invalidate those of the others."""
    try:
        return judged(template, figures, at_least)
    except ReportError:
        return "no result"


def peer_cpu(figures: Figures, peer: str) -> str:
    return peer_cell(f"{{ratio_{peer.lower()}}}", figures, SFU_PEERS[peer])


def viewer_memory(figures: Figures) -> str:
    """The growth of the resident set, which is 0 if the server freed more memory than its viewers took."""
    return f"{number(kib)} KiB" if (kib := figures.get("kib_per_viewer")) else "no result"


def sfu_table(results: Results) -> str:
    rows = []
    if result := results.get("media"):
        figures = result.figures
        peers = {peer: with_prefix(figures, f"{peer.lower()}_") for peer in SFU_PEERS}
        first_frame = "{first_frame_ms_p50} ms"
        ours = [
            f"1 ({number(100 * figures['cpu_per_viewer_second'])}% of a core)",
            viewer_memory(figures),
            judged(first_frame, figures, at_most=min(peer.get("first_frame_ms_p50", inf) for peer in peers.values())),
        ]
        rows.append(["Rushroom", *ours])
        for peer, theirs in peers.items():
            rows.append([peer, peer_cpu(figures, peer), viewer_memory(theirs), peer_cell(first_frame, theirs)])
    header = [
        "CPU per viewer, relative to ours",
        "Memory per viewer",
        "First frame, p50",
    ]
    return table(["Server", *header], rows)


def link_cells(figures: Figures, targets: dict[str, float]) -> list[str]:
    """A figure that does not apply to the case leaves its cell empty."""
    if "frozen_percent" not in figures:
        return ["no result", *[""] * 7]

    def cell(key: str, suffix: str = "") -> str:
        if key not in figures:
            return ""
        if isinstance(figures[key], str) and key not in targets:
            return number(figures[key]).capitalize()
        return judged(f"{{{key}}}{suffix}", figures, at_most=targets.get(key, inf))

    return [
        cell("frozen_percent", "%"),
        cell("paused_percent", "%"),
        cell("frozen_or_paused_percent", "% ({control_frozen_or_paused_percent}%)"),
        cell("concealed_percent", "% ({control_concealed_percent}%)"),
        cell("sent_ratio"),
        cell("bid_ratio"),
        cell("top_layer_back_s", " s"),
        cell("idle_percent", "%"),
    ]


def links_table(results: Results) -> str:
    if not (result := results.get("links")):
        return "Not measured."
    rows = []
    for case, label in LINKS.items():
        ours = with_prefix(result.figures, f"{case}_")
        is_trunk = case.startswith("trunk_")
        theirs = with_prefix(result.figures, f"livekit_{case}_")
        targets = {
            key: min(theirs.get(key, inf), FROZEN_TARGETS.get(case, inf))
            for key in ("frozen_percent", "frozen_or_paused_percent")
        }
        targets |= {"concealed_percent": CONCEALED_TARGETS.get(case, inf), "top_layer_back_s": 8}
        if "sent_ratio" in ours:
            targets |= {"sent_ratio": 1.15, "bid_ratio": 1.5 if is_trunk else 2}
        rows.append([label, "Rushroom", *link_cells(ours, targets)])
        if not is_trunk:
            rows.append(["", "LiveKit", *link_cells(theirs, {})])
    header = ["Frozen", "Paused", "Total (control)", "Concealed (control)", "Sent", "Bid", "Top layer back", "Idle"]
    return table(["Link", "Server", *header], rows)


def notes(result: Result) -> str:
    found = [result.note] if result.note else []
    if result.violates_guarantee:
        found.append("**A guarantee was violated**")
    if result.figures.get("quiet") is False:
        found.append("The machine was not quiet")
    for key, value in result.figures.items():
        found += [f"{number(value)} {text} (`{key}`)" for end, text in CAVEATS.items() if value and key.endswith(end)]
    return "; ".join(found)


def sources(results: Results) -> set[tuple[str, str]]:
    return {(result.commit, result.machine) for result in results.values()}


def runs_table(results: Results) -> str:
    """Names each result's commit and machine only if they differ."""
    runs = [results[name] for name in sorted(results)]
    if len(sources(results)) == 1:
        return table(["Command", "Notes"], [[f"`{run.command}`", notes(run)] for run in runs])
    rows = [[f"`{run.command}`", measured(run), run.machine, notes(run)] for run in runs]
    return table(["Command", "Measured", "Machine", "Notes"], rows)


def provenance(results: Results) -> str:
    if len(sources(results)) != 1:
        return "These figures come from several commits or machines, so they cannot be compared with each other."
    last = max(results.values(), key=lambda result: result.date)
    build = " with a dev build" if last.figures.get("debug_build") else ""
    return f"Measured{build} on {last.date} at commit {last.commit}, on one machine:\n{last.machine}."


def readme_table(results: Results) -> str:
    results = {name: result for name, result in results.items() if not result.figures.get("debug_build")}
    shown = {name: results[name] for name in README_ROWS if name in results}
    rows = []
    for name, result in shown.items():
        label, value = README_ROWS[name].cells(result.figures)
        rows.append([label, f"{value} (on a busy machine)" if result.figures.get("quiet") is False else value])
    violations = [name for name, result in results.items() if result.violates_guarantee]
    rows += [[f"The `{name}` benchmark", "**A guarantee was violated**"] for name in violations]
    return f"{provenance(shown)}\n\n{table(['Measurement', 'Result'], rows)}"


def benchmark_blocks(results: Results) -> dict[str, str]:
    return {
        "headline": f"{provenance(results)}\n\n{targets_table(ROWS, results)}",
        "growth": growth_table(results),
        "overload": overload_table(results),
        "sfus": sfu_table(results),
        "links": links_table(results),
        "runs": runs_table(results),
    }


def replace_blocks(page: str, blocks: dict[str, str]) -> str:
    for name, text in blocks.items():
        start, end = f"<!-- bench-report: {name} -->\n", f"<!-- bench-report: end of {name} -->"
        before, _, rest = page.partition(start)
        _, found, after = rest.partition(end)
        if not found:
            raise ReportError(f"a page lacks `{start.strip()}` or `{end}`")
        page = f"{before}{start}{text}\n{end}{after}"
    return page
