"""Directories and data for a command. The program ``rc-node`` reads directories, so that the rules for what is left out
and the memory of hashes are those of the command line."""

from __future__ import annotations

import json
import os
import re
import subprocess
import tempfile
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, TYPE_CHECKING
from urllib.parse import unquote, urlsplit

from . import _paths
from ._errors import Error, NoNode
from ._files import SeenFile, decoded_name, log
from ._results import Json

if TYPE_CHECKING:
    from ._aio import AsyncClient

# Windows allows 32 KiB for a whole command line.
_ARGUMENT_BYTES_MAX = 16 * 1024


@dataclass(frozen=True)
class StoreOptions:
    """How paths are stored."""

    #: The data directory of the node; ``None`` if the client speaks HTTP.
    node: Path | None
    #: A home directory, or a very large one, is meant.
    is_confirmed: bool
    #: The task has an idempotency key, so its payload must not depend on dates.
    is_keyed: bool = False
    #: The paths below a directory at which the command finds data instead.
    left_out: tuple[Path, ...] = ()
    #: It is data, so ``.gitignore`` does not apply.
    is_data: bool = False
    #: It is the folder of ``here``. Its entry then has that field of the payload, and ``hints``.
    is_folder: bool = False


def is_url(source: object) -> bool:
    return isinstance(source, str) and re.match(r"[A-Za-z0-9+]+://", source) is not None


def name_of(source: str | os.PathLike[str]) -> str:
    """The name that a file, a directory or a URL has for the command, unless it is given one."""
    if is_url(source):
        return unquote(urlsplit(str(source)).path.rpartition("/")[2])
    path = Path(source)
    return "." if path == Path() else Path(os.path.abspath(path)).name


def is_local(entry: str) -> bool:
    """Whether only this device can read an entry of ``software``."""
    return re.match(r"@|local(:|$)|image:([./~]|(docker|oci)-archive:|.*\.(tar|tar\.gz|tgz)$)", entry) is not None


def with_files(software: list[str], options: StoreOptions) -> list[str]:
    """The entries of ``software``, with the packages of each local one in its place."""
    listed = []
    for entry in software:
        if entry.startswith("@"):
            listed += _ask_program(Path(entry[1:]).expanduser(), options, "--as-software")["with"]
        elif is_local(entry):
            listed += _ask_program(Path(), options, f"--as-entry={entry}")["with"]
        else:
            listed.append(entry)
    return listed


def programs_of_shell(task: Json, node: Path) -> list[str]:
    """The software for the programs of a task with ``here`` that only this shell has."""
    payload = task["payload"]
    brief = {name: payload[name] for name in ("argv", "command", "with") if name in payload}
    if "PATH" in payload.get("env", {}):
        brief["env"] = {"PATH": ""}
    text = json.dumps({"payload": brief, "requirements": task.get("requirements")})
    if len(text) > _ARGUMENT_BYTES_MAX:
        return []

    keyed = ["--keyed"] if task.get("idempotency_key") else []
    answer, said = run_program(["store-input", f"--data-dir={node}", f"--for-task={text}", *keyed, "."])
    # The command then goes as it is.
    if answer is None:
        return []
    log_notices(said)
    return list(answer["with"])


def run_program(words: list[str]) -> tuple[Json | None, str]:
    """The answer of ``rc-node`` and its notices; or ``None`` and its error."""
    program = _paths.program()
    try:
        done = subprocess.run([program, *words], stdin=subprocess.DEVNULL, capture_output=True)
    except OSError as error:
        hint = f"install rc-node, or set {_paths.PROGRAM_VARIABLE}"
        raise NoNode(f"cannot start {program}: {error.strerror}", hint=hint) from None
    said = done.stderr.decode(errors="replace").strip()
    return (None, said.removeprefix("error: ")) if done.returncode else (json.loads(done.stdout), said)


def log_notices(said: str) -> None:
    for notice in said.splitlines():
        log.warning("%s", notice.removeprefix("rc-node: "))


def _ask_program(path: Path, options: StoreOptions, *more: str) -> Json:
    """Lists a path, and stores it if the node is on this device."""
    # Raises the exception that Python programs expect for a missing file.
    path.stat()
    flags = {"--yes": options.is_confirmed, "--keyed": options.is_keyed, "--list-only": options.node is None}
    words = ["store-input", *(flag for flag, is_set in flags.items() if is_set)]
    words += [f"--without={below}" for below in options.left_out]
    words += ["--as-data"] if options.is_data else []
    words += ["--as-folder"] if options.is_folder else []
    words += ["--data-dir", str(options.node)] if options.node else []
    answer, said = run_program([*words, *more, "--", str(path)])
    if answer is None:
        raise Error(f"cannot send {path}: {said}", code="input_failed")
    log_notices(said)
    if answer.get("question"):
        raise Error(answer["question"], code="confirmation_needed", hint="if you mean it, pass yes=True")
    return answer


def _pack(directory: Path, listed: dict[str, tuple[int, int]], is_keyed: bool, archive: IO[bytes]) -> None:
    # Rarely needed, and slow to load.
    import tarfile

    def source(name: str) -> Path:
        """The program lists a link that leads out of the directory as its target."""
        own = (real / name).lstat()
        return real / name if listed.get(name) == (own.st_size, own.st_mtime_ns) else (real / name).resolve()

    def dated(member: tarfile.TarInfo) -> tarfile.TarInfo:
        # A float would lose the last digits, and `make` compares them.
        date_ns = 0 if is_keyed else max(source(member.name).lstat().st_mtime_ns, 0)
        member.mtime, fraction = divmod(date_ns, 10**9)
        member.pax_headers = {"mtime": f"{member.mtime}.{fraction:09}"}
        return member

    real = directory.resolve()
    with tarfile.open(fileobj=archive, mode="w:", format=tarfile.PAX_FORMAT) as tar:
        for name in [".", *listed]:
            # It may have been removed a moment ago.
            with suppress(FileNotFoundError):
                tar.add(source(name), name, recursive=False, filter=dated)
    archive.seek(0)


async def store(api: AsyncClient, path: Path, name: str, options: StoreOptions) -> tuple[Json, dict[str, SeenFile]]:
    """Stores a file or a directory. Returns its entry for a payload, and the files in it by their names for the
    command."""
    if options.node is None and not path.is_dir():
        return {"blob": await api.put_blob(path), "executable": os.access(path, os.X_OK), "path": name}, {}
    # Starts the node, if none runs.
    await api.node()
    answer = await api._wire.work(_ask_program, path, options)
    listed = {decoded_name(below): (size, date) for below, size, date in answer["listed"]}
    if options.node is None:
        with tempfile.TemporaryFile() as archive:
            await api._wire.work(_pack, path, listed, options.is_keyed, archive)
            answer["entry"] = await api._upload("/v1/directories", archive)
    seen = {Path(name, below).as_posix(): SeenFile(path / below, *about) for below, about in listed.items()}
    origin = {"here": answer["here"], "hints": answer["hints"]} if options.is_folder else {}
    return {**answer["entry"], **origin, "path": name}, seen
