"""Has the program ``rc-node`` write the results of ``here``, as it does for ``exec``. Needs a node on this device."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path
from typing import IO, TYPE_CHECKING

from ._errors import TaskFailed
from ._files import decoded_name
from ._inputs import log_notices, run_program
from ._results import Json, TaskOutcome
from ._saver import check_name

if TYPE_CHECKING:
    from ._aio import AsyncClient


def _archived_names(archive: IO[bytes]) -> list[str]:
    # Rarely needed, and slow to load.
    import tarfile

    archive.seek(0)
    with tarfile.open(fileobj=archive, mode="r:", errors="surrogateescape") as tar:
        return [member.name for member in tar if member.isreg()]


async def save(
    api: AsyncClient, result: TaskOutcome, inline: Json, directory: Path, backup: bool, began_ns: int
) -> list[str]:
    """Writes the files that came back, and releases their blobs unless the task keeps them. Returns the names of the
    files that were in an archive."""
    value = result.value if isinstance(result.value, dict) else {}
    archived = []
    # The program's own list lacks the files that it has left alone, set aside or appended to.
    if value.get("files_archive"):
        with tempfile.TemporaryFile() as packed:
            await api.get_blob(value["files_archive"]["blob"], packed)
            archived = await api._wire.work(_archived_names, packed)

    words = [f"--data-dir={api._wire.address.data}", "save-results", f"--began-ns={began_ns}"]
    words += [] if backup else ["--no-backup"]
    answer, said = await api._wire.work(run_program, [*words, "--", result.task_id, str(directory)])
    if answer is None:
        await _raise_cause(api, value, inline, archived)
        error = f"some files were not written: {said}"
    else:
        log_notices(said)
        error = answer["error"]
    if error:
        raise TaskFailed(error, code="files_missing", result=result)
    return archived


async def _raise_cause(api: AsyncClient, value: Json, inline: Json, archived: list[str]) -> None:
    """The program fails with a text alone, but a bad name, a lost blob and a lost node have their own exceptions."""
    files, details = value.get("files") or [], value.get("files_details") or {}
    entries = [*files, *details.get("directories", []), *details.get("links", [])]
    names: dict[str, str] = {}
    for name in [*archived, *(decoded_name(entry["path"]) for entry in entries)]:
        check_name(name, names, is_folder=True)

    for blob in {file["blob"] for file in files}.difference(inline):
        with open(os.devnull, "wb") as nowhere:
            await api.get_blob(blob, nowhere)
