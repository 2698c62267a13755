"""Runs SQLAlchemy's suite for dialects against the PostgreSQL port, with psycopg2, and prints the share of its tests that pass.

Schemas and temporary tables are declared unsupported, and the suite does not install its extensions. Other options go to pytest.
"""

import argparse
import contextlib
import importlib.metadata
import pathlib
import subprocess
import sys
from xml.etree import ElementTree

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "scripts/e2e"))

from postgres_server import Server  # noqa: E402
from support import Workspace, check, run  # noqa: E402

REQUIREMENTS = """
from sqlalchemy.dialects.postgresql import provision
from sqlalchemy.testing import exclusions
from test.requirements import DefaultRequirements

provision._extensions.clear()
unsupported = property(lambda _: exclusions.closed())


class Requirements(DefaultRequirements):
    schemas = schema_create_delete = cross_schema_fk_reflection = default_schema_name_switch = unsupported
    temporary_tables = temporary_views = create_temp_table_as = has_temp_table = unsupported
    temp_table_names = temp_table_reflection = temp_table_reflect_indexes = temp_table_comment_reflection = unsupported
"""


def source_tree() -> pathlib.Path:
    """Downloads the source of the installed version, once. Only that has the requirements that say which tests apply to PostgreSQL."""
    version = importlib.metadata.version("SQLAlchemy")
    tree = ROOT / ".build" / f"sqlalchemy-{version}"
    if not tree.exists():
        options = ["--no-deps", "--no-binary=SQLAlchemy", f"--dest={tree.parent}"]
        run([sys.executable, "-m", "pip", "download", *options, f"SQLAlchemy=={version}"], timeout=600)
        run(["tar", "-xf", f"{tree}.tar.gz", "-C", tree.parent])
    return tree


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--patina", default=".build/release/patina", help="the executable under test")
    arguments, options = parser.parse_known_args()
    tree = source_tree()
    (tree / "patina_requirements.py").write_text(REQUIREMENTS)
    (tree / "test.cfg").write_text("[sqla_testing]\nrequirement_cls = patina_requirements:Requirements\n")
    with contextlib.closing(Workspace(arguments.patina)) as workspace:
        agent = Server(workspace, "node", shared=True)
        agent.configure("db", 'constraints = "local"', 'synchronous = "normal"')
        port = agent.start().port
        report = workspace.directory / "report.xml"
        # The option loads the module before the suite connects, but only test.cfg keeps its class in force.
        database = [f"--dburi=postgresql+psycopg2://scott@127.0.0.1:{port}/test", "--requirements=patina_requirements:Requirements"]
        output = ["-qq", "--tb=line", "-rfE", "--maxfail=0", f"--junitxml={report}"]
        done = subprocess.run([sys.executable, "-m", "pytest", "test/dialect/test_suite.py", *database, *output, *options], cwd=tree)
        check(done.returncode in (0, 1), f"pytest did not complete the suite, and exited {done.returncode}")
        cases = [{part.tag for part in case} for case in ElementTree.parse(report).iter("testcase")]
    passed = [not case & {"failure", "error"} for case in cases if "skipped" not in case]
    print(f"{sum(passed)} of {len(passed)} tests pass ({sum(passed) / len(passed):.1%}), and {len(cases) - len(passed)} are skipped")


if __name__ == "__main__":
    main()
