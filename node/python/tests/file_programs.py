"""Generates programs whose functions work on files, for the comparison with the standard pool."""

import random

#: Lengths at which a file or a report travels in another way. The last one makes a program slow.
THRESHOLDS = [12 << 10, 24 << 10, 36 << 10, 256 << 10, 1 << 20, 64 << 20]
FILES = ["a", "b c", "d/a", "d/b", "d/e/a", "f/a", "f/g/h/a"]
LINKS = {"la": "d/a", "ld": "d/e", "f/up": "../d", "d/e/back": "../b", "dead": "nowhere", "f/far": "../../far"}
PATHS = [*FILES, *FILES, "la", "dead", "ld/a", "ld/../b", "f/up/a", "f/far/a", "d/e/back", "new", "d/new", "f/g/new"]
DIRECTORIES = ["d", "d/e", "f", "f/g", "ld", "many", "made"]
OPERATIONS = [
    "crc(Path({p}).read_bytes())",
    "Path({p}).write_bytes(data({n}))",
    "append({p}, data({n}))",
    "Path({p}).write_bytes(Path({p}).read_bytes()[::-1])",
    "os.truncate({p}, {n})",
    "os.remove({p})",
    "os.replace({p}, {q})",
    "os.chmod({p}, 0o700)",
    "os.symlink({q}, {p})",
    "(os.remove({p}), os.mkdir({p}))",
    "(os.path.islink({p}), os.path.isfile({p}) and os.lstat({p}).st_size)",
    "shutil.copy2({p}, {q})",
    "os.rename({d}, {e})",
    "os.rmdir({d})",
    "shutil.rmtree({d})",
    "(shutil.rmtree({d}), Path({d}).write_bytes(data({n})))",
    "shutil.copytree({d}, 'copy{k}', symlinks=True)",
    "sorted((top, sorted(below), sorted(names)) for top, below, names in os.walk({d}))",
    "(members(shutil.make_archive('packed', 'tar', '.', {d})), shutil.rmtree({d}))",
    "(run('tar', 'cf', 'packed.tar', {d}), members('packed.tar'), run('rm', '-r', {d}))",
    "(Path('job.sh').write_text('cp -r %s copy{k}' % {d}), run('sh', 'job.sh'))",
    "run('cp', '-a', {d}, 'copy{k}')",
    "run('mv', {d}, 'moved{k}')",
    "run('mv', {p}, {q})",
    "run('gzip', '-n', {p})",
    "run('sh', '-c', 'find %s -type f | sort' % {d})",
    "run('sh', '-c', 'cd %s && cat * | cksum' % {d})",
    "run('sh', '-c', 'echo more >> \"%s\"' % {p})",
]
HEAD = """POOL
import os, shutil, subprocess, tarfile
from pathlib import Path
from zlib import crc32 as crc
def data(length): return (b"%d," % length * length)[:length] if length < 99 else b"%9d" % length + b"x" * (length - 9)
def append(path, more):
    with open(path, "ab") as file: file.write(more)
def run(*words):
    done = subprocess.run(words, capture_output=True)
    return done.returncode, done.stdout
def members(path):
    with tarfile.open(path) as tar:
        found = sorted((m.name, m.type, m.linkname, m.isfile() and crc(tar.extractfile(m).read())) for m in tar)
    os.remove(path)
    return found
def attempt(step):
    try: return step()
    except OSError as error: return type(error).__name__
os.mkdir("work"); os.chdir("work")
"""


def generated(seed: int, thresholds: list[int]) -> dict[str, str]:
    """The calls take turns with the script, which changes the same files."""
    choice = random.Random(seed).choice

    def length() -> int:
        return choice([1, 256 << 10, *thresholds]) + choice([-1, 0, 1])

    def step(number: int) -> str:
        # A name in the code brings its file along, and a computed one does not.
        paths = [choice(PATHS), choice(PATHS), choice(DIRECTORIES), choice(DIRECTORIES)]
        spelled = [choice([repr(path), f"{path.upper()!r}.lower()"]) for path in paths]
        return f"attempt(lambda: {choice(OPERATIONS).format(**dict(zip('pqde', spelled)), n=length(), k=number)})"

    count, size = choice([(3, 1), (201, 1), (24, (256 << 10) + 1), (25, (256 << 10) + 1)])
    lengths = {name: length() for name in [*FILES, "../far/a"]} | {f"many/{n}": size + n for n in range(count)}
    lines = [
        f"for name, length in {lengths}.items():",
        "    Path(name).parent.mkdir(parents=True, exist_ok=True); Path(name).write_bytes(data(length))",
        f"for name, target in {LINKS}.items(): os.symlink(target, name)",
        *(f"def call{n}(): return {step(n)}, {step(n + 10)}" for n in range(6)),
        f"with Pool(1, **({choice([{}, {'warm': '5s'}])} if Pool.__name__ == 'Executor' else {{}})) as pool:",
        *(f"    print(pool.submit(call{n}).result(), {choice([None, step(n + 20)])})" for n in range(6)),
    ]
    return {choice(["main.py", "bin/main.py"]): HEAD + "\n".join(lines) + "\n"}
