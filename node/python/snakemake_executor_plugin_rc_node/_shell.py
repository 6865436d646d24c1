"""The command of a ``shell:`` rule, for a device without Snakemake."""

from __future__ import annotations

import shlex
from pathlib import PurePath

from snakemake.shell import shell

from ._rules import Job

# Snakemake sets these for each command.
_THREAD_VARIABLES = [f"{name}_NUM_THREADS" for name in ("OMP", "GOTO", "OPENBLAS", "MKL", "NUMEXPR")]
_THREAD_VARIABLES += ["VECLIB_MAXIMUM_THREADS"]
_TMPDIR_PLACEHOLDER = "/RC_NODE_TMPDIR_OF_THE_DEVICE"


def settings(job: Job) -> tuple[str, str, str]:
    """The name of the job's shell, and the text before and after each command."""
    program = job.resources.get("shell_exec") or shell.get_executable() or "sh"
    return PurePath(program).name, shell._get_process_prefix(program), shell._process_suffix


def command(job: Job) -> str:
    """Lines for ``sh`` that run the job."""
    program, prefix, suffix = settings(job)
    resources = type(job.resources)(fromdict={**dict(job.resources.items()), "tmpdir": _TMPDIR_PLACEHOLDER})
    text = " ".join([prefix, job.format_wildcards(job.rule.shellcmd, resources=resources), suffix])
    quoted = shlex.quote(text).replace(_TMPDIR_PLACEHOLDER, "'\"$TMPDIR\"'")
    threads = " ".join(f"{name}={job.threads}" for name in _THREAD_VARIABLES)

    # A command that names thousands of files is too long for `-c`.
    return f"""export {threads} TMP="$TMPDIR" TEMP="$TMPDIR" TEMPDIR="$TMPDIR"
printf '%s\\n' {quoted} >"$TMPDIR/.command"
{shlex.quote(program)} "$TMPDIR/.command"
"""
