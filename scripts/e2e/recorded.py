"""Plays what a real Consul agent was asked to another server, and says what it answers otherwise.

The recordings are in Tests/Consul/Vectors: `http.jsonl` and `dns.jsonl` hold a case a line, `setups.json` the data that they speak about.
"""

import http.client
import json
import pathlib
import re
import socket
import struct
import threading
import time

VECTORS = pathlib.Path(__file__).resolve().parents[2] / "Tests" / "Consul" / "Vectors"
SETUPS = json.loads((VECTORS / "setups.json").read_text())


def cases(file, setup):
    """The cases of a file that speak about a set-up, but for what Consul says of its own servers."""
    lines = (VECTORS / file).read_text().split("\n")
    return [case for case in map(json.loads, filter(None, lines)) if case["setup"] == setup and not case.get("own")]


# Data


def load(client, part):
    """Writes a set-up, or one of its changes."""
    rows, statements = part.get("rows", {}), []
    for table, key in (("consul_services", "services"), ("consul_checks", "checks")):
        for row in rows.get(key, []):
            columns, marks = ", ".join(row), ", ".join("?" * len(row))
            statements.append([f"INSERT OR REPLACE INTO {table} ({columns}) VALUES ({marks})", list(row.values())])
        for row in rows.get(f"gone_{key}", []):
            statements.append([f"DELETE FROM {table} WHERE node = ? AND id = ?", row])
    for node in part.get("nodes", []):
        values = [node["node"], node["address"], json.dumps(node["meta"] or {})]
        statements.append(["INSERT OR REPLACE INTO consul_nodes (node, address, meta) VALUES (?, ?, ?)", values])
    if statements:
        client.execute(*statements)


# HTTP


def ask(port, step, memory):
    """Sends a recorded request. Placeholders in its path stand for the index and the hash of the answer before."""
    def value(match):
        known = memory.get(match[1], "0")
        return str(int(known) + int(match[2])) if match[2] else known

    path = re.sub(r"\{(\w+)([+-]\d+)?\}", value, step["path"])
    body = step.get("body")
    body = json.dumps(body) if isinstance(body, (dict, list)) else body
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=40)
    began = time.monotonic()
    try:
        connection.request(step.get("method", "GET"), path, body, step.get("send", {}))
        answer = connection.getresponse()
        content = answer.read().decode("utf-8", "backslashreplace")
    finally:
        connection.close()
    headers = {name.lower(): text for name, text in answer.getheaders()}
    memory["index"] = headers.get("x-consul-index", memory.get("index", "0"))
    memory["hash"] = headers.get("x-consul-contenthash", memory.get("hash", ""))
    return answer.status, headers, content, 1000 * (time.monotonic() - began)


def plain(value):
    """Without what differs between any two servers, and lists in one order."""
    if isinstance(value, dict):
        # Patina derives an ID for a host that was registered without one.
        value = value | {"ID": "<uuid>"} if value.get("ID") == "" and "Node" in value else value
        return {key: 0 if key in ("CreateIndex", "ModifyIndex") else plain(item) for key, item in value.items()}
    if isinstance(value, list):
        return sorted((plain(item) for item in value if not is_servers(item)), key=lambda item: json.dumps(item, sort_keys=True))
    return re.sub(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "<uuid>", value) if isinstance(value, str) else value


def is_servers(item):
    """What Consul's servers say of themselves."""
    if not isinstance(item, dict):
        return False
    service = item.get("Service")
    name = service.get("Service") if isinstance(service, dict) else item.get("ServiceName")
    return name == "consul" or item.get("CheckID") == "serfHealth"


def outline(value):
    if isinstance(value, dict):
        # The recording omits Consul's several hundred settings.
        return {key: outline(item) for key, item in value.items() if key != "DebugConfig"}
    return [outline(item) for item in value[:1]] if isinstance(value, list) else type(value).__name__


def http_differences(step, answer):
    status, headers, content, milliseconds = answer
    if status != step["status"]:
        yield f"status {status}, not {step['status']}: {content[:200]}"
    for name, value in step["headers"].items():
        found = headers.get(name.lower())
        exact = name in ("Content-Type", "X-Consul-Effective-Consistency", "X-Cache", "Allow", "Location")
        if found is None or (exact and found != value):
            yield f"{name}: {found!r}, not {value!r}"
    if "json" in step:
        try:
            wanted, found = step["json"], json.loads(content)
        except ValueError:
            yield f"{content[:200]!r} is no JSON"
            return
        if isinstance(wanted, dict):
            wanted = {key: value for key, value in wanted.items() if key != "consul"}
        wanted, found = (outline(wanted), outline(found)) if step.get("outline") else (plain(wanted), plain(found))
        if wanted != found:
            yield f"{json.dumps(found)[:600]}\n      instead of {json.dumps(wanted)[:600]}"
    elif step.get("text") != content:
        yield f"{content[:200]!r}, not {step.get('text')!r}"
    least, most = step.get("blocked", [0, 1e9])
    if not least <= milliseconds <= most:
        yield f"after {milliseconds:.0f} ms, not between {least} and {most}"


def play_http(client, port, setup):
    """What differs, by case."""
    found = {}
    changes = SETUPS[setup].get("changes", {})
    for case in cases("http.jsonl", setup):
        memory, differences = {}, []
        for step in case["steps"]:
            if "path" not in step:
                load(client, changes[step["change"]])
                time.sleep(0.2)
                continue
            timer, began = None, time.monotonic()
            if "change" in step:
                timer = threading.Timer(step["after_ms"] / 1000, load, (client, changes[step["change"]]))
                timer.start()
            answer = ask(port, step, memory)
            if timer:
                # The change is timed from before the request, and so is the answer.
                answer = (*answer[:3], 1000 * (time.monotonic() - began))
                timer.join()
            differences += http_differences(step, answer)
        if differences:
            found[case["id"]] = differences
    return found


# DNS

TYPES = {1: "A", 2: "NS", 5: "CNAME", 6: "SOA", 12: "PTR", 15: "MX", 16: "TXT", 28: "AAAA", 33: "SRV", 41: "OPT", 252: "AXFR", 255: "ANY"}
NUMBERS = {name: number for number, name in TYPES.items()}
CODES = ["NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"]
FLAGS = {"qr": 0x8000, "aa": 0x0400, "tc": 0x0200, "rd": 0x0100, "ra": 0x0080, "cd": 0x0010}


def dns_query(query):
    """A recorded query as bytes."""
    flags = (0x0100 if query.get("rd", True) else 0) | (0x0010 if query.get("cd") else 0) | query.get("opcode", 0) << 11
    packet = struct.pack("!6H", 7, flags, 1, 0, 0, int("edns" in query))
    for label in query["name"].rstrip(".").split(".") if query["name"] != "." else []:
        packet += bytes([len(label)]) + label.encode()
    packet += b"\0" + struct.pack("!2H", NUMBERS[query["type"]], query.get("class", 1))
    if "edns" in query:
        option = b""
        if "subnet" in query:
            address, bits = query["subnet"].split("/")
            prefix = socket.inet_aton(address)[: (int(bits) + 7) // 8]
            option = struct.pack("!3H2B", 8, 4 + len(prefix), 1, int(bits), 0) + prefix
        packet += b"\0" + struct.pack("!2HIH", 41, query["edns"], query.get("edns_version", 0) << 16 | 0x8000 * query.get("do", False), len(option))
        packet += option
    return packet


def dns_name(packet, at):
    labels, end = [], None
    while packet[at]:
        if packet[at] >= 0xC0:
            end = end or at + 2
            at = struct.unpack_from("!H", packet, at)[0] & 0x3FFF
            continue
        labels.append(packet[at + 1:at + 1 + packet[at]].decode("latin-1"))
        at += 1 + packet[at]
    return ".".join(labels) + ".", end or at + 1


def dns_data(packet, at, size, kind):
    if kind == "A":
        return socket.inet_ntoa(packet[at:at + size])
    if kind == "AAAA":
        return socket.inet_ntop(socket.AF_INET6, packet[at:at + size])
    if kind in ("NS", "CNAME", "PTR"):
        return dns_name(packet, at)[0]
    if kind == "SRV":
        return " ".join(map(str, struct.unpack_from("!3H", packet, at))) + " " + dns_name(packet, at + 6)[0]
    if kind == "SOA":
        server, at = dns_name(packet, at)
        mailbox, at = dns_name(packet, at)
        _, *times = struct.unpack_from("!5I", packet, at)
        return f"{server} {mailbox} <serial> {' '.join(map(str, times))}"
    if kind == "TXT":
        return json.dumps(packet[at + 1:at + size].decode("latin-1"))
    return packet[at:at + size].hex()


def dns_answer(packet):
    """An answer as the recordings write it."""
    _, flags, questions, *counts = struct.unpack_from("!6H", packet)
    answer = {"rcode": CODES[flags & 15], "flags": " ".join(name for name, bit in FLAGS.items() if flags & bit)}
    at = 12
    for _ in range(questions):
        at = dns_name(packet, at)[1] + 4
    for section, count in zip(("answer", "authority", "additional"), counts):
        records = answer[section] = []
        for _ in range(count):
            name, at = dns_name(packet, at)
            kind, size_taken, ttl, size = struct.unpack_from("!2HIH", packet, at)
            at += 10
            if kind == 41:
                option = f" options {packet[at:at + size].hex()}" if size else ""
                records.append(f"OPT udp {size_taken} version {ttl >> 16 & 255} flags {'do' if ttl & 0x8000 else '-'}{option}")
            else:
                records.append(f"{name} {ttl} {TYPES[kind]} {dns_data(packet, at, size, TYPES[kind])}")
            at += size
    return answer


def ask_dns(port, packet, over_tcp=False):
    if not over_tcp:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as datagrams:
            datagrams.settimeout(5)
            datagrams.sendto(packet, ("127.0.0.1", port))
            return datagrams.recv(65535)
    with socket.create_connection(("127.0.0.1", port), 5) as stream:
        stream.sendall(struct.pack("!H", len(packet)) + packet)
        reader = stream.makefile("rb")
        return reader.read(struct.unpack("!H", reader.read(2))[0])


def dns_differences(case, answer):
    for key in ("rcode", "flags"):
        if answer[key] != case[key]:
            yield f"{key} {answer[key]}, not {case[key]}"
    for section in ("answer", "authority", "additional"):
        records = answer[section]
        if choice := case.get("varies", {}).get(section):
            if not choice["least"] <= len(records) <= choice["most"]:
                yield f"{len(records)} records in {section}, not {choice['least']} to {choice['most']}"
            if odd := set(records) - set(choice["out_of"]):
                yield f"{section} has {sorted(odd)}"
            continue
        wanted = sorted(re.sub(r"( SOA \S+ \S+) \d+", r"\1 <serial>", record) for record in case[section])
        if sorted(records) != wanted:
            yield f"{section} {sorted(records)}\n      instead of {wanted}"


def play_dns(port, setup):
    """What differs, by case."""
    found = {}
    for case in cases("dns.jsonl", setup):
        answer = dns_answer(ask_dns(port, dns_query(case["query"]), case["query"].get("tcp", False)))
        if differences := list(dns_differences(case, answer)):
            found[case["id"]] = differences
    return found
