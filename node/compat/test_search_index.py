"""Real nodes index a release's archive or use its index, and keep their results across a kill and damage to it."""

import shutil

import pytest
from cluster import request, wait_for
from stored import conversion
from stored.client import Client
from stored.exchange import check
from stored.fixtures import RELEASED, Fixture, fixture_paths
from stored.scenario import BUY_NOW, TERMS
from stored.search_index import QUERIES, index_of, is_indexed
from stored.testing import StoredDataCase, for_each


def search(node, query):
    """Returns the ids in order, or `None` if the page is incomplete."""
    response = request(f"{node.http}/api/v1/search?{query}&limit=100")
    if response.status != 200 or response.json().get("missing"):
        return None
    return [item["auction"]["id"] for item in response.json()["items"]]


def await_results(node, expected):
    for query, ids in expected.items():
        wait_for(f"{ids} for {query} at node {node.id}", lambda query=query, ids=ids: search(node, query) == ids)


def recorded_results(fixture):
    recorded = {each.path: each.value for each in fixture.exchanges}
    pages = {query: recorded[f"/api/v1/search?{query}&limit=100"] for query in QUERIES}
    return {query: [item["auction"]["id"] for item in page["items"]] for query, page in pages.items()}


def with_index(paths):
    return sorted(set(paths) - set(conversion.unconverted(paths)))


@pytest.mark.xdist_group("three-nodes")
class SearchIndex(StoredDataCase):
    def test_upgrade_kill_and_damage(self):
        fixture = Fixture.load(RELEASED / "0.4.0/data/three-nodes")
        with fixture.cluster(self.scratch()) as cluster:
            intact, damaged, emptied = cluster.nodes
            self.assert_recorded(fixture, intact)
            expected = {query: wait_for(query, lambda query=query: search(intact, query)) for query in QUERIES}
            # Release 0.5.0 has recorded these queries, for the same lots and one more.
            for query, ids in recorded_results(Fixture.load(RELEASED / "0.5.0/data/three-nodes")).items():
                self.assertCountEqual(expected[query], set(ids) - {"snapshot-moderated"}, query)
            self.assert_indexed(fixture, cluster, expected)

            self.sell_new_lot(fixture, intact, expected)
            cluster.kill()

            postings = list(index_of(damaged).glob("*.idx"))
            self.assertTrue(postings)
            for path in postings:
                content = path.read_bytes()
                half = len(content) // 2
                path.write_bytes(bytes(half) + content[half:])
            shutil.rmtree(index_of(emptied))
            cluster.start()
            wait_for("the damaged files to go", lambda: not any(path.exists() for path in postings))
            self.assert_indexed(fixture, cluster, expected)
            self.assertIn("rebuilding the search index;", damaged.log.read_text())
            self.assertNotIn("rebuilding the search index;", intact.log.read_text())

    @for_each(with_index(fixture_paths("three-nodes")))
    def test_stored_index_takes_a_new_lot(self, path):
        fixture = Fixture.load(path)
        expected = recorded_results(fixture)
        self.assertTrue(all(expected.values()), expected)
        with fixture.cluster(self.scratch()) as cluster:
            self.sell_new_lot(fixture, cluster.nodes[0], expected)
            self.assert_indexed(fixture, cluster, expected)

    def sell_new_lot(self, fixture, node, expected):
        """Adds a query that finds it to `expected`."""
        tokens = fixture.manifest.tokens
        seller = Client(node.http, tokens["log-seller"])
        seller.post("auctions", id="new", title="Stoneware", buy_now=BUY_NOW, **TERMS)
        seller.post("auctions/new/start")
        Client(node.http, tokens["log-winner"]).bid("new", "buy", {"amount": BUY_NOW})
        expected["q=stonewrae&fuzzy=true&state=closed"] = ["new"]
        await_results(node, expected)

    def assert_recorded(self, fixture, node):
        recorded = [each for each in fixture.exchanges if each.path.endswith(("/search?q=snapshot", "/me/history"))]
        self.assertTrue(recorded)
        self.assertEqual(check(recorded, node.http, fixture.manifest.tokens), [], node.log_tail())

    def assert_indexed(self, fixture, cluster, expected):
        for node in cluster.nodes:
            wait_for(f"the index of node {node.id}", lambda node=node: is_indexed(node))
            await_results(node, expected)
            self.assert_recorded(fixture, node)
