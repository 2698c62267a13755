"""A QUIC peer that encrypts correctly and breaks the rules of RFC 9000 and RFC 9001. scripts/e2e/quic_rules.py runs it.

It connects only to 127.0.0.1, and prints one line of JSON for each connection. If an agent stops serving, the last line has the outcome
"agent down".
"""

import argparse
import json
import pathlib
from collections.abc import Callable

import frame_rules
import handshake_rules
from connection import SILENT, Outcome, Stage
from faults import ANY_ALERT, Rule
from handshake import Fault, Identity
from mutation import Mutator
from target import AgentDown, Result, Role, Target

AGENT_DOWN = "agent down"
# The seconds to wait for a response that the agent delays with a timer. The short wait applies where silence is acceptable.
LONG_PATIENCE, SHORT_PATIENCE = 3.0, 0.003


def describe(outcome: Outcome | tuple[Outcome, ...]) -> str:
    if not isinstance(outcome, tuple):
        return f"{outcome:#x}" if isinstance(outcome, int) else outcome
    if set(ANY_ALERT) <= set(outcome):
        outcome = ("a TLS alert", *(other for other in outcome if other not in ANY_ALERT))
    return " or ".join(map(describe, outcome))


def connect(target: Target, role: Role, fault: Callable[[], Fault], patience: float) -> Result:
    try:
        return target.try_fault(role, fault, patience)
    except AgentDown:
        return Result(AGENT_DOWN, Stage.STARTED)


def check_rule(target: Target, role: Role, rule: Rule) -> Result:
    result = connect(target, role, lambda: rule.fault, SHORT_PATIENCE if rule.allows(SILENT) else LONG_PATIENCE)
    print(json.dumps({"rule": rule.name, "role": role, "outcome": describe(result.outcome), "expected": describe(rule.expected),
                      "holds": rule.allows(result.outcome)}), flush=True)
    return result


def mutate(targets: dict[Role, Target], seed: int, number: int) -> Result:
    role = Mutator(seed, number).role
    target = targets[role]
    before = target.repeated_attempts
    result = connect(target, role, lambda: Mutator(seed, number).fault(), SHORT_PATIENCE)
    print(json.dumps({"number": number, "role": role, "outcome": describe(result.outcome), "stage": result.stage.name.lower(),
                      "repeated": target.repeated_attempts - before}), flush=True)
    return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, required=True, help="the gossip port of an agent with mutual TLS")
    parser.add_argument("--plaintext-port", type=int, required=True, help="the gossip port of an agent in plaintext mode")
    parser.add_argument("--certificate", type=pathlib.Path, required=True, help="a member certificate for both client and server use")
    parser.add_argument("--key", type=pathlib.Path, required=True)
    parser.add_argument("--first", type=int, default=0, help="the number of connections to skip")
    modes = parser.add_subparsers(dest="mode", required=True)
    modes.add_parser("rules", help="break one rule in each connection").add_argument("only", help="a part of the rules' names")
    mutation = modes.add_parser("mutate", help="mutate each connection at random")
    mutation.add_argument("seed", type=int)
    mutation.add_argument("count", type=int)
    arguments = parser.parse_args()

    identity = Identity(arguments.certificate, arguments.key)
    mutual, plaintext = Target(arguments.port, identity), Target(arguments.plaintext_port, identity)
    targets = {role: plaintext if role == Role.PLAINTEXT else mutual for role in Role}
    if arguments.mode == "rules":
        cases = [(role, rule) for rule in handshake_rules.RULES + frame_rules.RULES if arguments.only in rule.name for role in rule.roles]
        results = (check_rule(targets[role], role, rule) for role, rule in cases[arguments.first:])
    else:
        results = (mutate(targets, arguments.seed, number) for number in range(arguments.first, arguments.first + arguments.count))
    for result in results:
        if result.outcome == AGENT_DOWN:
            break
    mutual.close()
    plaintext.close()


if __name__ == "__main__":
    main()
