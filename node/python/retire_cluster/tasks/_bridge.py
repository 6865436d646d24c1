"""The HTTP bridge: takes tasks from programs on this device that cannot send a token."""

from __future__ import annotations

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import rc_node
from rc_node import _calls
from rc_node._held_request import HeldRequest

from ._model import Task
from ._results import TaskResult
from ._scheduler import TaskScheduler

_BODY_BYTES_MAX = 64 * 1024 * 1024


class SimpleTaskBridge:
    """An HTTP server for programs on this device that cannot send a token: ``POST /tasks``, ``GET /tasks/ID`` and
    ``DELETE /tasks/ID``. Everyone who can log in to this device can use it; web pages cannot."""

    port = 8081

    def __init__(self, client: rc_node.Client) -> None:
        self._client = client
        self._server: ThreadingHTTPServer | None = None
        self._relay: HeldRequest | None = None

    def start_http_bridge(self, port: int | None = None) -> int:
        """Starts the server in a thread and returns its port. If the client's node has that port, as it does by
        default, the node passes the requests on."""
        port = self.port if port is None else port
        self.stop()

        class Handler(_BridgeHandler):
            cluster = self._client

        try:
            server = _BridgeServer(("127.0.0.1", port), Handler)
            port = server.server_port
        except OSError as error:
            server = _BridgeServer(("127.0.0.1", 0), Handler)
            try:
                relay = _calls.post("/v1/bridge", {"port": port, "to": server.server_port})
                self._relay = HeldRequest(self._client, relay)
            except rc_node.Error as refusal:
                server.server_close()
                why = f"cannot open port {port}: {error.strerror} ({refusal})"
                raise rc_node.Error(why, code="port_in_use", hint="choose another port") from None
        self._server = server
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return port

    def stop(self) -> None:
        if self._relay is not None:
            self._relay.close()
        if self._server is not None:
            self._server.shutdown()
            self._server.server_close()
        self._relay = self._server = None


class _BridgeServer(ThreadingHTTPServer):
    # With the default of 5, a burst of clients gets connections reset.
    request_queue_size = 256


class _BridgeHandler(BaseHTTPRequestHandler):
    cluster: rc_node.Client

    def _answer(self, status: int, body: dict[str, Any]) -> None:
        try:
            data = json.dumps(body).encode()
        except (TypeError, ValueError) as error:
            status, data = 500, json.dumps({"error": f"the handler's result is not JSON: {error}"}).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def _do(self) -> None:
        host = (self.headers.get("Host") or "").lower().partition(":")[0]
        if host not in ("127.0.0.1", "localhost") or self.headers.get("Origin"):
            # A page in this user's browser must not send tasks.
            self._answer(403, {"error": "requests from this origin are not allowed"})
            return
        try:
            self._answer(*self._reply())
        except rc_node.RequestRefused as error:
            self._answer(error.status, {"error": str(error), "code": error.code})
        except (ValueError, TypeError, KeyError) as error:
            self._answer(400, {"error": f"the request is not valid: {error!r}"})
        except rc_node.Error as error:
            self._answer(503, {"error": str(error), "code": error.code})

    def _reply(self) -> tuple[int, dict[str, Any]]:
        collection, _, task_id = self.path.partition("?")[0].strip("/").partition("/")
        if collection != "tasks" or bool(task_id) == (self.command == "POST"):
            return 404, {"error": f"there is no {self.command} {self.path}"}
        if self.command == "DELETE":
            return 200, {"task_id": task_id, "cancelled": TaskScheduler(self.cluster).cancel_task(task_id)}
        if self.command == "GET":
            end = self.cluster.status(task_id)
            result = TaskResult.read(self.cluster, end)
            state = {"task_id": end.task_id, "status": end.status}
            return 200, {**state, "result": result.result_data, "error": result.error_message}
        length = int(self.headers.get("Content-Length") or 0)
        if not 0 <= length <= _BODY_BYTES_MAX:
            return 413, {"error": f"the limit is {_BODY_BYTES_MAX} bytes"}
        given = json.loads(self.rfile.read(length))
        if not isinstance(given, dict):
            return 400, {"error": "the body must be a JSON object with one task"}
        task = Task.read(given)
        if task.task_type == "command" and isinstance(task.payload, dict) and task.payload.get("secrets") is not None:
            # The task would have the rights of this program's user.
            return 400, {"error": "`payload.secrets` is not allowed here; send the task to /v1/tasks, with the token"}
        return 200, {"task_id": TaskScheduler(self.cluster).submit_task(task), "status": "submitted"}

    do_GET = do_POST = do_DELETE = _do

    def log_message(self, format: str, *args: Any) -> None:
        """Prints nothing."""
