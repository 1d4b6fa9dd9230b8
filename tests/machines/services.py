"""Real programs that the campaign runs beside the cloud: MinIO as the store for snapshots, and Glewlwyd as an OIDC provider.

They keep running between steps, and end with the cloud's namespace.
"""

import os
import platform
import socket
import sqlite3
import subprocess
from pathlib import Path

import requests

from cloud import MEMBERS, OUTSIDE, WORK, Json, eventually, run

PROGRAMS = Path(os.environ["TEST_CLOUD_HOME"]) / "programs"
S3_PORT, S3_KEY, S3_SECRET = 19000, "jeroboam", "a secret of the test cloud"
BUCKET = f"http://127.0.0.1:{S3_PORT}/snapshots"
OIDC_PORT = 4593
PROVIDER = f"https://{OUTSIDE}:{OIDC_PORT}"
ISSUER, CLIENT, USER, PASSWORD = f"{PROVIDER}/api/oidc", "kubectl", "engineer", "a password of the test cloud"
CERTIFICATE = str(MEMBERS / "api.crt")


def listens(host: str, port: int) -> bool:
    with socket.socket() as probe:
        probe.settimeout(3)
        return probe.connect_ex((host, port)) == 0


def start(name: str, command: list[str], variables: dict[str, str], address: tuple[str, int]) -> None:
    with (WORK / f"{name}.log").open("w") as log:
        subprocess.Popen(command, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
    eventually(name, lambda: listens(*address), 60)


def s3(*arguments: str) -> str:
    return run("curl", "-sSf", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{S3_KEY}:{S3_SECRET}", *arguments)


def start_s3() -> str:
    """Returns the members' settings for its bucket."""
    if not listens("127.0.0.1", S3_PORT):
        variables = {"MINIO_ROOT_USER": S3_KEY, "MINIO_ROOT_PASSWORD": S3_SECRET, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off"}
        command = [str(PROGRAMS / "s3/bin/minio"), "server", "--address", f"127.0.0.1:{S3_PORT}", str(WORK / "s3")]
        start("minio", command, variables | {"HOME": str(WORK)}, ("127.0.0.1", S3_PORT))
        eventually("the bucket", lambda: s3("-X", "PUT", BUCKET) == "", 60)
    secret = WORK / "s3.secret"
    secret.touch(0o600)
    secret.write_text(S3_SECRET)
    return f'snapshot_store = "{BUCKET}"\ns3_access_key = "{S3_KEY}"\ns3_secret_key_file = "{secret}"\n'


def stored_objects(cluster: str) -> list[str]:
    return [rest.partition("<")[0] for rest in s3(f"{BUCKET}?prefix={cluster}").split("<Key>")[1:]]


def start_provider() -> None:
    if listens(OUTSIDE, OIDC_PORT):
        return
    root, database, key = PROGRAMS / "oidc/usr", WORK / "oidc.db", WORK / "oidc.key"
    database.unlink(missing_ok=True)
    sqlite3.connect(database).executescript((root / "share/dbconfig-common/data/glewlwyd/install/sqlite3").read_text()).close()
    modules = {"user_module": "user", "client_module": "client", "user_auth_scheme_module": "scheme", "plugin_module": "plugin"}
    settings = {f"{name}_path": root / "lib/glewlwyd" / directory for name, directory in modules.items()}
    texts = {"external_url": PROVIDER, "bind_address": OUTSIDE, "api_prefix": "api", "login_url": "login.html", "log_mode": "file"}
    texts |= {"log_level": "INFO", "log_file": str(WORK / "oidc.log")}
    texts |= {"secure_connection_key_file": f"{CERTIFICATE}.key", "secure_connection_pem_file": CERTIFICATE, "hash_algorithm": "SHA512"}
    lines = [f'{name}="{value}"' for name, value in (settings | texts).items()]
    lines += [f"port={OIDC_PORT}", "use_secure_connection=true", f'database={{type="sqlite3"; path="{database}"}}']
    (WORK / "oidc.conf").write_text("\n".join([*lines, ""]))
    libraries = {"LD_LIBRARY_PATH": f"{root}/lib/{platform.machine()}-linux-gnu"}
    start("oidc", [str(root / "bin/glewlwyd"), f"--config-file={WORK}/oidc.conf"], libraries, (OUTSIDE, OIDC_PORT))

    run("openssl", "genrsa", "-out", str(key), "2048")
    keys = {"jwt-type": "rsa", "jwt-key-size": "256", "key": key.read_text(), "cert": run("openssl", "rsa", "-in", str(key), "-pubout")}
    durations = {f"{name}-duration": 3600 for name in ("access-token", "refresh-token", "code")}
    grants = {f"auth-type-{name}-enabled": True for name in ("code", "token", "id-token", "none", "password", "client", "refresh")}
    parameters: Json = {"iss": ISSUER, "allow-non-oidc": True, "jwks-show": True, "subject-type": "public", "email-claim": "mandatory"}
    client = {"client_id": CLIENT, "confidential": True, "password": PASSWORD, "authorization_type": ["password"], "scope": ["openid"]}
    requests_in_order: list[tuple[str, Json]] = [
        ("auth", {"username": "admin", "password": "password"}),
        ("mod/plugin", {"module": "oidc", "name": "oidc", "parameters": parameters | keys | durations | grants}),
        ("client", client | {"token_endpoint_auth_method": ["client_secret_basic"]}),
        ("user", {"username": USER, "password": PASSWORD, "email": f"{USER}@example.org", "scope": ["openid"]}),
    ]
    with requests.Session() as session:
        for path, body in requests_in_order:
            response = session.post(f"{PROVIDER}/api/{path}/", json=body, verify=CERTIFICATE, timeout=30)
            assert response.ok, f"{path}: {response.status_code} {response.text}"


def id_token() -> str:
    """Logs the user in."""
    form = {"grant_type": "password", "username": USER, "password": PASSWORD, "scope": "openid"}
    response = requests.post(f"{ISSUER}/token", data=form, auth=(CLIENT, PASSWORD), verify=CERTIFICATE, timeout=30)
    assert response.ok, f"{response.status_code} {response.text}"
    return str(response.json()["id_token"])
