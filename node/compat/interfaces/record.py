"""Records the interface snapshots of a release. Run it from `node/compat`:

    RUSHROOM_BIN=RELEASE_BUILD/rushroom ../../.ci/netns python3 -m interfaces.record VERSION CHECKOUT

They replace those of the previous release. It needs PyYAML, which the Python of `.ci/pytest install` has.
"""

import argparse
import contextlib
import json
import shutil
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from cluster import Cluster, binary, require_release

from . import asyncapi, cli, config, deploy, gateway, grpc, metrics, openapi, routes, snapshot, sources
from .deprecated import without_deprecated
from .program import output
from .snapshot import Json

# Several rounds of the node's periodic tasks, which set some of the gauges.
SETTLE_S = 5


@contextlib.contextmanager
def running_node() -> Iterator[str]:
    """Starts one node, runs the metrics workload on it, and yields its base URL."""
    settings = {"auth.guest_sellers": "true"}
    with tempfile.TemporaryDirectory() as directory, Cluster(Path(directory), 1, settings) as cluster:
        metrics.run_workload(cluster.nodes[0].http)
        yield cluster.nodes[0].http


def describe(rushroom: Path, checkout: Path) -> dict[str, Json]:
    code = "".join(sources.rust_code(path) for path in sources.files(checkout, ".rs"))
    declared = metrics.declared(checkout)
    if unparsed := {name for _, name in metrics.TABLE_ROW.findall(code)} - declared.keys():
        raise ValueError(f"metrics.py finds no call that emits {', '.join(sorted(unparsed))}")
    document = without_deprecated(json.loads(output(rushroom, "openapi")))
    http = openapi.describe(document)
    with running_node() as base_url:
        time.sleep(SETTLE_S)
        served, exported = routes.describe(base_url, http), metrics.scrape(base_url)
    return {
        "openapi": http,
        "asyncapi": asyncapi.describe(without_deprecated(json.loads(output(rushroom, "asyncapi")))),
        "routes": served,
        "config": config.describe(rushroom),
        "cli": cli.describe(rushroom),
        "metrics": {"declared": declared, "exported": exported},
        "grpc": grpc.describe(checkout),
        "sources": sources.describe(checkout, document),
        "deploy": deploy.describe(checkout),
        "gateway": gateway.describe(checkout / gateway.COMMAND),
    }


def record(version: str, checkout: Path) -> None:
    target = snapshot.RELEASED / version / "interfaces"
    if target.exists():
        raise FileExistsError(f"{target} exists: the snapshots of a release are recorded once")
    require_release(version, checkout)
    snapshots = describe(binary(), checkout)
    shutil.rmtree(snapshot.directory())
    target.mkdir(parents=True)
    for name, content in snapshots.items():
        (target / f"{name}.json").write_text(snapshot.render(content))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("version")
    parser.add_argument("checkout", type=Path, help="the source tree of the release")
    options = parser.parse_args()
    try:
        record(options.version, options.checkout)
    except (FileExistsError, ValueError) as error:
        parser.error(str(error))


if __name__ == "__main__":
    main()
