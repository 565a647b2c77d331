"""Real nodes repair a damaged archive by themselves, and return no wrong list meanwhile."""

import re

import pytest
from cluster import request, wait_for
from stored.exchange import check
from stored.fixtures import RELEASED, Fixture
from stored.testing import StoredDataCase

BY_PRICE = "state=closed&currency=KRW&min=5000"


def search(node, query):
    """Returns the ids in order, or `None` if the node reports the list as unavailable or incomplete."""
    response = request(f"{node.http}/api/v1/search?{query}&limit=100")
    if response.status != 200 or response.json().get("missing"):
        return None
    return [item["auction"]["id"] for item in response.json()["items"]]


def damage_count(node, kind, event):
    text = request(f"{node.http}/metrics").body.decode()
    lines = [line for line in text.splitlines() if line.startswith("rushroom_damage_total{")]
    return sum(float(line.split()[-1]) for line in lines if f'"{kind}"' in line and f'"{event}"' in line)


def archive_warnings(node):
    warnings = request(f"{node.http}/readyz").json().get("warnings", [])
    return [warning for warning in warnings if re.search("archive|chat logs", warning)]


def flip_price(node):
    """Turns the price 5000 into 1000 in the list rows, where a control character stands for the field's name."""
    flipped = 0
    for path in (node.data / "archive").glob("*.redb"):
        content = path.read_bytes()
        flipped += content.count(b"\x0c5000")
        path.write_bytes(content.replace(b"\x0c5000", b"\x0c1000"))
    return flipped


def overwrite_headers(node):
    for path in (node.data / "archive").glob("*.redb"):
        with path.open("r+b") as file:
            file.write(b"\x55" * 8192)


@pytest.mark.xdist_group("three-nodes")
class ArchiveDamage(StoredDataCase):
    def setUp(self):
        self.fixture = Fixture.load(RELEASED / "0.5.0/data/three-nodes")
        self.cluster = self.fixture.cluster(self.scratch())

    def test_a_flipped_price_does_not_hide_a_sale(self):
        first, damaged, _ = self.cluster.nodes
        with self.cluster:
            sales = wait_for("the sales", lambda: search(damaged, BY_PRICE))
            self.cluster.kill()
            self.assertGreater(flip_price(damaged), 0)
            self.cluster.start()
            wait_for("a complete list", lambda: search(damaged, BY_PRICE) is not None)
            self.assertEqual(search(damaged, BY_PRICE), sales)
            self.assert_rebuilt(damaged)
            self.assertEqual(search(damaged, BY_PRICE), sales)
            wait_for("the warning to go", lambda: not archive_warnings(damaged))
            self.assertEqual([damage_count(first, kind, "found") for kind in ("archive", "chat_log")], [0, 0])

    def test_files_without_headers_are_rebuilt_and_keep_their_chat_logs(self):
        """The first node loses its header before the upgrade, and the others after it."""
        first, *others = self.cluster.nodes
        overwrite_headers(first)
        with self.cluster:
            wait_for("a complete list", lambda: search(first, "q=snapshot"))
            self.assert_rebuilt(first)
            self.cluster.kill()
            for node in others:
                overwrite_headers(node)
            self.cluster.start()
            for node in others:
                self.assert_rebuilt(node)
                self.assertEqual(damage_count(node, "chat_log", "found"), 1)

            def reporting_nodes():
                status = self.succeeds("admin", "--node", first.grpc, "status")
                return set(re.findall(r"node (\d): the chat logs", status))

            wait_for("admin status to name every node", lambda: reporting_nodes() == {"1", "2", "3"})

    def assert_rebuilt(self, node):
        wait_for(f"the rebuild at node {node.id}", lambda: damage_count(node, "archive", "repaired") >= 1)
        self.assertGreaterEqual(damage_count(node, "archive", "found"), 1)
        paths = re.compile(r"/search\?|/me/history|/chat/(history|moderation-log)")
        recorded = [each for each in self.fixture.exchanges if paths.search(each.path)]
        self.assertTrue(recorded)
        self.assertEqual(check(recorded, node.http, self.fixture.manifest.tokens), [], node.log_tail())
