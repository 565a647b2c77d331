"""The HTTP and WebSocket checks report each kind of break, and allow additions.

Each case edits a copy of the snapshot and treats it as the current description.
"""

import copy
import unittest

from interfaces import asyncapi, openapi, snapshot
from interfaces.deprecated import without_deprecated

BIDS = "POST /api/v1/auctions/{id}/bids"
SEARCH = "GET /api/v1/search"


class SnapshotEdit(unittest.TestCase):
    def setUp(self):
        self.released = snapshot.load(self.module.__name__.rpartition(".")[2])
        self.current = copy.deepcopy(self.released)
        self.schemas = self.current["schemas"]

    def fields(self, name):
        return self.schemas[name]["properties"]

    def assert_breaks(self, *expected):
        self.assertCountEqual(self.module.breaks(self.released, self.current), expected)


class Http(SnapshotEdit):
    module = openapi

    def test_removed_operation_parameter_status_and_schema_name(self):
        operations = self.current["operations"]
        del operations["GET /api/v1/users"], operations[SEARCH]["inputs"]["query q"], self.schemas["ClientFrame"]
        operations[BIDS]["problems"].remove("409")
        self.assert_breaks(
            "GET /api/v1/users: removed",
            f"{SEARCH} query q: removed",
            f"{BIDS} response 409: removed",
            "schema ClientFrame: removed",
        )

    def test_changed_operation_id(self):
        self.current["operations"][SEARCH]["id"] = "search"
        self.assert_breaks(f"{SEARCH}: operation id changed from getSearch to search")

    def test_new_required_input(self):
        self.current["operations"][SEARCH]["required"] += ["query q", "authentication"]
        self.schemas["BidInput"]["required"].append("max")
        self.assert_breaks(
            f"{SEARCH} query q: now required",
            f"{SEARCH} authentication: now required",
            "schema BidInput.max: now required",
        )

    def test_narrowed_request(self):
        inputs = self.current["operations"][SEARCH]["inputs"]
        inputs["query q"]["maxLength"] = 50
        inputs["query state"]["pattern"] = "^(live|closed)$"
        inputs["query cursor"]["pattern"] = "^[0-9]+$"
        inputs["query currency"]["enum"] = ["USD"]
        self.fields("NewAuction")["buy_now"]["type"] = "integer"
        self.assertLessEqual(
            {
                f"{SEARCH} query q: maxLength changed from 100 to 50",
                f'{SEARCH} query state: value "scheduled" was removed',
                f"{SEARCH} query cursor: pattern changed from None to ^[0-9]+$",
                f"{SEARCH} query currency: const changed from None to USD",
                "schema NewAuction.buy_now: type null was removed",
            },
            set(openapi.breaks(self.released, self.current)),
        )

    def test_removed_request_variant(self):
        del self.schemas["ModerationAction"]["oneOf"][1]
        self.assertIn("schema ModerationAction[kind=mute]: removed", openapi.breaks(self.released, self.current))

    def test_changed_response(self):
        del self.fields("MyAuction")["sells"]
        self.fields("MyAuction")["bid"]["type"] = ["boolean", "null"]
        self.schemas["MyAuction"]["required"].remove("watching")
        self.fields("ItemMedia")["work"]["enum"].remove("given_up")
        self.fields("ItemMedia")["name"]["type"] = "integer"
        self.assert_breaks(
            "schema MyAuction.sells: removed",
            "schema MyAuction.bid: may now be null",
            "schema MyAuction.watching: now optional",
            'schema ItemMedia.work: value "given_up" was removed',
            "schema ItemMedia.name: type string was removed",
            "schema ItemMedia.name: may now be integer",
        )

    def test_operation_that_moves_to_a_poorer_schema(self):
        self.schemas["Outcome"] = copy.deepcopy(self.schemas["Verdict"])
        del self.fields("Outcome")["ok"]
        self.current["operations"][BIDS]["responses"]["200"]["application/json"] = {"$ref": "Outcome"}
        self.assert_breaks(f"{BIDS} response 200 application/json.ok: removed")

    def test_additions_pass(self):
        operations = self.current["operations"]
        operations["GET /api/v1/members"] = operations["GET /api/v1/users"]
        operations[SEARCH]["inputs"]["query sort"] = {"type": "string"}
        operations[SEARCH]["inputs"]["query q"]["maxLength"] = 200
        operations[SEARCH]["inputs"]["query state"]["pattern"] = "^(live|scheduled|closed|paused)$"
        self.fields("MyAuction")["selling"] = {"type": "boolean"}
        self.schemas["MyAuction"]["required"].append("selling")
        self.fields("ItemMedia")["work"]["enum"].append("failed")
        self.schemas["ModerationAction"]["oneOf"][1]["properties"]["kind"]["enum"].append("silence")
        self.assert_breaks()

    def test_integer_may_gain_only_the_widest_format(self):
        del self.released["schemas"]["BidInput"]["properties"]["amount"]["format"]
        self.assert_breaks()
        self.fields("BidInput")["amount"]["format"] = "int32"
        self.assert_breaks("schema BidInput.amount: format changed from None to int32")


class WebSocket(SnapshotEdit):
    module = asyncapi

    def test_removed_frames(self):
        del self.current["client"]["/ws latency"], self.current["server"]["/ws felt"]
        self.assert_breaks("client frame /ws latency: removed", "server frame /ws felt: removed")

    def test_changed_fields(self):
        self.current["client"]["/ws chat"]["properties"]["text"]["maxLength"] = 200
        self.current["client"]["/ws bid"]["required"].append("sent")
        del self.current["server"]["/ws hello"]["properties"]["capabilities"], self.fields("Auction")["ct"]
        self.assertLessEqual(
            {
                "client frame /ws chat[t=chat].text: maxLength changed from 300 to 200",
                "client frame /ws bid[t=bid].sent: now required",
                "server frame /ws hello[t=hello].capabilities: removed",
                "schema Auction.ct: removed",
            },
            set(asyncapi.breaks(self.released, self.current)),
        )


class Recording(unittest.TestCase):
    def test_deprecated_names_are_left_out(self):
        old, current = {"deprecated": True, "description": "Use `current`."}, {"type": "string"}
        response = {"properties": {"old": old, "current": current}, "required": ["old", "current"]}
        request = {"properties": {"current": current}, "required": ["current"]}
        document = {
            "paths": {"/path": {"get": {"deprecated": True}, "put": {}}},
            "schemas": {
                "Old": old,
                "Response": {"oneOf": [response]},
                "Request": {"oneOf": [request, {"properties": {"old": old}, "required": ["old"]}]},
            },
        }
        self.assertEqual(
            without_deprecated(document),
            {
                "paths": {"/path": {"put": {}}},
                "schemas": {name: {"oneOf": [request]} for name in ("Response", "Request")},
            },
        )
