"""Writes an empty wheel for each Python project in the unpacked conda packages below the first argument, and prints
`PACKAGE PROJECT VERSION URL` for it. Only metadata is read; nothing of the packages is imported."""

import importlib.metadata
import pathlib
import re
import sys
import zipfile

from pip._vendor.packaging.version import InvalidVersion, Version

root = pathlib.Path(sys.argv[1])
seen = set()
for site in sorted([*root.glob("*/site-packages"), *root.glob("*/lib/python*/site-packages")]):
    for found in importlib.metadata.distributions(path=[str(site)]):
        try:
            name = re.sub(r"[-_.]+", "-", found.metadata["Name"]).lower()
            version = str(Version(found.version))
        except (InvalidVersion, KeyError, OSError, TypeError, ValueError):
            continue
        if name in seen or not re.fullmatch(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?", name):
            continue
        seen.add(name)
        lines = ["Metadata-Version: 2.1", f"Name: {name}", f"Version: {version}"]
        lines += [f"Provides-Extra: {extra}" for extra in found.metadata.get_all("Provides-Extra") or []]
        # conda has satisfied the other requirements in its own way.
        lines += [
            f"Requires-Dist: {line}"
            for line in found.requires or []
            if re.search(r";.*\bextra\b", line) and "@" not in line
        ]
        stem = f"{name.replace('-', '_')}-{version}"
        path = root / f"{stem}-py3-none-any.whl"
        with zipfile.ZipFile(path, "w") as wheel:
            wheel.writestr(f"{stem}.dist-info/METADATA", "\n".join(lines) + "\n")
            wheel.writestr(f"{stem}.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
            wheel.writestr(
                f"{stem}.dist-info/RECORD",
                "".join(f"{stem}.dist-info/{file},,\n" for file in ["METADATA", "WHEEL", "RECORD"]),
            )
        print(site.relative_to(root).parts[0], name, version, path.as_uri())
