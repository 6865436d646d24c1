"""Decides under which paths a command finds its inputs, by the rules of the command line. ``a/b`` is found at ``a/b``,
and also as ``b`` wherever the command may use that name. ``tests/cases/names.json`` has examples."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from pathlib import Path, PurePath, PurePosixPath

_FILES_MAX = 48
_WORD = re.compile(r"""[^\s'";|&()<>]+""")
#: Programs that look at all that a directory has.
_SEARCHERS = {"find", "du", "grep", "rg", "pytest"}
_WALKERS = {"tar", "zip", "7z", "rsync", "restic", "borg", *_SEARCHERS}
_LISTERS = {"ls", "rglob", "listdir", "scandir", "iterdir", "walk", "unittest"}
_SCRIPT_BYTES_MAX = 64 * 1024


def _matches(pattern: str, path: str) -> bool:
    return fnmatchcase(path, pattern.removeprefix("**/")) and ("**" in pattern or pattern.count("/") == path.count("/"))


def _blocks(here: PurePath, name: str, path: str) -> bool:
    """Whether an input leaves no room for another one at this path. The directory that has the other one here does."""
    is_below = PurePosixPath(path).is_relative_to(name)
    return PurePosixPath(name).is_relative_to(path) or (is_below and here.as_posix() != name)


def _typed(path: PurePath, name: str) -> str | None:
    """The path, if it leads down from the current directory and is more than the name."""
    return None if path.anchor or ".." in path.parts or path.as_posix() == name else path.as_posix()


def _mentions(path: str) -> re.Pattern[str]:
    """Finds a path, or a path below it. One that leads outside may follow a flag, as in ``-I../lib``."""
    start = r"(?<![\w./~}):*-])" if path.startswith("/") else r"(?<![\w./-])(?:\./)?"
    after_flag = r"|(?<= -[^\W\d_])" if path.startswith(("/", "../")) else ""
    return re.compile(rf"(?:{start}{after_flag}){re.escape(path)}(?![\w.-])")


@dataclass(frozen=True)
class InputNaming:
    """The facts about a command that the paths of its inputs depend on."""

    #: Its words and variables as one text.
    command: str
    outs: Sequence[str] = ()

    def _mention(self, path: str) -> int | None:
        found = _mentions(path).search(self.command)
        return found.start() if found else None

    def _use(self, path: str) -> int | None:
        """The first place at which the command has this path, or a pattern that matches it."""
        words = _WORD.finditer(self.command)
        patterns = (word.start() for word in words if "*" in word[0] and _matches(word[0].removeprefix("./"), path))
        at = self._mention(path)
        return next(patterns, None) if at is None else at

    def _patterns(self) -> list[str]:
        return [word.removeprefix("./") for word in _WORD.findall(self.command) if "*" in word]

    def _makes(self, directory: str) -> bool:
        """Whether the command creates this very directory, and so fails if it exists."""
        words = [word.rstrip("/") for word in _WORD.findall(self.command)]
        return any(words[at : at + 2] == ["mkdir", directory] for at in range(len(words)))

    def _would_list(self, directory: str) -> bool:
        """Whether the command would come across a further directory with this name."""
        lists = set(re.findall(r"\w+", self.command)) & _LISTERS or set(_WORD.findall(self.command)) & _SEARCHERS
        return bool(lists) or any(word.startswith("**/") or _matches(word, directory) for word in self._patterns())

    def _asked_for(self, path: str, name: str) -> str | None:
        """``path``, ``name`` or ``both``; ``None`` if the command says nothing, as a script does."""
        top = path.partition("/")[0]
        by_path = self._use(path)
        by_name = self._use(name)
        is_result = any(_matches(out, name) for out in self.outs)

        if self._makes(top):
            return "name"
        if by_path is not None and (by_name is None or (by_path < by_name and is_result)):
            return "path"
        if by_name is None:
            return None
        would_see_twice = is_result or self._would_list(top) or "." in _WORD.findall(self.command)
        return "name" if by_path is None and self._mention(top) is None and would_see_twice else "both"

    def _script(self, file: Path, name: str) -> str | None:
        """The text of a short input that the command names."""
        with suppress(OSError, UnicodeError):
            if name in self.command and file.is_file() and file.stat().st_size <= _SCRIPT_BYTES_MAX:
                text = file.read_text("utf-8")
                names_shell = name.endswith(".sh") or text.partition("\n")[0].endswith("sh")
                is_shell = names_shell or {"sh", "bash"} & set(_WORD.findall(self.command))
                # In other languages, it multiplies.
                return text if is_shell else re.sub(r" \*\*? |\)\*\(|import \*", " ", text)
        return None

    def _needs_only_name(self, path: str, name: str, inputs: Sequence[tuple[PurePath, str]]) -> bool:
        """Whether the command or its scripts make the input's directory, or list their own and know neither name."""
        others = [(file, own) for file, own in inputs if not _typed(file, own) or self._mention(own) is not None]
        scripts = [self._script(Path(file), own) for file, own in others]
        if None in scripts:
            return False

        whole = replace(self, command="\n".join([self.command, *filter(None, scripts)]))
        top = path.partition("/")[0]
        identifiers = set(re.findall(r"\w+", whole.command))
        knows = top in identifiers or any(whole._mention(word) is not None for word in (top, name))
        knows |= any("**" not in word and _matches(word, path) for word in whole._patterns())
        return whole._makes(top) or (whole._would_list(top) and not knows)

    def redirected(self, text: str, path: PurePath, cwd: str | None, name: str = "") -> str:
        """A word or a script in which an input's absolute path, or one with ``..``, leads to the input on the device.
        ``tests/cases/moved.json`` has examples."""
        typed = path.as_posix()
        name = name or path.name
        depth = len(PurePosixPath(cwd or "").parts)
        is_outside = typed.startswith("/") or (typed.startswith("../") and depth == 0)
        if not is_outside or name in ("", "..") or self._mention(name) is not None:
            return text
        return _mentions(typed).sub(lambda _: ("../" * depth or "./") + name, f" {text}")[1:]

    def place(self, inputs: Sequence[tuple[PurePath, str]], sees_scripts: bool = True) -> list[list[str]]:
        """The names of each input, which is given by its path here and its name without that."""
        typed = [(_typed(path, name), name) for path, name in inputs]
        asked = [path and self._asked_for(path, name) for path, name in typed]
        words = set(_WORD.findall(self.command))
        usual = "path" if "path" in asked or ("." in words and words & _WALKERS) else "both"
        for at, (path, name) in enumerate(typed):
            if path and sees_scripts and usual == "both" and not asked[at]:
                asked[at] = "name" if self._needs_only_name(path, name, inputs) else None
        names = [name for _, name in typed]
        has_room = len(typed) + sum(path is not None for path, _ in typed) <= _FILES_MAX

        def placed(path: str | None, name: str, places: str) -> list[str]:
            if path is None or path in names:
                return [name]
            if places == "path" or names.count(name) > 1:
                return [path]
            is_free = has_room and not any(_blocks(*other, path) for other in inputs)
            return [name, path] if places == "both" and is_free else [name]

        return [placed(path, name, asked[at] or usual) for at, (path, name) in enumerate(typed)]
