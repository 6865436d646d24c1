"""The parts of the package that run in a handler's process, and talk to the node by the worker protocol."""
