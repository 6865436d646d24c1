"""``.gitignore`` and ``.rcignore``, read as for a directory of ``--in``. The program ``rc-node`` cannot be asked: it
would read the whole directory first, and a client with a URL may lack it."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from functools import lru_cache

_PARTS = re.compile(r"(?:^|(?<=/))\*\*/|(?<=/)\*\*$|\*+|\?|\[[!^]?\]?[^]]*\]|\\.|.")


def _part(match: re.Match[str]) -> str:
    text = match.group()
    if text == "**/":
        return "(?:.*/)?"
    if text[0] == "*":
        return ".+" if text == "**" and match.string.endswith("/**") and match.end() == len(match.string) else "[^/]*"
    if text[0] == "[" and len(text) > 1:
        return "(?!/)[" + re.sub("^!", "^", text[1:]).replace("[", r"\[")
    return "[^/]" if text == "?" else re.escape(text[-1])


@lru_cache(256)
def _rules(text: str) -> list[tuple[re.Pattern[str], bool, bool]]:
    """Each pattern, whether it ignores, and whether only directories; the one that counts comes first."""
    rules = []
    for line in reversed(text.splitlines()):
        pattern = re.sub(r"(?<!\\) +$", "", line).removeprefix("!")
        path = pattern.removesuffix("/")
        if path and not line.startswith("#"):
            anchor = "" if "/" in path else "(?:.*/)?"
            with suppress(re.error):
                expression = re.compile(anchor + _PARTS.sub(_part, path.removeprefix("/")), re.DOTALL)
                rules.append((expression, not line.startswith("!"), path != pattern))
    return rules


class IgnoreRules:
    """Reads each file once."""

    def __init__(self) -> None:
        self._chains: dict[tuple[str, str], list[tuple[str, str]]] = {}
        self._directories: dict[str, bool] = {}
        #: The files that were read.
        self.files: list[str] = []

    def _chain(self, directory: str, name: str) -> list[tuple[str, str]]:
        """The texts that apply in a directory, each with its own directory; the nearest first."""
        if (directory, name) not in self._chains:
            chain, parent = [], os.path.dirname(directory)
            is_top = os.path.exists(os.path.join(directory, ".git"))
            for file in [name, *([".git/info/exclude"] if is_top and name == ".gitignore" else [])]:
                path = os.path.join(directory, file)
                with suppress(OSError), open(path, encoding="utf-8-sig", errors="surrogateescape") as opened:
                    chain.append((directory, opened.read()))
                    self.files.append(path)
            self._chains[directory, name] = chain + ([] if is_top or parent == directory else self._chain(parent, name))
        return self._chains[directory, name]

    def verdict(self, path: str, is_directory: bool) -> bool | None:
        """Whether a rule ignores a path or takes it back; ``None`` if none names it."""
        for name in (".rcignore", ".gitignore"):
            for directory, text in self._chain(os.path.dirname(path), name):
                below = path[len(directory) :].lstrip("/")
                for pattern, ignores, is_for_directories in _rules(text):
                    if (is_directory or not is_for_directories) and pattern.fullmatch(below):
                        # Only `.rcignore` can ask for a hidden file.
                        return ignores if ignores or name == ".rcignore" else None
        return None

    def is_ignored(self, path: str, is_directory: bool, tops: set[str]) -> bool:
        """Whether a path is ignored, or lies in an ignored directory that is none of ``tops``."""
        parent = os.path.dirname(path)
        if path in tops or parent == path:
            return False
        if parent not in self._directories:
            self._directories[parent] = self.is_ignored(parent, True, tops)
        verdict = self.verdict(path, is_directory)
        return self._directories[parent] if verdict is None else verdict or self._directories[parent]
