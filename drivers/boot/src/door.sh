
# The door of a Docker Engine: it speaks TLS with whoever comes over the network, and lets in whom the cluster's authority has signed. It reads its
# certificates anew for everybody who comes. So others can take their place while the engine and its containers go on.
write_door() {
    cat >"$folder/door" <<'PYTHON'
import collections, select, socket, ssl, sys, threading

FOLDER, PORT = sys.argv[1], int(sys.argv[2])
LATER = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
# A handshake needs no certificate, so handshakes have limits of their own. All together need fewer than 1,024 file descriptors.
MAX_HANDSHAKES, MAX_HANDSHAKES_PER_SOURCE, MAX_SESSIONS = 256, 32, 256
handshakes, lock, sessions = collections.Counter(), threading.Lock(), threading.BoundedSemaphore(MAX_SESSIONS)


def begin_handshake(source):
    with lock:
        if sum(handshakes.values()) >= MAX_HANDSHAKES or handshakes[source] >= MAX_HANDSHAKES_PER_SOURCE:
            return False
        handshakes[source] += 1
        return True


def end_handshake(source):
    with lock:
        handshakes[source] -= 1
        if not handshakes[source]:
            del handshakes[source]


def known(guest):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(FOLDER + "/ca.crt")
    context.load_cert_chain(FOLDER + "/engine.pem")
    guest.settimeout(30)
    return context.wrap_socket(guest, server_side=True)


def carry(guest, engine):
    """Both ways at once, until the engine has had its last word; a guest may have had his long before."""
    other, held, talking = {guest: engine, engine: guest}, {guest: b"", engine: b""}, {guest, engine}
    while engine in talking or held[guest]:
        waiting = select.poll()
        for end in other:
            events = select.POLLIN if end in talking and not held[other[end]] else 0
            events |= select.POLLOUT if held[end] else 0
            if events:
                waiting.register(end, events)
        waiting.poll()
        for end in other:
            try:
                if held[end]:
                    held[end] = held[end][end.send(held[end]) :]
                if end in talking and not held[other[end]]:
                    held[other[end]] = end.recv(65536)
                    if not held[other[end]]:
                        talking.remove(end)
                        if end is guest:
                            engine.shutdown(socket.SHUT_WR)
            except LATER:
                pass


def welcome(guest, source):
    try:
        try:
            guest.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            guest.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 60)
            guest = known(guest)
        finally:
            end_handshake(source)
        if not sessions.acquire(blocking=False):
            return
        try:
            with socket.socket(socket.AF_UNIX) as engine:
                engine.connect("/var/run/docker.sock")
                guest.setblocking(False)
                engine.setblocking(False)
                carry(guest, engine)
                # Without a farewell what was said would count as cut off.
                guest.unwrap()
        finally:
            sessions.release()
    except OSError:
        pass
    finally:
        guest.close()


with socket.socket() as door:
    door.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    door.bind(("", PORT))
    door.listen(128)
    while True:
        guest, (source, _) = door.accept()
        if begin_handshake(source):
            threading.Thread(target=welcome, args=(guest, source), daemon=True).start()
        else:
            guest.close()
PYTHON
}

# What the door shows, in one file, so that nobody sees a half.
identify() {
    certify engine "/CN=$(name)" "$(reached_at)"
    cat "$folder/engine.crt" "$folder/engine.key" >"$folder/engine.new"
    mv "$folder/engine.new" "$folder/engine.pem"
}

recertify() { identify; }

open_door() {
    need python3
    adopt "$(metadata || true)"
    identify
    write_door
    service door "$(command -v python3)" "$folder/door" "$folder" "$API_PORT"
    await 60 "the door of the engine" bash -c "</dev/tcp/127.0.0.1/$API_PORT"
    watch_authorities
}
