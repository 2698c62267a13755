"""The PostgreSQL client of the year test, which verifies the host's certificate on every new connection."""

import subprocess
import threading

from support import Agent, check, run

PAUSE_SECONDS = 0.5
SHUTDOWN_SECONDS = 10


class ReconnectingPsql:
    """Connects to one host again and again with `sslmode=verify-full`. Every attempt must succeed while that host runs.

    After a start, attempts count from the first success, because a host that was off may have to renew its certificate first.
    """

    def __init__(self, host: Agent) -> None:
        """Restarts the host with a PostgreSQL port, and begins to connect."""
        self.host, self.port = host, host.add_listener("api.pg", "addr")
        host.configure("api.pg.tls", *(f'{kind}_file = "{host.directory}/server_{kind}.pem"' for kind in ("cert", "key")))
        host.terminate()
        host.start()
        self.connections = 0
        self.failures: list[str] = []
        self._serving: subprocess.Popen[bytes] | None = None
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._keep_connecting, daemon=True)
        self._thread.start()

    def _connect(self) -> str | None:
        """Returns the error, if there is one. The client trusts the host's roots in effect, as if an operator distributed them."""
        rotated = self.host.database.parent / f"tls-{self.host.database.name}" / "ca_cert.pem"
        roots = rotated if rotated.exists() else self.host.directory / "ca_cert.pem"
        target = f"host=127.0.0.1 port={self.port} user=year connect_timeout=20 sslmode=verify-full sslrootcert={roots}"
        done = run(["psql", "-XAtw", "-c", "SELECT 1", target], expect=None)
        return None if done.stdout == "1\n" else f"psql exited with {done.returncode}: {done.stderr}"

    def _keep_connecting(self) -> None:
        while not self._stopped.wait(PAUSE_SECONDS):
            process = self.host.started_process
            if process.poll() is not None:
                continue
            if (error := self._connect()) is None:
                self.connections += 1
                self._serving = process
            elif process is self._serving:
                # An agent closes its listeners before it exits.
                try:
                    process.wait(SHUTDOWN_SECONDS)
                except subprocess.TimeoutExpired:
                    self.failures.append(error)

    def finish(self) -> str:
        """Fails unless all attempts have succeeded, including a last one. Returns a summary."""
        check(self._thread.is_alive(), "psql has stopped reconnecting")
        self._stopped.set()
        self._thread.join()
        if error := self._connect():
            self.failures.append(error)
        check(self.connections and not self.failures, f"psql connected {self.connections} times, and failed with {self.failures[:3]}")
        return f"psql connected to {self.host.name} {self.connections} times with sslmode=verify-full"
