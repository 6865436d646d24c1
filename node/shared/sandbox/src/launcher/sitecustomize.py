"""Lets `multiprocessing` start its processes by `spawn` in place of `forkserver`, which needs a Unix socket.

Both give a worker a fresh interpreter. Python imports this file at its start, so it imports nothing that takes time.
"""

import os
import sys


class SpawnInstead:
    """An import hook. Every process that uses `forkserver` is started through the module below."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> object:
        if name != "multiprocessing.popen_forkserver":
            return None
        from importlib.util import spec_from_file_location

        directory = sys.modules["multiprocessing"].__path__[0]
        return spec_from_file_location(name, os.path.join(directory, "popen_spawn_posix.py"))


sys.meta_path.insert(0, SpawnInstead)  # type: ignore[arg-type]

# The module of this name that the system or the user has.
sys.path[:] = [entry for entry in sys.path if entry != os.path.dirname(__file__)]
own = sys.modules.pop(__name__)
try:
    __import__(__name__)
except ImportError:
    sys.modules[__name__] = own
