"""The suites of the client libraries, each of which has a script clients/NAME/test.sh."""

from support import Tally, Workspace, check, check_equal, cores, nightly, nightly_dependency, run, time_limit

# Above the scripts' own limit, at which they stop their agents.
MARKS = [time_limit(2_400)]


def run_suite(workspace: Workspace, library: str, *options: str) -> Tally:
    # One job per core although these tests mostly wait, because other tests share the cores.
    environment = {"PATINA": str(workspace.patina), "DENO_JOBS": str(cores())}
    done = run([workspace.root / "clients" / library / "test.sh", *options], timeout=None, expect=None, environment=environment)
    tally = Tally.of(done.stdout)
    check(done.returncode == 0 and tally.passed and not tally.failed, done.stdout + done.stderr)
    for line in done.stdout.splitlines():
        if line.startswith("skipped "):
            print(line)
    return tally


def test_python(workspace: Workspace) -> Tally:
    """The Python client passes its linters and tests."""
    return run_suite(workspace, "python")


def test_typescript(workspace: Workspace) -> Tally:
    """The TypeScript client passes its linters, builds, and passes its tests in Deno and Node."""
    return run_suite(workspace, "typescript")


@nightly
def test_browser(workspace: Workspace) -> Tally:
    """The TypeScript client and its React hooks work in Chromium."""
    nightly_dependency("chromium")
    nightly_dependency("/usr/share/nodejs/react-dom")
    return run_suite(workspace, "typescript", "--browser")


def test_all_are_run(workspace: Workspace) -> None:
    """Every library with a test script has a test in this module."""
    libraries = [script.parent.name for script in (workspace.root / "clients").glob("*/test.sh")]
    check_equal([name for name in libraries if f"test_{name}" not in globals()], [], "libraries without a test")
