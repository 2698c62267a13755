"""Values and expressions for each column type. The values are few, so that they often collide, and sort differently as texts."""

from typing import NamedTuple


class Family(NamedTuple):
    values: list[str]
    # In these, `@` is a column and each `?` is a value.
    conditions: list[str]
    expressions: list[str]
    # The types to which a column may change.
    targets: list[str]


ORDER = ["@ <= ?", "@ < ?", "@ >= ?", "@ > ?", "@ <> ?", "@ = ?", "@ NOT IN (?, ?)", "@ NOT BETWEEN ? AND ?", "@ IS NOT NULL"]
NUMBERS = ["integer", "bigint", "smallint", "numeric", "numeric", "numeric(10,2)", "double precision", "text"]
TIMES = ["date", "timestamp", "timestamptz", "text"]
ARITHMETIC = ["@ * 10", "@ + ?", "@ / 4", "@ * @", "abs(@ - ?)", "coalesce(@, ?)", "CASE WHEN @ < ? THEN 1 ELSE 2 END"]

INTEGER = Family(["-3", "0", "2", "6", "9", "10", "50", "100", "30000"], [*ORDER, "@ / 4 <> 2", "@ + 1 > ?"], ARITHMETIC, NUMBERS)
# Sums of these fractions are exact in floating point, so the order of rows does not matter.
FRACTION = INTEGER._replace(values=["-3", "0.125", "2.5", "6", "9.75", "10", "50", "100"])
TEXT = Family(
    ["'6'", "'10'", "'100'", "'ab'", "'AB'", "'Él'", "'él'", "'it''s '", "''"],
    [*ORDER, "length(@) < 3", "lower(@) <> ?", "@ NOT LIKE 'a%'", "@ NOT ILIKE 'é%'", "@ ~* '^[a-z0-9]'"],
    ["lower(@)", "upper(@)", "@ || ?", "trim(@)", "coalesce(@, ?)", "replace(@, '0', 'o')", "left(@, 1)"],
    ["text", "varchar(5)", "varchar(20)", "integer"])
BOOLEAN = Family(["true", "false"], ["@", "NOT @", "@ IS NOT NULL", "@ = ?"], ["NOT @", "coalesce(@, ?)"], ["integer", "text"])
TIME = Family(
    ["'2020-01-01'", "'2020-01-01 05:00'", "'2019-12-31 20:00:00.5'", "'2020-01-02 01:00+03'", "'2024-02-29 12:00'"],
    ORDER, ["coalesce(@, ?)", "nullif(@, ?)", "greatest(@, ?)"], TIMES)
JSON = Family(
    ["'{\"k\": 6}'", "'{\"k\": \"ab\", \"a\": 1.50}'", "'{\"k\": null}'", "'[1]'"],
    ["@ ->> 'k' <> 'ab'", "@ ->> 'k' = '6'", "jsonb_typeof(@) = 'object'", "@ <> ?"], ["@ -> 'k'", "coalesce(@, ?)"], ["text"])

TYPES = [*NUMBERS, *TIMES, "integer", "integer", "integer", "varchar(5)", "boolean", "jsonb"]
PREFIXES = {
    ("integer", "bigint", "smallint"): INTEGER, ("numeric", "double"): FRACTION, ("text", "varchar", "character"): TEXT,
    ("boolean",): BOOLEAN, ("date", "timestamp"): TIME, ("jsonb",): JSON,
}


def family(type_name: str) -> Family:
    return next(found for prefixes, found in PREFIXES.items() if type_name.startswith(prefixes))
