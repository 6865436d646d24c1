"""Reads a job of Snakemake: where it runs, what it asks of a device, and why no device can run it."""

from __future__ import annotations

import os
import shlex
from pathlib import PurePath
from typing import Any

from snakemake_interface_common.exceptions import WorkflowError

#: A ``snakemake.jobs.Job``. The interface for plugins describes too little of it.
Job = Any


def refusal(job: Job, why: str) -> WorkflowError:
    advice = "To run it on this device, add `localrule: True` to the rule."
    return WorkflowError(f"rule {job.rule.name} cannot run on another device: {why}. {advice}")


def runs_here(job: Job) -> bool:
    # `job.is_local` holds for all jobs of a local executor.
    rule = job.rule
    return bool(rule.name in rule.workflow._localrules or rule.norun or rule.is_template_engine)


def needs_snakemake(job: Job) -> bool:
    """Whether the job is more than a line for the shell."""
    return not job.is_shell or job.benchmark is not None


def streams(job: Job) -> bool:
    """Whether the job must run at the same time as another one."""
    return bool(job.is_pipe or job.is_service or any(map(job.is_pipe_or_service_input, job.input)))


def check(job: Job) -> None:
    """Raises the refusal of a job that would not give the same files on another device."""
    for file in [*job.input, *job.products()]:
        path = PurePath(file)
        if path.is_absolute() or ".." in path.parts or not path.parts:
            raise refusal(job, f"{file} is not a relative path below the working directory")
        if file.is_storage and not file.storage_object.retrieve:
            raise refusal(job, f"it reaches the storage of {file} by itself")

    if streams(job):
        raise refusal(job, "it has a pipe or a service in common with another rule")

    for directive in ("wrapper", "notebook", "cwl"):
        if getattr(job.rule, directive):
            raise refusal(job, f"`{directive}:` is not supported")

    methods = {method.name for method in job.rule.workflow.deployment_settings.deployment_method}
    if "APPTAINER" in methods and job.container_img_url:
        raise refusal(job, "`container:` is not supported")
    if "ENV_MODULES" in methods and job.env_modules:
        raise refusal(job, "`envmodules:` is not supported")
    if "CONDA" in methods and job.rule.conda_env and not _software(job):
        raise refusal(job, "`conda:` names an environment of this device, not a file")


def _software(job: Job) -> list[str]:
    named = job.resources.get("software")
    if named is not None:
        return shlex.split(named)

    environment = job.conda_env_spec
    if environment and environment.is_file:
        return ["@" + os.path.abspath(environment.file.get_path_or_uri(secret_free=True))]
    return []


def _has_builtin_memory(job: Job) -> bool:
    """With any ``--default-resources``, Snakemake adds 1000 MB or more, which would exclude small devices."""
    memory = job.rule.resources["mem_mb"]
    default = job.rule.workflow.resource_settings._parsed_default_resources.get("mem_mb")
    # A default of the user's is a number, or has its text.
    return memory.is_evaluable() and memory._value is default._value and memory.raw is None


def options(job: Job) -> list[str]:
    """The options of ``exec``, except for the files."""
    resources = job.resources
    words = [f"--name={job.rule.name[:64]}", *(f"--with={package}" for package in _software(job))]
    words += [f"--env={name}" for name in sorted(job.rule.workflow.envvars)]

    if job.threads:
        words.append(f"--cores={job.threads}")
    if resources.get("mem_mb") and not _has_builtin_memory(job):
        words.append(f"--memory={resources.mem_mb}MB")
    if resources.get("runtime"):
        words.append(f"--timeout={resources.runtime}m")
    if resources.get("gpu"):
        words.append("--gpu")

    return [*words, *shlex.split(resources.get("rc_node", ""))]
