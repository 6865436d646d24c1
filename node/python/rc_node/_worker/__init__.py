"""The process that runs calls on a device. It travels as the package ``_rc_worker``, so that it starts without the
client. It uses only the standard library of Python 3.6 or later, and imports little, because phones start slowly."""
