"""What the suite may expect, where that is not what it expects of every database."""

from sqlalchemy.testing import exclusions
from sqlalchemy.testing.requirements import SuiteRequirements

HAS = [
    "views",
    "view_column_reflection",
    "ctes",
    "ctes_with_update_delete",
    "window_functions",
    "intersect",
    "except_",
    "nullsordering",
    "tuple_in",
    "json_type",
    "boolean_col_expressions",
    "order_by_col_from_union",
    "datetime_historic",
    "date_historic",
    "timestamp_microseconds",
    "dbapi_lastrowid",
    "indexes_with_expressions",
    "reflect_table_options",
    "check_constraint_reflection",
    "reflects_pk_names",
    "computed_columns",
    "computed_columns_stored",
    "computed_columns_virtual",
    "computed_columns_reflect_persisted",
    "unicode_ddl",
    "table_ddl_if_exists",
    "index_ddl_if_exists",
    "update_from",
    "supports_bitwise_or",
    "supports_bitwise_and",
    "supports_bitwise_not",
    "supports_bitwise_shift",
    "mod_operator_as_percent_sign",
    "percent_schema_names",
    "empty_inserts",
    "server_defaults",
    "autocommit",
]

LACKS = [
    "schemas",
    "temporary_tables",
    "temporary_views",
    "temp_table_reflection",
    "temp_table_names",
    "parens_in_union_contained_select_w_limit_offset",
    "parens_in_union_contained_select_wo_limit_offset",
    "implicitly_named_constraints",
    "reflect_indexes_with_expressions",
    "savepoints",
]
"""An agent has one database, and no connection of a client's own for what is temporary. With autocommit a savepoint ends with its
statement. The others SQLite or its dialect lacks."""


class Abilities(SuiteRequirements):
    pass


for names, rule in ((HAS, exclusions.open), (LACKS, exclusions.closed)):
    for name in names:
        assert hasattr(SuiteRequirements, name), name
        setattr(Abilities, name, property(lambda _, rule=rule: rule()))
