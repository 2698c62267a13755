"""Generates random statements that search indexes, and stores their tables' values in other spellings."""

import contextlib
import datetime
import ipaddress
import random
from collections.abc import Callable

from postgres_server import Server
from postgres_statements import TABLES, Generator

# Near the changes of daylight saving time in the generator's zones.
TIMES = [f"{day} {time}" for day in ("2024-03-10", "2024-10-27") for time in ("00:00", "01:30", "02:30", "02:30:00.5", "03:00", "07:00")]
INFINITIES = ["infinity", "-infinity"]
DISTANT = ["0044-03-15 BC", "12000-01-01"]
DECIMALS = ["0", "-0.5", "0.1", "1.5", "1.50", "15", "15.01", "-15", "150", "9999999999.99", "NaN"]
LONG_DECIMALS = ["0.10000000000000000001", "1.49999999999999999999", "1.501", "1e-400", "1e400", "-Infinity"]
# By column, its type and the values that it holds. They are few, so that searches find them.
VALUES = {
    "d": ("date", ["2024-03-09", "2024-03-10", "2024-10-27", "0001-01-01", *INFINITIES]),
    "tm": ("time", ["00:00", "02:30", "02:30:00.5", "02:30:00.05", "24:00"]),
    "ts": ("timestamp", TIMES + INFINITIES),
    "tz": ("timestamptz", TIMES + INFINITIES),
    "price": ("numeric", DECIMALS),
    "n": ("numeric", DECIMALS + LONG_DECIMALS),
    "ip": ("inet", ["10.0.0.1", "10.0.0.0/8", "9.0.0.1", "::1", "2001:db8::a", "2001:db8:0:1:1:1:1:1/64", "::ffff:1.2.3.4"]),
    "s": ("text", ["", "a", "A", "ab", "a%", "a_b", "b", "É", "é", "éa"]),
    "i4": ("int4", ["-1", "0", "1", "2"]),
    "ok": ("bool", ["true", "false"]),
}
# The indexed terms and their types. `@` stands for the qualifier.
TERMS = [(f"@{name}", kind) for name, (kind, _) in VALUES.items()] + [
    ("lower(@s)", "text"), ("(@s || 'b')", "text"), ("length(@s)", "int4"), ("(@i4 + 1)", "int4"), ("coalesce(@i4, 0)", "int4"),
    ("(@price * 10)", "numeric"), ("(@ts::date)", "date"),
]
PREDICATES = ["@ok", "NOT @ok", "@price > 1.5", "@ts > '2024-06-01'", "@s LIKE 'a%' AND @i4 IN (0, 1)"]
MOMENTS = ["date", "timestamp", "timestamptz"]


class SearchGenerator(Generator):
    """Table `one` has an index for each term, and `two` for a few."""

    def tables(self) -> list[str]:
        indexes = [f"one ({term})" for term, _ in TERMS] + [f"two (id) WHERE {predicate}" for predicate in PREDICATES]
        indexes += ["one (ok, tz DESC)", "two (tz, price)", "two (lower(s))"]
        return super().tables() + [f"CREATE INDEX ON {index.replace('@', '')}" for index in indexes]

    def rows(self) -> list[str]:
        def value(kind: str, values: list[str]) -> str:
            return "NULL" if self.chance(0.15) else f"'{self.random.choice(DISTANT if kind in MOMENTS and self.chance(0.02) else values)}'"

        return [f"DELETE FROM {table}" for table in TABLES] + [
            f"INSERT INTO {table} (id, {', '.join(VALUES)}) VALUES ({row + 1}, {', '.join(value(*column) for column in VALUES.values())})"
            for table, count in TABLES.items() for row in range(count)
        ]

    def given(self, text: str, kind: str) -> str:
        if not self.uses_parameters:
            return f"'{text}'::{kind}"
        self.parameters.append(text)
        return f"${len(self.parameters)}::{kind}"

    def value(self, kind: str) -> str:
        values = [text for found, texts in VALUES.values() if found == kind for text in texts] + DISTANT * (kind in MOMENTS)
        return f"NULL::{kind}" if self.chance(0.05) else self.given(self.random.choice(values), kind)

    def term(self, scope: str, kind: str | None = None) -> tuple[str, str]:
        text, found = self.random.choice([term for term in TERMS if kind in (None, term[1])])
        return text.replace("@", f"{self.random.choice(scope)}."), found

    def condition(self, scope: str) -> str:
        (term, kind), (second, second_kind) = self.term(scope), self.term(scope)
        kind = self.random.choice(MOMENTS) if kind in MOMENTS and self.chance(0.4) else kind
        order, negation = self.random.choice(["=", "=", "<", "<=", ">", ">=", "<>"]), self.random.choice(["", "NOT "])
        one, other, inner = self.value(kind), self.value(kind), self.term("z", kind)[0]
        if self.chance(0.25):
            return f"{negation}({self.condition(scope)} {self.random.choice(['AND', 'OR'])} {self.condition(scope)})"
        if "z" not in scope and self.chance(0.25):
            rest = self.random.choice(["true", f"z.id <> {scope[0]}.id", self.condition(scope + "z")])
            return negation + self.random.choice([
                f"EXISTS (SELECT FROM two z WHERE {inner} = {term} AND {rest})", f"{term} IN (SELECT {inner} FROM two z WHERE {rest})",
            ])
        pattern = self.given(self.random.choice(["a%", "a", "a\\%", "a_%", "%b", "é%", ""]), "text")
        return self.random.choice([
            f"{term} {order} {one}", f"{one} {order} {term}", f"{term} {negation}BETWEEN {one} AND {other}",
            f"{term} {negation}IN ({one}, {other})", f"{term} = ANY (ARRAY[{one}, {other}])", f"{term} {order} {self.term(scope, kind)[0]}",
            f"({term}, {second}) {order} ({one}, {self.value(second_kind)})", f"{self.term(scope, 'text')[0]} LIKE {pattern}",
            f"({self.random.choice(PREDICATES).replace('@', scope[-1] + '.')})",
        ])

    def source(self) -> tuple[str, str]:
        clause, scope = self.random.choice(["one a", "one a", "two a", "(SELECT * FROM one) a"]), "a"
        if self.chance(0.35):
            (term, kind), join = self.term("a"), self.random.choice(["JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])
            clause, scope = f"{clause} {join} {self.random.choice(list(TABLES))} b ON {term} = {self.term('b', kind)[0]}", "ab"
        return f"FROM {clause}" + (f" WHERE {self.condition(scope)}" if self.chance(0.8) else ""), scope

    def selection(self) -> str:
        source, scope = self.source()
        rows, direction = ", ".join(f"{alias}.id" for alias in scope), self.random.choice(["", " DESC", " NULLS FIRST", " DESC NULLS LAST"])
        self.is_ordered = True
        limit = self.random.choice(["", "", " LIMIT 3", " LIMIT 2 OFFSET 1"])
        return f"SELECT {rows}, {self.term(scope)[0]} {source} ORDER BY {self.term(scope)[0]}{direction}, {rows}{limit}"

    def grouping(self) -> str:
        source, scope = self.source()
        term, kind = self.term(scope)
        # Equal values of `n` can look different.
        if kind == "bool" or term.endswith(".n") or self.chance(0.3):
            return f"SELECT count(*) {source} GROUP BY {term}"
        return f"SELECT {self.random.choice([f'min({term})', f'max({term})', f'min({term}), max({term})'])} {source}"

    def combination(self) -> str:
        return f"SELECT a.id {self.source()[0]} {self.random.choice(['UNION', 'UNION ALL', 'EXCEPT'])} SELECT a.id {self.source()[0]}"

    def change(self) -> str:
        self.changes = "one"
        start = self.random.choice(["DELETE FROM one a", f"UPDATE one a SET tz = {self.value('timestamptz')}, i4 = i4 + 1"])
        return f"{start} WHERE {self.condition('a')} RETURNING a.id, (SELECT count(*) FROM two b WHERE b.tz < a.tz)"

    constant = projection = window = nested = computed_join = filtered_frame = selection
    returned_expressions = change


def other_times(text: str) -> list[str]:
    time = datetime.datetime.fromisoformat(text)
    spellings = [time.isoformat(), time.isoformat(" ", "microseconds"), f"{time.replace(tzinfo=None)}Z"]
    if time.time() == datetime.time():
        spellings += [str(time.date()), str(time - datetime.timedelta(days=1)).replace(" 00:", " 24:")]
    if time.tzinfo:
        spellings += [str(time.astimezone(datetime.timezone(datetime.timedelta(hours=hours)))) for hours in (-11, 14)]
    return spellings


def other_addresses(text: str) -> list[str]:
    address = ipaddress.ip_interface(text)
    return [address.exploded, str(address), text.upper(), text.replace(":0:", "::"), text.replace("::", ":0::", text[0] != ":")]


def other_decimals(text: str) -> list[str]:
    return [text.lower(), f" {text}"] + [f"{text}e0", f"+{text}", f"0{text}"] * text[0].isdigit()


SPELLINGS: dict[str, Callable[[str], list[str]]] = {
    "d": lambda text: [f"{datetime.date.fromisoformat(text)}T00:00:00"],
    "tm": lambda text: [text + "0" if "." in text else text[:5], text.removeprefix("0")],
    "ts": other_times, "tz": other_times, "price": other_decimals, "n": other_decimals, "ip": other_addresses,
}


def respell(agent: Server, seed: int, batch: int) -> None:
    """In every second batch, rewrites some values over HTTP without changing their meaning."""
    if batch % 2 == 0:
        return
    seeded, updates = random.Random(f"spellings {seed} {batch}"), []
    with contextlib.closing(agent.client()) as client:
        for table in TABLES:
            for column, spellings in SPELLINGS.items():
                for row, text in client.query(f"SELECT id, {column} FROM {table} WHERE typeof({column}) = 'text' ORDER BY id"):
                    # Python has no infinite or distant dates.
                    with contextlib.suppress(ValueError):
                        if seeded.random() < 0.3:
                            updates.append([f"UPDATE {table} SET {column} = ? WHERE id = {row}", [seeded.choice(spellings(text))]])
        client.execute(*updates)
