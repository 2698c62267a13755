"""What PostgreSQL has and the port lacks is refused with 0A000, and not reported as the client's mistake."""

from postgres_ddl import start
from postgres_dialogues import converse
from postgres_random import reference_server
from postgres_server import session
from support import Workspace, check, nightly

# Writes one statement for each function, operator and system relation that needs no pseudo-type.
INVENTORY = """
    WITH nulls AS (SELECT oid, 'NULL::' || format_type(oid, -1) AS value FROM pg_type WHERE typtype <> 'p' AND typtype <> 'c')
    SELECT format('SELECT pg_catalog.%I(%s)', proname, coalesce(list, CASE prokind WHEN 'a' THEN '*' END))
    FROM pg_proc, LATERAL (
        SELECT string_agg(value, ', ' ORDER BY n) AS list, count(*)
        FROM unnest(proargtypes) WITH ORDINALITY a (oid, n) JOIN nulls USING (oid)
    ) arguments
    WHERE count = pronargs AND pronamespace = 11 AND prokind <> 'w' AND provariadic = 0
        AND (prorettype IN (SELECT oid FROM nulls) OR prorettype IN ('void'::regtype, 'record'::regtype))
    UNION ALL SELECT format('SELECT %s %s %s', l.value, oprname, r.value)
    FROM pg_operator LEFT JOIN nulls l ON l.oid = oprleft JOIN nulls r ON r.oid = oprright WHERE oprleft = 0 OR l.oid IS NOT NULL
    UNION ALL SELECT 'SELECT 1 FROM ' || oid::regclass FROM pg_class WHERE relkind IN ('r', 'v') AND oid < 16384 AND relname !~ '^_'
"""


def misreported(reference: int, user: str, port: int) -> list[str]:
    """The statements of the inventory that the port can neither prepare nor refuse."""
    (theirs, _), (ours, _) = session(reference, user=user, database="postgres"), session(port)
    theirs.send({"t": "Query", "sql": INVENTORY})
    statements = [message["values"][0] for message in theirs.take_until_ready() if message["t"] == "DataRow"]
    check(len(statements) > 2_000, f"the inventory has only {len(statements)} statements")
    answers = ((sql, converse(ours, f"DEALLOCATE ALL; PREPARE p AS {sql}").partition("ERROR:")[2][:5]) for sql in statements)
    return [f"{code} {sql}" for sql, code in answers if code not in ("", "0A000")]


@nightly
def test_built_in_objects(workspace: Workspace) -> None:
    """Each function, operator and system relation of Debian's PostgreSQL exists or is refused."""
    with reference_server() as reference:
        found = misreported(reference, "postgres", start(workspace, "node", [])[1])
    check(not found, "\n".join(found))
