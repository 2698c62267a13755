"""Runs Django's `migrate` up to a migration, with the manual's setting. Usage: with_django.py NUMBER"""

import os
import sys

from django.conf import settings
from django.core.management import execute_from_command_line

database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "OPTIONS": {"options": "-c patina.migration=on"}}
settings.configure(DATABASES={"default": database}, INSTALLED_APPS=["ledger"])
execute_from_command_line(["django", "migrate", "ledger", sys.argv[1].zfill(4)])
