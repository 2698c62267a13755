"""Runs SQLAlchemy's suite for dialects against an agent: `make test-sqlalchemy`.

The suite makes its tables with CREATE, which an agent refuses, and most of them could not be replicated. So these statements alone go to
the agent's file, where they make local tables; all else goes through the dialect and the agent. It reads what it has just written, which
needs autocommit.
"""

import atexit
import os
import sqlite3
import warnings
from contextlib import closing
from typing import Any

import pytest
from sqlalchemy.dialects import registry

pytest.register_assert_rewrite("sqlalchemy.testing.assertions")
registry.register("patina", "patina_client.sqlalchemy", "PatinaDialect")
registry.register("patina.patina", "patina_client.sqlalchemy", "PatinaDialect")  # The suite adds the name of the driver.

from sqlalchemy.testing import provision  # noqa: E402
from sqlalchemy.testing.plugin import pytestplugin  # noqa: E402
from sqlalchemy.testing.plugin.pytestplugin import *  # noqa: E402, F403

from patina_client import dbapi, sql  # noqa: E402
from patina_client.sqlalchemy import PatinaDialect  # noqa: E402
from patina_client.testing import LocalAgent  # noqa: E402

SECOND_SCHEMA = ("test_check_constraint_", "test_metadata[")

AGENT = LocalAgent("")
atexit.register(AGENT.close)


def execute(_: Any, cursor: dbapi.Cursor, statement: str, parameters: Any = (), context: Any = None) -> None:
    if sql.words(statement)[0] not in ("CREATE", "DROP", "ALTER"):
        cursor.execute(statement, parameters)
        return
    with closing(sqlite3.connect(AGENT.directory / "patina.db", isolation_level=None, timeout=30)) as file:
        file.execute("PRAGMA synchronous = OFF")
        file.execute(statement, parameters)


PatinaDialect.do_execute = execute
PatinaDialect.do_execute_no_params = lambda dialect, cursor, statement, context=None: execute(dialect, cursor, statement)


@provision.update_db_opts.for_db("patina")
def options(url: Any, engine_options: dict[str, Any], options: Any) -> None:
    engine_options["isolation_level"] = os.environ.get("ISOLATION", "AUTOCOMMIT")


def pytest_configure(config: pytest.Config) -> None:
    config.option.dburi = [AGENT.url.replace("http", "patina", 1)]
    pytestplugin.pytest_configure(config)


def pytest_runtest_setup(item: pytest.Item) -> None:
    # The suite cleans up with a rollback, and then deletes the rows all the same.
    warnings.filterwarnings("ignore", category=dbapi.Warning)
    if item.name.startswith(SECOND_SCHEMA) and (
        "[True" in item.name or (item.name.startswith("test_metadata") and item.name.endswith("True]"))
    ):
        pytest.skip("needs a second schema, without saying so")
    pytestplugin.pytest_runtest_setup(item)
