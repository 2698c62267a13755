"""The runners of the tests: run.py with small sample tests, and the nightly run and .ci/run with a stand-in for make."""

import os
import pathlib
import re
import signal
import subprocess
import sys
import textwrap

from support import Tally, Workspace, check, check_equal, run, wait_until

# A sample test that calls `leave_traces` has an agent, a directory and a grandchild in a process group of its own.
TRACES = """
        def leave_traces(workspace):
            agent = Agent(workspace, "a").start()
            shell = workspace.spawn(["timeout", "600", "sh", "-c", "echo $$; exec sleep 600"], stdout=subprocess.PIPE, text=True)
            pathlib.Path("new").write_text(f"{workspace.directory}\\n/proc/{agent.process.pid}\\n/proc/{shell.stdout.readline()}")
            os.rename("new", "traces")
"""


def runner_command(workspace: Workspace, source: str) -> list[object]:
    imports = "import os, pathlib, resource, signal, subprocess, sys, threading, time\nfrom support import *"
    (workspace.directory / "sample.py").write_text(f"{imports}\n{textwrap.dedent(source)}")
    return [sys.executable, "-B", workspace.root / "scripts/e2e/run.py", "--patina", workspace.patina, "--folder", workspace.directory]


def run_tests(workspace: Workspace, source: str, *options: str, expect: int) -> str:
    return run([*runner_command(workspace, source), *options], cwd=workspace.directory, timeout=None, expect=expect).stdout


def check_no_traces(workspace: Workspace, when: str) -> None:
    traces = workspace.directory / "traces"
    check_equal([path for path in traces.read_text().splitlines() if pathlib.Path(path).exists()], [], f"what is left {when}")
    traces.unlink()


def test_outcomes(workspace: Workspace) -> None:
    """A failure, an exception, a crash and a timeout fail. A skipped test gives its reason, and a suite adds its tally."""
    output = run_tests(workspace, """
        def test_passes(workspace): pass
        def test_suite(workspace): return Tally(10, 0, 2)
        def test_failing_suite(workspace): return Tally(5, 2, 0)
        def test_skips(workspace): raise Skipped("no such program")
        def test_fails(workspace): check(False, "a false claim")
        def test_raises(workspace): 1 / 0
        def test_crashes(workspace): os._exit(0)
        @time_limit(1)
        def test_hangs(workspace): time.sleep(600)
        """, expect=1)
    check_equal(output.splitlines()[-1], str(Tally(16, 6, 3)), f"the last line of\n{output}")
    for words in ("skipped sample.skips: no such program", "a false claim", "ZeroDivisionError", "without a result", "longer than its 1 s"):
        check(words in output, f"the output lacks {words!r}:\n{output}")


def test_hidden_failures(workspace: Workspace) -> None:
    """Failures in threads, crashed agents and tests that do not run all fail. A poller that loses its connection does not."""
    output = run_tests(workspace, """
        def in_thread(function, daemon):
            thread = threading.Thread(target=function, daemon=daemon)
            thread.start()
            thread.join()
        def lose_connection(): raise ConnectionResetError
        def test_poller(workspace): in_thread(lose_connection, daemon=True)
        def test_thread(workspace): in_thread(lose_connection, daemon=False)
        def test_check_in_poller(workspace): in_thread(lambda: check(False, "a lost write"), daemon=True)
        def test_generator(workspace): yield
        async def test_coroutine(workspace): pass
        def test_empty_suite(workspace): return Tally()
        def test_exits(workspace): sys.exit(0)
        def test_crash_and_restart(workspace):
            agent = Agent(workspace, "a")
            agent.prefix = ["sh", "-c", "ulimit -c 0; kill -ILL $$"]
            agent.start(wait=False).process.wait()
            agent.prefix = ["true"]
            agent.start(wait=False)
        """, expect=1)
    check_equal(output.splitlines()[-1], str(Tally(1, 7, 0)), f"the last line of\n{output}")
    for words in ("ok      sample.poller", "a lost write", "a crashed with SIGILL"):
        check(words in output, f"the output lacks {words!r}:\n{output}")
    for source in ("sys.exit(0)", "import none_such", "def test_a(workspace): pass"):
        output = run_tests(workspace, f"{source}\ndef test_a(workspace): pass", expect=1)
        check_equal(Tally.of(output), Tally(failed=1), f"the tally of a module that begins with {source!r}")


def test_late_failures(workspace: Workspace) -> None:
    """A thread that fails after the test has returned fails the test. Skipping hides neither a failed thread nor a crashed agent."""
    output = run_tests(workspace, """
        def fail_soon(): threading.Timer(0.5, lambda: check(False, "a lost write")).start()
        def test_late_thread(workspace): fail_soon()
        def test_thread_and_skip(workspace): fail_soon(); raise Skipped("no reason")
        def test_crash_and_skip(workspace):
            agent = Agent(workspace, "a")
            agent.prefix = ["sh", "-c", "ulimit -c 0; kill -ILL $$"]
            agent.start(wait=False).process.wait()
            raise Skipped("no reason")
        @time_limit(1)
        def test_endless_thread(workspace): threading.Timer(600, print).start()
        def test_endless_poller(workspace): threading.Thread(target=time.sleep, args=(600,), daemon=True).start()
        """, expect=1)
    check_equal(output.splitlines()[-1], str(Tally(1, 4, 0)), f"the last line of\n{output}")
    for words in ("ok      sample.endless_poller", "a lost write", "a crashed with SIGILL", "longer than its 1 s"):
        check(words in output, f"the output lacks {words!r}:\n{output}")


def test_killed_agents(workspace: Workspace) -> None:
    """A SIGKILL that the test did not send with `Agent.kill`, such as one from the OOM killer, fails the test."""
    output = run_tests(workspace, """
        def idle(workspace):
            agent = Agent(workspace, "a")
            agent.prefix = ["sh", "-c", "exec sleep 600"]
            return agent.start(wait=False)
        def kill_from_outside(agent): os.kill(agent.process.pid, signal.SIGKILL); agent.process.wait()
        def test_on_purpose(workspace): agent = idle(workspace); agent.kill(); agent.start(wait=False).kill(); agent.kill()
        def test_from_outside(workspace): kill_from_outside(idle(workspace))
        def test_after_restart(workspace): agent = idle(workspace); agent.kill(); kill_from_outside(agent.start(wait=False))
        def test_already_dead(workspace): agent = idle(workspace); kill_from_outside(agent); agent.kill()
        """, expect=1)
    check_equal(output.splitlines()[-1], str(Tally(1, 3, 0)), f"the last line of\n{output}")
    for words in ("ok      sample.on_purpose", "a got a SIGKILL that the test did not send"):
        check(words in output, f"the output lacks {words!r}:\n{output}")


def test_broken_workers(workspace: Workspace) -> None:
    """A worker that is killed leaves nothing. One that ignores its time limit, or writes half a result, fails under its name."""
    output = run_tests(workspace, TRACES + """
        def test_killed(workspace): leave_traces(workspace); os.kill(os.getpid(), signal.SIGKILL)
        @time_limit(1)
        def test_stuck(workspace): signal.alarm(0); time.sleep(600)
        def test_truncated(workspace): resource.setrlimit(resource.RLIMIT_FSIZE, (20, 20))
        """, expect=1)
    check_equal(output.splitlines()[-1], str(Tally(failed=3)), f"the last line of\n{output}")
    check(re.search(r"(?s)FAILED  sample.stuck .*longer than its 1 s", output), f"the output lacks the time limit:\n{output}")
    check_no_traces(workspace, "of a killed worker")


def test_stop_signals(workspace: Workspace) -> None:
    """A signal to the runner, or Ctrl-C to its process group, ends the tests and all that they started."""
    command = runner_command(workspace, TRACES + "        def test_long(workspace): leave_traces(workspace); time.sleep(600)")
    for send, number in ((os.kill, signal.SIGTERM), (os.kill, signal.SIGHUP), (os.killpg, signal.SIGINT)):
        runner = workspace.spawn(
            ["env", "--default-signal", *command], cwd=workspace.directory, stdout=subprocess.DEVNULL, stderr=subprocess.STDOUT)
        wait_until((workspace.directory / "traces").exists, 90, "the sample test runs")
        send(runner.pid, number)
        check_equal(runner.wait(60), 1, f"the exit code after {number.name}")
        check_no_traces(workspace, f"after {number.name}")


def test_selection(workspace: Workspace) -> None:
    """Marks and names select tests, and a name or a selection without tests fails."""
    source = """
        def test_daily(workspace): pass
        @nightly
        def test_slow(workspace): pass
        @only_by_name
        def test_special(workspace): pass
        """
    for options, expected in (((), ["daily"]), (("--nightly",), ["slow"]), (("sample.s",), ["slow", "special"])):
        lines = run_tests(workspace, source, *options, expect=0).splitlines()
        check_equal(sorted(line.split()[1].removeprefix("sample.") for line in lines[:-1]), expected, f"the tests of {options}")
    run_tests(workspace, source, "daily", "none_such", expect=1)
    run_tests(workspace, "MARKS = [nightly]\ndef test_slow(workspace): pass", expect=1)


def test_root(workspace: Workspace) -> None:
    """A test that needs root runs for root, and is skipped for other users."""
    source = "os.geteuid = lambda: {}\n@needs_root\ndef test_mounts(workspace): pass"
    check_equal(Tally.of(run_tests(workspace, source.format(0), expect=0)), Tally(passed=1), "the tally for root")
    output = run_tests(workspace, source.format(1000), expect=0)
    check_equal(output.splitlines(), ["skipped sample.mounts: needs root", str(Tally(skipped=1))], "the output for another user")


def test_nightly_dependencies(workspace: Workspace) -> None:
    """A test that lacks a nightly dependency is skipped with advice, and fails with --nightly. Other reasons to skip hold there too."""
    source = """
        MARKS = [nightly]
        def test_installed(workspace): nightly_dependency("none-such", "sh"); nightly_dependency("/bi*/sh")
        def test_missing(workspace): nightly_dependency("none-such", "/none-such/*")
        def test_other(workspace): raise Skipped("no small disk")
        """
    for option, expected in (("sample.", Tally(1, 0, 2)), ("--nightly", Tally(1, 1, 1))):
        output = run_tests(workspace, source, option, expect=expected.failed)
        check(Tally.of(output) == expected and "needs none-such: run `make deps-nightly`" in output, f"with {option}:\n{output}")


def test_invariant_checks(workspace: Workspace) -> None:
    """The programs of a test get the variable that makes the simulator check its invariants after every event."""
    os.environ.pop("PATINA_CHECK_INVARIANTS")
    run_tests(workspace, """def test_a(workspace): run(["sh", "-c", '[ "$PATINA_CHECK_INVARIANTS" = 1 ]'])""", expect=0)


def test_scheduling(workspace: Workspace) -> None:
    """Ordinary tests run side by side, and a timed test runs only after all of them have ended."""
    run_tests(workspace, """
        def meet(own, other):
            open(own, "w").close()
            wait_until(lambda: os.path.exists(other), 50, "the other test runs")
            time.sleep(0.2)
            open(own + "-ended", "w").close()
        @timed
        def test_alone(workspace): check(os.path.exists("a-ended") and os.path.exists("b-ended"), "another test still runs")
        def test_a(workspace): meet("a", "b")
        def test_b(workspace): meet("b", "a")
        """, "--jobs", "3", expect=0)


def stand_in_for_make(workspace: Workspace, script: str) -> dict[str, str]:
    """An environment in which `make` is the script."""
    program = workspace.directory / "make"
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)
    return {"PATH": f"{workspace.directory}:{os.environ['PATH']}"}


def test_nightly(workspace: Workspace) -> None:
    """The nightly run goes on after a failure, keeps a log for each part, and does not pass its own ONLY to the parts."""
    environment = stand_in_for_make(workspace, 'echo "only=$ONLY"; echo "skipped a.b: no reason"; [ "$2" != fuzz-sql ]') | {"ONLY": "x"}
    command = [sys.executable, workspace.root / "scripts/nightly/run.py", "--logs", workspace.directory]
    output = run([*command, "--tenth", "fuzz-languages,migrations"], expect=1, environment=environment).stdout
    check_equal(output.splitlines()[-1], str(Tally(1, 1, 0)), f"the last line of\n{output}")
    check("failed: make --no-print-directory fuzz-sql" in output and "    skipped a.b" in output, f"the summary:\n{output}")
    check("fuzz-json" in (workspace.directory / "fuzz-languages.log").read_text(), "the command after the failed one did not run")
    log = (workspace.directory / "migrations.log").read_text().splitlines()
    check_equal(log[:2], ["$ make --no-print-directory test-migrations CASES=500", "only="], "the log")
    run([*command, "migrations"], environment=environment)
    run([*command, "none-such"], expect=2, environment=environment)


def test_nightly_terminal(workspace: Workspace) -> None:
    """Packages are installed first, where sudo can ask for a password. A prompt in a part fails, because nobody would answer it."""
    calls = workspace.directory / "calls"
    environment = stand_in_for_make(workspace, f'echo "$2 $(true </dev/tty && echo terminal || echo none)" >>{calls}')
    in_terminal = [sys.executable, "-c", "import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) != 0)"]
    command = [*in_terminal, sys.executable, workspace.root / "scripts/nightly/run.py", "--logs", workspace.directory]
    with_packages = ["deps-nightly terminal", "test-debug none", "deps-nightly none", "test-postgres-random none"]
    for names, expected in (("debug", ["test-debug none"]), ("debug,postgres-random", with_packages)):
        run([*command, names], environment=environment)
        check_equal(calls.read_text().splitlines(), expected, f"the calls of make for {names}")
        calls.unlink()


def test_nightly_skipped_unit_tests(workspace: Workspace) -> None:
    """The nightly summary lists the tests that Swift Testing skipped."""
    skipped = ['➜ Test "a" skipped: "no such program"', "➜ Test b() skipped."]
    lines = "\n".join([*skipped, '✔ Test "rows are skipped" passed after 0.1 seconds.'])
    command = [sys.executable, workspace.root / "scripts/nightly/run.py", "--logs", workspace.directory, "debug"]
    output = run(command, environment=stand_in_for_make(workspace, f"echo '{lines}'")).stdout
    check_equal([line.strip() for line in output.splitlines() if line.startswith("    ")], skipped, "the notes of the summary")


def test_nightly_interrupted(workspace: Workspace) -> None:
    """A signal stops the running part, starts nothing else, and still gives the summary. SIGHUP has no effect under nohup."""
    started = workspace.directory / "started"
    script = f'[ "$2" = test-debug ] || {{ echo $$ >{started}.new; mv {started}.new {started}; exec sleep 200; }}'
    environment = os.environ | stand_in_for_make(workspace, script)
    command = [sys.executable, workspace.root / "scripts/nightly/run.py", "--logs", workspace.directory, "debug,fuzz-languages,year"]
    for hangup, signals in (("default", [signal.SIGINT]), ("default", [signal.SIGTERM]), ("default", [signal.SIGHUP]),
                            ("ignore", [signal.SIGHUP, signal.SIGTERM])):
        started.unlink(missing_ok=True)
        process = workspace.spawn(["env", f"--{hangup}-signal=HUP", *command], env=environment, stdout=subprocess.PIPE, text=True)
        wait_until(started.exists, 60, "the second part runs")
        for number in signals:
            process.send_signal(number)
        output = process.communicate()[0]
        check(not os.path.exists(f"/proc/{int(started.read_text())}"), f"the part still runs after {signals[-1].name}")
        check_equal((process.returncode, output.splitlines()[-1]), (1, str(Tally(1, 1, 0))), f"the end of\n{output}")
        check(f"interrupted by {signals[-1].name}" in output, f"the summary:\n{output}")
        check("fuzz-json" not in (workspace.directory / "fuzz-languages.log").read_text(), "a further command started")


def test_nightly_targets(workspace: Workspace) -> None:
    """The Makefile has every target of the nightly parts, and reads every variable that they set."""
    listed = run([sys.executable, workspace.root / "scripts/nightly/run.py", "--list"]).stdout
    makefile = (workspace.root / "Makefile").read_text()
    commands = re.findall(r"make --no-print-directory (\S+)(.*)", listed)
    check(commands, f"no part runs make:\n{listed}")
    for target, variables in commands:
        rules = "".join(re.findall(rf"(?m)^{target}:.*\n(?:[\t#].*\n)*", makefile))
        check(rules, f"the Makefile has no target {target}")
        for name in re.findall(r"([A-Z]+)=", variables):
            check(f"$({name})" in rules, f"the target {target} does not read {name}")


def test_nightly_shards(workspace: Workspace) -> None:
    """The workflow passes --shard to every part. If a part uses it, the workflow must run the other shards and merge their reports."""
    listed = run([sys.executable, workspace.root / "scripts/nightly/run.py", "--list", "--shard", "1/4"]).stdout
    workflow = (workspace.root / ".github/workflows/nightly.yml").read_text()
    sharded = [name for name, commands in re.findall(r"(?m)^(\S+): .*\n((?: .*\n)+)", listed) if "--shard 1/4" in commands]
    check(sharded, f"no part is sharded:\n{listed}")
    for name in sharded:
        check_equal(re.findall(rf"part: {name}, shard: (\d+)", workflow), ["2", "3", "4"], f"the further shards of {name}")
        check(f"sim merge {name}-{{1..4}}/" in workflow, f"the workflow does not merge the shards of {name}")


def test_ci_counts(workspace: Workspace) -> None:
    """.ci/run adds up the results of Swift Testing and of this runner. A failed build and a run without tests count as failures."""
    output = """
        ➜ Test "a" skipped: "no such program"
        ✘ Test "b" failed after 0.1 seconds with 1 issue.
        ✘ Suite B failed after 0.1 seconds with 1 issue.
        ✘ Test run with 12 tests in 3 suites failed after 0.1 seconds with 1 issue.
        20 passed, 2 failed, 3 skipped
        """
    for text, code, expected in ((output, 2, Tally(30, 3, 4)), ("5 passed, 0 failed, 1 skipped", 0, Tally(5, 0, 1)),
                                 ("error: no build", 2, Tally(failed=1)), ("", 0, Tally(failed=1))):
        environment = stand_in_for_make(workspace, f"[ $1 = test ] || exit 0; echo '{textwrap.dedent(text)}'; exit {code}")
        done = run(["bash", workspace.root / ".ci/run"], expect=None, environment=environment)
        check_equal((done.stdout.splitlines()[-1], done.returncode != 0), (str(expected), expected.failed > 0), f"the result of {text!r}")
