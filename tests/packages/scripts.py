"""Tests install.sh against a server on loopback, and the scripts of the .deb in namespaces: `scripts.py [CLASS]`."""

import functools
import hashlib
import http.server
import io
import shlex
import shutil
import subprocess
import tarfile
import tempfile
import threading
import unittest
from pathlib import Path

PACKAGING = Path(__file__).resolve().parents[2] / "node/packaging"
KINDS = ["x86_64", "aarch64", "armv7", "x86_64-musl", "aarch64-musl", "armv7-musl", "armv6-musl"]
KINDS += ["aarch64-macos", "x86_64-macos"]
TOOLS = ["cat", "chmod", "cp", "dirname", "grep", "gzip", "head", "mkdir", "mktemp", "mv", "rm", "tail", "tar"]


class Files(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class WithPrograms(unittest.TestCase):
    def setUp(self):
        self.dir = Path(tempfile.mkdtemp(prefix="rc install "))
        self.addCleanup(shutil.rmtree, self.dir)
        (self.dir / "bin").mkdir()

    def fake(self, name, text):
        (self.dir / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.dir / "bin" / name).chmod(0o755)


class Install(WithPrograms):
    def setUp(self):
        super().setUp()
        self.packages, self.program = self.dir / "packages", self.dir / "home/.local/bin/rc-node"
        self.packages.mkdir()
        (self.dir / "tmp").mkdir()
        self.publish("0.2.0")
        server = http.server.HTTPServer(("127.0.0.1", 0), functools.partial(Files, directory=self.packages))
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"
        self.use(*TOOLS, "curl", "sha256sum")
        self.fake("id", "echo 1000")
        self.device("x86_64")

    def publish(self, version, kinds=KINDS, broken=()):
        sums = ""
        for kind in kinds:
            name = f"rc-node-{version}-{kind}"
            program = "#!/bin/sh\n" + ("exit 132" if kind in broken else f"echo {version} {kind}")
            program += '\n[ "$1" != setup ] || echo ran "$@"'
            files = {"bin/rc-node": program, "libexec/rc-node/micromamba": program, "share/man/man1/rc-node.1": ""}
            with tarfile.open(self.packages / f"{name}.tar.gz", "w:gz") as archive:
                for path, text in files.items():
                    entry = tarfile.TarInfo(f"{name}/{path}")
                    entry.size = len(text)
                    archive.addfile(entry, io.BytesIO(text.encode()))
            sums += f"{hashlib.sha256((self.packages / f'{name}.tar.gz').read_bytes()).hexdigest()}  {name}.tar.gz\n"
        (self.packages / "SHA256SUMS").write_text(sums)

    def use(self, *tools):
        for tool in tools:
            (self.dir / "bin" / tool).symlink_to(shutil.which(tool))

    def device(self, machine, bits=64, glibc=None, system="Linux"):
        self.fake("uname", f"[ $1 = -s ] && echo {system} || echo {machine}")
        self.fake("getconf", f"echo glibc {glibc}" if glibc else "exit 1")
        self.fake("sh", "")
        (self.dir / "bin/sh").write_bytes(b"\x7fELF" + bytes([bits // 32, 1, 1, 0]))

    def install(self, *args, code=0, shell=("/bin/dash",), **variables):
        """Runs the script from a pipe, and returns what it has printed."""
        places = {"PATH": "bin", "HOME": "home", "TMPDIR": "tmp"}
        env = {name: str(self.dir / place) for name, place in places.items()} | variables
        script = (PACKAGING / "install.sh").read_text()
        done = subprocess.run([*shell, "-s", *args], input=script, env=env, text=True, capture_output=True)
        self.assertEqual(done.returncode, code, done)
        self.assertEqual([*self.dir.glob("tmp/*"), *self.dir.rglob(".rc-node*")], [])
        return done.stdout + done.stderr

    def installed(self, program=None):
        return subprocess.check_output([program or self.program], text=True).strip()

    def test_micromamba_comes_along_where_it_runs_and_replaces_none(self):
        micromamba = self.program.with_name("micromamba")
        for version, glibc, expected in [("1", None, False), ("2", "2.28", "2"), ("3", "2.31", "2")]:
            self.publish(version)
            self.device("x86_64", glibc=glibc)
            self.install(self.url)
            self.assertEqual(micromamba.exists() and self.installed(micromamba)[0], expected)

    def test_setup_follows_a_first_installation_on_a_terminal_or_on_request(self):
        def on_terminal():
            line = shlex.join(["/bin/dash", str(PACKAGING / "install.sh"), self.url])
            line = f"/usr/bin/script -qec {shlex.quote(line)} /dev/null </dev/null"
            return self.install(shell=("/bin/dash", "-c", line))

        self.assertIn("ran setup", on_terminal())
        self.assertNotIn("ran setup", on_terminal())
        self.assertIn("ran setup a b c", self.install(self.url, "setup", "a", "b", "c"))

    def test_each_device_gets_its_archive(self):
        for kind, *device in [
            ("x86_64-musl", "x86_64"),
            ("x86_64-musl", "x86_64", 64, "2.28"),
            ("x86_64", "x86_64", 64, "2.31"),
            ("aarch64", "aarch64", 64, "2.41"),
            ("aarch64-musl", "aarch64"),
            ("armv7-musl", "aarch64", 32),
            ("aarch64-macos", "arm64", 64, None, "Darwin"),
            ("x86_64-macos", "x86_64", 64, None, "Darwin"),
            ("armv7-musl", "armv8l", 32),
            ("armv7", "armv7l", 32, "2.36"),
            ("armv6-musl", "armv6l", 32, "2.36"),
        ]:
            self.device(*device)
            self.install(self.url)
            self.assertEqual(self.installed(), f"0.2.0 {kind}", device)
        self.assertTrue((self.dir / "home/.local/share/man/man1/rc-node.1").exists())

    def test_termux_gets_the_static_program_in_its_prefix(self):
        self.device("aarch64", 64, "2.41")
        said = self.install(self.url, PREFIX=str(self.dir), ANDROID_ROOT="/system")
        self.assertEqual(self.installed(self.dir / "bin/rc-node"), "0.2.0 aarch64-musl")
        self.assertNotIn("PATH", said)
        self.assertIn("export PATH=", self.install(self.url, PREFIX="/of/another/tool"))

    def test_other_tools_and_shells_do(self):
        for old, new in [("curl", "wget"), ("sha256sum", "shasum"), ("shasum", "openssl")]:
            (self.dir / "bin" / old).unlink()
            self.use(new)
            self.install(self.url)
        (self.dir / "bin/openssl").unlink()
        self.assertIn("cannot verify", self.install(self.url, code=1))
        alpine = self.dir / "alpine"
        alpine.mkdir()
        subprocess.run([shutil.which("busybox"), "--install", "-s", alpine], check=True)
        self.install(self.url, shell=[alpine / "ash"], PATH=str(alpine), RC_PREFIX=str(self.dir))
        self.assertRegex(self.installed(self.dir / "bin/rc-node"), "-musl$")

    def test_the_address_is_a_setting(self):
        self.assertIn("usage", self.install(code=2))
        self.install(RC_PACKAGES=self.url + "/")
        self.install(str(self.packages), RC_KIND="armv6-musl")
        self.assertEqual(self.installed(), "0.2.0 armv6-musl")
        self.assertIn(f"cannot get {self.url}/old/SHA256SUMS", self.install(self.url + "/old", code=1))
        self.assertIn("begins with http://", self.install(self.url.removeprefix("http://"), code=1))

    def test_only_a_whole_program_that_runs_replaces_the_old_one(self):
        self.assertNotIn("restart", self.install(self.url))
        self.publish("0.3.0")
        shutil.copy(self.packages / "rc-node-0.3.0-x86_64.tar.gz", self.packages / "rc-node-0.3.0-x86_64-musl.tar.gz")
        self.assertIn("checksum", self.install(self.url, code=1))
        self.publish("0.3.0", broken=KINDS)
        self.assertIn("does not run on this device", self.install(self.url, code=1))
        self.publish("0.3.0", kinds=["aarch64-musl"])
        self.assertIn("no archive for this device", self.install(self.url, code=1))
        self.assertEqual(self.installed(), "0.2.0 x86_64-musl")
        self.publish("0.3.0", broken=["x86_64"])
        self.device("x86_64", 64, "2.36")
        self.assertIn("rc-node restart", self.install(self.url))
        self.assertEqual(self.installed(), "0.3.0 x86_64-musl")

    def test_other_devices_are_told(self):
        self.device("riscv64")
        self.assertIn("processor riscv64", self.install(self.url, code=1))
        self.device("arm64", system="FreeBSD")
        self.assertIn("no archive for FreeBSD", self.install(self.url, code=1))
        self.assertFalse(self.program.exists())


# Three users run the program while it is replaced or removed: under the system's manager, under their own, and by hand.
RUNNING = """
mount -t tmpfs none /run && mkdir -p /run/systemd/system /run/user/2/systemd /run/bin /run/work /run/top
mount -t overlay -o lowerdir=/usr/bin,upperdir=/run/top,workdir=/run/work none /usr/bin
mount -t tmpfs none /usr/sbin && cp "$1"/bin/* /run/bin && PATH=/run/bin:$PATH
[ ! -d /etc/apparmor.d ] || mount -t tmpfs none /etc/apparmor.d
rm -f /usr/bin/rc-node && cp /bin/sleep /usr/bin/rc-node
for uid in 1 2 3; do
    setpriv --reuid $uid --regid $uid --clear-groups rc-node 600 >/dev/null 2>&1 &
    echo $! >/run/pid-$uid
    until [ "$(readlink /proc/$!/exe)" = /usr/bin/rc-node ]; do sleep 0.01; done
done
"""
UPGRADE = f"""{RUNNING}
cp /bin/sleep /usr/bin/new && mv /usr/bin/new /usr/bin/rc-node
echo first; "$0" configure ''
echo upgrade; "$0" configure 0.1.0
"""
SYSTEMCTL = """echo "$(id -u) $XDG_RUNTIME_DIR $*"
case $* in --user*.service) pid=$(cat /run/pid-2) ;; try-restart* | stop*) pid=$(cat /run/pid-1) ;; *) exit ;; esac
kill $pid; while [ -e /proc/$pid/exe ]; do sleep 0.01; done"""


class Debian(WithPrograms):
    def test_armv6_is_refused_with_a_reason(self):
        for machine, code in [("armv6l", 1), ("armv7l", 0), ("aarch64", 0)]:
            self.fake("uname", f"echo {machine}")
            script = [PACKAGING / "debian/preinst-armhf", "install"]
            done = subprocess.run(script, env={"PATH": f"{self.dir}/bin:/usr/bin:/bin"}, text=True, capture_output=True)
            self.assertEqual((done.returncode, "needs an ARMv7 processor" in done.stderr), (code, code == 1), done)

    def test_an_upgrade_restarts_the_nodes_or_says_how(self):
        self.fake("systemctl", SYSTEMCTL)
        command = ["unshare", "-mpf", "--mount-proc", "sh", "-ec", UPGRADE, PACKAGING / "debian/postinst", self.dir]
        said = subprocess.check_output(command, env={"PATH": "/usr/bin:/bin"}, text=True, timeout=120)
        first, upgrade = said.split("upgrade\n")
        self.assertNotIn("restart", first)
        self.assertIn("0  try-restart rc-node*.service\n", upgrade)
        self.assertIn("2 /run/user/2 --user try-restart rc-node.service\n", upgrade)
        self.assertEqual(upgrade.count("still runs the old version"), 1, upgrade)
        self.assertRegex(upgrade, "user sys still runs(?s:.*)rc-node restart")

    def test_a_removal_stops_the_nodes_or_names_them(self) -> None:
        self.fake("systemctl", SYSTEMCTL)
        script = RUNNING + '"$0" upgrade; echo removal; "$0" remove; cat /run/pid-3'
        command = ["unshare", "-mpf", "--mount-proc", "sh", "-ec", script, PACKAGING / "debian/prerm", self.dir]
        said = subprocess.check_output(command, env={"PATH": "/usr/bin:/bin"}, text=True, timeout=120)
        self.assertTrue(said.startswith("removal\n"), said)
        self.assertEqual(said.count("still runs"), 1, said)
        self.assertRegex(said, r"user sys still runs.* kill (\d+)\n\1\n")


if __name__ == "__main__":
    unittest.main()
