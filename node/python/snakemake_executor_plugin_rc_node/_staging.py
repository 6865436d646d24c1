"""Lays out the files of a job as its device gets them. ``exec`` takes 48 inputs, and a rule may have thousands."""

from __future__ import annotations

import itertools
import os
import shlex
import shutil
from pathlib import Path

from snakemake.io import is_flagged

from ._rules import Job

#: The directory on the device for files that are not the workflow's own.
OWN = Path(".rc-node-job")
# `exec` remembers the hash of a file that it is given by name, so it reads a large one once, not for each job.
_LARGE_BYTES = 256 * 1024
# A database takes a second input for its log.
_NAMED_MAX = 20
# Linux takes 128 KiB for one argument, and a character has up to four bytes.
_LINE_LENGTH_MAX = 30_000


class JobDirectory:
    """A directory with copies of a job's small inputs and links to the others, which ``exec`` follows."""

    def __enter__(self) -> JobDirectory:
        self._named: list[Path] = []
        self._linked: set[Path] = set()

        # The node keeps a file of hashes for each path that it has read, so the paths are used again.
        for number in itertools.count():
            self._top = Path(".snakemake/rc-node", str(number)).absolute()
            try:
                self._top.mkdir(parents=True)
                break
            except FileExistsError:
                continue

        # Inputs are just what `.gitignore` names.
        self.write(Path(".rcignore"), b"!*\n")
        return self

    def __exit__(self, *_: object) -> None:
        shutil.rmtree(self._top)

    def add_files(self, job: Job) -> None:
        """Adds the job's inputs, and the directories that it writes into."""
        updated = [file for file in job.output if is_flagged(file, "update") and os.path.exists(file)]
        paths = {Path(file) for file in [*job.input, *updated]}
        paths = {path for path in paths if paths.isdisjoint(path.parents)}

        large = [path for path in paths if _is_large_file(path) and ":" not in str(path.absolute())]
        self._named = sorted(large, key=os.path.getsize)[-_NAMED_MAX:]
        for path in paths:
            self.add(path, path)

        for file in job.products():
            (self._top / file).parent.mkdir(parents=True, exist_ok=True)

    def add(self, source: Path, name: Path) -> None:
        """Lets the command find a file or directory under a name, unless it does already."""
        place = self._top / name
        if name in self._named or place.exists():
            return

        place.parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir() or _is_large_file(source):
            place.symlink_to(source.resolve())
            self._linked.add(name)
        else:
            shutil.copy2(source, place)

    def write(self, name: Path, content: bytes) -> None:
        (self._top / name).parent.mkdir(exist_ok=True)
        (self._top / name).write_bytes(content)

    def arguments(self, command: str) -> list[str]:
        """The arguments of ``exec`` that run lines for ``sh`` with these files, and bring back all that they write."""
        # `exec` only warns about a link that it does not follow, such as one to the user's settings.
        checks = [f"ls -dL -- {shlex.quote(name.as_posix())} >/dev/null || exit\n" for name in sorted(self._linked)]
        script = "".join([*checks, command])

        # From the line, a device can tell that it lacks a program although the message went to a log.
        words = ["sh", "-c", script]
        if len(script) > _LINE_LENGTH_MAX:
            self.write(OWN / "job.sh", os.fsencode(script))
            words = ["sh", f"{OWN}/job.sh"]

        named = [f"--in={path.absolute()}:{path.as_posix()}" for path in self._named]
        return [f"--in={self._top}:.", *named, "--yes", "--out=**", "--", *words]


def _is_large_file(path: Path) -> bool:
    return path.is_file() and path.stat().st_size >= _LARGE_BYTES
