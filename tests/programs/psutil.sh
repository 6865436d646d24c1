python3 - <<'END'
import psutil, subprocess
child = psutil.Process(subprocess.Popen(["sleep", "600"]).pid)
print(psutil.cpu_count(), psutil.virtual_memory().total > 0, psutil.cpu_times().user > 0)
print(psutil.Process().memory_info().rss > 0, child.ppid() == psutil.Process().pid)
child.kill()
END
