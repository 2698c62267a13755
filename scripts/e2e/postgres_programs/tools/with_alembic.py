"""Runs `alembic upgrade` up to a revision. Usage: with_alembic.py NUMBER"""

import pathlib
import sys

from alembic import command
from alembic.config import Config

configuration = Config()
configuration.set_main_option("script_location", str(pathlib.Path(__file__).with_name("revisions")))
# One transaction for each revision, so that the hosts take turns.
for revision in range(1, int(sys.argv[1]) + 1):
    command.upgrade(configuration, str(revision))
