"""Runs a cluster of the .zip under Wine and a node on Linux. `.ci/windows test` starts it.

windows.py ZIP LINUX_PROGRAM [TEST...]
"""

import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
import unittest
import zipfile
from contextlib import suppress
from pathlib import Path
from xml.etree import ElementTree

DRIVE = Path(os.environ["RC_WINE_ROOT"], "prefix/drive_c")
# Many users have a space and an accent in their name.
HOME = DRIVE / "Zoë Test"
ON_WINDOWS = ("--only-devices", "win")
WAIT_SECONDS = 240
# A function `f` that returns 42.
MODULE = "AGFzbQEAAAABBQFgAAF/AwIBAAcFAQFmAAAKBgEEAEEqCw=="
os.environ.update(RC_NODE_NO_MDNS="true", RC_NODE_LISTEN="127.0.0.1:0", RC_NODE_HTTP="off")


def windows_path(path):
    return "C:\\" + str(path.relative_to(DRIVE)).replace("/", "\\")


def until(condition):
    end = time.monotonic() + WAIT_SECONDS
    while not (found := condition()):
        assert time.monotonic() < end, "the wait has ended"
        time.sleep(0.3)
    return found


def processes(word):
    """The processes that have this argument. Those of Wine are processes of Linux, too."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            if word.encode() in file.read_bytes().split(b"\0"):
                found.append(int(file.parent.name))
    return found


class Device:
    def __init__(self, name, program, is_windows=False):
        self.name, self.data, self.log, self.node = name, HOME / name, HOME / f"{name}.log", None
        self.words = [*program, "--data-dir", windows_path(self.data) if is_windows else str(self.data)]

    def say(self, *words, **options):
        options.setdefault("input", b"")
        return subprocess.run([*self.words, *words], capture_output=True, timeout=WAIT_SECONDS, **options)

    def run(self, *words, **options):
        said = self.say(*words, **options)
        assert said.returncode == 0, said
        return said.stdout.decode()

    def start(self):
        with open(self.log, "ab") as log:
            words = [*self.words, "--name", self.name, "--allow", "command"]
            env = {**os.environ, "WINEDEBUG": "-all,+powermgnt"}
            self.node = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=HOME, env=env)
        until(lambda: b"Ctrl-C stops" in self.log.read_bytes() or self.node.poll() is not None)
        assert self.node.poll() is None, self.log.read_text(errors="replace")

    def join(self, other):
        self.run("join", next(word for word in other.run("invite").split() if word.startswith("rc1")))
        self.start()
        until(lambda: self.reaches(other) and other.reaches(self))

    def reaches(self, other):
        return self.say("submit", "echo", "--only-devices", other.name, "--wait").returncode == 0

    def kill(self):
        self.node.kill()
        self.node.wait()
        self.log.unlink()


def setUpModule():
    global linux, win, installed, program
    shutil.rmtree(HOME, ignore_errors=True)
    with zipfile.ZipFile(ZIP) as archive:
        archive.extractall(HOME)
    os.chdir(HOME)
    installed = HOME / Path(ZIP).stem
    program = ["wine", windows_path(installed / "rc-node.exe")]
    linux, win = Device("linux", [LINUX]), Device("win", program, is_windows=True)
    linux.start()
    win.join(linux)


def tearDownModule():
    win.kill()
    linux.kill()


class WindowsTest(unittest.TestCase):
    def setUp(self):
        (HOME / self._testMethodName[:40]).mkdir()
        os.chdir(HOME / self._testMethodName[:40])

    def write(self, files):
        for name, content in files.items():
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            Path(name).write_bytes(content if isinstance(content, bytes) else content.encode())

    def python(self, code, *words, flags=(), **options):
        return linux.say("exec", *ON_WINDOWS, *flags, "--", "python", "-c", code, *words, **options)

    def fails(self, said, words):
        self.assertNotEqual(said.returncode, 0, said)
        self.assertIn(words, " ".join((said.stdout + said.stderr).decode().split()))

    def test_arguments_input_and_variables_arrive(self):
        words = ["a b", 'say "hi"', "", "end\\", '\\"', "%PATH%", "*", "größe 漢", "two\nlines", "a&b|c"]
        code = (
            "import json, os, socket, sys; socket.socket(); os.urandom(1); env = os.environ;"
            "print(json.dumps([sys.argv[1:], sys.stdin.buffer.read().hex(), env['A'], env['SYSTEMROOT'].lower(),"
            "[env['TEMP'], env['USERPROFILE']] == [*map(os.path.abspath, ['../tmp', '../home'])], "
            "'RC_NODE_HTTP' in env]))"
        )
        data = b"\r\n\x1a\0" * 5000
        said = self.python(code, *words, flags=["-i", "--env", "A=ö"], input=data)
        self.assertEqual(json.loads(said.stdout or "0"), [words, data.hex(), "ö", "c:\\windows", True, False], said)
        said = self.python("import sys; sys.stdout.buffer.write(bytes(range(256)) * 4000)")
        self.assertTrue(said.stdout == bytes(range(256)) * 4000, said.stderr)

    def test_a_command_has_a_low_priority(self) -> None:
        """Wine ignores the priority among the flags of a new process, but can print the call."""
        only_this_call = ["/f", "/v", "RelayInclude", "/d", "KERNEL32.CreateProcessW"]
        subprocess.run(["wine", "reg", "add", r"HKCU\Software\Wine\Debug", *only_this_call], input=b"", check=True)

        alone = Device("alone", program, is_windows=True)
        said = alone.say("exec", "--", "cmd", "/c", "echo low", env={**os.environ, "WINEDEBUG": "-all,+relay"})
        call = next(line for line in said.stderr.split(b"\n") if b"Call " in line and b"echo low" in line)
        flags, below_normal = int(call.split(b",")[-5], 16), 0x4000
        self.assertTrue(said.returncode == 0 and flags & below_normal, said)

    def test_the_launcher_of_python_looks_among_the_runtimes_of_the_user(self) -> None:
        # The `install_dir` of Python's install manager.
        said = self.python("import os; print(os.path.expandvars(r'%LocalAppData%\\Python').lower())")
        self.assertRegex(said.stdout.decode(), r"^c:\\users\\[^\\]+\\appdata\\local\\python\s", said)

    def test_cmd_and_batch_files(self):
        def printed(*words, flags=()):
            return linux.run("exec", *ON_WINDOWS, *flags, "--", *words).split()

        self.assertEqual(printed("cmd", "/c", 'echo "a"& echo b'), ['"a"', "b"])
        self.assertEqual(printed("cmd", "/c", "echo", "a&echo", "&&", "echo", "b"), ['"a&echo"', "b"])
        self.write({"hello.cmd": "@echo hello %1\r\n", "script.py": ""})
        self.assertEqual(printed("hello", "a&b", flags=["--in", "hello.cmd"]), ["hello", '"a&b"'])
        self.fails(linux.say("exec", *ON_WINDOWS, "--in", "script.py", "--", "./script.py"), "interpreter")
        self.fails(linux.say("exec", *ON_WINDOWS, "--", "sort"), "write `.exe` after")
        self.assertEqual(linux.say("exec", *ON_WINDOWS, "--", "sort.exe").returncode, 0)

    def test_exit_codes(self):
        for code, expected in ((3, 3), (256, 1), (-1, 255), (0xC0000005, 139), (0xC0000135, 127)):
            said = self.python(f"import _winapi; _winapi.ExitProcess({code % 2**32})")
            self.assertEqual(said.returncode, expected, said)

    def test_files_go_and_come_back(self):
        large = os.urandom(1_000_000)
        self.write({"large": large, "tool": "a", "src/deep/größe.txt": "b", "src/gone": "", "set/d/c": "c"})
        os.chmod("tool", 0o750)
        code = (
            "import os, shutil; os.makedirs('out/a b'); shutil.copy('large', 'out/a b/copy'); os.remove('src/gone');"
            "text = open('src/deep/größe.txt').read() + open('set/d/c').read(); open('tool', 'a').write(text);"
            "[open(f'out/{n}', 'w').write(str(n) * 2000) for n in range(60)]"
        )
        flags = ["--in", "large", "--in", "tool", "--in", "src", "--data", "set", "--out", "out", "--out", "tool"]
        said = self.python(code, flags=flags)
        self.assertEqual(said.returncode, 0, said)
        self.assertNotIn(b"set", said.stderr)
        self.assertTrue(Path("out/a b/copy").read_bytes() == large)
        self.assertEqual((Path("tool").read_text(), os.stat("tool").st_mode & 0o777), ("abc", 0o750))
        self.assertEqual(Path("out/59").read_text(), "59" * 2000)
        self.fails(self.python("open('set/d/c', 'a').write('x')", flags=["--data", "set"]), "is read-only")
        until(lambda: os.listdir(win.data / "work") == ["rc-node-data"])
        flags = ["--only-devices", "linux", "--in", "src\\deep:a\\b", "--in", ".\\large", "--out", "new"]
        win.run("exec", *flags, "--", "sh", "-c", "mkdir new; cat a/b/* large > new/both")
        self.assertTrue(Path("new/both").read_bytes() == b"b" + large)

    def test_names_that_windows_cannot_have(self):
        self.write({"colon/12:30": "", "twins/a": "1", "twins/A": "2", "aux.c": ""})
        for name, why in (("colon", "does not allow"), ("twins", "only in case"), ("aux.c", "does not allow")):
            self.fails(self.python("", flags=["--in", name, "--max-retries", "0"]), why)
        on_linux = ("exec", "--only-devices", "linux", "--out", "*", "--", "touch")
        self.fails(win.say(*on_linux, "a:b"), "does not allow")
        self.fails(win.say(*on_linux, "b", "B"), "only in case")

    def test_map(self):
        self.write({"in/a.txt": "a", "in/B & c.TXT": "b", "in/other": "", "up/.keep": ""})
        code = "import sys; open(sys.argv[2], 'w').write(open(sys.argv[1]).read().upper())"
        win.run("map", *ON_WINDOWS, f'python -c "{code}" {{}} up/{{/.}}', "in\\*.txt")
        made = {file.name: file.read_text() for file in Path("up").iterdir()}
        self.assertEqual(made, {".keep": "", "a": "A", "B & c": "B"})
        self.assertEqual(win.run("map", "-k", "cat {} | tr ab xy", "in/a.txt", "in\\B*"), "xy")

    def start_tree(self, mark, *flags, lasts=999):
        """Submits a command with a child that is detached from it."""
        child = f"[sys.executable, '-c', 'import time; time.sleep(999)', '{mark}' + '-child']"
        code = f"import subprocess, sys, time; subprocess.Popen({child}, creationflags=0x208); time.sleep({lasts})"
        return linux.run("exec", *ON_WINDOWS, "--detach", *flags, "--", "python", "-c", code).strip()

    def test_all_processes_end_with_their_task(self):
        linux.run("wait", self.start_tree("ended", lasts=0))
        self.assertEqual(processes("ended-child"), [])
        task = self.start_tree("cancelled")
        until(lambda: processes("cancelled-child"))
        # Wine has no sleep, and reports the request.
        until(lambda: b"PowerSetRequest" in win.log.read_bytes())
        linux.run("cancel", task)
        until(lambda: not processes("cancelled-child"))

    def test_all_processes_end_with_a_killed_node(self):
        task = self.start_tree("orphan")
        until(lambda: processes("orphan-child"))
        win.kill()
        until(lambda: not processes("orphan-child"))
        linux.run("cancel", task)
        win.start()
        self.assertEqual(self.python("").returncode, 0)

    def test_memory_is_limited(self):
        code = "import time; large = b'x' * 150_000_000; time.sleep(999)"
        self.fails(self.python(code, flags=["--memory-limit", "100MB"]), "memory")

    def test_python_eval_and_wasm(self):
        def submit(*words):
            return linux.say("submit", *words, *ON_WINDOWS, "--wait")

        self.assertIn(b"42", submit("wasm", "-p", f"module={MODULE}", "-p", "function=f").stdout)
        self.fails(submit("python_eval", "-p", "expression=len([[n] * 9999 for n in range(99999)])"), "memory")
        self.fails(submit("python_eval", "-p", "expression=(lambda f: f(f))(lambda f: f(f))"), "RecursionError")
        # The worker is suspended and resumed.
        said = submit("python_eval", "-p", "expression=sum(range(300000))", "--cpu-limit", "50")
        self.assertIn(b"44999850000", said.stdout, said)

    def test_it_says_that_nothing_isolates_commands(self):
        for text in (win.log.read_text(), win.run("status"), win.say("doctor").stdout.decode()):
            self.assertIn("nothing isolates commands", " ".join(text.split()))
        # Wine turns the list of those who have access into a mode.
        self.assertEqual(win.data.stat().st_mode & 0o007, 0)

    def attempts(self, device, *flags):
        """Runs lines for the shell, and returns the number of attempts that they took."""
        lines = json.dumps([{"task_type": "command", "payload": {"command": "true | true"}}] * 12)
        tasks = device.run("submit", "--file", "-", "-o", "id", *flags, input=lines.encode()).split()
        device.run("wait", *tasks)
        return sum(len(json.loads(linux.run("show", task, "-o", "json"))["attempts"]) for task in tasks)

    def test_a_line_for_the_shell_stays_away(self):
        self.assertEqual([self.attempts(linux), self.attempts(win)], [12, 12])
        self.assertIn(
            "has no POSIX shell", " ".join(linux.say("plan", "command", "-p", "command=ls").stdout.decode().split())
        )
        # A task with a key cannot depend on the devices, so Windows hands it on.
        keyed = ("exec", "--idempotency-key")
        self.fails(linux.say(*keyed, "a", *ON_WINDOWS, "--max-retries", "0", "--", "sh", "-c", ":"), "no POSIX shell")
        for key in "bcdefg":
            self.assertEqual(win.run(*keyed, key, "--", "sh", "-c", "uname"), "Linux\n")

    def test_python_client(self):
        self.write({"dir/a": "a", "client.py": CLIENT})
        words = ["wine", "python", "client.py", windows_path(installed), windows_path(win.data)]
        said = subprocess.run(words, input=b"", capture_output=True, timeout=WAIT_SECONDS)
        self.assertEqual((said.returncode, said.stdout.strip()), (0, b"done"), said.stderr.decode(errors="replace"))

    def test_demo(self):
        """It kills a node that is starting commands. One that stayed behind would keep the output open."""
        self.assertIn("each is right", Device("demo", program, is_windows=True).run("demo"))
        self.assertEqual(processes("/O"), [])

    def test_service(self):
        """Wine runs no scheduled tasks. A stand-in notes the calls, and this test acts as the Task Scheduler."""
        device, calls = Device("service", program, is_windows=True), DRIVE / "calls"
        file = DRIVE / "Program Files/rc-node/service.xml"
        shutil.rmtree(file.parent, ignore_errors=True)
        calls.write_text("")
        self.write({"a.c": STAND_IN, "a.rc": '1 24 "manifest"', "manifest": AS_ADMINISTRATOR})
        build = "x86_64-w64-mingw32-windres a.rc a.o && x86_64-w64-mingw32-gcc -municode a.c a.o -o elevated.exe"
        subprocess.run(f"{build} && x86_64-w64-mingw32-gcc -municode -DNOTES a.c", shell=True, check=True)
        for name in ("schtasks.exe", "netsh.exe"):
            shutil.copy("a.exe", name)

        def as_administrator(*words):
            words = ["wine", "elevated.exe", *device.words[1:], "service", *words]
            return subprocess.Popen(words, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)

        def nodes():
            return set(processes("--name=booted")) - set(processes("__service")) - set(processes("install"))

        options = ["--name=booted", "--no-mdns", "--listen=127.0.0.1:0", "--http=off"]
        with as_administrator("install", *options) as install:
            until(lambda: b"/Run /TN rc-node" in calls.read_bytes())
            task = ElementTree.parse(file)
            self.assertIsNotNone(task.find("{*}Triggers/{*}BootTrigger"))
            words = [task.find(".//{*}Command").text, *shlex.split(task.find(".//{*}Arguments").text)]
            supervisor = subprocess.Popen(["wine", *words], stdin=subprocess.DEVNULL, cwd=DRIVE / "windows")
            self.assertIn(b"it starts at boot", install.stderr.read())
        self.assertIn(b'/Create /F /TN rc-node /XML "C:\\Program Files\\rc-node\\service.xml"', calls.read_bytes())
        self.assertIn(b"firewall add rule", calls.read_bytes())
        self.assertIn("booted", device.run("service", "logs"))
        self.addCleanup(shutil.rmtree, DRIVE / "users/root/AppData/Roaming/rc-node", ignore_errors=True)
        self.assertIn(b"restarted", device.say("config", "set", "tags", "attic").stderr)
        self.assertIn("attic", device.run("peers", "-o", "json"))
        (first,) = nodes()
        os.kill(first, signal.SIGKILL)
        until(lambda: nodes() - {first} and device.say("service", "status").returncode == 0)
        self.assertIn("attic", device.run("peers", "-o", "json"))
        with as_administrator("remove") as remove:
            until(lambda: b"/End /TN rc-node" in calls.read_bytes())
            supervisor.kill()
            supervisor.wait()
            self.assertIn(b"removed", remove.stderr.read())
        until(lambda: not nodes())
        self.assertIn("stopping: notifying", (device.data / "service.log").read_text())
        self.assertTrue(b"/Delete /F /TN rc-node" in calls.read_bytes() and not file.exists())


# Notes its command line, or else runs the rest of it so that it finds the stand-ins.
STAND_IN = r"""
#include <stdio.h>
#include <windows.h>
int wmain() {
#ifdef NOTES
    return fprintf(fopen("C:\\calls", "a"), "%s\n", GetCommandLineA()) < 0;
#else
    SetEnvironmentVariableW(L"PATH", L".");
    STARTUPINFOW how = {sizeof how};
    PROCESS_INFORMATION made;
    WCHAR *rest = wcsstr(wcsstr(GetCommandLineW(), L"elevated.exe"), L" ") + 1;
    return !CreateProcessW(0, rest, 0, 0, TRUE, 0, 0, 0, &how, &made) || WaitForSingleObject(made.hProcess, INFINITE);
#endif
}
"""
AS_ADMINISTRATOR = """<assembly xmlns="urn:schemas-microsoft-com:asm.v1" manifestVersion="1.0">
<trustInfo xmlns="urn:schemas-microsoft-com:asm.v3"><security><requestedPrivileges>
<requestedExecutionLevel level="requireAdministrator"/></requestedPrivileges></security></trustInfo></assembly>"""

CLIENT = """
import asyncio, os, pathlib, sys
installed, data = sys.argv[1:]
sys.path.insert(0, installed + r"\\python")
os.environ["PATH"] += ";" + installed
import rc_node

def refused(work, code):
    try:
        work()
    except rc_node.Error as error:
        assert error.code == code, error
    else:
        assert False, code

async def later():
    async with rc_node.AsyncClient(data_dir=data) as client:
        done = await asyncio.gather(*(client.run(["echo", str(n)], **on("linux")) for n in range(4)))
        assert [one.text.strip() for one in done] == list("0123")

def on(device):
    return {"requirements": {"only_devices": [device]}}

with rc_node.Client(data_dir=data, start=False) as client:
    assert client.run(["cmd", "/c", "echo %OS%"], **on("win")).text.strip() == "Windows_NT"
    large = os.urandom(700_000)
    pathlib.Path("large").write_bytes(large)
    client.run("mkdir out; cat dir/a large > out/both", files=["dir", "large"], out=["out"])
    assert pathlib.Path("out/both").read_bytes() == b"a" + large
    refused(lambda: client.run("touch ./a:b", out=["*"]), "bad_file_name")
    refused(lambda: rc_node.Executor(client).submit(print).result(), "not_supported")
asyncio.run(later())
refused(lambda: rc_node.Client(data_dir="none", start=False).node(), "no_node")
with rc_node.Client(data_dir="own") as client:
    assert client.run(["cmd", "/c", "echo own"]).text.strip() == "own"
print("done")
"""

if __name__ == "__main__":
    ZIP, LINUX = map(os.path.abspath, sys.argv[1:3])
    unittest.main(argv=[sys.argv[0], "-v", *sys.argv[3:]])
