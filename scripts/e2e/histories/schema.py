"""The objects of a history, as PostgreSQL's catalogue lists them."""

import dataclasses
from typing import NamedTuple

from .sessions import Session

# Each relation's name contains the mark of its history, so that several histories can share a database.
PREPARE = """SET plan_cache_mode = force_generic_plan; PREPARE objects(text) AS
    WITH own AS (SELECT oid, relname, relkind FROM pg_class WHERE oid >= 16384 AND relname !~ '^pg_toast' AND strpos(relname, $1) > 0)
    SELECT relkind::text, relname, attname, format_type(atttypid, atttypmod), attgenerated <> ''
    FROM own JOIN pg_attribute ON attrelid = own.oid AND attnum > 0 AND NOT attisdropped WHERE relkind IN ('r', 'v')
    UNION ALL SELECT relkind::text, relname, '', '', false FROM own WHERE relkind IN ('i', 'S')
    UNION ALL SELECT 'c', relname, conname, '', false FROM own JOIN pg_constraint ON conrelid = own.oid AND contype <> 'p'"""


class Column(NamedTuple):
    name: str
    type: str
    is_generated: bool = False


@dataclasses.dataclass
class Schema:
    tables: dict[str, list[Column]] = dataclasses.field(default_factory=dict)
    views: dict[str, list[Column]] = dataclasses.field(default_factory=dict)
    indexes: list[str] = dataclasses.field(default_factory=list)
    sequences: list[str] = dataclasses.field(default_factory=list)
    # The table and name of each constraint that is not a primary key.
    constraints: list[tuple[str, str]] = dataclasses.field(default_factory=list)

    @property
    def relations(self) -> dict[str, list[Column]]:
        return self.tables | self.views

    def queries(self) -> list[str]:
        """Queries that show all rows and the position of each sequence."""
        return [f"SELECT * FROM {name}" for name in self.relations] + [f"SELECT nextval('{name}')" for name in self.sequences]


def read_schema(session: Session, mark: str = "") -> Schema:
    """The session must have run PREPARE."""
    schema = Schema()
    for kind, relation, name, type_name, is_generated in session.rows(f"EXECUTE objects('{mark}')"):
        if kind in "rv":
            (schema.tables if kind == "r" else schema.views).setdefault(relation, []).append(Column(name, type_name, is_generated == "t"))
        elif kind == "c":
            schema.constraints.append((relation, name))
        else:
            (schema.indexes if kind == "i" else schema.sequences).append(relation)
    return schema
