"""Snapshots of a stopped agent's disk."""

import pathlib

from .agent import Agent


class DiskSnapshot:
    def __init__(self, agent: Agent) -> None:
        self.directory = agent.directory
        self.contents = {path: path.read_bytes() for path in self.files()}

    def files(self) -> set[pathlib.Path]:
        return {path for path in self.directory.rglob("*") if path.is_file()}

    def roll_back(self) -> None:
        """Overwrites the files in place, as a volume does. New inodes would tell the agent that its files are a copy."""
        for path in self.files() - self.contents.keys():
            path.unlink()
        for path, content in self.contents.items():
            path.write_bytes(content)
