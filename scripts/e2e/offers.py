"""Large transactions are offered to peers, which pull them."""

import json
import time

from support import Agent, Client, Workspace, check, check_equal, nightly, wait_until

LARGE = "INSERT INTO shared (name, data) VALUES ('{}', randomblob(1500000))"
SMALL = ("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200) "
         "INSERT INTO shared (name, data) SELECT 'small' || i, randomblob(10000) FROM n")


@nightly
def test_transaction_beyond_the_limit(workspace: Workspace) -> None:
    """The last large chunk of a transaction must not evict the first from the offers, or all are pushed to each peer twice."""
    lines = "[perf]\navailable_mb = 64\nmemory_mb = 64"
    writer = Agent(workspace, "writer", lines=lines).start()
    peers = [Agent(workspace, name, [writer], lines=lines) for name in "ab"]
    metrics = Client(peers[0].add_listener("telemetry.prometheus", "addr"))
    workspace.wait_for_members([writer, *(peer.start() for peer in peers)])
    # Nothing shows when the members have learnt each other's features, before which chunks are pushed.
    time.sleep(4)
    reply = writer.client().request("POST", "/v1/transactions", json.dumps([LARGE.format("first"), SMALL, LARGE.format("last")]))
    check_equal(reply.status, 200, reply.text)
    for peer in peers:
        wait_until(lambda peer=peer: peer.client().scalar("SELECT count(*) FROM shared") == 202, 60, "the transaction arrives")
    samples = [line.split() for line in metrics.request("GET", "/metrics").text.splitlines()]
    duplicates = sum(float(sample[-1]) for sample in samples if sample and sample[0].startswith("corro_broadcast_duplicate_count"))
    check(duplicates < 50, f"a peer received {duplicates} chunks twice")
