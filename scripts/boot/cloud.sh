# Sourced by boot.sh: in the place of a cloud, what machines are told at their birth, and a listener for what they say of themselves.

# What a machine is told at its birth, as the template puts it together: its role, its address.
birth() {
    (cd drivers/src/boot && script "$1")
    cat <<TOLD
take <<'END'
CLUSTER=boot
API_PORT=$api
MASTERS=$first
BALANCER=
BALANCER_OUTSIDE=
PODS=10.100.0.0/16
NETWORK_DRIVER=flannel
DISCOVERY_URL=
JOIN_TOKEN=only-for-tests
LABELS=magnum.openstack.org/role=worker
TAINTS=
PROXY=
PROXY_TLS=
PROXY_NOT=
PREFIX=$1
NUMBER=0
ADDRESS=$2
OUTSIDE=
VOLUME=
SIGNAL_URL=http://$gate:$port/$1/signal/signal
SIGNAL_TOKEN=none
TRUST={}
END
hold ca.crt <<'END'
$(cat "$work/old.crt")
END
hold ca.key <<'END'
$(cat "$work/old.key")
END
up "\$@"
TOLD
}

# Writes what is said to it into a file for each machine.
listen() {
    python3 - "$work" "$gate" "$port" <<'CLOUD' &
import http.server, pathlib, sys

class Cloud(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        said = self.rfile.read(int(self.headers["Content-Length"]))
        pathlib.Path(sys.argv[1], self.path.strip("/").replace("/", "-") + ".said").write_bytes(said)
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_):
        pass

http.server.HTTPServer((sys.argv[2], int(sys.argv[3])), Cloud).serve_forever()
CLOUD
    cloud=$!
}

# says MACHINE WHERE: waits until a machine says how it is.
says() {
    local said="$work/$1-$2-signal.said"
    for _ in $(seq 300); do
        [ ! -s "$said" ] || break
        sleep 1
    done
    if ! grep -qs '"SUCCESS"' "$said"; then
        logs "$1"
        fail "the machine $1 says: $(cat "$said" 2>/dev/null || echo nothing)"
    fi
    echo "boot: $(cat "$said")"
}

# rotate PHASE KEY CERTIFICATE…: tells the machines what Heat would, as Nova writes it, and waits until both have it.
rotate() {
    python3 - "$@" >"$work/told.new" <<'TOLD'
import json, pathlib, sys

phase, key, *trusted = sys.argv[1:]
trusted = "\n".join(pathlib.Path(one).read_text() for one in trusted)
told = {f"jeroboam.ca.{part}": trusted[part * 255 : part * 255 + 255] for part in range(8)}
told |= {"jeroboam.ca.key": pathlib.Path(key).read_text(), "jeroboam.rotation": phase, "jeroboam.signal_token": f"token-{phase}"}
print(json.dumps({"uuid": "x", "meta": told}))
TOLD
    mv "$work/told.new" "$work/told"
    says master "$1"
    says minion "$1"
}

# authority NAME: as Jeroboam makes them; all of a bay are called the same. And a client of it.
authority() {
    local key=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
    openssl req -x509 "${key[@]}" -days 2 -subj /CN=boot -keyout "$work/$1.key" -out "$work/$1.crt" 2>/dev/null
    openssl req "${key[@]}" -subj /O=system:masters/CN=client -keyout "$work/$1-client.key" -out "$work/$1-client.csr" 2>/dev/null
    echo authorityKeyIdentifier=keyid >"$work/wishes"
    openssl x509 -req -in "$work/$1-client.csr" -CA "$work/$1.crt" -CAkey "$work/$1.key" -CAcreateserial -days 2 -extfile "$work/wishes" \
        -out "$work/$1-client.crt" 2>/dev/null
}
