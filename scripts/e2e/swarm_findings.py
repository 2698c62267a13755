"""What `sim swarm --all` finds without a scenario that was written for it, and how a long search is resumed.

The seeds are pinned, so that no search has to be repeated. After a change of the draw, find a new one with
`patina sim swarm --all --seeds 1000` and `--set node.mutant=NAME`.
"""

import concurrent.futures
import json
import subprocess

from support import check, check_equal, cores, cpu_bound, nightly, run, time_limit, wait_until

# The guards of the host, with the check that notices each one's absence, and a seed in which it does.
HOST_MUTANTS = {
    "archives-trusted": ("a revert restores all values", 7488),
    "built-ins-queued": ("live instances are served", 8092),
    "claims-ignored": ("dead instances are not served", 2),
    "deferred-taken-as-applied": ("reads show whole transactions", 7063),
    "definitions-lag": ("migrations are serial or reported", 8051),
    "denials-forgotten": ("stored revocations hold", 34),
    "drops-purged-alone": ("no revert is purged", 8151),
    "events-trusted": ("dead instances are not served", 169),
    "evidence-ignored": ("dead instances are not served", 90),
    "failed-listing-trusted": ("live instances are served", 44),
    "files-trusted": ("never version-reused", 271),
    "finished-not-restored": ("a cancellation undoes only itself", 2),
    "foreign-index-trusted": ("watchers miss no change", 1),
    "gate-open": ("DDL waits for the cluster", 331),
    "handover-of-own-versions": ("a handover leaves nothing behind", 8826),
    "handover-sampled": ("a handover leaves nothing behind", 16),
    "history-readers-ignored": ("the feed has no holes", 3078),
    "image-identity-kept": ("no identity is issued twice", 224),
    "isolation-ignored": ("an isolated host doubts", 9),
    "keys-purged-young": ("no put is purged", 343),
    "lag-ignored": ("migrations wait for catch-up", 8365),
    "members-renewed-only": ("admitted hosts rejoin", 161),
    "migrations-split": ("reads show whole migrations", 8043),
    "never-ready-again": ("every host recovers", 2),
    "positions-empty": ("a position covers what was seen", 387),
    "published-before-sync": ("no write is seen before its sync", 2),
    "ranges-trusted": ("no identity is issued twice", 88),
    "ranges-used-after-wait": ("no identity is issued twice", 822),
    "reads-unwatched": ("migrations are serial or reported", 8200),
    "ready-at-once": ("a ready host has the data", 3),
    "rebuilds-postponed": ("statements see new definitions", 5034),
    "refusal-ignored": ("a removed host changes nothing", 256),
    "relayed-evidence-ignored": ("live instances are served", 3099),
    "removed-signer-admits": ("removed signers admit nobody", 190),
    "restart-renewed": ("dead instances are not served", 3082),
    "results-watched": ("templates end at the current rows", 3233),
    "revocations-ignored": ("revoked tokens stay revoked", 292),
    "rewrites-unwatched": ("migrations are serial or reported", 8138),
    "rivals-ignored": ("migrations are serial or reported", 8066),
    "rollback-ignored": ("first writes wait for peers", 684),
    "signers-by-name": ("only add-signer makes a signer", 78),
    "stream-positions-trusted": ("always events-match-query", 3810),
    "syncs-skipped": ("no write is seen before its sync", 2),
    "tables-applied-apart": ("dead instances are not served", 4),
    "unseen-writes-ignored": ("migrations keep or report writes", 6312),
    "unsynced-rows-read": ("no write is seen before its sync", 2),
    "updates-create-rows": ("reads show written values", 52),
    "version-tables-ignored": ("migrations are serial or reported", 8035),
    "writes-at-once": ("first writes wait for peers", 802),
}


def failures(workspace, seed, *options):
    """The failed checks of one seed, with their details."""
    done = run([workspace.patina, "sim", "run", "swarm-all", "--swarm", "--seed", seed, "--json", *options], expect=None, timeout=None)
    return {each["name"]: each["detail"] for each in json.loads(done.stdout)["checks"] if each["valid"] is False}


def swarm(workspace, *options):
    done = run([workspace.patina, "sim", "swarm", "--all", "--keep-going", "--json", *options], expect=None, timeout=None)
    return json.loads(done.stdout)


def in_parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(cores()) as pool:
        list(pool.map(function, items))


@nightly
@cpu_bound
@time_limit(1_800)
def test_host_mutants(workspace):
    """Each guard that is switched off fails its check."""
    def one(mutant):
        name, seed = HOST_MUTANTS[mutant]
        check(name in failures(workspace, seed, "--set", f"node.mutant={mutant}"), f"{mutant} survives seed {seed}")

    in_parallel(one, HOST_MUTANTS)


@nightly
@cpu_bound
@time_limit(3_600)
def test_checks_stay_in_force(workspace):
    """A bug that loses data fails nearly every seed, whatever else the seed draws."""
    for mutant in ("ack-without-commit", "cell-dropped"):
        count = swarm(workspace, "--seeds", "100", "--mutant", mutant)["failures_count"]
        check(count >= 95, f"{mutant} fails only {count} of 100 seeds")


@nightly
@cpu_bound
@time_limit(3_600)
def test_ephemeral_keys(workspace):
    """Ephemeral hosts come and go, six at a time, and 3,000 live long enough to insert. No serial key repeats, and no insert fails."""
    scenario = workspace.root / "scenarios/membership/ephemeral-keys.toml"
    report = json.loads(run([workspace.patina, "sim", "run", scenario, "--set", "run.duration=1520s", "--json"], timeout=None).stdout)
    check(report["metrics"]["host.identity_issuers"] >= 3_000, f"too few hosts: {report['metrics']['host.identity_issuers']}")


@cpu_bound
@time_limit(300)
def test_resume(workspace):
    """A swarm that is killed and resumed has the report of one that ran through."""
    out = workspace.directory / "swarm"
    command = [workspace.patina, "sim", "swarm", workspace.root / "scenarios/services/peers-lost-for-good.toml", "--jobs", "2",
               "--set", "node.checks.accept_known_faults=true", "--shard", "2/3", "--json", "--out", out]

    def report(*options):
        value = json.loads(run([*command, *options], timeout=None).stdout)
        return {key: value[key] for key in ("runs", "digest", "events", "in_force", "known_faults")}

    with subprocess.Popen([*command, "--seeds", "1000000"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            wait_until((out / "swarm.json").exists, 120, "the first checkpoint")
        finally:
            process.kill()
    check("--resume" in run([workspace.patina, "sim", "merge", out / "swarm.json"], expect=2).stderr, "merge refuses an interrupted shard")
    refusal = run([*command, "--seeds", "9", "--resume"], expect=2)
    check("another range of seeds" in refusal.stderr, refusal.stderr)
    # The same checkpoint, as that of a swarm with five more runs.
    saved = json.loads((out / "swarm.json").read_text())
    saved["count"] = 3 * (saved["runs"] + 5)
    (out / "swarm.json").write_text(json.dumps({**saved, "events": saved["events"] + 1}))
    resumed = report("--seeds", saved["count"], "--resume")
    whole = report("--seeds", saved["count"])
    check_equal(resumed, {**whole, "events": whole["events"] + 1}, "the resumed report, which keeps the checkpoint's counts")
    check(whole["in_force"], "the report does not say which checks were in force")
