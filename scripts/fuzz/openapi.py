#!/usr/bin/env python3
"""Sends an agent, which it starts itself, requests that schemathesis draws from the agent's own description of its API.

The agent must live on, and answer each request with a status that the description has. Random texts get no further than SQLite's parser,
so many requests have statements of STATEMENTS instead. Answers without an end (subscriptions, updates, changes) are judged by their head,
and left: an agent has to bear clients that go away.
"""

import argparse
import collections
import itertools
import pathlib
import sys
import time

import requests
import schemathesis
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as draw
from schemathesis.specs.openapi.checks import response_schema_conformance, status_code_conformance

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "e2e"))

from harness import Failure, Workspace, check, check_equal  # noqa: E402

ENDLESS = ("/v1/subscriptions", "/v1/updates/", "/v1/changes", "/v1/watches")
# How long an agent may take for an answer, in seconds.
PATIENCE = 30
STATEMENTS = [
    "SELECT id, payload FROM rows", "SELECT count(*) FROM rows", "SELECT * FROM __patina_members", ["SELECT ?, ?", [1, [0, 255]]],
    ["SELECT :a", {":a": {"b": [None]}}], {"query": "SELECT ?", "params": [1]}, "INSERT INTO rows (node) VALUES ('x') RETURNING id",
    ["INSERT OR REPLACE INTO shared (name, data) VALUES (?, ?)", ["a", [1, 2]]], "UPDATE rows SET number = 1", "DELETE FROM shared",
    "SELECT abs(-9223372036854775808)", "COMMIT", "DROP TABLE rows", "",
]


class Session(requests.Session):
    # The last one that an answer named.
    subscription = None

    def request(self, **arguments):
        response = super().request(**{**arguments, "timeout": PATIENCE, "stream": True})
        if response.status_code == 200 and response.request.path_url.startswith(ENDLESS):
            Session.subscription = response.headers.get("corro-query-id", Session.subscription)
            response._content = b""
            response.close()
        return response


def prepare(case, statements):
    """Puts in what the agent knows, and bounds waits that the description allows to take an hour."""
    query = case.query or {}
    if "wait" in query:
        query["wait_timeout"] = 0.1
    if case.operation.path == "/v1/queries" and "after" in query:
        query["timeout"] = 0.1
        if statements:
            del query["after"]
    if statements and case.operation.path == "/v1/transactions":
        case.body = statements
    elif statements and case.method == "POST" and case.operation.path in ("/v1/queries", "/v1/subscriptions"):
        case.body = statements[0]
    elif statements and "query" in query:
        query["query"] = str(statements[0])
    elif statements and "table" in case.path_parameters:
        case.path_parameters["table"] = "rows"
    elif statements and "id" in case.path_parameters and Session.subscription:
        case.path_parameters["id"] = Session.subscription


def try_operation(port, operation, examples, is_repeatable=True):
    """Raises what schemathesis found, with the curl command that shows it."""
    address, answered = f"http://127.0.0.1:{port}", {}

    @settings(max_examples=examples, deadline=None, database=None, derandomize=is_repeatable, suppress_health_check=list(HealthCheck))
    @given(case=operation.as_strategy(), statements=draw.lists(draw.sampled_from(STATEMENTS), max_size=3))
    def run(case, statements):
        prepare(case, statements)
        with Session() as session:
            response = case.call(base_url=address, session=session)
        answered[response.status_code] = answered.get(response.status_code, 0) + 1
        case.validate_response(response, checks=[status_code_conformance, response_schema_conformance])

    run()
    return answered


def try_document(agent, document, examples):
    """Returns how many operations held and how many did not."""
    schema, passed, failed = schemathesis.openapi.from_dict(document), 0, 0
    for found in schema.get_all_operations():
        operation = found.ok()
        try:
            answered = try_operation(agent.api_port, operation, examples)
            check_equal(agent.process.poll(), None, "exit code of the agent")
            check(agent.client().request("GET", "/v1/health").status == 200, "the agent is not healthy any more")
            counts = ", ".join(f"{count} times {status}" for status, count in sorted(answered.items()))
            print(f"ok      {operation.label}: {counts}", flush=True)
            passed += 1
        except (Exception, ExceptionGroup) as error:
            print(f"FAILED  {operation.label}: {error}", flush=True)
            failed += 1
            if agent.process.poll() is not None:
                print(agent.log_end())
                agent.start()
    return passed, failed


def keep_trying(port, seconds):
    """Goes through the operations of an agent that others keep busy, with new requests each time. Raises what schemathesis found."""
    document = requests.get(f"http://127.0.0.1:{port}/v1/openapi.json", timeout=PATIENCE).json()
    operations = [found.ok() for found in schemathesis.openapi.from_dict(document).get_all_operations()]
    answered, end = collections.Counter(), time.monotonic() + seconds
    for operation in itertools.cycle(operations):
        if time.monotonic() >= end:
            return answered
        answered.update(try_operation(port, operation, 10, is_repeatable=False))
        # Drawing a request takes far longer than answering it.
        time.sleep(1)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--patina", default=".build/release/patina", help="the executable to test")
    parser.add_argument("--examples", type=int, default=300, help="requests for each operation (default: 300)")
    parser.add_argument("--port", type=int, help="of an agent on this machine that runs already, in place of a new one")
    parser.add_argument("--seconds", type=float, default=60, help="how long that agent is sent requests (default: 60)")
    parsed = parser.parse_args()
    if parsed.port:
        print(", ".join(f"{count} times {status}" for status, count in sorted(keep_trying(parsed.port, parsed.seconds).items())))
        return 0
    workspace = Workspace(parsed.patina)
    try:
        (agent,) = workspace.cluster(1)
        answer = agent.client().request("GET", "/v1/openapi.json")
        check_equal(answer.status, 200, "status of /v1/openapi.json")
        passed, failed = try_document(agent, answer.json, parsed.examples)
    except Failure as failure:
        passed, failed = 0, 1
        print(failure)
    finally:
        workspace.close()
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
