"""Generates random, well-defined PostgreSQL statements over two tables that have a column of each type."""

import dataclasses
import pathlib
import random
import re

# The name, the type in the grammar, and the declared type of each column.
COLUMNS = [
    ("i2", "int2", "smallint"), ("i4", "int4", "integer"), ("i8", "int8", "bigint"), ("n", "numeric", "numeric"),
    ("price", "numeric", "numeric(12,2)"), ("f4", "float4", "real"), ("f8", "float8", "double precision"), ("ok", "bool", "boolean"),
    ("s", "text", "text"), ("v", "varchar", "varchar(8)"), ("c", "bpchar", "char(4)"), ("bin", "bytea", "bytea"), ("u", "uuid", "uuid"),
    ("d", "date", "date"), ("tm", "time", "time"), ("ts", "timestamp", "timestamp"), ("tz", "timestamptz", "timestamptz"),
    ("span", "interval", "interval"), ("jb", "jsonb", "jsonb"), ("js", "json", "json"), ("ip", "inet", "inet"),
    ("ints", "int4[]", "integer[]"), ("texts", "text[]", "text[]"),
]
TYPES = sorted({kind for _, kind, _ in COLUMNS})
SORTABLE = [kind for kind in TYPES if kind != "json"]
# Equal values of these types look the same, so it does not matter which one represents a group.
GROUPABLE = ["int2", "int4", "int8", "bool", "text", "bytea", "uuid", "date", "time", "timestamp", "timestamptz", "inet", "int4[]"]
FRAME_AGGREGATES = [
    *((name, ["int4", "int8", "text", "date", "timestamptz"]) for name in ("min", "max")), ("bool_or", ["bool"]), ("bool_and", ["bool"]),
    ("sum", ["int4", "int8"]), ("count", TYPES), ("array_agg", ["int4", "text"]),
]
TABLES = {"one": 8, "two": 5}
ZONES = ["UTC", "UTC", "America/New_York", "Europe/Berlin"]
HOLE = re.compile(r"<(=|safe )?([A-Za-z][a-z0-9]*(?:\[\])?)>")


def read_grammar() -> dict[str, list[tuple[str, bool]]]:
    """The alternatives of each section, each with whether it can fail."""
    grammar: dict[str, list[tuple[str, bool]]] = {}
    sections: list[str] = []
    for line in pathlib.Path(__file__).with_name("postgres_grammar.txt").read_text().splitlines():
        if re.fullmatch(r"\[=?[a-z].*\]", line):
            sections = line[1:-1].split(", ")
        elif line and not line.startswith("# ") and line != "#":
            for section in sections:
                grammar.setdefault(section, []).extend((text, line.startswith("! ")) for text in line.removeprefix("! ").split(" ;; "))
    return grammar | {"=blank": [("", False), (" ", False)]}


GRAMMAR = read_grammar()


@dataclasses.dataclass
class Statement:
    sql: str
    parameters: list[str]
    is_ordered: bool
    # The table that the statement changes. It is compared afterwards, and the change is rolled back.
    changes: str | None
    is_binary: bool
    zone: str


class Generator:
    """Generates one statement, or the tables, from a seed."""

    def __init__(self, seed: str) -> None:
        self.random = random.Random(seed)
        self.parameters: list[str] = []
        self.uses_parameters = False
        self.is_ordered = False
        self.changes: str | None = None

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def word(self, section: str) -> str:
        return HOLE.sub(lambda hole: self.word(hole[2]), self.random.choice(GRAMMAR["=" + section])[0])

    def quoted(self, kind: str) -> str:
        return "'" + self.word(kind).replace("'", "''") + "'"

    def literal(self, kind: str) -> str:
        if self.uses_parameters and self.chance(0.3):
            self.parameters.append(self.word(kind))
            return f"(${len(self.parameters)}::{kind})"
        return f"({self.quoted(kind)}::{kind})"

    def expression(self, kind: str, scope: str, depth: int = 2, is_safe: bool = True) -> str:
        """`scope` has one letter for each table alias. A safe expression cannot fail."""
        if kind == "any":
            kind = self.random.choice(TYPES)
        if kind in TYPES and (depth <= 0 or self.chance(0.15)):
            if not scope or self.chance(0.3):
                return self.literal(kind)
            return f"{self.random.choice(scope)}.{self.random.choice([name for name, found, _ in COLUMNS if found == kind])}"

        def fill(hole: re.Match[str]) -> str:
            if hole[1] != "=":
                return self.expression(kind if hole[2] == "T" else hole[2], scope, depth - 1, is_safe or bool(hole[1]))
            if hole[2] == "rows":
                return ", ".join(f"{alias}.id" for alias in scope)
            return kind if hole[2] == "T" else self.word(hole[2])

        text = HOLE.sub(fill, self.random.choice([text for text, can_fail in GRAMMAR[kind] if not (can_fail and is_safe)]))
        return text if kind == "rows" else f"({text})"

    def several(self, kind: str, scope: str, depth: int = 1) -> str:
        return ", ".join(self.expression(kind, scope, depth) for _ in range(self.random.randint(1, 3)))

    def condition(self, scope: str) -> str:
        if self.chance(0.75) or "z" in scope:
            return self.expression("bool", scope, self.random.randint(1, 2))
        kind, inner = self.random.choice(SORTABLE), f"FROM two z WHERE {self.condition(scope + 'z')}"
        left, right = self.expression(kind, scope, 1), self.expression(kind, "z", 1)
        return self.random.choice([
            f"{left} IN (SELECT {right} {inner})", f"{left} NOT IN (SELECT {right} {inner})",
            f"NOT EXISTS (SELECT {right} {inner} AND {left} = {right})", f"{left} {self.word('order')} ALL (SELECT {right} {inner})",
            f"{left} <= (SELECT {right} {inner} ORDER BY z.id LIMIT 1)",
        ])

    def source(self) -> tuple[str, str]:
        """A FROM clause with its WHERE clause, and its scope."""
        clause, scope = "one a", "a"
        if self.chance(0.4):
            kind, join = self.random.choice(SORTABLE), self.random.choice(["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])
            equal = f"{self.expression(kind, 'a', 0)} = {self.expression(kind, 'b', 0)}"
            # PostgreSQL needs an equality of columns for a FULL JOIN.
            match = "a.i4 = b.i4" if join == "FULL JOIN" else equal if self.chance(0.6) else f"({equal}) OR {self.condition('ab')}"
            clause, scope = f"one a {join} two b ON {match}", "ab"
        return f"FROM {clause}" + (f" WHERE {self.condition(scope)}" if self.chance(0.6) else ""), scope

    def constant(self) -> str:
        return f"SELECT {self.expression('untyped' if self.chance(0.3) else 'any', '', self.random.randint(1, 2), is_safe=False)}"

    def projection(self) -> str:
        where = f" WHERE a.id = {self.random.randint(1, TABLES['one'])}" if self.chance(0.5) else ""
        return f"SELECT {self.expression('any', 'a', self.random.randint(1, 3), is_safe=False)} FROM one a{where}"

    def selection(self) -> str:
        source, scope = self.source()
        direction = self.random.choice(["", " DESC", " NULLS FIRST", " DESC NULLS LAST"])
        key, rows = self.expression(self.random.choice(SORTABLE), scope, 1), ", ".join(f"{alias}.id" for alias in scope)
        self.is_ordered = True
        limit = self.random.choice(["", "", " LIMIT 3", " LIMIT 2 OFFSET 2"])
        return f"SELECT {rows}, {self.several('any', scope)} {source} ORDER BY {key}{direction}, {rows}{limit}"

    def grouping(self) -> str:
        source, scope = self.source()
        aggregates = self.several("aggregate", scope, self.random.randint(1, 2))
        if self.chance(0.3):
            return f"SELECT {aggregates} {source}"
        having = " HAVING count(*) > 1" if self.chance(0.2) else ""
        if self.chance(0.3):
            return f"SELECT {aggregates} {source} GROUP BY {self.expression(self.random.choice(SORTABLE), scope, 1)}{having}"
        return f"SELECT {self.expression(self.random.choice(GROUPABLE), scope, 1)}, {aggregates} {source} GROUP BY 1{having}"

    def combination(self) -> str:
        kind = self.random.choice(GROUPABLE if self.chance(0.6) else SORTABLE)
        first, second = (f"SELECT {self.expression(kind, 'a', 1)} AS x FROM {name} a" for name in TABLES)
        operator = self.random.choice(["UNION", "UNION ALL", "INTERSECT", "EXCEPT"])
        query = f"{first} {operator} {second}" if self.chance(0.7) else f"SELECT DISTINCT x FROM ({first} UNION ALL {second}) AS found"
        if kind not in GROUPABLE:
            return f"WITH found AS ({query}) SELECT count(*), count(x) FROM found"
        self.is_ordered = True
        return f"{query} ORDER BY 1"

    def window(self) -> str:
        source, scope = self.source()
        return f"SELECT a.id, {self.expression('window', scope, 1)} {source}"

    def nested(self) -> str:
        if self.chance(0.5):
            return f"SELECT a.id, r.* FROM one a, {self.expression('rows', 'a', 1)} WITH ORDINALITY AS r(x, position)"
        aggregate = self.expression("aggregate", "b", 1)
        return f"SELECT a.id, (SELECT {aggregate} FROM two b WHERE b.id <= a.id AND {self.condition('ab')}) FROM one a"

    def computed_join(self) -> str:
        """Joins equal values whose texts have different lengths."""
        if self.chance(0.6):
            left = self.random.choice(["a.price", "a.n", "a.i2::numeric"])
            right = self.random.choice(["{} * 1.0", "{} + 0.000", "round({}, 4)", "round({})"]).format(left.replace("a.", "z."))
        else:
            left, right = self.random.choice([("a.c", "z.c::varchar"), ("a.c", "z.c::char(6)"), ("a.v", "z.v::char(9)"), ("a.v", "z.c")])
        rows = f"FROM one z WHERE {self.condition('z') if self.chance(0.3) else 'true'}"
        inner = self.random.choice([
            f"SELECT z.id, {right} AS x {rows}", f"SELECT DISTINCT z.id, {right} AS x {rows}",
            f"SELECT min(z.id) AS id, {right} AS x {rows} GROUP BY 2",
            f"SELECT z.id, {right} AS x {rows} UNION SELECT -z.id, {right} FROM two z",
        ])
        join = self.random.choice(["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])
        return f"WITH b AS {self.random.choice(['', 'MATERIALIZED '])}({inner}) SELECT a.id, b.id FROM one a {join} b ON b.x = {left}"

    def volatile_join(self) -> str:
        """A volatile item of FROM has the same value for all rows that it is joined with."""
        item = self.random.choice([
            "(SELECT random() AS r)", "(SELECT id AS r FROM two ORDER BY random() LIMIT 1)", "(VALUES (random()))", "gen_random_uuid()",
            "(SELECT * FROM (SELECT random() AS r) s)", "(SELECT random() AS r UNION ALL SELECT random())",
        ])
        joins = ["one a, {}", "{}, one a", "one a CROSS JOIN {}", "one a LEFT JOIN {} ON true", "one a RIGHT JOIN {} ON true"]
        source = self.random.choice(joins).format(f"{item} q(r)")
        where = self.random.choice(["", " WHERE a.id = ANY('{1,2,3}')"])
        return f"SELECT count(DISTINCT r) FROM (SELECT q.r FROM {source}{where} ORDER BY a.id) joined"

    def filtered_frame(self) -> str:
        function, kinds = self.random.choice(FRAME_AGGREGATES)
        call = f"{function}({self.expression(self.random.choice(kinds), 'a', 0)}) FILTER (WHERE {self.expression('bool', 'a', 1)})"
        start = self.random.choice(["UNBOUNDED PRECEDING", "2 PRECEDING", "1 PRECEDING", "CURRENT ROW"])
        end = self.random.choice(["CURRENT ROW", "1 FOLLOWING", "UNBOUNDED FOLLOWING"])
        partition, unit = self.random.choice(["", "", "PARTITION BY a.ok "]), self.random.choice(["ROWS", "ROWS", "GROUPS"])
        return f"SELECT a.id, {call} OVER ({partition}ORDER BY a.id {unit} BETWEEN {start} AND {end}) FROM one a"

    def returned_expressions(self) -> str:
        write = self.change().partition(" RETURNING ")[0]
        return f"{write} RETURNING a.id, a.{self.random.choice(COLUMNS)[0]} IS NULL, {self.several('any', 'a')}"

    def change(self) -> str:
        self.changes = "one"
        name, kind, _ = self.random.choice(COLUMNS)
        kind = self.random.choice(TYPES) if self.chance(0.15) else kind
        returning = f" RETURNING a.id, a.{name}" if self.chance(0.5) else ""
        form = self.random.randrange(5)
        if form == 0:
            return f"DELETE FROM one a WHERE {self.condition('a')}{returning}"
        if form == 1:
            return f"UPDATE one a SET {name} = {self.expression(kind, 'a', 1, is_safe=False)} WHERE a.id <= 3{returning}"
        if form == 2:
            return f"UPDATE one a SET {name} = b.{name} FROM two b WHERE a.id = b.id AND {self.condition('ab')}{returning}"
        if form == 3:
            return f"INSERT INTO one AS a (id, {name}) SELECT b.id + 100, {self.expression(kind, 'b', 1)} FROM two b{returning}"
        conflict = self.random.choice(["", " ON CONFLICT DO NOTHING", f" ON CONFLICT (id) DO UPDATE SET {name} = excluded.{name}"])
        value = self.quoted(kind) if self.chance(0.4) else self.expression(kind, "", 1)
        return f"INSERT INTO one AS a (id, {name}) VALUES ({self.random.choice([1, 50, 51])}, {value}){conflict}{returning}"

    def statement(self) -> Statement:
        forms = [self.constant, self.projection, self.selection, self.grouping, self.combination, self.window, self.nested, self.change]
        forms += [self.computed_join, self.filtered_frame, self.returned_expressions, self.volatile_join]
        self.uses_parameters = self.chance(0.3)
        sql = self.random.choices(forms, weights=[6, 6, 4, 3, 1, 1, 1, 3, 1, 1, 1, 0.5])[0]()
        # Some generated parts are not used, and every parameter must occur in the text.
        used = sorted({int(number) for number in re.findall(r"\$(\d+)::", sql)})
        sql = re.sub(r"\$(\d+)::", lambda found: f"${used.index(int(found[1])) + 1}::", sql)
        parameters = [self.parameters[number - 1] for number in used]
        return Statement(sql, parameters, self.is_ordered, self.changes, self.chance(0.3), self.random.choice(ZONES))

    def tables(self) -> list[str]:
        """The statements that create the tables."""
        columns = ", ".join(f"{name} {declared}" for name, _, declared in COLUMNS)
        created = [f"CREATE TABLE {table} (id integer PRIMARY KEY, {columns})" for table in TABLES]
        return created + [f"CREATE INDEX one_{name} ON one ({name})" for name in ("i4", "n", "s", "d", "tz")]

    def rows(self) -> list[str]:
        """The statements that replace the contents of the tables."""

        def value(name: str, kind: str) -> str:
            return "NULL" if self.chance(0.15) else f"{self.random.randint(-500, 20000) / 100}" if name == "price" else self.quoted(kind)

        statements = []
        for table, count in TABLES.items():
            rows = [f"({row + 1}, {', '.join(value(name, kind) for name, kind, _ in COLUMNS)})" for row in range(count)]
            statements += [f"DELETE FROM {table}", f"INSERT INTO {table} VALUES {', '.join(rows)}"]
        return statements
