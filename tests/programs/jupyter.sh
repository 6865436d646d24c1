PYDEVD_DISABLE_FILE_VALIDATION=1 python3 - <<'END'
import os
from jupyter_client.manager import start_new_kernel
kernel, client = start_new_kernel(startup_timeout=500)
reply = client.execute("", user_expressions={"answer": "6 * 7"}, reply=True, timeout=500)
print(reply["content"]["user_expressions"]["answer"]["data"], flush=True)
client.stop_channels()
kernel.shutdown_kernel(now=True)
# Its destructor fails once Python shuts down.
os._exit(0)
END
