"""The HTTP and WebSocket checks report each kind of break, and allow additions and aliases.

Each case edits a copy of the 0.1.0 snapshot and treats it as the current description.
"""

import copy
import unittest

from interfaces import asyncapi, openapi, snapshot

BIDS = "POST /api/v1/auctions/{id}/bids"
SEARCH = "GET /api/v1/search"


class SnapshotEdit(unittest.TestCase):
    def setUp(self):
        self.released = snapshot.load("0.1.0", self.module.__name__.rpartition(".")[2])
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
        del operations["GET /api/v1/people"], operations[SEARCH]["inputs"]["query q"], self.schemas["ClientFrame"]
        operations[BIDS]["problems"].remove("409")
        self.assert_breaks(
            "GET /api/v1/people: removed",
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

    def test_an_int32_may_state_the_maximum_that_it_always_had(self):
        version = self.schemas["AuctionEdit"]["allOf"][1]["properties"]["version"]
        version.update(format="int64", maximum=2**32 - 1)
        self.assert_breaks()
        version["maximum"] -= 1
        self.assert_breaks("schema AuctionEdit.version: maximum changed from None to 4294967294")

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
        del self.schemas["ChatOrder"]["oneOf"][1]
        self.assertIn("schema ChatOrder[kind=quiet]: removed", openapi.breaks(self.released, self.current))

    def test_changed_response(self):
        del self.fields("Mine")["sells"]
        self.fields("Mine")["bid"]["type"] = ["boolean", "null"]
        self.schemas["Mine"]["required"].remove("watching")
        self.fields("Good")["work"]["enum"].remove("given_up")
        self.fields("Good")["name"]["type"] = "integer"
        self.assert_breaks(
            "schema Mine.sells: removed",
            "schema Mine.bid: may now be null",
            "schema Mine.watching: now optional",
            'schema Good.work: value "given_up" was removed',
            "schema Good.name: type string was removed",
            "schema Good.name: may now be integer",
        )

    def test_operation_that_moves_to_a_poorer_schema(self):
        self.schemas["Outcome"] = copy.deepcopy(self.schemas["Verdict"])
        del self.fields("Outcome")["ok"]
        self.current["operations"][BIDS]["responses"]["200"]["application/json"] = {"$ref": "Outcome"}
        self.assert_breaks(f"{BIDS} response 200 application/json.ok: removed")

    def test_additions_pass(self):
        operations = self.current["operations"]
        operations["GET /api/v1/users"] = operations["GET /api/v1/people"]
        operations[SEARCH]["inputs"]["query sort"] = {"type": "string"}
        operations[SEARCH]["inputs"]["query q"]["maxLength"] = 200
        operations[SEARCH]["inputs"]["query state"]["pattern"] = "^(live|scheduled|closed|paused)$"
        self.fields("Mine")["selling"] = {"type": "boolean"}
        self.schemas["Mine"]["required"].append("selling")
        self.fields("Good")["work"]["enum"].append("failed")
        self.schemas["ChatOrder"]["oneOf"][1]["properties"]["kind"]["enum"].append("mute")
        self.assert_breaks()

    def test_integer_may_gain_only_the_widest_format(self):
        self.fields("BidInput")["amount"]["format"] = "int64"
        self.assert_breaks()
        self.fields("BidInput")["amount"]["format"] = "int32"
        self.assert_breaks("schema BidInput.amount: format changed from None to int32")

    def test_every_schema_renamed_behind_a_deprecated_reference_passes(self):
        for name in list(self.schemas):
            self.schemas[f"{name}V2"], self.schemas[name] = self.schemas[name], {"$ref": f"{name}V2"}
        self.schemas["Mine"] = {"allOf": [{"$ref": "MineV2"}]}
        self.current["operations"][BIDS]["inputs"]["body application/json"] = {"$ref": "BidInputV2"}
        self.assert_breaks()
        del self.fields("MineV2")["sells"]
        self.assert_breaks("schema Mine.sells: removed")

    def test_required_field_with_an_alias_passes(self):
        self.fields("PushWish")["refresh_token"] = {"type": "string"}
        self.schemas["PushWish"] |= {"required": [], "anyOf": [{"required": ["refresh_token"]}, {"required": ["key"]}]}
        self.assert_breaks()


class WebSocket(SnapshotEdit):
    module = asyncapi

    def test_removed_frames(self):
        del self.current["client"]["/ws seen"], self.current["server"]["/ws felt"]
        self.assert_breaks("client frame /ws seen[t=seen]: removed", "server frame /ws felt[t=felt]: removed")

    def test_changed_fields(self):
        self.current["client"]["/ws chat"]["properties"]["text"]["maxLength"] = 200
        self.current["client"]["/ws bid"]["required"].append("sent")
        del self.current["server"]["/ws hello"]["properties"]["hears"], self.fields("Auction")["ct"]
        self.assertLessEqual(
            {
                "client frame /ws chat[t=chat].text: maxLength changed from 300 to 200",
                "client frame /ws bid[t=bid].sent: now required",
                "server frame /ws hello[t=hello].hears: removed",
                "schema Auction.ct: removed",
            },
            set(asyncapi.breaks(self.released, self.current)),
        )

    def test_renamed_frame_that_accepts_the_old_tag_passes(self):
        frame = self.current["client"]["/ws latency"] = self.current["client"].pop("/ws seen")
        frame["properties"]["t"]["enum"].insert(0, "latency")
        self.assert_breaks()
