"""Shows a simulation's progress, bypassing pytest's output capture."""

import contextlib
import sys
import time
from collections.abc import Iterator

import pytest

BAR_COLUMNS = 20
LINE_SECONDS = 30.0
"""The interval between progress lines without a terminal. A short run prints nothing, and a long one does not look hung."""


class Progress:
    """On a terminal, a temporary bar after pytest's output. xdist workers share a terminal, so they print lines instead."""

    def __init__(self, item: pytest.Item, name: str) -> None:
        self._config = item.config
        self._name = f"{item.nodeid}: {name}"
        self._last_line = time.monotonic()
        self._is_drawn = False
        has_reporter = self._config.pluginmanager.has_plugin("terminalreporter")
        with self._uncaptured():
            self._has_terminal = has_reporter and not hasattr(self._config, "workerinput") and sys.stdout.isatty()

    def show(self, done: int, count: int) -> None:
        if self._has_terminal:
            writer = self._config.get_terminal_writer()
            # A line that wraps cannot be erased.
            room = writer.fullwidth - writer.width_of_current_line % writer.fullwidth - 1
            filled = BAR_COLUMNS * done // max(count, 1)
            texts = (f" [{'#' * filled:-<{BAR_COLUMNS}}] {done}/{count} seeds", f" {done}/{count}")
            if text := next((text for text in texts if len(text) <= room), None):
                self._draw(f"{text}\x1b[{len(text)}D")
        elif time.monotonic() - self._last_line >= LINE_SECONDS:
            self._last_line = time.monotonic()
            with self._uncaptured():
                print(f"\n{self._name}: {done} of {count} seeds", end=" ", file=sys.stderr, flush=True)

    def close(self) -> None:
        if self._is_drawn:
            self._draw("")

    def _draw(self, text: str) -> None:
        self._is_drawn = True
        with self._uncaptured():
            print(f"\x1b[K{text}", end="", flush=True)

    @contextlib.contextmanager
    def _uncaptured(self) -> Iterator[None]:
        capture = self._config.pluginmanager.getplugin("capturemanager")
        with capture.global_and_fixture_disabled() if capture else contextlib.nullcontext():
            yield
