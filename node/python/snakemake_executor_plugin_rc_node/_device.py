"""Runs on the device, without the rest of this package: calls the pickled job that its argument names."""

import os
import pickle
import sys
import tempfile
from pathlib import Path

from snakemake.exceptions import RuleException, WorkflowError
from snakemake.executors.local import run_wrapper
from snakemake.shell import shell
from snakemake.sourcecache import LocalSourceFile


def main() -> None:
    call = pickle.loads(Path(sys.argv[1]).read_bytes())
    call["function"].__globals__.update(call["variables"])

    program, shell._process_prefix, shell._process_suffix = call["shell"]
    shell.executable(program)

    arguments = call["arguments"]
    resources = {**dict(arguments["resources"].items()), "tmpdir": tempfile.gettempdir()}
    arguments.update(
        resources=type(arguments["resources"])(fromdict=resources),
        basedir=LocalSourceFile(os.path.abspath(arguments["basedir"])),
        sourcecache_path=Path(tempfile.mkdtemp()),
        runtime_sourcecache_path=Path(tempfile.mkdtemp()),
        runtime_paths=[],
    )
    try:
        run_wrapper(**arguments)
    except (RuleException, WorkflowError) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
