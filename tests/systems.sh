#!/usr/bin/env bash
# The guest's side of .ci/systems: checks what depends on the kernel, the C library, the CPU or systemd.
set -eEu
exec >/dev/console 2>&1
trap 'journalctl -n 30 -t rc-node | cat; echo "CHECK FAILED in line $LINENO: $BASH_COMMAND"; sleep infinity' ERR
cpu=$1 lower_level=$2
export HOME=/root

as_user() {
    setpriv --reuid user --regid user --init-groups --reset-env env -C /home/user XDG_RUNTIME_DIR=/run/user/1000 "$@"
}

# says TEXT COMMAND…: whatever its exit code.
says() { { "${@:2}" 2>&1 || true; } | tee /dev/console | grep -F -- "$1" >/dev/null; }

await_level() {
    until as_user rc-node status -o json >/run/status 2>/dev/null; do sleep 3; done
    grep -E "\"sandbox_level\": ?$1" /run/status
}

run_programs() {
    local script flags
    for script in /opt/tests/{timeout,mktemp,git,node,node-server,multiprocessing,psutil,jupyter}.sh; do
        echo "== level $1: $script ($SECONDS s)"
        case $1:$script in 1:*server.sh | 1:*jupyter.sh) flags=(--allow-network) ;; *) flags=() ;; esac
        as_user rc-node exec "${flags[@]}" -- sh -e "$script" </dev/null
    done
}

uname -r
getconf GNU_LIBC_VERSION
useradd -mu 1000 user
echo '127.0.0.1 localhost' >/etc/hosts
git config --system core.pager cat
dpkg -i /opt/tests/*.deb
for setting in allow=command,network_access no_mdns=true internet_probe=off listen=127.0.0.1:0; do
    as_user rc-node config set "$setting"
done

echo '== a service of the system has control groups'
systemctl start rc-node@user
await_level 2
as_user rc-node exec --cpu-limit 90% -- grep /task- /proc/self/cgroup
run_programs 2

echo '== a command forks beside as many threads as a browser has'
# With 512 MB, systemd allows this script fewer.
systemctl set-property --runtime kernel-command-line.service TasksMax=infinity
as_user python3 -c '
import subprocess, threading
threading.stack_size(1 << 16)
for _ in range(600):
    threading.Thread(target=threading.Event().wait, daemon=True).start()
subprocess.run(["rc-node", "exec", "--", "sh", "-c", "echo forked | cat"], check=True)'

if [ "$cpu" = core2duo ]; then
    echo '== an instruction of SSE4.2 is blamed on the CPU'
    says 'CPU lacks an instruction' as_user rc-node exec -- python3 -c '
import ctypes, mmap
page = mmap.mmap(-1, 4096, prot=7)
page.write(bytes.fromhex("f20f38f1c0 c3"))  # crc32 eax, eax; ret
ctypes.CFUNCTYPE(None)(ctypes.addressof(ctypes.c_char.from_buffer(page)))()'
fi

echo "== a service of the user, without user namespaces ($SECONDS s)"
systemctl stop rc-node@user
sysctl kernel.unprivileged_userns_clone=0
# Ubuntu's setting, which limits whose memory the spawner can read.
sysctl kernel.yama.ptrace_scope=1
systemctl start dbus systemd-logind systemd-user-sessions
systemctl start user@1000
as_user systemctl --user start rc-node
await_level "$lower_level"
says unprivileged_userns_clone=1 as_user rc-node doctor
run_programs "$lower_level"

echo '== removing the package stops that service'
dpkg --purge rc-node
says inactive as_user systemctl --user is-active rc-node
[ -z "$(pgrep -x rc-node || true)" ]
echo "CUT NOW, after $SECONDS s"
sleep infinity
