"""Called as `corrosion`, the program does what Corrosion's was recorded to do; `command_differences` lists where it does not."""

from command_differences import DIFFERENCES, NOT_PLAYED
from command_player import CASES, SETUPS, Player
from harness import Workspace, check, check_equal


def play(workspace: Workspace, setup: str) -> None:
    problems = Player(workspace, setup).play()
    check(not problems, f"{len(problems)} cases went otherwise:\n" + "\n".join(problems))


def test_cluster(workspace: Workspace) -> None:
    """Help, mistakes of usage, commands of the admin socket, queries and writes, at three nodes."""
    play(workspace, "three")


def test_files(workspace: Workspace) -> None:
    """Backups, restores, locks, samples, certificates and templates."""
    play(workspace, "two")


def test_starts(workspace: Workspace) -> None:
    """Configurations, the start and the end of an agent, and the copying from Consul."""
    play(workspace, "one")


def test_broadcast(workspace: Workspace) -> None:
    """Trees and dictionaries."""
    play(workspace, "plumtree")


def test_all_are_counted(_: Workspace) -> None:
    """Each case is played or has a reason why not, and each reason a case."""
    played = [group for setup in ("three", "two", "one", "plumtree") for group in SETUPS[setup]["groups"]]
    check_equal([case["id"] for case in CASES if case["group"] not in played and case["id"] not in NOT_PLAYED], [], "cases of no test")
    check_equal({*NOT_PLAYED, *DIFFERENCES} - {case["id"] for case in CASES}, set(), "reasons without a case")
