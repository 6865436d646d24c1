"""Prints generated requirements files and scripts as JSON, each with the entries that pip's parser, or the reference
implementation of PEP 723, finds in it; null if they refuse it.

Usage: python3 oracle.py requirements|scripts CASES SEED
"""

import json
import os
import random
import re
import sys
import tempfile

import tomllib
from pip._internal.req.constructors import install_req_from_line, install_req_from_parsed_requirement
from pip._internal.req.req_file import parse_requirements

kind, cases = sys.argv[1], int(sys.argv[2])
random.seed(int(sys.argv[3]))
os.environ["PINNED"] = "4.2"
pick = random.choice


def maybe(text, share=0.3):
    return text if random.random() < share else ""


def space():
    return pick(["", "", " ", "  ", "\t"])


def comparison(operator):
    release = pick(["1.0", "2.31.0", "10.4", "2024.1.1", "1!2.0", "${PINNED}" if kind == "requirements" else "4.2"])
    endings = ["", "", "", "rc1", ".post2", "b3.dev4", "-1", "A1"] + [".*", "+cpu.1"] * (operator in ("==", "!="))
    return operator + space() + release + pick(endings)


def marker(depth=0):
    if depth < 2 and random.random() < 0.3:
        both = f"{marker(depth + 1)} {pick(['and', 'or'])} {marker(depth + 1)}"
        return pick([both, f"({space()}{both})"])
    name, value = pick(
        [("python_version", "3.12"), ("sys_platform", "win32"), ("os.name", "nt"), ("platform_machine", "x86_64 arm64")]
    )
    quote, operator = pick("'\""), pick(["==", "!=", "<", ">=", " in ", " not in "])
    return (space() + operator + space()).join(random.sample([name, quote + value + quote], 2))


def requirement(has_extras=True):
    name = pick(["numpy", "Pillow", "typing_extensions", "zope.interface", "ruamel.yaml", "A-_b", "x", "3to2"])
    extras = "[" + f"{space()},{space()}".join(random.sample(["socks", "Dev_Tools", "a1"], random.randint(1, 3))) + "]"
    operators = random.sample(["==", "!=", ">=", "<=", "<", ">", "~="], random.randint(0, 3))
    versions = f"{space()},{space()}".join(map(comparison, operators))
    versions = f"({versions})" if versions and random.random() < 0.1 else versions
    return (
        name + maybe(space() + extras, 0.3 * has_extras) + space() + versions + maybe(f"{space()};{space()}{marker()}")
    )


def requirements_file(files, name, are_constraints):
    lines = []
    for _ in range(random.randint(1, 6)):
        line = pick(
            [requirement(not are_constraints)] * 6 + ["", "# café \\", "--prefer-binary", "--only-binary :all:", "-r"]
        )
        if line == "-r" and len(name) < 20:
            option = pick(["-r ", "-r", "--requirement=", "--requirement ", "-c ", "--constraint="])
            other = pick(["", "d/"]) + f"{len(files)}{pick(['', ' b'])}.txt"
            files[path := os.path.join(os.path.dirname(name), other)] = b""
            requirements_file(files, path, option.startswith(("-c", "--c")))
            line = option + pick([f'"{other}"', f"'{other}'", other.replace(" ", "\\ ")])
        elif line == "-r":
            line = ""
        elif line[:1].isalnum():
            line += maybe(
                f" \\\n    --hash=sha256:{'ab' * 32} \\\n    --hash sha256:{'cd' * 32}" + maybe(" \\\n  # via a"), 0.15
            )
            at = random.randrange(len(line))
            line = line[:at] + maybe("\\\n", 0.15 * ("\n" not in line)) + line[at:]
        lines.append(space() + line + maybe(pick([" # why", "\t#-r x", " "])))
    text = ("\n".join(lines) + maybe("\n", 0.8)).replace("\n", pick(["\n", "\n", "\r\n", "\r"]))
    mark, encoding = pick([("", "utf-8")] * 3 + [("\ufeff", name) for name in ("utf-8", "utf-16-le", "utf-16-be")])
    files[name] = (mark + text).encode(encoding)


def entry(found, start="pip:"):
    """The spelling of rc-node, without parentheses: pip drops some of them."""

    def plain(name):
        return re.sub(r"[-_.]+", "-", name).lower()

    extras = "[" + ",".join(sorted(map(plain, found.extras))) + "]" if found.extras else ""
    versions = ",".join(sorted(str(one).lower() for one in found.specifier))
    return re.sub(
        "[()]", "", start + plain(found.name) + extras + versions + (f"; {found.markers}" if found.markers else "")
    )


def requirements_case():
    files = {"r.txt": b""}
    requirements_file(files, "r.txt", False)
    is_damaged = random.random() < 0.3 and files["r.txt"].isascii()
    if is_damaged:
        at = random.randint(0, len(files["r.txt"]))
        files["r.txt"] = (
            files["r.txt"][:at] + pick([*list("#;,=[]() \\'x"), ""]).encode() + files["r.txt"][at + pick([0, 1]) :]
        )
    with tempfile.TemporaryDirectory() as folder:
        for name, content in files.items():
            os.makedirs(os.path.dirname(path := os.path.join(folder, name)), exist_ok=True)
            with open(path, "wb") as file:
                file.write(content)
        try:
            found = map(
                install_req_from_parsed_requirement, parse_requirements(os.path.join(folder, "r.txt"), session=None)
            )
            entries = [entry(one, "pip-constraint:" if one.constraint else "pip:") for one in found]
        except Exception:
            entries = None
    return {
        "files": {name: list(content) for name, content in files.items()},
        "entries": entries,
        "is_damaged": is_damaged,
    }


def read(script):
    """The reference implementation of PEP 723, which is in the public domain."""
    pattern = r"(?m)^# /// (?P<type>[a-zA-Z0-9-]+)$\s(?P<content>(^#(| .*)$\s)+)^# ///$"
    matches = [match for match in re.finditer(pattern, script) if match.group("type") == "script"]
    if len(matches) > 1:
        raise ValueError("Multiple script blocks found")
    if not matches:
        return {}
    lines = matches[0].group("content").splitlines(keepends=True)
    return tomllib.loads("".join(line[2:] if line.startswith("# ") else line[1:] for line in lines))


def script_case():
    odd = [
        "# ///",
        "# /// script",
        "# /// other",
        "#",
        "#x",
        "",
        "# /// ",
        "import os",
        " # ///",
        "# # note",
        "# ///script",
    ]
    lines = []
    for _ in range(pick([0, 1, 1, 1, 1, 2])):
        listed = [json.dumps(requirement()) + "," for _ in range(random.randint(0, 3))]
        fields = [
            [f'requires-python = "{pick([">=3.11", "<3.14, >= 3.9", "==3.12.*", "~=3.10"])}"'],
            ["dependencies = [", *listed, "]"],
        ]
        fields = random.sample([*fields, ['note = """', "///", '"""']], random.randint(0, 3))
        lines += [
            "# /// script",
            *(f"# {line}" for field in fields for line in field),
            "# ///",
            pick(["", "pass", "# more"]),
        ]
    for _ in range(pick([0, 0, 1, 2, 3])):
        lines.insert(random.randint(0, len(lines)), pick(odd))
    text = "\n".join(lines[: pick([None, -1])])
    try:
        header = read(text)
        entries = [entry(install_req_from_line(line)) for line in header.get("dependencies", [])]
        if "requires-python" in header:
            entries.insert(0, entry(install_req_from_line("python" + header["requires-python"]), ""))
    except ValueError:
        entries = None
    content = (maybe("\ufeff") + text.replace("\n", pick(["\n", "\r\n"]))).encode()
    return {"files": {"s.py": list(content)}, "entries": entries, "is_damaged": False}


json.dump([requirements_case() if kind == "requirements" else script_case() for _ in range(cases)], sys.stdout)
