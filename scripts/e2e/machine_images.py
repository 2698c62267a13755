"""Instances of a machine image in which the Debian package's agent has run (docs/guides/hosts.md, "Autoscaling groups")."""

import concurrent.futures
import shutil
import signal
import subprocess
import time

from postgres_frames import execute
from support import DiskSnapshot, InitAgent, Workspace, check_equal, free_ports, wait_until

TIMEOUT = 60
WARNING = "no peer has confirmed"


class PackagedAgent(InitAgent):
    """An agent with the package's configuration, in a directory and on ports of its own."""

    def __init__(self, workspace: Workspace, name: str, image: "PackagedAgent | None" = None) -> None:
        super().__init__(workspace, name)
        (self.pg_port,) = free_ports(1)
        (self.directory / "schema").mkdir(parents=True)
        text = (workspace.root / "packaging/debian/config.toml").read_text()
        for old, new in {
            "/var/lib/patina": self.database.parent, "/etc/patina": self.directory, "/run/patina": self.directory,
            ":8080": f":{self.api_port}", ":4001": f":{self.gossip_port}",
        }.items():
            text = text.replace(old, str(new))
        self.configuration.write_text(f'{text}\n[[api.pg]]\naddr = "127.0.0.1:{self.pg_port}"\n')
        if image:
            shutil.copytree(image.database.parent, self.database.parent)

    def init(self, *arguments: str, token: str = "") -> None:
        command = [self.patina, "--config", self.configuration, "init", *arguments, "--host-name", self.name]
        done = subprocess.run(command, input=token, text=True, capture_output=True, check=False, timeout=120)
        check_equal(done.returncode, 0, f"the exit code of init, which says {done.stderr}")

    def serve(self) -> "PackagedAgent":
        self.start()
        wait_until(lambda: self.client().request("GET", "/v1/ready").status == 200, TIMEOUT, f"{self.name} is ready")
        wait_until(lambda: "agent ready" in self.log_text(), TIMEOUT, f"{self.name} has its admin socket")
        return self

    def order(self, count: int) -> list[int]:
        insert = f"INSERT INTO orders (who) VALUES ('{self.name}') RETURNING id"
        return [int(str(execute(self.pg_port, insert)[0][0])) for _ in range(count)]

    def actor(self) -> str:
        return str(self.client().request("GET", "/v1/status").json["actor"])


def await_orders(hosts: list[PackagedAgent], count: int) -> None:
    for host in hosts:
        wait_until(lambda host=host: host.client().scalar("SELECT count(*) FROM orders") == count, TIMEOUT, f"{host.name} has {count} rows")


def test_instances(workspace: Workspace) -> None:
    """Three instances start together under writes and lose nothing. Two of them then retire behind a cut link, and are warned."""
    image = PackagedAgent(workspace, "image")
    image.edit(f'schema_paths = ["{image.directory}/schema"]', 'schema = "shared"')
    image.serve().terminate()
    founder, *instances = hosts = [PackagedAgent(workspace, name, image) for name in ("founder", "ash", "birch", "cedar")]
    for host in hosts:
        host.edit(f'schema_paths = ["{host.directory}/schema"]', 'schema = "shared"')
    founder.init("cluster", f"127.0.0.1:{founder.gossip_port}")
    execute(founder.serve().pg_port, "CREATE TABLE orders (id serial PRIMARY KEY, who text)")
    token = founder.cli("join-token", "create", "--ephemeral").stdout

    def launch(host: PackagedAgent) -> list[int]:
        host.init("join", "--address", f"127.0.0.1:{host.gossip_port}", token=token)
        return host.serve().order(20)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        launches, keys = [pool.submit(launch, host) for host in instances], founder.order(1)
        while concurrent.futures.wait(launches, 0.05).not_done:
            keys += founder.order(1)
        keys += [key for each in launches for key in each.result()]
    check_equal((keys[0], len(set(keys))), (1, len(keys)), "the founder's first key, and the number of different keys")
    await_orders(hosts, len(keys))
    check_equal(len({host.actor() for host in hosts}), 4, "the number of actor IDs")
    check_equal([host.name for host in hosts if "cloned" in host.log_text()], [], "the hosts that took each other for clones")
    check_equal(founder.client().scalar("SELECT count(*) FROM __patina_members"), 4, "the number of members")

    founder.started_process.send_signal(signal.SIGSTOP)
    instances[0].order(5)
    await_orders(instances, len(keys) + 5)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: host.terminate(TIMEOUT), instances[:2]))
    founder.started_process.send_signal(signal.SIGCONT)
    check_equal([WARNING in host.log_text() for host in instances[:2]], [True, True], "whether the writer and its neighbour are warned")


def test_rows_of_the_image(workspace: Workspace) -> None:
    """An instance keeps the rows of its image and those that it wrote before it joined. A member keeps its actor ID if it joins again."""
    image, founder = PackagedAgent(workspace, "image"), PackagedAgent(workspace, "founder")
    schema = "CREATE TABLE orders (id INTEGER NOT NULL PRIMARY KEY, who TEXT);"
    for host in (image, founder):
        (host.directory / "schema/orders.sql").write_text(schema)
    image.serve().client().execute("INSERT INTO orders VALUES (0, 'image')")
    image.terminate()
    founder.init("cluster", f"127.0.0.1:{founder.gossip_port}")
    token, instances = founder.serve().cli("join-token", "create").stdout, []
    for number, name in enumerate(("ash", "birch"), 1):
        host = PackagedAgent(workspace, name, image)
        (host.directory / "schema/orders.sql").write_text(schema)
        host.serve().client().execute(f"INSERT INTO orders VALUES ({number}, '{name}')")
        host.terminate()
        host.init("join", "--address", f"127.0.0.1:{host.gossip_port}", token=token)
        instances.append(host.serve())
    await_orders([founder, *instances], 3)
    host, actor = instances[0], instances[0].actor()
    host.terminate()
    host.init("join", "--address", f"127.0.0.1:{host.gossip_port}", "--json", token=token)
    check_equal(host.serve().actor(), actor, "the actor ID of a member")


def test_keys_from_before_the_cluster(workspace: Workspace) -> None:
    """The founder repeats none of its serial keys. A host that joins with the same keys reports that their rows have merged."""
    founder, ash = hosts = [PackagedAgent(workspace, name) for name in ("founder", "ash")]
    for host in hosts:
        host.edit(f'schema_paths = ["{host.directory}/schema"]', 'schema = "shared"')
        execute(host.serve().pg_port, "CREATE TABLE orders (id serial PRIMARY KEY, who text)")
        host.order(2)
        wait_until(lambda host=host: host.client().query("SELECT 1 FROM __patina_cluster WHERE kind = 'identity_ranges'"), 20, "a claim")
        host.terminate()
    founder.init("cluster", f"127.0.0.1:{founder.gossip_port}")
    check_equal((founder.serve().order(1)[0] > 2, "both claimed" in founder.log_text()), (True, False), "the founder's next key, and log")
    ash.init("join", "--address", f"127.0.0.1:{ash.gossip_port}", token=founder.cli("join-token", "create").stdout)
    ash.start()
    wait_until(lambda: "both claimed" in ash.log_text(), TIMEOUT, "ash reports the overlap")


def test_founder_from_a_copy(workspace: Workspace) -> None:
    """The founder is a copy of a host that goes on inserting, and joins later. Their keys differ."""
    original = PackagedAgent(workspace, "original")
    original.edit(f'schema_paths = ["{original.directory}/schema"]', 'schema = "shared"')
    execute(original.serve().pg_port, "CREATE TABLE orders (id serial PRIMARY KEY, who text)")
    keys = original.order(2)
    wait_until(lambda: original.client().query("SELECT 1 FROM __patina_cluster WHERE kind = 'identity_ranges'"), 20, "a claim")
    original.terminate()
    founder = PackagedAgent(workspace, "founder", original)
    founder.edit(f'schema_paths = ["{founder.directory}/schema"]', 'schema = "shared"')
    founder.init("cluster", f"127.0.0.1:{founder.gossip_port}")
    keys += founder.serve().order(5) + original.serve().order(5)
    check_equal(len(set(keys)), 12, "the number of different keys")
    original.terminate()
    original.init("join", "--address", f"127.0.0.1:{original.gossip_port}", token=founder.cli("join-token", "create").stdout)
    await_orders([founder, original.serve()], 12)


def test_image_with_a_backup(workspace: Workspace) -> None:
    """An image into which a backup was restored gives its instances new actor IDs too, even if it has written."""
    founder, image, backup = PackagedAgent(workspace, "founder"), PackagedAgent(workspace, "image"), workspace.directory / "backup.db"
    founder.init("cluster", f"127.0.0.1:{founder.gossip_port}")
    for host in (founder, image):
        (host.directory / "schema/orders.sql").write_text("CREATE TABLE orders (id INTEGER NOT NULL PRIMARY KEY);")
    token = founder.serve().cli("join-token", "create").stdout
    founder.cli("backup", backup)
    image.serve().terminate()
    image.cli("restore", backup)
    actors = {founder.actor(), image.start().actor()}
    image.client().execute("INSERT INTO orders VALUES (1)")
    image.terminate()
    for name in ("ash", "birch"):
        host = PackagedAgent(workspace, name, image)
        host.init("join", "--address", f"127.0.0.1:{host.gossip_port}", token=token)
        actors.add(host.serve().actor())
    check_equal(len(actors), 4, "the number of actor IDs")
    await_orders([founder], 1)


def founded(workspace: Workspace, *options: str) -> tuple[PackagedAgent, PackagedAgent]:
    """A first host with the table `orders`, and one that has joined it with a token that has these options."""
    first, second = PackagedAgent(workspace, "first"), PackagedAgent(workspace, "second")
    first.edit(f'schema_paths = ["{first.directory}/schema"]', 'schema = "shared"')
    second.edit(f'schema_paths = ["{second.directory}/schema"]', 'schema = "shared"')
    first.init("cluster", f"127.0.0.1:{first.gossip_port}")
    execute(first.serve().pg_port, "CREATE TABLE orders (id bigserial PRIMARY KEY, who text)")
    second.init("join", "--address", f"127.0.0.1:{second.gossip_port}", token=first.cli("join-token", "create", *options).stdout)
    return first, second.serve()


def test_leave_waits_for_the_handover(workspace: Workspace) -> None:
    """`patina leave` fails if no permanent host has the writes, and succeeds once one has."""
    first, instance = founded(workspace, "--ephemeral")
    first.started_process.send_signal(signal.SIGSTOP)
    instance.order(5)
    check_equal(WARNING in instance.cli("leave", expect=1).stderr, True, "whether the command names the problem")
    instance.started_process.wait(1)
    first.started_process.send_signal(signal.SIGCONT)
    instance.serve().cli("leave")
    instance.started_process.wait(1)
    await_orders([first], 5)


def test_only_permanent_host_is_rolled_back(workspace: Workspace) -> None:
    """It repeats no key, although its files are from a time without instances."""
    first, instance = founded(workspace, "--ephemeral")
    first.order(1)
    instance.cli("leave")
    first.terminate()
    files = DiskSnapshot(first)
    lost = first.serve().order(5)
    first.terminate()
    files.roll_back()
    check_equal(set(first.serve().order(5)) & set(lost), set(), "the repeated keys")


def test_first_host_loses_its_database(workspace: Workspace) -> None:
    """It finds its peer in the admission register, and is ready only with the data."""
    first, second = founded(workspace)
    lost = first.order(5)
    await_orders([second], 5)
    register = first.database.parent / "tls-state.db" / "admissions"
    wait_until(lambda: bytes.fromhex(second.actor().replace("-", "")) in register.read_bytes(), 4, "the peer is registered at once")
    first.terminate()
    for path in first.database.parent.glob("state.db*"):
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    check_equal(first.serve().client().scalar("SELECT count(*) FROM orders"), 5, "the rows of the ready host")
    check_equal(set(first.order(5)) & set(lost), set(), "the repeated keys")


def test_instances_without_their_source(workspace: Workspace) -> None:
    """Two hosts that have joined with a token do not become ready by meeting each other."""
    first, second = founded(workspace)
    first.order(5)
    third = PackagedAgent(workspace, "third")
    third.edit(f'schema_paths = ["{third.directory}/schema"]', 'schema = "shared"')
    third.init("join", "--address", f"127.0.0.1:{third.gossip_port}", token=first.cli("join-token", "create").stdout)
    second.terminate()
    first.terminate()
    for path in second.database.parent.glob("state.db*"):
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    for host in (second, third):
        host.start()
    wait_until(lambda: "none of the peers" in second.client().request("GET", "/v1/status").text, TIMEOUT, "the host reports why it waits")
    check_equal([host.client().request("GET", "/v1/ready").status for host in (second, third)], [503, 503], "the readiness")
    first.serve()
    wait_until(lambda: all(host.client().request("GET", "/v1/ready").status == 200 for host in (second, third)), TIMEOUT, "both are ready")
    await_orders([second, third], 5)


def joined(workspace: Workspace, signer: PackagedAgent, name: str, *options: str) -> PackagedAgent:
    """A host that has joined, but has not started yet."""
    host = PackagedAgent(workspace, name)
    host.edit(f'schema_paths = ["{host.directory}/schema"]', 'schema = "shared"')
    host.init("join", "--address", f"127.0.0.1:{host.gossip_port}", token=signer.cli("join-token", "create", *options).stdout)
    return host


def lose_database(host: PackagedAgent) -> None:
    host.terminate()
    for path in host.database.parent.glob("state.db*"):
        shutil.rmtree(path) if path.is_dir() else path.unlink()


def await_admission(signer: PackagedAgent, host: PackagedAgent) -> None:
    register, actor = signer.database.parent / "tls-state.db" / "admissions", bytes.fromhex(host.actor().replace("-", ""))
    wait_until(lambda: actor in register.read_bytes(), TIMEOUT, f"{host.name} is registered")


def test_new_instance_confirms_no_ranges(workspace: Workspace) -> None:
    """The only permanent host is rolled back, and meets another instance than the one that has its lost writes."""
    first, instance = founded(workspace, "--ephemeral")
    first.order(1)
    instance.cli("leave")
    new = joined(workspace, first, "new", "--ephemeral")
    first.terminate()
    files = DiskSnapshot(first)
    first.serve()
    instance.serve()
    lost = first.order(5)
    await_orders([instance], 6)
    instance.cli("leave")
    first.terminate()
    files.roll_back()
    first.start()
    new.serve()
    check_equal(set(first.order(5)) & set(lost), set(), "the repeated keys")


def test_empty_host_waits_with_the_first_host(workspace: Workspace) -> None:
    """The first host has lost its database. An empty host that knows only its address does not end its wait for the data."""
    first = PackagedAgent(workspace, "first")
    first.edit(f'schema_paths = ["{first.directory}/schema"]', 'schema = "shared"')
    first.init("cluster", f"127.0.0.1:{first.gossip_port}")
    execute(first.serve().pg_port, "CREATE TABLE orders (id bigserial PRIMARY KEY, who text)")
    early = joined(workspace, first, "early", "--ephemeral")
    second = joined(workspace, first, "second").serve()
    lost = first.order(3)
    await_orders([second], 3)
    await_admission(first, second)
    second.terminate()
    lose_database(first)
    for host in (first, early):
        host.start()
    deadline = time.monotonic() + 20
    while time.monotonic() < deadline:
        check_equal([host.client().request("GET", "/v1/ready").status for host in (first, early)], [503, 503], "the readiness")
        time.sleep(0.5)
    second.serve()
    wait_until(lambda: all(host.client().request("GET", "/v1/ready").status == 200 for host in (first, early)), TIMEOUT, "both are ready")
    await_orders([first, early], 3)
    check_equal(set(first.order(3)) & set(lost), set(), "the repeated keys")


def test_first_host_waits_for_its_instances(workspace: Workspace) -> None:
    """The only permanent host has lost its database. A new instance calls it before the one that has the data."""
    first, instance = founded(workspace, "--ephemeral")
    first.order(3)
    await_orders([instance], 3)
    new = joined(workspace, first, "new", "--ephemeral")
    await_admission(first, instance)
    instance.terminate()
    lose_database(first)
    for host in (first, new):
        host.start()
    time.sleep(3)
    check_equal([host.client().request("GET", "/v1/ready").status for host in (first, new)], [503, 503], "the readiness")
    instance.start()
    for host in (first, new):
        wait_until(lambda host=host: host.client().request("GET", "/v1/ready").status == 200, TIMEOUT, f"{host.name} is ready")
    await_orders([first, new], 3)


def test_first_host_gives_up_on_its_instances(workspace: Workspace) -> None:
    """It has lost its database, and starts again with a new instance. It repeats no key of the one that returns later."""
    first, instance = founded(workspace, "--ephemeral")
    first.order(3)
    await_orders([instance], 3)
    new = joined(workspace, first, "new", "--ephemeral")
    await_admission(first, instance)
    instance.terminate()
    lose_database(first)
    first.start()
    new.serve()
    execute(first.pg_port, "CREATE TABLE orders (id bigserial PRIMARY KEY, who text)")
    check_equal(set(first.order(3)) & {1, 2, 3}, set(), "the repeated keys")
    await_orders([first, instance.serve()], 6)


def test_all_hosts_lose_their_databases(workspace: Workspace) -> None:
    """They start again as an empty cluster."""
    hosts = first, second = founded(workspace)
    await_admission(first, second)
    for host in hosts:
        lose_database(host)
    for host in hosts:
        host.start()
    wait_until(lambda: all(host.client().request("GET", "/v1/ready").status == 200 for host in hosts), TIMEOUT, "both are ready")


def test_restored_first_host_restarts(workspace: Workspace) -> None:
    """It does not take its restored database for a lost one, and is ready again without its peer."""
    first, second = founded(workspace)
    first.order(3)
    await_admission(first, second)
    first.cli("backup", str(first.directory / "backup.db"))
    second.kill()
    lose_database(first)
    first.cli("restore", str(first.directory / "backup.db"))
    first.serve().order(1)
    first.terminate()
    await_orders([first.serve()], 4)
