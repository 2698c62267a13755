"""A node that lacks nearly everything is given a copy of the database."""

import http.client
import json

import recorded
from support import Agent, CatalogAgent, Workspace, check, check_equal, wait_for_equal_dumps, wait_until

ROWS = 8_000
INSTALLED = "snapshot installed"
MAKING = "creating a snapshot"


def test_copy_for_a_new_node(workspace: Workspace) -> None:
    """A node that wrote alone joins: it keeps its row and its identity, and its queries and catalogue follow. A third one wants no copy."""
    giver = CatalogAgent(workspace, "giver", lines="copy_above_mb = 1").start()
    recorded.load(giver.client(), recorded.SETUPS["shop"])
    for first in range(1, ROWS, 1_000):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + 999})"
        giver.client().execute(f"{numbers} INSERT INTO rows SELECT i, 'giver', i, hex(randomblob(300)) FROM n")
    giver.client().execute("DELETE FROM rows WHERE id = 1", "INSERT INTO shared VALUES ('given', 1, 0.5, x'00')")
    giver.terminate()

    taker = CatalogAgent(workspace, "taker", [giver], lines="copy_above_mb = 1").start()
    taker.client().execute("INSERT INTO shared (name) VALUES ('written alone')")
    identity = taker.client().scalar("SELECT hex(crsql_site_id())")
    following = http.client.HTTPConnection("127.0.0.1", taker.api_port, timeout=60)
    following.request("POST", "/v1/subscriptions", json.dumps("SELECT id FROM rows WHERE id = 2"), {"content-type": "application/json"})
    events = following.getresponse()
    while "eoq" not in json.loads(events.readline()):
        pass

    giver.start()
    wait_until(lambda: INSTALLED in taker.log_text(), 60, "a copy is installed")
    check("installing the snapshot" in taker.log_text(), f"no word of why its transactions wait\n{taker.log_end()}")
    check_equal(json.loads(events.readline())["change"][::2], ["insert", [2]], "what the followed query is told")
    following.close()
    wait_until(lambda: len(taker.instances("web")) == 6, 20, "the catalogue has the services")
    giver.client().execute("UPDATE rows SET node = 'tail' WHERE id = 3")
    taker.client().execute("UPDATE rows SET number = -1 WHERE id = 3")
    dump = wait_for_equal_dumps([giver, taker], 30)
    check(b"written alone" in dump and b"(3, 'tail', -1," in dump, "the writes of both are there")
    check_equal(dump.count(b"\n"), ROWS + 1, "rows")
    check_equal(taker.client().scalar("SELECT hex(crsql_site_id())"), identity, "the taker's identity")

    unwilling = CatalogAgent(workspace, "unwilling", [taker], lines="copy_above_mb = 0").start()
    wait_for_equal_dumps([giver, taker, unwilling], 60)
    check("copy" not in unwilling.log_text().replace(str(workspace.directory), ""), f"no word of a copy\n{unwilling.log_end()}")
    taker.kill()
    taker.cli("db", "check", taker.database)


def test_copy_in_step(workspace: Workspace) -> None:
    """A copy beyond what takers may share is forgotten behind its taker, who has every row; the next one is given a new copy."""
    giver = Agent(workspace, "giver", lines="copy_above_mb = 1").start()
    # 60 MB, of which the first 32 MiB are kept for others.
    for first in range(0, 60_000, 5_000):
        numbers = f"WITH RECURSIVE n(i) AS (SELECT {first} UNION ALL SELECT i + 1 FROM n WHERE i < {first + 4_999})"
        giver.client().execute(f"{numbers} INSERT INTO rows SELECT i, 'giver', i, hex(randomblob(500)) FROM n")
    # So that no broadcast is left over for those who come.
    giver.terminate()
    giver.start()
    for made, name in enumerate(("first", "second"), start=1):
        taker = Agent(workspace, name, [giver], lines="copy_above_mb = 1").start()
        wait_until(lambda taker=taker: INSTALLED in taker.log_text(), 60, f"the {name} taker has a copy")
        check_equal(giver.log_text().count(MAKING), made, "copies that were made")
        wait_for_equal_dumps([giver, taker], 60)
        taker.terminate()
