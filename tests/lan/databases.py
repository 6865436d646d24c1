"""Three real databases behind one command line. KIND is sqlite, redis or postgres.

serve KIND PORT            serves the database in the directory `data`
insert KIND ADDRESS WORD   inserts WORD-0, WORD-1 and so on without end, and prints each that is acknowledged
rows KIND DIRECTORY        prints the rows of a database that no server has open
"""

import glob
import itertools
import os
import re
import socket
import socketserver
import sqlite3
import struct
import subprocess
import sys
import time
from typing import BinaryIO

REDIS = ["redis-server", "--appendonly", "yes", "--appendfsync", "always", "--save", "", "--bind", "127.0.0.1"]


def postgres(program: str) -> str:
    return max(glob.glob(f"/usr/lib/postgresql/*/bin/{program}"))


def single_user(directory: str, query: str) -> str:
    command = [postgres("postgres"), "--single", "-D", directory, "postgres"]
    return subprocess.run(command, input=query, stdout=subprocess.PIPE, text=True, check=True).stdout


class SqliteHandler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        database = sqlite3.connect("data/rows.db", isolation_level=None, timeout=60)
        for line in self.rfile:
            database.execute("insert into rows values (?)", [line.decode().strip()])
            self.wfile.write(b":1\r\n")


def serve(kind: str, port: str) -> None:
    if kind == "sqlite":
        sqlite3.connect("data/rows.db").executescript("pragma journal_mode=wal; create table if not exists rows (key)")
        socketserver.ThreadingTCPServer.allow_reuse_address = True
        socketserver.ThreadingTCPServer(("127.0.0.1", int(port)), SqliteHandler).serve_forever()
    if kind == "redis":
        os.execvp(REDIS[0], [*REDIS, "--dir", "data", "--port", port])

    if not os.path.exists("data/PG_VERSION"):
        subprocess.run([postgres("initdb"), "-Ddata", "-Uuser", "--wal-segsize=1", "--no-locale"], check=True)
        single_user("data", "create table rows (key text)")
    os.execv(postgres("postgres"), [postgres("postgres"), "-Ddata", "-k", "", "-h127.0.0.1", "-p", port])


def postgres_answers(stream: BinaryIO) -> bool:
    """Reads until the server is ready for a query. False after an error."""
    while len(head := stream.read(5)) == 5 and head[:1] != b"E":
        stream.read(struct.unpack("!i", head[1:])[0] - 4)
        if head[:1] == b"Z":
            return True
    return False


def is_acknowledged(kind: str, address: str, key: str) -> bool:
    host, port = address.split(":")
    with socket.create_connection((host, int(port)), timeout=5) as connection, connection.makefile("rb") as stream:
        if kind != "postgres":
            connection.sendall((f"sadd rows {key}\n" if kind == "redis" else f"{key}\n").encode())
            return stream.readline() == b":1\r\n"

        login, query = b"\0\3\0\0user\0user\0database\0postgres\0\0", f"insert into rows values ('{key}')\0".encode()
        connection.sendall(struct.pack("!i", len(login) + 4) + login)
        if not postgres_answers(stream):
            return False
        connection.sendall(b"Q" + struct.pack("!i", len(query) + 4) + query)
        return postgres_answers(stream)


def insert(kind: str, address: str, word: str) -> None:
    for number in itertools.count():
        try:
            if is_acknowledged(kind, address, f"{word}-{number}"):
                print(f"{word}-{number}", flush=True)
        except OSError:
            pass
        time.sleep(0.1)


def rows(kind: str, directory: str) -> None:
    if kind == "sqlite":
        database = sqlite3.connect(f"{directory}/rows.db")
        assert database.execute("pragma integrity_check").fetchall() == [("ok",)]
        print(*(key for (key,) in database.execute("select key from rows")), sep="\n")
    elif kind == "redis":
        server = subprocess.Popen([*REDIS, "--dir", directory, "--port", "0", "--unixsocket", "s"], stdout=sys.stderr)
        client = ["redis-cli", "-s", f"{directory}/s"]
        while subprocess.run([*client, "ping"], capture_output=True).stdout != b"PONG\n":
            assert server.poll() is None
            time.sleep(0.02)
        subprocess.run([*client, "smembers", "rows"], check=True)
        server.kill()
    else:
        # The process that it names may be alive, and it is the server of the original.
        subprocess.run(["rm", "-f", f"{directory}/postmaster.pid"], check=True)
        os.chmod(directory, 0o700)
        print(*re.findall(r'key = "(.*?)"', single_user(directory, "select key from rows")), sep="\n")


if __name__ == "__main__":
    {"serve": serve, "insert": insert, "rows": rows}[sys.argv[1]](*sys.argv[2:])
