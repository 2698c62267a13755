"""Sessions that return what a client sees of each statement."""

import dataclasses
import select

from postgres_frames import Connection
from support import check


@dataclasses.dataclass
class Answer:
    # The SQLSTATE, or "" after a success.
    code: str = ""
    tag: str = ""
    # The name, type and type modifier of each column.
    columns: list[tuple[str, int, int]] = dataclasses.field(default_factory=list)
    rows: list[list[str]] = dataclasses.field(default_factory=list)
    message: str = dataclasses.field(default="", compare=False)

    def beside(self, other: "Answer") -> str:
        """Describes the part that differs from the other answer."""
        if self.code:
            return f"{self.code} {self.message}"
        part = [column for column in self.columns if column not in other.columns] or [row for row in self.rows if row not in other.rows]
        return f"{self.tag} {part or ''}"[:400]


class Session:
    def __init__(self, port: int, zone: str = "UTC", database: str = "postgres") -> None:
        self.connection = Connection(port, timeout=120)
        parameters = {"user": "postgres", "database": database, "TimeZone": zone}
        self.connection.send({"t": "StartupMessage", "version": "3.0", "params": parameters})
        self.pid = next(message["pid"] for message in self.connection.take_until_ready() if "pid" in message)
        # "I" outside a transaction, "T" in one, and "E" in one that has failed.
        self.status = "I"

    def send(self, sql: str) -> None:
        self.connection.send({"t": "Query", "sql": sql})

    def answers_within(self, seconds: float) -> bool:
        return bool(select.select([self.connection.socket], [], [], seconds)[0])

    def receive(self) -> Answer:
        """The answer, with its rows sorted."""
        answer = Answer()
        for message in self.connection.take_until_ready():
            match message["t"]:
                case "RowDescription":
                    answer.columns = [(field[0], field[3], field[5]) for field in message["fields"]]
                case "DataRow":
                    answer.rows.append(message["values"])
                case "CommandComplete":
                    answer.tag = message["tag"]
                case "ErrorResponse":
                    answer = Answer(message["fields"]["C"], message=message["fields"]["M"])
                case "ReadyForQuery":
                    self.status = message["status"]
        answer.rows.sort(key=repr)
        return answer

    def run(self, sql: str) -> Answer:
        self.send(sql)
        return self.receive()

    def rows(self, sql: str) -> list[list[str]]:
        """Runs a statement that must succeed."""
        answer = self.run(sql)
        check(not answer.code, f"{sql}: {answer.code} {answer.message}")
        return answer.rows

    def close(self) -> None:
        self.connection.close()
