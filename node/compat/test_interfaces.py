"""The build under test offers every current interface of the latest release."""

import json
import unittest

from cluster import binary
from interfaces import (
    asyncapi,
    cli,
    config,
    deploy,
    gateway,
    grpc,
    intended,
    metrics,
    openapi,
    routes,
    snapshot,
    sources,
)
from interfaces.program import output
from interfaces.record import running_node
from interfaces.snapshot import REPOSITORY


class InterfaceTest(unittest.TestCase):
    def assert_compatible(self, name, breaks):
        """`breaks` compares the build with a snapshot."""
        unintended, unused = intended.separate(name, breaks(snapshot.load(name)))
        release = snapshot.directory().parent.name
        if unintended:
            self.fail("\n  ".join([f"this build breaks the interface of {release} ({name}.json):", *unintended]))
        self.assertEqual(unused, [], "intended.py lists breaks that this build does not make")


class Binaries(InterfaceTest):
    def test_http_operations(self):
        current = openapi.describe(json.loads(output(binary(), "openapi")))
        self.assert_compatible("openapi", lambda released: openapi.breaks(released, current))

    def test_websocket_frames(self):
        current = asyncapi.describe(json.loads(output(binary(), "asyncapi")))
        self.assert_compatible("asyncapi", lambda released: asyncapi.breaks(released, current))

    def test_config_keys_and_variables(self):
        self.assert_compatible("config", lambda released: config.breaks(released, binary()))

    def test_commands_and_flags(self):
        self.assert_compatible("cli", lambda released: cli.breaks(released, binary()))

    def test_gateway(self):
        self.assert_compatible("gateway", lambda released: gateway.breaks(released, REPOSITORY / gateway.COMMAND))


class Sources(InterfaceTest):
    def test_units_and_chart_values(self):
        current = deploy.describe(REPOSITORY)
        self.assert_compatible("deploy", lambda released: deploy.breaks(released, current))

    def test_declared_metrics(self):
        current = metrics.declared(REPOSITORY)
        self.assert_compatible("metrics", lambda released: metrics.breaks(released["declared"], current))

    def test_grpc_methods(self):
        current = grpc.describe(REPOSITORY)
        self.assert_compatible("grpc", lambda released: grpc.breaks(released, current))

    def test_make_targets_alerts_variables_and_webhook_types(self):
        current = sources.describe(REPOSITORY, json.loads(output(binary(), "openapi")))
        self.assert_compatible("sources", lambda released: sources.breaks(released, current))


class RunningNode(InterfaceTest):
    @classmethod
    def setUpClass(cls):
        cls.url = cls.enterClassContext(running_node())

    def test_routes_and_error_codes(self):
        self.assert_compatible("routes", lambda released: routes.breaks(released, self.url))

    def test_exported_metrics(self):
        def breaks(released):
            return metrics.breaks(released["exported"], metrics.scrape_until(self.url, released["exported"]))

        self.assert_compatible("metrics", breaks)

    def test_guard_reports_missing_routes_and_changed_error_codes(self):
        released = {
            "routes": ["GET /api/v1/absent", "GET /absent", "HEAD /api/v1/auth/guest", "DELETE /api/v1/problems"],
            "pages": ["/absent.html"],
            "errors": {"absent": 400, "no_such_path": 410},
        }
        expected = [
            *(f"{route}: not mounted" for route in released["routes"]),
            "page /absent.html: not served (status 404)",
            "error code absent: removed",
            "error code no_such_path: status changed from 410 to 404",
        ]
        self.assertEqual(routes.breaks(released, self.url), expected)

    def test_guard_reports_metrics_that_are_not_exported_as_released(self):
        released = {
            "rushroom_absent": {"type": "gauge", "labels": []},
            "rushroom_node_info": {"type": "counter", "labels": ["absent", "node"]},
        }
        expected = [
            "metric rushroom_absent: removed",
            "metric rushroom_node_info: type changed from counter to gauge",
            "metric rushroom_node_info: label absent was removed",
        ]
        self.assertEqual(metrics.breaks(released, metrics.scrape(self.url)), expected)
