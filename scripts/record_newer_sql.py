"""Records what a newer SQLite answers to the SQL that Patina adds to an older one, for scripts/e2e/newer_sql.py.

    pip install apsw==3.51.1.0     # the SQLite of Corrosion 1.0
    python3 scripts/record_newer_sql.py > Tests/Store/Vectors/newer-sql.jsonl

A larger table is played when PATINA_NEWER_SQL names it:

    python3 scripts/record_newer_sql.py --rounds 500 --seed 2 > large.jsonl
    PATINA_NEWER_SQL=$PWD/large.jsonl make e2e ONLY=newer_sql.recorded
"""

import argparse
import json
import random
import struct
from collections.abc import Callable, Iterator

import apsw

EDGES = r"""
concat(NULL) | concat('a', NULL, 1, 2.5, x'62') | concat_ws(NULL, 'a') | concat_ws(',', NULL, '', 'a', NULL, '') | concat() | concat_ws(',')
octet_length(NULL) | octet_length('äö') | octet_length(-12.5) | octet_length(zeroblob(9)) | octet_length('a' || char(0) || 'b')
unhex('') | unhex('4') | unhex('4 1', ' ') | unhex('41-ä42', 'ä-') | unhex('41', NULL) | unhex(12) | unhex('41', '4') | unhex()
unistr('\00e4\u20AC\+01F600\U0001F600\\') | unistr('\u12') | unistr('a\') | unistr(NULL) | unistr(5) | unistr('\d800')
unistr_quote('a''\' || char(1, 10)) | unistr_quote('a''\') | unistr_quote(x'00') | unistr_quote(NULL)
if(1, 2) | if(0, 2) | iif(NULL, 1, 0, 2, 3) | iif(0, 1, '1x', 2) | if(1, 'first', json('{')) | "IF"(0, abs(-9223372036854775807 - 1), 4)
json_array(if(1, json('[1]'))) | if(if(0, 1, 0), 'a', iif(1, 'b')) | -if(1, 2) * 3
timediff('2024-03-31', '2024-02-29') | timediff('2023-01-31', '2023-03-01') | timediff('0000-01-01', '9999-12-31 23:59:59.999')
timediff('now', 'now') | timediff(NULL, 'now') | timediff('never', '2024-01-01') | timediff(2460000.5, 2450000) | timediff(-1, 5)
timediff('2024-01-01 10:00+02:00', '12:00') | timediff('2023-02-31', '2023-01-01')
date('2023-02-31', 'floor') | date('2024-02-29', '+1 year', 'floor') | date('2024-02-29', '+1 year', 'ceiling')
date(NULL, '+1 month', 'floor') | datetime(1706700000, 'unixepoch', '+1 month', 'FLOOR', '+1 hour')
date('9999-12-31', '+1 month', 'floor')
datetime('2024-01-31 01:02:03.456', 'subsec', '+1 month', 'floor') | date('2024-01-31', '+0000-01-01', 'floor')
strftime('%Y %j', '2024-03-31', '-1 month', 'floor', '-1 year', 'floor') | datetime('2024-01-01', '+00001-11-30 23:59')
jsonb(NULL) | jsonb('') | jsonb(12) | jsonb(1.5) | jsonb(x'') | jsonb(CAST('{"a":12}' AS BLOB)) | jsonb(jsonb('[1]'))
jsonb('"' || hex(zeroblob(6)) || '"') | length(jsonb('["' || hex(zeroblob(40000)) || '"]'))
substr(jsonb('["' || hex(zeroblob(200)) || '"]'), 1, 8)
json(x'00') | json(jsonb('123')) | json(CAST('[1,2]' AS BLOB)) | json(x'2b0c') | json(x'1c00') | json(x'cb') | json(x'4a22' || x'5c0a61')
json(jsonb('[0x1F, -0xffffffffffffffffff, .5, 5., -.5e3, +1, Infinity, -inf, NaN]')) | json(jsonb('{a:''b"\''\x41\v\0'',}'))
json_array(x'ff') | jsonb_array(x'ff') | jsonb_object('a') | jsonb_object(1, 2) | jsonb_set('{}', '$.a') | jsonb_array() | jsonb_object()
json(jsonb_set('{}', '$', 'text')) | json(jsonb_set('{}', '$.a', jsonb('{}'), '$.a.b', 1, '$.c[0]', 'x')) | jsonb_remove('[1]', '$')
jsonb_extract('{"a":[1]}', '$.a', '$.b') | jsonb_extract('["[1]"]', '$[0]') | json_array(jsonb('[[1]]') -> 0, jsonb('[[1]]') ->> 0)
jsonb('[1,2]') ->> -1 | jsonb('[1,2]') -> -3 | jsonb('{"\u00e4\/\ud83d\ude00":1}') ->> '$."ä/😀"' | jsonb_extract('{"\\u0041":1}', '$.A')
json_valid('1', 0) | json_valid('1', 16) | json_valid(NULL, 1) | json_valid(jsonb('[1]')) | json_pretty('[]') | json_pretty('[{}]', NULL)
json_error_position('["ä", x]') | json_error_position('[] x') | json_error_position('') | json_error_position(NULL)
json_valid(printf('%.1000c%.1000c', '[', ']'), 2) | json_valid(printf('%.1001c%.1001c', '[', ']'), 2)
length(json(jsonb(printf('%.1000c%.1000c', '[', ']'))))
"""

FRAMES = ["", "ORDER BY n", "ORDER BY n ROWS 1 PRECEDING", "ORDER BY n ROWS BETWEEN 2 PRECEDING AND 1 FOLLOWING",
          "ORDER BY n ROWS BETWEEN 1 FOLLOWING AND 2 FOLLOWING", "PARTITION BY n % 2 ORDER BY n ROWS CURRENT ROW"]


def text(value: str) -> str:
    return "'" + value.replace("'", "''") + "'"


class Draw(random.Random):
    """Arguments, as SQL."""

    def __init__(self, seed: int, database: apsw.Connection) -> None:
        super().__init__(seed)
        self.database = database

    def of(self, choices: str) -> str:
        return self.choice(choices.split("|"))

    def several(self, one: Callable[[], str], least: int, most: int, separator: str = ", ") -> str:
        return separator.join(one() for _ in range(self.randint(least, most)))

    def word(self) -> str:
        return text(self.several(lambda: self.of("a|B|ä|€|😀| |'|\"|\\|,|\n|0|[1]"), 1, 4, ""))

    def scalar(self) -> str:
        return self.choice([self.word(), self.word(), self.of("NULL|0|1|-7|2.5|9223372036854775807|''")])

    def value(self) -> str:
        return self.choice([self.scalar(), f"json({text(self.json(1))})", self.blob(1)])

    def json(self, depth: int = 2, five: bool = False) -> str:
        def blank() -> str:
            return self.of("||||| |\n" + ("|/* c */|// c\n|\u00a0|\x0b|\u2028" if five else ""))
        kind = self.randrange(5 if depth else 2)
        if kind == 0:
            more = "|0x1f|-0XA|+1|.5|5.|-.5e1|1.e2|Infinity|-Inf|NaN" if five else ""
            return self.of("null|true|false|0|-0|12|123|-1.5|1e3|2.5E-2" + more)
        if kind == 1:
            quote = self.of("\"|'") if five else '"'
            parts = "a|text|123|ä|😀| |\\n|\\\"|\\\\|\\u00e4|\\/" + ("|\\x41|\\'|\\v|\\0a|\\\n|\t|\\\r\n" if five else "")
            return quote + self.several(lambda: self.of(parts), 0, 3, "") + quote
        items = [blank() + self.json(depth - 1, five) + blank() for _ in range(self.randint(0, 3))]
        end = "," if five and items and self.random() < 0.3 else ""
        if kind == 2:
            return "[" + ",".join(items) + end + "]"
        labels = [self.of(f"\"{name}\"|'{name}'|{name}|${name}_1|\\u0061{name}") if five else f'"{name}"' for name in self.sample("abc", 3)]
        return "{" + ",".join(f"{blank()}{label}{blank()}:{item}" for label, item in zip(labels, items, strict=False)) + end + "}"

    def broken(self) -> str:
        whole = self.json(2, self.random() < 0.5)
        place = self.randrange(len(whole) + 1)
        return whole[:place] + self.of("||,|:|]|}|[|{|\"|\\|.|e|-|0|x| |/|null") + whole[place + self.randrange(2):]

    def encoded(self, depth: int = 2, five: bool = False) -> bytes:
        return self.database.execute("SELECT jsonb(?)", (self.json(depth, five),)).get

    def blob(self, depth: int = 2, five: bool = False) -> str:
        return f"x'{self.encoded(depth, five).hex()}'"

    def damaged(self) -> str:
        blob = bytearray(self.encoded(2, self.random() < 0.5))
        blob[self.randrange(len(blob))] = self.choice([self.randrange(1, 128), self.randrange(1, 256), *b'.e-0"\\'])
        return f"x'{blob.hex()}'"

    def path(self) -> str:
        return text("$" + self.several(lambda: self.of(".a|.b|.c|[0]|[1]|[#-1]"), 1, 2, ""))

    def time(self) -> str:
        year, month = self.choice([1900, 2000, 2023, 2024, self.randint(400, 9000)]), self.randint(1, 12)
        last = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month - 1]
        return text(f"{year:04}-{month:02}-{self.choice([1, last, last - 1, self.randint(1, last)]):02}{self.clock()}")

    def clock(self) -> str:
        return self.choice(["", f" {self.randrange(24):02}:{self.randrange(60):02}",
                            f" {self.randrange(24):02}:{self.randrange(60):02}:{self.randrange(60):02}.{self.randrange(1000):03}"])

    def modifiers(self) -> str:
        sign = self.of("+|-")
        shift = self.choice([f"{sign}{self.randrange(40):04}-{self.randrange(12):02}-{self.randrange(31):02}{self.clock()}",
                             f"{sign}{self.randrange(30)} months", f"{sign}{self.randrange(5)} year", f"{sign}3 days"])
        return text(shift) + self.of("|, 'floor'|, 'ceiling'")

    def rows(self, *columns: Callable[[], str]) -> str:
        rows = ", ".join(f"({n}, {', '.join(column() for column in columns)})" for n in range(self.randint(1, 5)))
        return f"FROM (SELECT column1 AS n, column2 AS a, column3 AS b FROM (VALUES {rows}))"

    def window(self) -> str:
        return self.choice(["", f"OVER ({self.choice(FRAMES)})"])


def drawn(draw: Draw) -> Iterator[str]:
    """One call of each kind."""
    yield f"concat({draw.several(draw.scalar, 1, 4)}), concat_ws({draw.several(draw.scalar, 2, 5)}), octet_length({draw.scalar()})"
    yield f"unhex({text(draw.several(lambda: draw.of('41|fF|00|0|-| |ä|g'), 0, 4, ''))}{draw.choice(['', ', ' + text('- ä')])})"
    escapes = r"a|ä|\\|\0041|\u20ac|\+01f600|\U0010FFFF|\u00|\x"
    yield f"unistr({text(draw.several(lambda: draw.of(escapes), 0, 3, ''))}), unistr_quote({draw.scalar()})"
    yield f"{draw.of('if|iif')}({draw.several(draw.scalar, 2, 7)})"
    yield f"string_agg(a, b) {draw.window()} {draw.rows(lambda: draw.choice([draw.word(), '7', 'NULL']), draw.scalar)}"
    yield f"timediff({draw.time()}, {draw.time()})"
    start = draw.time()
    yield f"datetime({start}, timediff({draw.time()}, {start}), 'subsec')"
    yield f"{draw.of('date|datetime|julianday|unixepoch')}({draw.time()}, {draw.several(draw.modifiers, 1, 2)})"
    yield f"jsonb({text(draw.json(3))})"
    yield f"jsonb({text(draw.json(2, five=True))})"
    yield f"json({draw.blob(2, five=True)})"
    broken = text(draw.broken())
    yield f"json_error_position({broken}), json_valid({broken}, {draw.randint(1, 3)})"
    damaged = draw.damaged()
    yield f"json_valid({damaged}, 4), json_valid({damaged}, 8)"
    yield f"json_pretty({draw.choice([text(draw.json(3)), draw.blob(2, five=True)])}{draw.choice(['', ', ' + draw.word()])})"
    blob, path = draw.blob(), draw.path()
    yield f"json_extract({blob}, {path}), {blob} -> {path}, {blob} ->> {path}, json_type({blob}, {path}), json_array_length({blob})"
    yield f"jsonb_extract({draw.blob()}, {draw.several(draw.path, 1, 2)})"
    yield f"key, value, type, fullkey FROM {draw.of('json_each|json_tree')}({draw.blob()})"
    yield f"{draw.of('json|jsonb')}_array({draw.several(draw.value, 0, 3)}), json_quote({draw.value()})"
    yield f"{draw.of('json|jsonb')}_object({draw.several(lambda: draw.word() + ', ' + draw.value(), 0, 2)})"
    # SQLite edits JSONB in place, and has several spellings of a string and of a size: what counts is the content.
    edit = draw.choice([f"{draw.of('set|insert|replace')}({draw.blob()}, {draw.several(lambda: draw.path() + ', ' + draw.value(), 1, 3)})",
                        f"remove({draw.blob()}, {draw.several(draw.path, 1, 2)})", f"patch({draw.blob()}, {draw.blob()})"])
    yield f"json(b), json_valid(b, 8), t FROM (SELECT jsonb_{edit} AS b, json_{edit} AS t)"
    aggregate = draw.of("array(b)|object(a, b)")
    yield f"{draw.of('json|jsonb')}_group_{aggregate} {draw.window()} {draw.rows(lambda: text(draw.of('a|b|ä')), draw.value)}"


def shown(value: None | int | float | str | bytes) -> str:
    if isinstance(value, float):
        return "real " + struct.pack(">d", value).hex()
    if isinstance(value, bytes):
        return "blob " + value.hex()
    return "null" if value is None else f"integer {value}" if isinstance(value, int) else "text " + value


def answer(database: apsw.Connection, sql: str) -> dict[str, object]:
    try:
        return {"sql": sql, "rows": [[shown(value) for value in row] for row in database.execute(sql)]}
    except apsw.SQLError as error:
        return {"sql": sql, "error": str(error).removeprefix("SQLError: ")}
    except UnicodeDecodeError:
        return answer(database, f"SELECT hex(({sql}))")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=16, help="drawn calls of each kind")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    database = apsw.Connection(":memory:")
    draw = Draw(options.seed, database)
    calls = [call for line in EDGES.strip().splitlines() for call in line.split(" | ")]
    calls += [call for _ in range(options.rounds) for call in drawn(draw)]
    for call in calls:
        print(json.dumps(answer(database, f"SELECT {call}"), ensure_ascii=False, separators=(",", ":")))


if __name__ == "__main__":
    main()
