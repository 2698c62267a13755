"""The image for containers: the executable that runs alone, a configuration, and the folders that it writes to. No shell."""

import json
import pathlib
import time

import documentation
import files
from files import File, Folder, Link, Tree
from system import ROOT, architecture, output

# Whoever runs the image chooses the user.
FOR_ANY_USER = Folder(0o1777)
PATH = "/usr/local/bin:/usr/bin"


def make(executable: pathlib.Path, terms: str, version: str, seconds: int, work: pathlib.Path, destination: pathlib.Path) -> None:
    """Writes an archive of an OCI layout whose one image is tagged with the version. `work` is an empty folder."""
    (work / "layer.tar").write_bytes(files.tar(files.with_folders(_content(executable, terms)), seconds))
    layout = work / "layout"
    image = ["--image", f"{layout}:{version}"]
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))
    labels = {"title": "Patina", "version": version, "created": created}
    output("umoci", "init", "--layout", layout)
    output("umoci", "new", *image)
    output("umoci", "raw", "add-layer", *image, "--history.created", created, "--history.created_by", "make packages", work / "layer.tar")
    # No entry point: those who run Corrosion's image give the program's name with its arguments.
    output(
        "umoci", "config", *image, "--no-history", "--created", created, "--architecture", architecture(), "--os", "linux",
        "--config.cmd", "patina", "--config.cmd", "agent", "--config.env", f"PATH={PATH}", "--config.workingdir", "/",
        "--config.exposedports", "8080/tcp", "--config.exposedports", "4001/udp",
        *(f"--config.label=org.opencontainers.image.{key}={value}" for key, value in labels.items()))
    output("umoci", "gc", "--layout", layout)
    destination.write_bytes(files.tar(files.with_folders(files.read(layout) | _names(layout, f"patina:{version}")), seconds))


def _content(executable: pathlib.Path, terms: str) -> Tree:
    # Debian's authorities, not those that this machine was told to trust besides.
    authorities = b"".join(path.read_bytes() for path in sorted(pathlib.Path("/usr/share/ca-certificates/mozilla").glob("*.crt")))
    return {
        **dict.fromkeys(("dev", "proc", "sys"), Folder()),
        "etc/corrosion/config.toml": Link("../patina/config.toml"),
        "etc/group": File(b"root:x:0:\n"),
        "etc/hosts": File(b"127.0.0.1 localhost\n::1 localhost\n"),
        "etc/passwd": File(b"root:x:0:0:root:/:/sbin/nologin\n"),
        "etc/patina/config.toml": File((ROOT / "packaging/image/config.toml").read_bytes()),
        "etc/patina/schema": Folder(),
        "etc/ssl/certs/ca-certificates.crt": File(authorities),
        "run/corrosion": FOR_ANY_USER,
        "tmp": FOR_ANY_USER,
        "usr/bin/corrosion": Link("patina"),
        "usr/bin/patina": File(executable.read_bytes(), 0o755),
        "usr/share/doc/patina/licenses.txt": File(terms.encode()),
        **documentation.tree(documentation.INSTALLED),
        **_time_zones(),
        "var/lib/corrosion": FOR_ANY_USER,
        "var/lib/patina": FOR_ANY_USER,
        "var/run": Link("../run"),
        "var/tmp": FOR_ANY_USER,
    }


def _time_zones() -> Tree:
    """The zones that clients of the PostgreSQL port may name."""
    root = pathlib.Path("/usr/share/zoneinfo")
    zones = [path for path in sorted(root.rglob("*")) if path.is_file() and path.relative_to(root).parts[0][0].isupper()]
    return {str(path.relative_to("/")): File(path.read_bytes()) for path in zones}


def _names(layout: pathlib.Path, name: str) -> Tree:
    """A layout knows tags only. Docker reads the image's name from a file of its own, containerd from an annotation."""

    def blob(descriptor: dict[str, str]) -> str:
        return "blobs/" + descriptor["digest"].replace(":", "/")

    index = json.loads((layout / "index.json").read_text())
    index["manifests"][0]["annotations"]["io.containerd.image.name"] = f"docker.io/library/{name}"
    manifest = json.loads((layout / blob(index["manifests"][0])).read_text())
    docker = [{"Config": blob(manifest["config"]), "RepoTags": [name], "Layers": [blob(layer) for layer in manifest["layers"]]}]
    return {"index.json": File(json.dumps(index).encode()), "manifest.json": File(json.dumps(docker).encode())}
