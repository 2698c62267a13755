"""One replica of an application: it migrates with Alembic at its start, while a thread keeps writing.

It prints the keys of the acknowledged writes as JSON. Usage: migrating_application.py REPLICA
"""

import json
import pathlib
import sys
import threading
import time

import psycopg
import sqlalchemy
from alembic import command
from alembic.config import Config

REPLICA = int(sys.argv[1])


def write(acknowledged: list[int], stop: threading.Event, failures: list[str]) -> None:
    """Inserts rows in the form that the schema has at the time, alternately with and without a transaction block."""
    forms = ["INSERT INTO users (id, name) VALUES (%s, %s || ' ' || %s)", "INSERT INTO users (id, first, last) VALUES (%s, %s, %s)"]
    key = 1_000_000 * (REPLICA + 1)
    with psycopg.connect(autocommit=True, prepare_threshold=None) as connection:
        while not stop.wait(0.005):
            key += 1
            try:
                if key % 2:
                    connection.execute(forms[0], (key, f"first{key}", f"last{key}"))
                else:
                    with connection.transaction():
                        connection.execute(forms[0], (key, f"first{key}", f"last{key}"))
                acknowledged.append(key)
            except psycopg.errors.UndefinedColumn:
                forms.reverse()
            except psycopg.errors.SerializationFailure:
                continue
            except psycopg.Error as error:
                failures.append(f"{error.sqlstate}: {error}")


def migrate() -> None:
    """Runs each migration in a transaction of its own, with the manual's setting and without a retry."""
    configuration = Config()
    configuration.set_main_option("script_location", str(pathlib.Path(__file__).with_name("migrating_project")))
    configuration.attributes["engine"] = sqlalchemy.create_engine("postgresql+psycopg:///patina?options=-c%20patina.migration=on")
    for step in range(1, 11):
        command.upgrade(configuration, str(step))


def main() -> None:
    acknowledged: list[int] = []
    failures: list[str] = []
    stop = threading.Event()
    writer = threading.Thread(target=write, args=(acknowledged, stop, failures))
    writer.start()
    try:
        migrate()
        before = len(acknowledged)
        while len(acknowledged) < before + 10 and writer.is_alive() and not failures:
            time.sleep(0.05)
    finally:
        stop.set()
        writer.join()
    print(json.dumps({"acknowledged": acknowledged, "failures": failures}))


main()
