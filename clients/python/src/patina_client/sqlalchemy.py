"""The SQLAlchemy dialect: `create_engine("patina://127.0.0.1:8080")`. It is the SQLite dialect on top of `dbapi`, with its two modes.

URLs look like `patina://:TOKEN@host:port/prefix?tls=true&verify=ca_cert.pem&timeout=10` or `patina://?unix=/run/patina/api.sock`.
`connect_args` accepts all options of `Client`.
"""

import re
import warnings
from typing import Any

from sqlalchemy import exc, pool, util
from sqlalchemy.dialects.sqlite.base import SQLiteDialect
from sqlalchemy.engine import URL

from . import dbapi

GATHERING = "SERIALIZABLE"
"""Buffered writes run in isolation on their agent. Earlier reads are not part of the transaction."""

_AGENTS_OWN = re.compile("__patina|__crsql_|^crsql|^__corro")
"""Names that are reserved for the agent."""


class PatinaDialect(SQLiteDialect):
    # The dialect's name stays "sqlite", so that other libraries treat it as SQLite.
    driver = "patina"
    supports_statement_cache = True
    returns_native_bytes = True

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        # The row counts of buffered statements are not known yet.
        knows = options.get("isolation_level") == "AUTOCOMMIT"
        self.supports_sane_rowcount = self.supports_sane_multi_rowcount = knows

    @classmethod
    def import_dbapi(cls) -> Any:
        return dbapi

    @classmethod
    def get_pool_class(cls, url: URL) -> type[pool.Pool]:
        return pool.QueuePool

    def create_connect_args(self, url: URL) -> tuple[list[Any], dict[str, Any]]:
        query = {name: str(value) for name, value in url.query.items()}
        if unknown := query.keys() - {"tls", "verify", "timeout", "unix"}:
            raise exc.ArgumentError(f"the URL of an agent takes tls, verify, timeout and unix, not {', '.join(sorted(unknown))}")
        host = f"[{url.host}]" if url.host and ":" in url.host else url.host or "127.0.0.1"
        scheme = "https" if util.asbool(query.get("tls", "verify" in query)) else "http"
        address = f"unix:{query['unix']}" if "unix" in query else f"{scheme}://{host}:{url.port or 8080}/{url.database or ''}"
        options: dict[str, Any] = {"url": address, "token": url.password or None, "verify": query.get("verify")}
        if "timeout" in query:
            options["timeout"] = float(query["timeout"])
        return [], options

    def _get_server_version_info(self, connection: Any) -> tuple[int, ...]:
        return tuple(map(int, connection.exec_driver_sql("SELECT sqlite_version()").scalar().split(".")))

    def get_isolation_level_values(self, dbapi_connection: Any) -> list[Any]:
        return [GATHERING, "AUTOCOMMIT"]

    def get_isolation_level(self, dbapi_connection: Any) -> Any:
        return "AUTOCOMMIT" if dbapi_connection.autocommit else GATHERING

    def get_default_isolation_level(self, dbapi_conn: Any) -> Any:
        return self.get_isolation_level(dbapi_conn)

    def set_isolation_level(self, dbapi_connection: Any, level: str) -> None:
        dbapi_connection.autocommit = level == "AUTOCOMMIT"

    def detect_autocommit_setting(self, dbapi_conn: Any) -> bool:
        return bool(dbapi_conn.autocommit)

    def do_commit(self, dbapi_connection: Any) -> None:
        try:
            dbapi_connection.commit()
        except BaseException:
            # SQLAlchemy rejects a second commit itself, but may reuse the connection without a rollback.
            if not dbapi_connection.closed:
                dbapi_connection.rollback()
            raise

    def do_rollback(self, dbapi_connection: Any) -> None:
        # SQLAlchemy rolls back whenever a connection is released without a commit. An error here would hide the program's own.
        try:
            dbapi_connection.rollback()
        except dbapi.NotSupportedError as error:
            warnings.warn(f"{error}; call commit() to show that this is intended", dbapi.Warning, stacklevel=2)

    def is_disconnect(self, e: Exception, connection: Any, cursor: Any) -> bool:
        return isinstance(e, dbapi.InterfaceError) and "connection is closed" in str(e)

    def get_schema_names(self, connection: Any, **kw: Any) -> list[str]:
        return ["main"]

    def get_table_names(self, connection: Any, schema: str | None = None, sqlite_include_internal: bool = False, **kw: Any) -> list[str]:
        names = super().get_table_names(connection, schema, sqlite_include_internal=sqlite_include_internal, **kw)  # type: ignore[no-untyped-call]
        return [name for name in names if sqlite_include_internal or not _AGENTS_OWN.search(name)]

    def get_view_names(self, connection: Any, schema: str | None = None, sqlite_include_internal: bool = False, **kw: Any) -> list[str]:
        names = super().get_view_names(connection, schema, sqlite_include_internal=sqlite_include_internal, **kw)  # type: ignore[no-untyped-call]
        return [name for name in names if sqlite_include_internal or not _AGENTS_OWN.search(name)]

    def _get_table_pragma(self, connection: Any, pragma: str, table_name: str, schema: str | None = None) -> Any:
        # A PRAGMA may use the connection's cached schema. Reading sqlite_master refreshes it.
        query = f"SELECT * FROM pragma_{pragma}(?, ?) WHERE EXISTS (SELECT 1 FROM sqlite_master)"
        rows = connection.exec_driver_sql(query, (table_name, schema or "main")).fetchall()
        return [row for row in rows if not (pragma == "index_list" and row.name.startswith("__patina_rowids:"))]
