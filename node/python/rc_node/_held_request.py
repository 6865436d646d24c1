"""Keeps a request open, for a service that the node provides only as long as this program is connected."""

from __future__ import annotations

import socket
import threading
from contextlib import closing, suppress
from typing import Any

from ._calls import ApiCall
from ._client import Client
from ._errors import Error, RequestRefused
from ._files import log
from ._wire import finish

# The pause between two attempts to reach a node that has stopped.
_RETRY_SECONDS = 0.5
_CLOSE_SECONDS = 5.0


class HeldRequest:
    """Sends the request at once, and again after each restart of the node."""

    def __init__(self, client: Client, call: ApiCall) -> None:
        self._client = client
        self._call = call
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._refusal = ""

        self._open()
        self._thread = threading.Thread(target=self._keep_open, daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Returns when the node has closed its side, too, so that the same request can be made again at once."""
        with self._lock, suppress(OSError):
            self._closed.set()
            self._exchange.connection.sock.shutdown(socket.SHUT_WR)
        self._thread.join(_CLOSE_SECONDS)

    def _open(self) -> None:
        self._exchange: Any = finish(self._client._wire.connect())
        try:
            finish(self._exchange.begin(self._call))
        except BaseException:
            self._exchange.connection.close()
            raise

    def _keep_open(self) -> None:
        while True:
            with closing(self._exchange.connection), suppress(OSError):
                finish(self._exchange.body())
            if self._closed.wait(_RETRY_SECONDS):
                return
            with self._lock:
                if not self._closed.is_set():
                    self._reopen()

    def _reopen(self) -> None:
        try:
            self._open()
        except RequestRefused as refusal:
            if str(refusal) != self._refusal and refusal.code != "stopping":
                log.warning("the node has restarted, and refuses this program: %s", refusal)
            self._refusal = str(refusal)
        except Error:
            # The node is still away.
            pass
