"""The program of the services in the tests: `served.py PORT WORD`."""

import os
import socketserver
import sys
import uuid

RUN = uuid.uuid4().hex


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        words = self.rfile.readline().split()
        while self.rfile.readline().strip():
            pass
        path = words[1].decode() if words else None
        if path == "/exit":
            os._exit(3)
        if path == "/health":
            self.wfile.write(b"HTTP/1.0 %d X\r\n\r\n" % (503 if sys.argv[2] == "sick" else 200))
        elif path:
            self.wfile.write(f"{os.environ['RC_DEVICE']} {sys.argv[2]} {RUN}\n".encode())
        while path == "/echo" and (data := self.rfile.read1(1 << 16)):
            self.wfile.write(data)
        while path == "/flood":
            self.wfile.write(bytes(1 << 16))
        if path == "/talk":
            print("x" * 40_000_000, "\nenough", flush=True)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


print("serving", sys.argv[2], flush=True)
Server(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
