"""Prints the packages of this Python as JSON. The argument is a program that one of them may have installed."""

from __future__ import annotations

import sys

# The user's own modules must not replace those below.
sys.path[:] = [path for path in sys.path if path]

import json  # noqa: E402
import os  # noqa: E402
import re  # noqa: E402
from importlib.metadata import Distribution, distributions  # noqa: E402
from urllib.request import url2pathname  # noqa: E402


def name_in(text: str) -> str:
    return re.sub(r"[._-]+", "-", re.split(r"[^\w.-]", text)[0]).lower()


def requirement(name: str, found: Distribution) -> str | None:
    """None unless it is from an index, where its name could mean another project, or is editable in this folder."""
    source = json.loads(found.read_text("direct_url.json") or "{}")
    if not source:
        return f"{name}=={found.version.partition('+')[0]}"
    path = os.path.realpath(url2pathname(source["url"].replace("file://", "", 1)))
    is_here = source.get("dir_info", {}).get("editable") and (path + os.sep).startswith(os.getcwd() + os.sep)
    return f"-e ./{os.path.relpath(path)}" if is_here else None


def has_installed(found: Distribution, program: str) -> bool:
    if not program or os.path.basename(program) + "," not in (found.read_text("RECORD") or ""):
        return False
    return any(os.path.realpath(str(file.locate())) == program for file in found.files or [])


def is_of_system(found: Distribution) -> bool:
    return (found.read_text("INSTALLER") or "").strip() != "conda" and str(found.locate_file("")).startswith("/usr/lib")


def roots(projects: dict[str, Distribution]) -> list[str]:
    """The projects that bring the others, of which another platform may need different ones."""
    needs = {
        name: {name_in(line) for line in found.requires or [] if "extra" not in line.partition(";")[2]}
        for name, found in projects.items()
    }
    needed = {name for names in needs.values() for name in names}
    chosen = []
    for name in sorted(needs, key=lambda name: (name in needed, name)):
        chosen += [name] if name in needs else []
        reached = [name]
        while reached:
            reached += needs.pop(reached.pop(), ())
    return chosen


def main(program: str) -> None:
    is_virtual = sys.prefix != sys.base_prefix
    # The first of two with one name is the one that Python imports.
    everything = {name_in(found.metadata["Name"] or ""): found for found in reversed(list(distributions()))}
    projects = {
        name: found
        for name, found in everything.items()
        if (found.read_text("INSTALLER") or "").strip() not in ("", "conda", "debian", "rpm", "brew")
    }
    # A Python of apt or rpm may have packages from pip, too.
    of_system = [name for name, found in everything.items() if name not in projects and is_of_system(found)]
    owner = next((name for name, found in projects.items() if has_installed(found, program)), None)
    lines = {name: line for name, found in projects.items() if (line := requirement(name, found))}
    is_alone = owner is not None and not is_virtual
    wanted = [] if is_alone else [name for name in roots({name: projects[name] for name in lines}) if name != "pip"]
    answer = {
        "python": "{}.{}".format(*sys.version_info),
        "is_virtual": is_virtual,
        "owner": owner and (f"{owner}=={projects[owner].version}" if owner in lines else owner),
        "requirements": sorted({lines[name] for name in [*wanted, owner or ""] if name in lines}),
        "constraints": [line for line in lines.values() if not line.startswith("-")],
        "of_system": [] if is_alone else sorted(of_system),
        "left_out": sorted(name for name in projects if name not in lines and (name == owner or not is_alone)),
    }
    print(json.dumps(answer))


main(sys.argv[1] and os.path.realpath(sys.argv[1]))
