"""The checks of every interface but HTTP and WebSocket report each kind of break."""

import tempfile
import unittest
from pathlib import Path
from unittest import mock

from cluster import binary
from interfaces import cli, config, deploy, gateway, grpc, intended, metrics, record, snapshot, sources

PROTO = """
package p;
service Shards { rpc Over(Request) returns (stream Reply); }
message Request { optional uint64 id = 1; }
message Reply {
  message Row { Kind kind = 1; }
  repeated Row rows = 1;
}
enum Kind { NONE = 0; HELD = 1; }
"""


class Config(unittest.TestCase):
    def breaks(self, name, **changes):
        key = snapshot.load("config")["keys"].get(name, {}) | changes
        return config.breaks({"keys": {name: key}}, binary())

    def test_removed_key(self):
        found = self.breaks("absent.key", variable="RUSHROOM_ABSENT_KEY", default=1, unit="", accepts=[])
        self.assertRegex(found[-1], "^config key absent.key: removed")

    def test_changed_default_unit_and_values(self):
        self.assertEqual(
            self.breaks("node.drain_ms", default=5, unit="s"),
            [
                "config key node.drain_ms: default changed from 5 to 5000",
                'config key node.drain_ms: unit changed from "s" to "ms"',
            ],
        )
        (found,) = self.breaks("telemetry.format", accepts=["json", "xml"])
        self.assertRegex(found, "^config key telemetry.format: RUSHROOM_TELEMETRY_FORMAT=xml is refused")

    def test_changed_type(self):
        self.assertRegex(
            self.breaks("node.drain_ms", default="5000")[0], "released defaults in a file: .*node.drain_ms"
        )

    def test_changed_variable(self):
        self.assertEqual(
            self.breaks("node.zone", variable="RUSHROOM_ZONE"),
            ['config key node.zone: variable changed from "RUSHROOM_ZONE" to "RUSHROOM_NODE_ZONE"'],
        )


class CommandLine(unittest.TestCase):
    def breaks(self, command, arguments):
        released = {
            "commands": {command: {"needs": []}},
            "arguments": {f"{command} {name}": argument for name, argument in arguments.items()},
        }
        return [finding.partition(" (")[0] for finding in cli.breaks(released, binary())]

    def test_removed_command(self):
        self.assertEqual(self.breaks("rushroom admin absent", {}), ["rushroom admin absent: removed"])
        self.assertEqual(self.breaks("rushroom verify absent", {}), ["rushroom verify absent: removed"])

    def test_removed_and_changed_flags(self):
        arguments = {
            "--absent": {},
            "--json": {"takes_value": True, "sample": "1"},
            "--who": {},
            "--node": {"takes_value": True, "default": "elsewhere", "variable": "ABSENT", "sample": "text"},
        }
        expected = [
            "rushroom admin status --absent: removed",
            "rushroom admin status --json: no longer takes a value",
            "rushroom admin status --who: now takes a value",
            "rushroom admin status --node: default changed from elsewhere to 127.0.0.1:8081",
            "rushroom admin status --node: variable changed from ABSENT to RUSHROOM_ADMIN",
        ]
        self.assertEqual(self.breaks("rushroom admin status", arguments), expected)

    def test_new_required_argument(self):
        self.assertEqual(self.breaks("rushroom admin completion", {}), ["rushroom admin completion #1: now required"])
        self.assertIn("rushroom node cert --ca: now required", self.breaks("rushroom node cert", {}))
        self.assertEqual(self.breaks("rushroom config", {}), ["rushroom config: now needs a subcommand"])
        self.assertIn("rushroom node cert: now needs one of a group of flags", self.breaks("rushroom node cert", {}))

    def test_refused_values(self):
        arguments = {
            "--script": {"takes_value": True, "values": ["smoke", "absent"], "sample": "smoke"},
            "--seed": {"takes_value": True, "sample": "text"},
        }
        expected = ["rushroom demo --script: value absent is refused", "rushroom demo --seed: value text is refused"]
        self.assertEqual(self.breaks("rushroom demo", arguments), expected)

    def test_flag_that_cannot_be_repeated(self):
        arguments = {"--seed": {"takes_value": True, "sample": "1", "repeats": True}}
        self.assertEqual(self.breaks("rushroom demo", arguments), ["rushroom demo --seed: no longer accepted twice"])

    def test_hidden_flag_counts_as_removed(self):
        self.assertEqual(self.breaks("rushroom node", {"--die-with": {}}), ["rushroom node --die-with: removed"])


class Metrics(unittest.TestCase):
    def breaks(self, code):
        released = {"rushroom_old": {"type": "counter", "labels": ["shard"]}}
        constants = 'const OLD: &str = "rushroom_old"; const NEW: &str = "rushroom_new";'
        return metrics.breaks(released, metrics.parse_source(constants + code))

    def test_metric_that_is_described_but_not_emitted(self):
        found = self.breaks('describe_counter!(OLD, "help"); counter!(NEW, "shard" => s).increment(1);')
        self.assertEqual(found, ["metric rushroom_old: removed"])

    def test_changed_type_and_label(self):
        self.assertEqual(
            self.breaks('gauge!(OLD, "group" => s).set(1.0);'),
            ["metric rushroom_old: type changed from counter to gauge", "metric rushroom_old: label shard was removed"],
        )

    def test_metric_that_is_emitted_in_a_loop(self):
        self.assertEqual(self.breaks('for name in [NEW, OLD] { counter!(name, "shard" => s).increment(1); }'), [])

    def test_table_row_counts_only_with_the_released_name_and_an_emission(self):
        row = 'ROW: Counter = "rushroom_{}", "help";'
        emission = 'counter!(ROW, "shard" => s);'
        removed = ["metric rushroom_old: removed"]
        self.assertEqual(self.breaks(row.format("old") + emission), [])
        self.assertEqual(self.breaks(row.format("new") + emission), removed)
        self.assertEqual(self.breaks(row.format("old")), removed)


class Grpc(unittest.TestCase):
    def breaks(self, *replacements):
        text = PROTO
        for old, new in replacements:
            text = text.replace(old, new)
        return grpc.breaks(grpc.parse([PROTO]), grpc.parse([text]))

    def test_breaks(self):
        cases = {
            ("Over", "Closed"): "p.Shards/Over: removed",
            ("stream ", ""): "p.Shards/Over response: changed from stream p.Reply to p.Reply",
            ("id = 1", "id = 2"): "p.Request number 1: removed",
            ("uint64", "sint64"): "p.Request number 1: changed from optional uint64 to optional sint64",
            ("repeated ", ""): "p.Reply number 1: changed from repeated p.Reply.Row to p.Reply.Row",
            ("HELD = 1", "HELD = 2"): "p.Kind number 1: removed",
        }
        for replacement, expected in cases.items():
            self.assertEqual(self.breaks(replacement), [expected])

    def test_new_names_and_fields_pass(self):
        renames = [("Row", "Entry"), ("Reply", "Page"), ("HELD", "STALLED"), ("id = 1;", "key = 1; bool more = 2;")]
        self.assertEqual(self.breaks(*renames), [])


class SourceNames(unittest.TestCase):
    def test_removed_names(self):
        released = {"make target": ["test", "absent"], "alert": ["RushroomAbsent"], "variable": ["CHAOS_ABSENT"]}
        released["stage"] = ["compat", "absent"]
        released["webhook type"] = ["order.paid", "order.absent"]
        document = {"webhooks": {"order.paid": {}}}
        self.assertEqual(
            sources.breaks(released, sources.describe(snapshot.REPOSITORY, document)),
            [
                "make target absent: removed",
                "alert RushroomAbsent: removed",
                "variable CHAOS_ABSENT: removed",
                "stage absent: removed",
                "webhook type order.absent: removed",
            ],
        )

    def test_stages_count_only_in_sourced_files(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, code in {
            "stages": "source .ci/lib/direct.sh\n# .ci/lib/unused.sh\nstage_long-plans() {\n  :\n}\n",
            "lib/direct.sh": 'for file in .ci/lib/more/*.sh; do source "$file"; done\nstage_direct() { :; }\n',
            "lib/more/looped.sh": "stage_looped() { :; }\n# stage_removed() { :; }\n",
            "lib/unused.sh": "stage_unused() { :; }\n",
        }.items():
            (root / ".ci" / name).parent.mkdir(parents=True, exist_ok=True)
            (root / ".ci" / name).write_text(code)
        self.assertEqual(sources.stages(root), ["direct", "long-plans", "looped"])


class Gateway(unittest.TestCase):
    def test_ignored_variable(self):
        cases = snapshot.load("gateway")["cases"]
        program = Path(self.enterContext(tempfile.TemporaryDirectory()), "gateway")
        for variable, case, aspect in (
            ("MTX_SRTADDRESS", "own addresses", "listeners"),
            ("MTX_SRT", "MTX_SRT=false", "listeners"),
            ("GATEWAY_TRANSCODE_STREAMS", "invalid streams", "exit code"),
            ("MTX_PATHDEFAULTS_SRTPUBLISHPASSPHRASE", "SRT without the passphrase", "key checks"),
        ):
            program.write_text(f"#!/bin/sh\nunset {variable}\nexec '{snapshot.REPOSITORY / gateway.COMMAND}'\n")
            program.chmod(0o755)
            found = gateway.breaks({"cases": {case: cases[case]}}, program)
            self.assertIn(f"gateway, {case}: {aspect} changed", "\n".join(found))


class Deploy(unittest.TestCase):
    def test_removed_and_changed_names(self):
        released = {"unit": {"absent.service User": "a"}, "chart value": {"shard.absent": 1, "sandbox": 1}}
        self.assertEqual(
            deploy.breaks(released, deploy.describe(snapshot.REPOSITORY)),
            [
                "unit absent.service User: removed",
                "chart value shard.absent: removed",
                "chart value sandbox: changed from 1 to true",
            ],
        )


class IntendedBreaks(unittest.TestCase):
    def test_other_findings_and_unused_patterns_are_reported(self):
        with mock.patch.dict(intended.BREAKS, sources=["stage a: removed", "stage b: removed"]):
            separated = intended.separate("sources", ["stage a: removed", "stage ab: removed"])
        self.assertEqual(separated, (["stage ab: removed"], ["stage b: removed"]))


class Recorder(unittest.TestCase):
    def test_refuses_to_overwrite_a_release(self):
        with self.assertRaisesRegex(FileExistsError, "recorded once"):
            record.record(snapshot.directory().parent.name, snapshot.REPOSITORY)
