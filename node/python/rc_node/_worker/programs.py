"""Tells from its command line which files a program needs. Unlike a function, it cannot ask for them."""

import os
import re

from . import content
from .files import WANTED_BYTES_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

#: The bytes of a directory that are worth sending: none for a program that only lists it, some for one that may merely
#: write into it, and all for one that reads it and tells links from files.
NAMES, SOME, ALL = 0, 64 << 20, WANTED_BYTES_MAX
_LISTERS = {"ls", "find", "du", "tree", "rm", "rmdir", "stat", "test", "["}
_COPIERS = {"cp", "mv", "ln", "rsync"}
_READERS = {*_COPIERS, "tar", "zip", "7z", "gzip", "gunzip", "bzip2", "xz", "zstd", "grep", "rg", "diff", "chmod"}
_TOKEN = re.compile(r"""[|&;()\n`]|(?:>(?!>)\s*)?(?:'[^']*'|"[^"]*"|[^\s'"|&;<>()`])+|>>""")


def _script(words: "list[str]", directory: str) -> str:
    """The line that a shell gets, and the text of the scripts that the command names."""
    line = words[words.index("-c") + 1] if "-c" in words[:-1] else ""
    for word in [*words[:2], *line.split()]:
        path = os.path.join(directory, word)
        if word.endswith(".sh") and os.path.isfile(path) and os.access(path, os.R_OK):
            line += "\n" + re.sub(r"(?m)^\s*#.*", "", os.fsdecode(content.read(path)))
    return line


def _commands(words: "list[str]", directory: str) -> "list[list[str]]":
    """The command itself, and those of its scripts. The target of a ``>`` keeps that sign, so it names no file."""
    commands = [words, []]
    for token in _TOKEN.findall(_script(words, directory)):
        if token in "|&;()\n`":
            commands.append([])
        else:
            commands[-1].append(re.sub("['\"]", "", token))
    return [command for command in commands if command]


def operands(given: "Any", directory: str) -> "Iterator[tuple[str, int]]":
    """Each word of a command as a path or a pattern, with the bytes to send if it is a directory."""
    listed = given if isinstance(given, (list, tuple)) else [given]
    commands = _commands(
        [os.fsdecode(word) for word in listed if isinstance(word, (str, bytes, os.PathLike))], directory
    )
    passes_names = any({"xargs", "-exec", "-execdir", "read", "for"}.intersection(words) for words in commands)

    for words in commands:
        program = os.path.basename(words[0])
        need = ALL if program in _READERS or passes_names else NAMES if program in _LISTERS else SOME
        if program in ("ls", "find", "du", "tree") and all(word.startswith("-") for word in words[1:]):
            yield directory, need

        start = directory
        for at, word in enumerate(words):
            path = os.path.join(start, word)
            if at and (program == "cd" or (program, words[at - 1]) == ("tar", "-C")):
                start = path
                directory = path if program == "cd" else directory
            elif word and "\0" not in word:
                is_target = program == "mkdir" or (program in _COPIERS and at == len(words) - 1)
                yield path, NAMES if is_target or not at else need
                if word.partition("=")[2]:
                    yield os.path.join(start, word.partition("=")[2]), need
