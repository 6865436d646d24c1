"""The application of household.rs, and its client.

serve         stores the path of each request as a row of the service `db`
write NAME WORD   has the application at NAME store a word; succeeds if that is acknowledged
resolve NAME  prints the address that this host's Avahi has for a name
"""

import http.server
import os
import socket
import sys
import urllib.request

import databases


class Application(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200 if databases.is_acknowledged("postgres", "db:5432", self.path[1:]) else 500)
        self.end_headers()


def resolve(name: str) -> str:
    with socket.socket(socket.AF_UNIX) as avahi:
        avahi.connect("/run/avahi-daemon/socket")
        avahi.sendall(f"RESOLVE-HOSTNAME-IPV4 {name}\n".encode())
        answer = avahi.recv(1024).decode()
    return answer.split()[-1] if answer.startswith("+") else sys.exit(answer)


if sys.argv[1] == "serve":
    http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Application).serve_forever()
elif sys.argv[1] == "write":
    urllib.request.urlopen(f"http://{resolve(sys.argv[2])}:3000/{sys.argv[3]}", timeout=2)
else:
    print(resolve(sys.argv[2]))
