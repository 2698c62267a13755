"""The known differences between the port's answers and the recorded ones, by cause. results/postgres.md explains them."""

import re

from postgres_player import Difference

# The clients whose recordings must replay to their end.
REQUIRED = re.compile("psql|pgbench|psycopg|asyncpg|pg8000|jdbc|sqlalchemy|django")

# For each cause: the recordings, the kinds of difference and the statements to which it applies, as regular expressions.
ROWS = "row|row count|tag"
CAUSES: dict[str, list[tuple[str, str, str]]] = {
    "Server version": [("", "row", r"version\(\)|server_version")],
    "Current time": [("node-pg", "row", r"now\(\)"), ("sqlalchemy-orm", "row", r"notes\.at")],
    "Built-in objects": [
        ("jdbc-metadata|php-pdo", "row|tag", r"from (pg_catalog\.)?pg_type\b(?!.*\$1)"),
        ("sqla", "row|tag", r"FROM pg_catalog\.pg_opclass"),
        ("psql-df", ROWS, r"\^\((lower|upper)\)"),
        ("pgcli", ROWS, r"relkind = ANY\(\$1\)|pg_proc"),
        ("rails", ROWS, "pg_extension|pg_range"),
        ("pg_dump|pgadmin", ROWS + "|columns", r"\bpg_"),
    ],
    "Roles and databases": [
        ("psql18-describe", ROWS, r"pg_roles r|nspowner"),
    ],
    "Sizes and statistics": [("psql-dt|psql-list", "row", r"pg_(table|database)_size"), ("prometheus", ROWS, "pg_database|pg_stat_")],
    "Settings": [("psql-connect-options|prometheus", ROWS, "show all|pg_settings")],
    "Query plans and view texts": [("", ROWS, r"^explain\b"), ("", "row", "pg_get_viewdef|view_definition")],
    "Order of rows": [
        ("django-orm", "row", r'^FETCH|FROM "shop_post".*LIMIT'),
        ("sqla", "row", r"ORDER BY (attr\.conrelid|pg_catalog\.pg_index\.indrelid)"),
        ("php-doctrine", "row", r"ORDER BY a\.attnum"),
    ],
    "Keys of a version table": [("django", "row", '"django_migrations"."id"')],
    "Abridged recording": [("pgbench-init", "tag", "^copy pgbench_accounts")],
    "Refused features": [
        ("protocol-edges", "course|row", r"german|'2024-01-02'::date|schema s1|^do |^grant|table tt|^merge"),
    ],
}


def cause_of(name: str, difference: Difference) -> str | None:
    for cause, cases in CAUSES.items():
        for names, kinds, sql in cases:
            if name and re.match(names, name) and re.fullmatch(kinds, difference.kind) and re.search(sql, difference.sql, re.I | re.S):
                return cause
    return None
