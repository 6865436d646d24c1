"""The command of a job that needs Snakemake on its device: ``run:``, ``script:`` and ``benchmark:``.

The rule's function travels with the values that it uses. Reading the Snakefile again on the device would give other
values without an error: there, ``glob_wildcards`` sees only the job's own files.
"""

from __future__ import annotations

import io
import marshal
import os
import re
import sys
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path
from types import CodeType, FunctionType, SimpleNamespace
from typing import Any

from snakemake.io import _IOFile

from . import _shell
from ._rules import Job, refusal
from ._staging import OWN, JobDirectory


def packages() -> list[str]:
    """The software of the device. Bytecode needs the same Python, and a pickle the same classes."""
    wheels = [f"pip:{name}=={version(name)}" for name in ("snakemake", "cloudpickle")]
    # PyPI has no wheel of `connection_pool`, and a device that only downloads builds none.
    return [f"python={sys.version_info.major}.{sys.version_info.minor}", "connection_pool", *wheels]


def check(job: Job) -> None:
    """Raises the refusal of a rule whose function cannot travel."""
    _pickled(job, _function(job))


def command(job: Job, arguments: dict[str, Any], directory: JobDirectory) -> str:
    """Lines for ``sh`` that call Snakemake's ``run_wrapper`` with these arguments."""
    rule = job.rule
    basedir = Path(rule.basedir.get_path_or_uri(secret_free=True))
    if rule.script:
        for source in _sources(job, basedir):
            directory.add(source, _on_device(source))
    directory.add(Path(__file__).with_name("_device.py"), OWN / "device.py")

    fields = {name: getattr(rule, name) for name in ("name", "run_func", "shellcmd", "wrapper", "cwl")}
    arguments = {**arguments, "job_rule": SimpleNamespace(**fields, script=bool(rule.script))}
    arguments.update(basedir=_on_device(basedir).as_posix(), conda_env=None, conda_base_path=None, shadow_dir=None)
    call = {**_function(job), "arguments": arguments, "shell": _shell.settings(job)}
    directory.write(OWN / "call.pickle", _pickled(job, call))
    return f"PYTHONDONTWRITEBYTECODE=1 python3 {OWN}/device.py {OWN}/call.pickle\n"


def _sources(job: Job, basedir: Path) -> list[Path]:
    """The rule's script, and the files of its language that it may import from its directory."""
    name = job.format_wildcards(str(job.rule.script))
    script = Path(os.path.normpath(basedir / name))
    if os.path.isabs(name) or not script.is_file():
        raise refusal(job, f"its script {name} is not a file with a relative path")

    # Searching all of the working directory would take long, and find virtual environments.
    packages = [path.parent for path in script.parent.glob("*/__init__.py") if script.suffix == ".py"]
    return [*script.parent.glob(f"*{script.suffix}"), *(file for path in packages for file in path.rglob("*.py"))]


def _on_device(path: Path) -> Path:
    if path.is_relative_to(Path.cwd()):
        return path.relative_to(Path.cwd())
    return OWN / "sources" / path.relative_to(path.anchor)


def _function(job: Job) -> dict[str, Any]:
    """The rule's function, and the global variables that only its strings name, as in ``shell("echo {NAME}")``."""
    function = job.rule.run_func
    names = {name for text in _strings(function.__code__) for name in re.findall(r"\{(\w+)", text)}
    names = names.intersection(function.__globals__).difference(function.__code__.co_varnames)
    return {"function": function, "variables": {name: function.__globals__[name] for name in names}}


def _strings(code: CodeType) -> Iterator[str]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _strings(constant)
        elif isinstance(constant, str):
            yield constant


def _pickled(job: Job, value: object) -> bytes:
    # Snakemake loads this package at each start, whatever the executor.
    try:
        import cloudpickle
    except ImportError:
        raise refusal(job, "it needs `pip install cloudpickle`") from None

    class JobPickler(cloudpickle.Pickler):  # type: ignore[misc]
        def reducer_override(self, value: object) -> Any:
            if isinstance(value, _IOFile):
                return str, (str(value),)
            if value is job.rule.workflow:
                raise TypeError("pass what it needs of `workflow`, `rules` or `checkpoints` in `params:`")
            # cloudpickle drops the name of the file, by which Snakemake finds the line of an error.
            if isinstance(value, CodeType):
                return marshal.loads, (marshal.dumps(value),)
            # Functions and classes of a Snakefile have no module. cloudpickle sends those of `__main__` as code.
            if isinstance(value, (FunctionType, type)) and getattr(value, "__module__", "") is None:
                value.__module__ = "__main__"
            return super().reducer_override(value)

    for module in _own_modules(job):
        cloudpickle.register_pickle_by_value(module)

    file = io.BytesIO()
    try:
        JobPickler(file).dump(value)
    except Exception as error:
        raise refusal(job, f"its code uses a value that cannot be sent ({error})") from None
    return file.getvalue()


def _own_modules(job: Job) -> Iterator[Any]:
    """The modules that the Snakefile has imported from the workflow's directories."""
    directories = tuple(os.path.join(path, "") for path in (os.getcwd(), job.rule.workflow.basedir))
    installed = (os.path.join(sys.base_prefix, "lib"), os.path.join(sys.prefix, "lib"))
    for name, module in list(sys.modules.items()):
        file = getattr(module, "__dict__", {}).get("__file__") or ""
        is_installed = file.startswith(installed) or "-packages" in file
        if file.startswith(directories) and not is_installed and module.__name__ == name:
            yield module
