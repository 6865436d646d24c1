"""``.gitignore`` and ``.rcignore``, read as for a directory of ``--in``. The program ``rc-node`` cannot be asked: it
would read the whole directory first, and a client with a URL may lack it."""

from __future__ import annotations

import codecs
import os
import re
import subprocess
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from unicodedata import normalize

from .._files import log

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
def _rules(text: str, ignores_case: bool) -> list[tuple[re.Pattern[str], bool, bool]]:
    """Each pattern, whether it ignores, and whether only directories; the one that counts comes first."""
    rules = []
    for line in reversed(re.split("\r?\n|\r$", normalize("NFC", text))):
        pattern = re.sub(r"(?<!\\) +$", "", line).removeprefix("!")
        path = pattern.removesuffix("/")
        if path and not line.startswith("#"):
            anchor = "" if "/" in path else "(?:.*/)?"
            with suppress(re.error):
                expression = re.compile(
                    anchor + _PARTS.sub(_part, path.removeprefix("/")),
                    re.DOTALL | (re.IGNORECASE if ignores_case else 0),
                )
                rules.append((expression, not line.startswith("!"), path != pattern))
    return rules


@lru_cache(256)
def _ignores_case(directory: str, name: str) -> bool:
    """Whether the disk of a file with patterns ignores case. Git then does, too."""
    return os.path.exists(os.path.join(directory, name.upper())) and name.upper() not in os.listdir(directory)


def _text(file: Path) -> str:
    """git's files are read as git reads them, and ``.rcignore`` as any editor saves it."""
    data = file.read_bytes()
    text = data.decode("utf-8-sig", "surrogateescape")
    if file.name != ".rcignore":
        return text

    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        text = data.decode("utf-16", "replace")
    # PowerShell's `>>` adds lines in UTF-16 to any file.
    return text.replace("\0", "").replace("\r", "\n")


@lru_cache(16)
def _tracked(top: str, _index_stamp: tuple[int, int]) -> frozenset[str]:
    """The files that git tracks, and their directories."""
    # The monitor is a program that the repository's settings name. A hook's variables would name another repository.
    argv = ["git", "-c", "core.fsmonitor=", "ls-files", "-z"]
    env = {name: value for name, value in os.environ.items() if name not in ("GIT_DIR", "GIT_INDEX_FILE")}
    try:
        listed = subprocess.run(argv, cwd=top, env=env, input=b"", capture_output=True, check=True).stdout
    except (OSError, subprocess.CalledProcessError):
        log.info("`git ls-files` fails in %s, so no file counts as tracked", top)
        return frozenset()

    found: set[str] = set()
    for path in os.fsdecode(listed).split("\0"):
        while path and path not in found:
            found.add(path)
            path = path.rpartition("/")[0]
    return frozenset(found)


class IgnoreRules:
    """Reads each file once."""

    def __init__(self) -> None:
        self._chains: dict[tuple[str, str], list[tuple[str, str]]] = {}
        self._directories: dict[str, tuple[bool, bool]] = {}
        self._indexes: dict[str, tuple[str, frozenset[str]]] = {}
        #: The files that were read.
        self.files: list[str] = []

    def _chain(self, directory: str, name: str) -> list[tuple[str, str]]:
        """The texts that apply in a directory, each with its own directory; the nearest first."""
        if (directory, name) not in self._chains:
            chain, parent = [], os.path.dirname(directory)
            is_top = os.path.exists(os.path.join(directory, ".git"))
            for file in [name, *([".git/info/exclude"] if is_top and name == ".gitignore" else [])]:
                path = os.path.join(directory, file)
                with suppress(OSError):
                    chain.append((directory, _text(Path(path))))
                    self.files.append(path)
            self._chains[directory, name] = chain + ([] if is_top or parent == directory else self._chain(parent, name))
        return self._chains[directory, name]

    def verdict(self, name: str, path: str, is_directory: bool) -> bool | None:
        """Whether a rule in the files of this name ignores a path or takes it back; ``None`` if none names it."""
        for directory, text in self._chain(os.path.dirname(path), name):
            below = normalize("NFC", path[len(directory) :].lstrip("/"))
            for pattern, ignores, is_for_directories in _rules(text, _ignores_case(directory, name)):
                if (is_directory or not is_for_directories) and pattern.fullmatch(below):
                    return ignores
        return None

    def _index(self, directory: str) -> tuple[str, frozenset[str]]:
        """The top of a directory's repository, and the paths below it that git tracks."""
        if directory not in self._indexes:
            git, parent = Path(directory, ".git"), os.path.dirname(directory)
            self._indexes[directory] = directory, frozenset()
            if os.path.exists(git):
                with suppress(OSError, ValueError):
                    # In a work tree or a submodule, a file names the directory.
                    place = os.fsdecode(git.read_bytes()).removeprefix("gitdir:").strip() if git.is_file() else ".git"
                    self.files.append(os.path.join(directory, place, "index"))
                    about = os.stat(self.files[-1])
                    self._indexes[directory] = directory, _tracked(directory, (about.st_ctime_ns, about.st_size))
            elif parent != directory:
                self._indexes[directory] = self._index(parent)
        return self._indexes[directory]

    def is_tracked(self, path: str) -> bool:
        """Whether git tracks this file, or one below this directory."""
        top, tracked = self._index(os.path.dirname(path))
        return path[len(top) :].lstrip("/") in tracked

    def _state(self, path: str, is_directory: bool, tops: set[str]) -> tuple[bool, bool]:
        """Whether a path is ignored, and whether only the tracked files below it are not."""
        parent = os.path.dirname(path)
        if path in tops or parent == path:
            return False, False
        if parent not in self._directories:
            self._directories[parent] = self._state(parent, True, tops)
        is_parent_ignored, has_only_tracked = self._directories[parent]

        own = is_parent_ignored or self.verdict(".rcignore", path, is_directory)
        if own is not None:
            return own, False
        if has_only_tracked or self.verdict(".gitignore", path, is_directory):
            return not self.is_tracked(path), is_directory and not os.path.exists(f"{path}/.git")
        return False, False

    def is_ignored(self, path: str, is_directory: bool, tops: set[str]) -> bool:
        """Whether a path is ignored, or lies in an ignored directory that is none of ``tops``."""
        return self._state(path, is_directory, tops)[0]
