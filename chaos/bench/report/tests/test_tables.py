"""Reading the benchmarks' output, and rendering it."""

import json
import unittest
from dataclasses import replace
from pathlib import Path

from report import checkout, plan, results, tables
from report.results import ReportError, Result, Results

ROOT = Path(__file__).resolve().parents[4]


def published_with(name: str, **figures: object) -> Results:
    published = results.load(ROOT / checkout.PUBLISHED)
    return published | {name: replace(published[name], figures=published[name].figures | figures)}


class TablesTest(unittest.TestCase):
    def test_the_docs_match_the_published_results(self) -> None:
        for path, text in checkout.rendered_pages(ROOT, results.load(ROOT / checkout.PUBLISHED)).items():
            self.assertEqual(path.read_text(), text, "run `make bench-report ARGS=--render`")

    def test_every_benchmark_has_rows(self) -> None:
        rendered = [*tables.ROWS, *tables.GROWTH_ROWS, "links", *(f"overload-{load}" for load in plan.OVERLOADS)]
        self.assertCountEqual([benchmark.name for benchmark in plan.benchmarks(16, short=False)], rendered)

    def test_a_missed_target_is_bold(self) -> None:
        for value, cell in [(250, "250 ms"), (1250.4, "**1,250 ms**"), (0.5, "**0.5 ms**"), ("never", "**Never**")]:
            self.assertEqual(tables.judged("{late} ms", {"late": value}, at_least=1, at_most=250), cell)

    def test_the_readme_says_that_the_machine_was_busy(self) -> None:
        for quiet, cell in [(True, "| 7 a second |"), (False, "| 7 a second (on a busy machine) |")]:
            self.assertIn(cell, tables.readme_table(published_with("sales", sales_per_s=7, quiet=quiet)))

    def test_growth_shows_the_worst_search_and_the_requests_over_their_target(self) -> None:
        output: results.Figures = {
            "reading_more": "sales",
            "sales_records_large": 100,
            "sales_large": 5_000,
            "joins_per_s_large": 900,
            "rebuild_extra_mib_large": 50,
            "archive_bytes_per_sale": 2_000,
        }
        output |= {f"{kind}_bytes_per_{unit}": 1 for kind in ("disk", "memory") for unit in ("order", "account")}
        for name, ratio in {"idle_second": 1, "page_load": 1.5, "search?q=a": 2, "search?q=b": 4, "sales": 9}.items():
            costs = {"cpu_ratio": ratio, "cpu_us_small": 100, "cpu_us_large": 100 * ratio}
            costs |= {"leader_calls_small": 2, "leader_calls_large": 2}
            output |= {f"{name}_{key}": value for key, value in costs.items()}
        figures = plan.parse_growth_reads(json.dumps(output), 0)
        self.assertEqual([key for key in figures if key.startswith(("sales", "search"))], ["sales_large"])
        text = tables.growth_table({"growth-reads": Result("aaaaaaa", "a laptop", "2030-01-01", "true", figures)})
        self.assertIn("page load | 1.5 (100 and 150 µs) |  |", text)
        self.assertIn("grew most | 4 (100 and 400 µs) |  |", text)
        self.assertTrue(text.endswith("larger site:** `sales`."), text)

    def test_the_readme_leaves_out_a_dev_build(self) -> None:
        self.assertIn("Sales ", tables.readme_table(published_with("sales", debug_build=False)))
        self.assertNotIn("Sales ", tables.readme_table(published_with("sales", debug_build=True)))

    def test_a_failed_peer_leaves_the_other_peers(self) -> None:
        blocks = tables.benchmark_blocks(published_with("media", ratio_janus=None, janus_failed=1, ratio_str0m=9))
        self.assertIn("| Janus | no result |", blocks["sfus"])
        self.assertIn("| str0m | 9 |", blocks["sfus"])
        self.assertIn("janus_failed", blocks["runs"])

    def test_memory_that_did_not_grow_is_no_result(self) -> None:
        for kib, cell in [(0.0, "no result"), (60, "60 KiB")]:
            text = tables.sfu_table(published_with("media", kib_per_viewer=kib))
            self.assertIn(f"of a core) | {cell} |", text)

    def test_a_pause_does_not_hide_a_longer_total_than_livekits(self) -> None:
        figures = {
            f"{prefix}single_2m_{key}_percent": value
            for prefix, values in [("", (5, 90, 95, 0)), ("livekit_", (80, 0, 80, 0))]
            for key, value in zip(
                ("frozen", "paused", "frozen_or_paused", "control_frozen_or_paused"), values, strict=True
            )
        }
        text = tables.links_table({"links": Result("aaaaaaa", "a laptop", "2030-01-01", "true", figures)})
        self.assertIn("| Rushroom | 5% | 90% | **95% (0%)** |", text)
        self.assertIn("| LiveKit | 80% | 0% | 80% (0%) |", text)
        self.assertIn("| LiveKit | no result |", text)

    def test_one_commit_and_machine_are_claimed_only_if_all_results_share_them(self) -> None:
        first = Result("aaaaaaa", "a laptop", "2030-01-01", "true", {})
        self.assertIn("commit aaaaaaa, on one machine", tables.provenance({"a": first, "b": first}))
        for other in (replace(first, commit="bbbbbbb"), replace(first, machine="a server")):
            self.assertIn("several", tables.provenance({"a": first, "b": other}))
            self.assertIn(f"{other.commit} | {other.machine}", tables.runs_table({"a": first, "b": other}))

    def test_a_page_without_its_end_marker_is_refused(self) -> None:
        with self.assertRaisesRegex(ReportError, "end of runs"):
            tables.replace_blocks("<!-- bench-report: runs -->\nThe rest of the page.", {"runs": ""})


class PlanTest(unittest.TestCase):
    def test_failover_uses_the_shard_count_of_cluster_init(self) -> None:
        shards = plan.default_shards("  --days <D>  [default: 90]\n  --shards <N>\n    Shards\n\n    [default: 24]\n")
        self.assertIn("failover --shards 24 ", plan.benchmarks(shards, short=False)[0].command)
        with self.assertRaises(ReportError):
            plan.default_shards("  --shards <N>  Shards\n  --days <D>  [default: 90]\n")

    def test_the_largest_restore_is_reported(self) -> None:
        figures = plan.parse_restore('{"seconds_9": 1, "seconds_10": 2, "seconds_ratio": 2, "node_peak_mib_10": 7}', 0)
        self.assertEqual([figures[key] for key in ("auctions", "seconds", "node_peak_mib")], [10, 2, 7])

    def test_the_delay_counts_only_if_its_test_passes(self) -> None:
        output = "# glass to glass, 400 pictures: p50 / p99 / max 150.5 / 200.0 / 300.0 ms; the line: {}"
        self.assertEqual(plan.parse_delay(output, 0), {"frames": 400, "p50_ms": 150.5, "p99_ms": 200})
        with self.assertRaises(ReportError):
            plan.parse_delay(output, 1)
