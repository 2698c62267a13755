"""The parts of `make test-nightly`. Each builds what it needs, so it can run alone. Most take less than an hour."""

import dataclasses
import pathlib
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
RELEASE = ".build/release/patina"

Command = list[str]


@dataclasses.dataclass(frozen=True)
class Settings:
    # Run a tenth of the seeds, cases, inputs and minutes.
    tenth: bool = False
    # The commit of the last release, for the tests of compatibility.
    previous: str = "b6794d96"
    # An executable of that commit, which saves building it.
    previous_patina: str | None = None
    # The seeds of each swarm, over all shards.
    swarm_seeds: int = 500
    first_seed: int = 1
    shard: str = "1/1"


@dataclasses.dataclass(frozen=True)
class Part:
    name: str
    about: str
    commands: list[Command]
    # Commands that build what the others need. If one fails, the part ends; the other commands all run.
    builds: list[Command] = dataclasses.field(default_factory=list)
    needs_root: bool = False
    # A program that `make` cannot install.
    needs_program: str | None = None


def make(target: str, **variables: object) -> Command:
    return ["make", "--no-print-directory", target, *(f"{name}={value}" for name, value in variables.items())]


# A part that runs without root and needs more packages than `make deps` installs must have this among its builds.
INSTALL = make("deps-nightly")


def e2e(*arguments: str, **environment: object) -> Command:
    variables = [f"{name}={value}" for name, value in environment.items()]
    return ["env", *variables, "python3", "scripts/e2e/run.py", "--patina", RELEASE, *arguments]


# A seed takes 4 to 5 seconds on one 2 GHz core.
ALL_FEATURES_SEEDS = 4_000


def swarms(settings: Settings, seeds: int, logs: pathlib.Path) -> list[Command]:
    """One command for each scenario with a [swarm] section. The first failures are kept beside the logs."""
    files = sorted(path.relative_to(ROOT) for path in (ROOT / "scenarios").rglob("*.toml") if "\n[swarm]" in path.read_text())
    files = [file for file in files if file.stem != "swarm-all"]
    options = ["--seeds", str(seeds), "--from", str(settings.first_seed), "--shard", settings.shard, "--keep-going"]
    return [[RELEASE, "sim", "swarm", str(file), *options, "--out", str(logs / "swarms" / file.parent.name / file.stem)] for file in files]


def all_features(settings: Settings, seeds: int, logs: pathlib.Path) -> Command:
    """Without --first-seed, each day has seeds of its own."""
    first = settings.first_seed * ALL_FEATURES_SEEDS if settings.first_seed > 1 else int(time.time() // 86_400) * ALL_FEATURES_SEEDS
    options = ["--seeds", str(seeds), "--from", str(first), "--shard", settings.shard, "--keep-going"]
    return [RELEASE, "sim", "swarm", "--all", *options, "--out", str(logs / "swarms" / "all")]


def parts(settings: Settings, logs: pathlib.Path) -> list[Part]:
    def count(full: int) -> int:
        return max(1, full // 10) if settings.tenth else full

    release = [make("release")]
    previous = settings.previous_patina or settings.previous
    return [
        Part("e2e", "The end-to-end tests that are marked as nightly", [e2e("--nightly")], [INSTALL, *release]),
        Part("docs", "The manual's site and its search, in a browser", [e2e("manual_site.")], [INSTALL, *release, make("docs")]),
        Part("debug", "The unit tests in the debug build, with its assertions", [make("test-debug")]),
        Part("trace-hashes", "The debug and the optimised build give the same trace hashes",
             [e2e("--debug-patina", ".build/debug/patina", "simulation.debug_build")], [*release, make("build")]),
        Part("swarms", "Random settings and faults in the simulator", swarms(settings, count(settings.swarm_seeds), logs), release),
        Part("swarm-all", "New seeds of the swarm that combines all features", [all_features(settings, count(ALL_FEATURES_SEEDS), logs)],
             release),
        Part("networks", "More seeds of thin, lossy and churning networks",
             [make("test-networks", OPTIONS=f"--seeds {count(20)} --swarm-seeds {count(1_000)} --figure-seeds {count(10)}")]),
        Part("store-seeds", "More seeds of the store's oracle and convergence tests",
             [make("test-store-seeds", SEEDS=count(10_000), CONVERGENCE_SEEDS=count(1_000))]),
        Part("exhaustive", "All short histories of the merge, and every width of sync's sketches", [make("test-exhaustive")]),
        Part("random", "Random schemas, workloads, subscriptions and power losses",
             [make("test-random", CASES=count(100_000), QUERIES=count(50_000), RIGHTS=count(2_000), CRASHES=count(5_000))]),
        Part("migrations", "Random histories of schema and data changes", [make("test-migrations", CASES=count(5_000))]),
        Part("postgres-random", "Random statements, compared with PostgreSQL",
             [make("test-postgres-random", OPTIONS=f"--count {count(50_000)}")], [INSTALL]),
        Part("postgres-histories", "Random histories of DDL, writes and transactions, compared with PostgreSQL",
             [make("test-postgres-histories", OPTIONS=f"--count {count(2_000)}")]),
        Part("applications", "PowerDNS, Gitea and JupyterHub on two hosts, through an upgrade of their schemas",
             [make("test-applications")], needs_program="micromamba"),
        Part("sqlalchemy", "SQLAlchemy's suite for dialects", [make("test-sqlalchemy")]),
        Part("connections", "Many hostile QUIC and TCP connections",
             [e2e("quic_rules.mutations", QUIC_MUTATIONS=count(20_000)), e2e("leaks.", PATINA_LEAK_CONNECTIONS=count(20_000))], release),
        Part("year", "A year of renewals, rotations and replaced hosts", [make("test-year")]),
        Part("thin-link", "A new agent catches up over a thin link with resets", [make("test-thin-link")]),
        Part("subscriptions", "Agents are killed under 1,000 subscribers", [make("test-subscriptions", OPTIONS=f"--seconds {count(600)}")]),
        Part("capture", "Captures of 12 agents and of 1,000 simulated hosts", [make("test-capture")]),
        Part("soak", "Five agents under writes and faults", [make("soak", MINUTES=count(30))], needs_root=True),
        Part("soak-small", "One agent with little memory under hostile load", [make("soak-small", MINUTES=count(30))], needs_root=True),
        Part("fuzz", "libFuzzer on every decoder", [make("fuzz", RUNS=count(1_250_000))]),
        Part("fuzz-protocols", "Mutated DNS, HTTP and PostgreSQL messages",
             [make("fuzz-dns", RUNS=count(1_000_000)), make("fuzz-http", RUNS=count(235_000)),
              make("fuzz-postgres", RUNS=count(1_000_000)), make("fuzz-openapi", OPTIONS=f"--examples {count(300)}")]),
        Part("fuzz-languages", "Hostile SQL values, scripts and JSON",
             [make("fuzz-sql", CALLS=count(1_000_000)), make("fuzz-scripts", RUNS=count(1_000_000)),
              make("fuzz-json", INPUTS=count(1_000_000))]),
        Part("upgrade", "Mixed clusters of this build and the last release", [make("test-upgrade", PREVIOUS=previous)]),
        Part("api", "The public API, compared with the last release", [make("test-api", PREVIOUS=settings.previous)]),
        Part("packages", "The packages, the archive and the image on bare systems", [make("test-packages", PREVIOUS=previous)],
             needs_root=True),
        Part("callers", "Programs that install and call `corrosion`", [make("test-callers")], needs_root=True),
        Part("consul-programs", "Traefik, Nomad, HAProxy, nginx and consul against agents", [make("test-consul-programs")],
             needs_root=True, needs_program="micromamba"),
        Part("containers", "The guide to containers, with Podman and Traefik on two hosts", [make("test-containers")],
             needs_root=True, needs_program="micromamba"),
        Part("discovery", "Five agents under deployments and faults serve exactly the live instances",
             [make("test-discovery", OPTIONS=f"--seconds {max(90, count(600))} --seed {settings.first_seed}")], needs_root=True,
             needs_program="micromamba"),
        Part("fleet", "Up to 30 hosts in three regions go through the manual's procedures, and the oracle notices removed rows",
             [make("test-fleet", PREVIOUS=previous, OPTIONS=f"--minutes {count(45)} --seed {settings.first_seed} --out {logs / 'fleet'}"),
              make("test-fleet", OPTIONS=f"--hosts 6 --minutes 1 --procedures --remove-rows --expect-loss --out {logs / 'fleet-loss'}")],
             needs_root=True),
        Part("first-run", "The README with the demo's quick build, on a bare system", [make("test-first-run")], needs_root=True),
        Part("system-sqlite", "The unit tests with the system's SQLite", [make("test-system-sqlite")]),
        Part("debian13", "A build with the libraries of Debian 13", [make("test-debian13")], needs_root=True),
        Part("debian-unstable", "The store with the newest SQLite", [make("test-debian-unstable")], needs_root=True),
    ]
