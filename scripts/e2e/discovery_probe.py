"""Runs on a test host: repeats one request until it is stopped, and appends each outcome to a file.

    discovery_probe.py FILE proxy PORT [HOST] | FILE api | FILE dns

An outcome is `ok`, `error` with a reason, or `empty` for a successful answer without instances.
"""

import http.client
import json
import socket
import struct
import sys
import time

NXDOMAIN = 3


def get(port, path, host="127.0.0.1"):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=5)
    try:
        connection.request("GET", path, headers={"Host": host})
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


def proxy(port, host="web.test"):
    status, body = get(int(port), "/", host)
    return "ok" if status == 200 and body.startswith(b"host-") else f"error {status}"


def api():
    status, body = get(8500, "/v1/health/service/web?passing")
    if status != 200:
        return f"error {status}"
    instances = json.loads(body)
    return "ok" if instances and all(item["Service"]["Address"] or item["Node"]["Address"] for item in instances) else "empty"


def dns():
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.settimeout(1)
        client.connect(("127.0.0.1", 8600))
        client.send(struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + b"\3web\7service\6consul\0" + struct.pack("!2H", 1, 1))
        _, flags, _, answers = struct.unpack("!4H", client.recv(4096)[:8])
    code = flags & 15
    if code not in (0, NXDOMAIN):
        return f"error {code}"
    return "ok" if answers else "empty"


def main():
    path, kind, *arguments = sys.argv[1:]
    ask = {"proxy": proxy, "api": api, "dns": dns}[kind]
    with open(path, "a", buffering=1) as outcomes:
        while True:
            try:
                outcome = ask(*arguments)
            except (OSError, http.client.HTTPException) as error:
                outcome = f"error {type(error).__name__}"
            outcomes.write(f"{outcome}\n")
            time.sleep(0.025)


if __name__ == "__main__":
    main()
