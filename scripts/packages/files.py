"""The content of a package, and archives of it that depend on nothing else: sorted, of one time, without an owner."""

import gzip
import io
import os
import pathlib
import tarfile
from typing import NamedTuple


class File(NamedTuple):
    content: bytes
    mode: int = 0o644


class Link(NamedTuple):
    target: str


class Folder(NamedTuple):
    mode: int = 0o755


# By relative path. Folders that lead to an entry need not be named.
Tree = dict[str, File | Link | Folder]


def compressed(content: bytes, level: int = 9) -> bytes:
    """As gzip, without a name or a time."""
    packed = io.BytesIO()
    with gzip.GzipFile(filename="", mode="wb", compresslevel=level, fileobj=packed, mtime=0) as writer:
        writer.write(content)
    return packed.getvalue()


def with_folders(tree: Tree) -> Tree:
    """Sorted, each folder before what is in it."""
    folders: Tree = {str(parent): Folder() for path in tree for parent in pathlib.PurePosixPath(path).parents[:-1]}
    return dict(sorted((folders | tree).items()))


def tar(tree: Tree, time: int) -> bytes:
    """An archive of exactly these entries, in their order."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w", format=tarfile.USTAR_FORMAT) as archive:
        for path, entry in tree.items():
            header = tarfile.TarInfo(path)
            header.mtime = time
            match entry:
                case File(content, mode):
                    header.size, header.mode = len(content), mode
                    archive.addfile(header, io.BytesIO(content))
                case Link(target):
                    header.type, header.linkname, header.mode = tarfile.SYMTYPE, target, 0o777
                    archive.addfile(header)
                case Folder(mode):
                    header.type, header.mode = tarfile.DIRTYPE, mode
                    archive.addfile(header)
    return packed.getvalue()


def write(tree: Tree, root: pathlib.Path, time: int) -> None:
    """Makes the folder `root` of it, whatever the umask is."""
    entries = {"": Folder()} | with_folders(tree)
    for path, entry in entries.items():
        match entry:
            case File(content, mode):
                (root / path).write_bytes(content)
                (root / path).chmod(mode)
            case Link(target):
                (root / path).symlink_to(target)
            case Folder(mode):
                (root / path).mkdir()
                (root / path).chmod(mode)
    for path in entries:
        os.utime(root / path, (time, time), follow_symlinks=False)


def read(root: pathlib.Path) -> Tree:
    """The files below a folder, sorted."""
    return {str(path.relative_to(root)): File(path.read_bytes()) for path in sorted(root.rglob("*")) if path.is_file()}
