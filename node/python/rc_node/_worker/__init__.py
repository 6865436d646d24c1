"""The process that runs calls on a device. It travels as the package ``_rc_worker``, so that it starts without the
client. It uses only the standard library of Python 3.6 or later, and imports little, because phones start slowly."""

TYPE_CHECKING = False
if TYPE_CHECKING:
    import pickle as pickle
else:
    # `pickle` itself loads `re` and `enum`, which take a third of the time that a process needs to start.
    try:
        import _pickle as pickle
    except ImportError:
        import pickle  # noqa: F401
