"""The programs beside which `rc-bench swarm` measures. Each prints "ready", begins at a line of its input, prints
"done", and ends with its input.

    torrent seed|leech ADDRESS DIRECTORY PEER...   libtorrent, for the file `film`; DIRECTORY holds the torrent
    tcp seed|leech ADDRESS                         one TCP stream, from the seed at ADDRESS
"""

import socket
import sys

PORT = 6881


def ready():
    print("ready", flush=True)
    sys.stdin.readline()


def tcp(is_seed, address):
    if is_seed:
        with socket.create_server((address, PORT)) as server, open("film", "rb") as film:
            ready()
            with server.accept()[0] as stream:
                stream.sendfile(film)
        return
    ready()
    with socket.create_connection((address, PORT)) as stream:
        while stream.recv(1 << 20):
            pass


def torrent(is_seed, address, directory, *peers):
    import libtorrent as lt

    path = f"{directory}/film.torrent"
    if is_seed:
        files = lt.file_storage()
        lt.add_files(files, "film")
        made = lt.create_torrent(files, 256 << 10)
        lt.set_piece_hashes(made, ".")
        with open(path, "wb") as file:
            file.write(lt.bencode(made.generate()))
    # No discovery; and TCP, because uTP yields to other traffic.
    off = ["dht", "lsd", "upnp", "natpmp", "outgoing_utp", "incoming_utp"]
    settings = {"listen_interfaces": f"{address}:{PORT}", "alert_mask": lt.alert.category_t.status_notification}
    session = lt.session(settings | {f"enable_{name}": False for name in off})
    handle = session.add_torrent({"ti": lt.torrent_info(path), "save_path": "."})
    handle.unset_flags(lt.torrent_flags.auto_managed)
    handle.resume()

    def wait_for(state):
        while handle.status().state != state:
            session.wait_for_alert(100)
            session.pop_alerts()

    wait_for(lt.torrent_status.seeding if is_seed else lt.torrent_status.downloading)
    ready()
    for peer in peers:
        handle.connect_peer((peer, PORT))
    wait_for(lt.torrent_status.seeding)
    return session


program, role, *arguments = sys.argv[1:]
running = tcp(role == "seed", *arguments) if program == "tcp" else torrent(role == "seed", *arguments)
print("done", flush=True)
sys.stdin.read()
