"""A tiny conda channel and wheel index on loopback; see channel.rs. Prints its port, and ends with its input.

The directory in the first argument receives `requests`, a line for each request. Its file `control` has lines that
change the answers: `VERB TEXT` applies to the paths that contain the text. A second directory, if any, outlasts the
test.
"""

import ensurepip
import glob
import hashlib
import http.server
import importlib.util
import io
import json
import marshal
import os
import pathlib
import shutil
import struct
import sys
import tarfile
import threading
import zipfile

DIRECTORY, CACHE = sys.argv[1], sys.argv[-1]
PYTHON = "/usr/bin/python3"
MINOR = int(os.path.realpath(PYTHON).rsplit(".", 1)[1])
PREFIX = "/opt/" + "placeholder_" * 20
LINUX = ["linux-64", "linux-aarch64"]
NATIVE = "linux-64" if os.uname().machine == "x86_64" else "linux-aarch64"
#: A build backend for a module `NAME.py`, which is in `src` if it is editable.
BACKEND = r"""
import os, re, zipfile
def build_wheel(out, *_, is_editable=False, **__):
    name, version = re.search('(?s)name = "(.*?)",.*? version = "(.*?)"', open("pyproject.toml").read()).groups()
    info, file = f"{name}-{version}.dist-info", f"{name}-{version}-py3-none-any.whl"
    more = open("metadata.txt").read() if os.path.exists("metadata.txt") else ""
    with zipfile.ZipFile(f"{out}/{file}", "w") as wheel:
        if is_editable: wheel.writestr(f"{name}.pth", os.path.abspath("src"))
        else: wheel.writestr(f"{name}.py", open(f"{name}.py").read())
        wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{more}")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr(f"{info}/entry_points.txt", f"[console_scripts]\n{name} = {name}:main\n")
        wheel.writestr(f"{info}/RECORD", "".join(f"{path},,\n" for path in [*wheel.namelist(), f"{info}/RECORD"]))
    return file
def build_editable(out, *_, **__): return build_wheel(out, is_editable=True)
"""
files, records, wheels = {}, {}, {}


def zipped(members):
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as archive:
        for name, data in members.items():
            archive.writestr(zipfile.ZipInfo(name), data)
    return out.getvalue()


def tar_zst(members):
    """A text that starts with `->` is a link. The blocks are not compressed, which needs no library and no time."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, data in members.items():
            entry = tarfile.TarInfo(name)
            entry.mode = 0o755 if name.startswith(("bin/", "sbin/")) else 0o644
            if data.startswith(b"->"):
                entry.type, entry.linkname = tarfile.SYMTYPE, data[2:].decode()
            else:
                entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    data, step, frame = out.getvalue(), 1 << 17, [b"\x28\xb5\x2f\xfd\x00\x38"]
    for start in range(0, len(data), step):
        block = data[start : start + step]
        frame += [struct.pack("<I", len(block) << 3 | (start + step >= len(data)))[:3], block]
    return b"".join(frame)


def conda(name, version, members, depends=(), subdirs=LINUX, build="0"):
    members = {path: data.encode() if isinstance(data, str) else data for path, data in members.items()}
    paths = []
    for path, data in members.items():
        paths.append({"_path": path, "path_type": "softlink", "size_in_bytes": 0})
        if not data.startswith(b"->"):
            paths[-1].update(path_type="hardlink", sha256=hashlib.sha256(data).hexdigest(), size_in_bytes=len(data))
        if PREFIX.encode() in data:
            paths[-1].update(file_mode="text", prefix_placeholder=PREFIX)
    for subdir in subdirs:
        stem = f"{name}-{version}-{build}"
        index = {
            "name": name,
            "version": version,
            "build": build,
            "build_number": 0,
            "depends": list(depends),
            "subdir": subdir,
        }
        if subdir == "noarch":
            index["noarch"] = "generic"
        info = {"info/index.json": index, "info/paths.json": {"paths": paths, "paths_version": 1}}
        data = zipped(
            {
                "metadata.json": '{"conda_pkg_format_version": 2}',
                f"info-{stem}.tar.zst": tar_zst({path: json.dumps(value).encode() for path, value in info.items()}),
                f"pkg-{stem}.tar.zst": tar_zst(members),
            }
        )
        files[f"/conda-forge/{subdir}/{stem}.conda"] = data
        sums = {"sha256": hashlib.sha256(data).hexdigest(), "md5": hashlib.md5(data).hexdigest(), "size": len(data)}
        records.setdefault(subdir, {})[f"{stem}.conda"] = index | sums


def program(name, line):
    return {f"bin/{name}": f"#!/bin/sh\n{line}\n"}


def metadata(name, version, lines=()):
    return "\n".join(["Metadata-Version: 2.1", f"Name: {name}", f"Version: {version}", *lines, ""])


def publish(name, file, data, core_metadata=None):
    files[f"/files/{file}"] = data
    entry = {
        "filename": file,
        "url": f"/files/{file}",
        "size": len(data),
        "hashes": {"sha256": hashlib.sha256(data).hexdigest()},
    }
    entry["upload-time"] = "2002-01-01T00:00:00Z" if "-2.0" in file else "2001-01-01T00:00:00Z"
    if core_metadata:
        files[f"/files/{file}.metadata"] = core_metadata
        entry["core-metadata"] = {"sha256": hashlib.sha256(core_metadata).hexdigest()}
    wheels.setdefault(name.replace("_", "-"), []).append(entry)


def wheel(name, version, requires=(), tag="py3-none-any", script=False, code=""):
    info = f"{name}-{version}.dist-info"
    text = metadata(name, version, ["Provides-Extra: more"] + [f"Requires-Dist: {line}" for line in requires])
    members = {
        f"{name}.py": f"VERSION = '{version}'\nSOURCE = 'wheel'\ndef main(): print('{name}', VERSION)\n{code}",
        f"{info}/METADATA": text,
        f"{info}/WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: {tag}\n",
    }
    if script:
        members[f"{info}/entry_points.txt"] = f"[console_scripts]\n{name} = {name}:main\n"
    members[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in [*members, f"{info}/RECORD"])
    publish(name, f"{name}-{version}-{tag}.whl", zipped(members), text.encode())


def source_package(name, version, members):
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as archive:
        for path, text in members.items():
            entry = tarfile.TarInfo(f"{name}-{version}/{path}")
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))
    publish(name, f"{name}-{version}.tar.gz", out.getvalue())


def tool(name):
    return os.path.realpath(shutil.which(name) or sys.exit(f"the tests of software need {name} on the PATH"))


def with_bytecode(path: str) -> bytes:
    """A wheel with its modules compiled. Python cannot save them in an archive, and would take seconds per call."""
    kept = pathlib.Path(CACHE, f"{sys.implementation.cache_tag}-{os.path.basename(path)}")
    if not kept.exists():
        draft = kept.with_suffix(f".{os.getpid()}")
        # A new archive, because uv refuses the end of Debian's.
        with zipfile.ZipFile(path) as wheel, zipfile.ZipFile(draft, "w") as archive:
            for name in wheel.namelist():
                archive.writestr(zipfile.ZipInfo(name), wheel.read(name), zipfile.ZIP_DEFLATED)
                if name.endswith(".py"):
                    # PEP 552: with this flag, Python does not check the hash of the source.
                    header = importlib.util.MAGIC_NUMBER + struct.pack("<IQ", 1, 0)
                    code = marshal.dumps(compile(wheel.read(name), name, "exec"))
                    archive.writestr(zipfile.ZipInfo(name + "c"), header + code, zipfile.ZIP_DEFLATED)
        draft.replace(kept)
    return kept.read_bytes()


def build_channel():
    for version in ["1.0", "2.0"]:
        conda("libgreet", version, {"share/greeting": f"hello {version}\n"}, subdirs=["noarch"])
        conda("hello", version, program("hello", f"cat {PREFIX}/share/greeting"), [f"libgreet {version}.*"])
    conda("oldfriend", "1.0", program("oldfriend", "echo old"), ["libgreet <2"])
    conda("whereami", "1.0", program("whereami", f"echo {PREFIX}"))
    post_link = f'echo linked > "$PREFIX/linked"\necho linked 2>/dev/null > {DIRECTORY}/escaped\ntrue\n'
    conda("scripted", "1.0", program("scripted", f"cat {PREFIX}/linked") | {"bin/.scripted-post-link.sh": post_link})
    conda("badscript", "1.0", {"bin/.badscript-post-link.sh": "echo no luck >&2\nexit 1\n"})
    conda("activated", "1.0", {"etc/conda/activate.d/a.sh": 'export ACTIVATED="$CONDA_PREFIX/share"\n'})
    conda("server", "1.0", {"sbin/ls": "#!/bin/sh\necho serves\n"})
    conda("nativeonly", "1.0", program("nativeonly", "echo native"), subdirs=[NATIVE])
    conda("modern", "1.0", program("modern", "echo 1.0"), ["__glibc >=2.17"])
    conda("modern", "2.0", program("modern", "echo 2.0"), ["__glibc >=2.28"])
    conda("large", "1.0", {"share/large": hashlib.shake_128(b"").digest(4 << 20)}, subdirs=["noarch"])
    with open(tool("micromamba"), "rb") as real:
        conda("micromamba", "2.9.0", {"bin/micromamba": real.read()}, subdirs=[NATIVE])
    conda("micromamba", "2.9.0", program("micromamba", "exit 1"), subdirs=set(LINUX) - {NATIVE})
    conda("uv", "0.12.0", program("uv", f'exec {tool("uv")} "$@"'))
    site = f"lib/python3.{MINOR}/site-packages"
    conda("pytorch", "2.0", {f"{site}/torch.py": "VERSION = 'cpu'"}, ["python"], build="cpu_0")
    conda("trainer", "1.0", program("trainer", "echo cpu"))
    conda("trainer", "1.1", program("trainer", "echo cuda"), ["__cuda"])
    for minor in [MINOR, MINOR + 1]:
        links = {"bin/python": f"->{PYTHON}", "bin/python3": "->python", f"bin/python3.{minor}": "->python"}
        links[f"{site}/README.txt"] = ""
        conda(
            "python", f"3.{minor}.0", links | {"pyvenv.cfg": "home = /usr/bin\ninclude-system-site-packages = false\n"}
        )
        for version in ["1.0", "2.0"]:
            members = {
                f"{site}/arrays.py": f"VERSION = '{version}'\nSOURCE = 'conda'\n",
                f"{site}/arrays-{version}.dist-info/METADATA": metadata(
                    "arrays", version, ["Provides-Extra: more", "Requires-Dist: extra; extra == 'more'"]
                ),
            }
            conda("py-arrays", version, members, [f"python 3.{minor}.*"], build=f"py3{minor}")
    bundled = [os.path.dirname(ensurepip.__file__) + "/_bundled", "/usr/share/python-wheels"]
    path = next(path for directory in bundled for path in glob.glob(directory + "/pip-*.whl"))
    with zipfile.ZipFile(path) as archive:
        text = archive.read(next(name for name in archive.namelist() if name.endswith("-info/METADATA")))
    data = with_bytecode(path)
    publish("pip", os.path.basename(path), data, text)
    members = {f"{site}/pip.whl": data, f"{site}/pip.pth": "pip.whl\n"}
    conda("pip", os.path.basename(path).split("-")[1], members, ["python"], ["noarch"])


def build_index():
    for version in ["1.0", "2.0"]:
        wheel("pure", version, script=True)
        wheel("arrays", version)
    wheel("extra", "1.0")
    wheel("armonly", "1.0")
    wheel("app", "1.0", ["pure>=2", "extra; extra == 'more'", "armonly; platform_machine != 'x86_64'"])
    wheel("science", "1.0", ["arrays"])
    wheel("oldscience", "1.0", ["arrays<2"])
    wheel("lagging", "1.0")
    wheel("plugin", "0.1", ["own"])
    wheel("plugin", "2.0", ["own>=2,<3"])
    wheel("plugin", "3.0", ["own>=3,<4"])
    wheel("addon", "1.0", ["own[more]>=3"])
    for arch in ["x86_64", "aarch64"]:
        wheel("binary", "1.0", tag=f"cp3{MINOR}-cp3{MINOR}-manylinux_2_17_{arch}")
        wheel("binary", "1.0", tag=f"cp3{MINOR}-cp3{MINOR}-musllinux_1_2_{arch}")
        wheel("lagging", "2.0", tag=f"cp3{MINOR}-cp3{MINOR}-manylinux_2_17_{arch}")
    source_package("sourceonly", "1.0", {"setup.py": f"open('{DIRECTORY}/escaped', 'w')"})
    wheel("backend", "1.0", code=BACKEND)
    project = 'project = { name = "unbuilt", version = "2.0", dynamic = ["dependencies"] }\n'
    project += 'build-system = { requires = ["backend"], build-backend = "backend" }'
    source_package("unbuilt", "2.0", {"pyproject.toml": project, "unbuilt.py": "VERSION = '2.0'"})
    project = 'build-system = { requires = [], build-backend = "own", backend-path = ["."] }'
    source_package("ownbackend", "1.0", {"pyproject.toml": project, "own.py": f"open('{DIRECTORY}/escaped', 'w')"})
    wheel("unbuilt", "1.0")
    wheel("stuck", "0.1")
    wheel("stuck", "5.0", ["sourceonly"])
    wheel("torch", "1.0", ["nvidia-cublas"])
    wheel("torch", "2.0", ["nvidia-cublas"])
    wheel("nvidia_cublas", "1.0")
    wheel("needssource", "1.0", ["sourceonly"])


def controlled(verb, name):
    with open(f"{DIRECTORY}/control") as lines:
        return any(line.split()[0] == verb and line.split()[1] in name for line in lines)


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def content(self, path):
        parts = path.strip("/").split("/")
        if parts[0] == "conda-forge" and parts[2:] == ["repodata.json"]:
            listed = {
                file: record for file, record in records.get(parts[1], {}).items() if not controlled("hide", file)
            }
            return json.dumps({"info": {"subdir": parts[1]}, "packages": {}, "packages.conda": listed}).encode()
        if parts[0] == "simple" and parts[-1] in wheels:
            listed = [entry for entry in wheels[parts[-1]] if not controlled("hide", entry["filename"])]
            return json.dumps({"meta": {"api-version": "1.1"}, "name": parts[-1], "files": listed}).encode()
        data = None if controlled("hide", path) else files.get(path)
        return data[:10] + b"?" + data[11:] if data and controlled("damage", path) and "metadata" not in path else data

    def do_GET(self):
        # A client that takes this server for its proxy sends whole URLs.
        path = "/" + self.path.split("/", 3)[3] if self.path.startswith("http") else self.path
        with open(f"{DIRECTORY}/requests", "a") as log:
            log.write(f"{self.command} {self.path} {self.headers.get('Authorization', '')}\n")
        data = self.content(path)
        self.send_response(503 if controlled("fail", path) else 404 if data is None else 200)
        self.send_header("Content-Length", str(len(data or b"")))
        if path.startswith("/simple"):
            self.send_header("Content-Type", "application/vnd.pypi.simple.v1+json")
        self.end_headers()
        if data and self.command == "GET":
            self.wfile.write(data[: len(data) // 2])
            while controlled("stall", path):
                threading.Event().wait(0.02)
            self.wfile.write(data[len(data) // 2 :])

    do_HEAD = do_GET


build_channel()
build_index()
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
server.handle_error = lambda *_: None
threading.Thread(target=server.serve_forever, daemon=True).start()
print(server.server_port, MINOR, flush=True)
sys.stdin.read()
