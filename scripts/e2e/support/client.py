"""A client of an agent's HTTP API."""

import http.client
import json
from collections.abc import Sequence
from typing import Any

from .checks import check


class Answer:
    """One HTTP response, read to its end."""

    def __init__(self, status: int, headers: dict[str, str], body: bytes) -> None:
        self.status = status
        self.headers = headers
        self.body = body

    @property
    def text(self) -> str:
        return self.body.decode("utf-8", "replace")

    @property
    def json(self) -> Any:
        return json.loads(self.body)

    @property
    def lines(self) -> list[Any]:
        return [json.loads(line) for line in self.body.splitlines() if line]


class Client:
    """An HTTP/1.1 client that keeps its connection."""

    def __init__(self, port: int, timeout: float = 30) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)

    def request(self, method: str, path: str, body: bytes | str | None = None, content_type: str | None = "application/json") -> Answer:
        headers = {} if body is None or content_type is None else {"content-type": content_type}
        try:
            self.connection.request(method, path, body=body, headers=headers)
            answer = self.connection.getresponse()
            return Answer(answer.status, dict(answer.getheaders()), answer.read())
        except (OSError, http.client.HTTPException):
            self.connection.close()
            raise

    def transact(self, statements: Sequence[object]) -> Answer:
        return self.request("POST", "/v1/transactions", json.dumps(statements).encode())

    def execute(self, *statements: object) -> Any:
        """Runs a transaction that must succeed, and returns the parsed response."""
        answer = self.transact(list(statements))
        check(answer.status == 200, f"transaction answered {answer.status}: {answer.text[:500]}")
        return answer.json

    def query(self, statement: object) -> list[list[Any]]:
        """Runs a query that must succeed, and returns its rows."""
        answer = self.request("POST", "/v1/queries", json.dumps(statement).encode())
        check(answer.status == 200, f"query answered {answer.status}: {answer.text[:500]}")
        lines = answer.lines
        check(lines and "columns" in lines[0], f"query does not begin with columns: {answer.text[:200]}")
        check("eoq" in lines[-1], f"query does not end with eoq: {lines[-1]}")
        return [line["row"][1] for line in lines[1:-1]]

    def scalar(self, statement: object) -> Any:
        return self.query(statement)[0][0]

    def close(self) -> None:
        self.connection.close()
