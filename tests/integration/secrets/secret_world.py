"""Planted secrets, and servers on loopback that record what they get, for secret_cases.py."""

import base64
import hashlib
import json
import socket
import subprocess
import threading
from contextlib import ExitStack, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote

from notify_world import HOST, PATIENCE_S, Json, World, eventually, free_port, listens


def spellings(secret: str) -> list[bytes]:
    """As it is, in hexadecimal, and in base64 at each of the three offsets."""
    raw = secret.encode()
    shifted = [base64.b64encode(b"..."[:offset] + raw)[4:-4] for offset in range(3)]
    return [raw, raw.hex().encode(), *shifted]


class Secrets:
    """Each place has its own secret, so that a failure names the place."""

    def __init__(self, directory: Path) -> None:
        self.values: dict[str, str] = {}
        self.directory = directory / "logins"
        self.directory.mkdir()

    def __getitem__(self, place: str) -> str:
        """tests/fixtures/make_secrets.sh computes the same."""
        return self.values.setdefault(place, hashlib.sha256(place.encode()).hexdigest()[:24])

    def file(self, place: str, form: str = "{}") -> Path:
        path = self.directory / place
        path.write_text(form.format(self[place]) + "\n")
        path.chmod(0o600)
        return path

    def found_in(self, data: bytes | str) -> set[str]:
        raw = data.encode() if isinstance(data, str) else data
        return {place for place, value in self.values.items() if any(one in raw for one in spellings(value))}

    def expect(self, where: str, data: bytes | str, *places: str) -> None:
        """The data must have exactly these secrets."""
        found = self.found_in(data)
        assert found == set(places), (
            f"{where} has {found - set(places)} and lacks {set(places) - found}: {data[:3000]!r}"
        )


class Recorder:
    """An HTTP server. It refuses a body with `bad!`, and quotes the request then. /token issues OAuth2 tokens."""

    def __init__(self, cleanup: ExitStack, access_token: str = "") -> None:
        self.requests: list[str] = []
        requests, stored = self.requests, set[str]()

        class Handler(BaseHTTPRequestHandler):
            def respond(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                headers = "".join(f"{name}: {value}\n" for name, value in self.headers.items())
                requests.append(f"{self.command} {self.path}\n{headers}\n{body.decode(errors='replace')}")
                status, answer = 200 if self.command == "PUT" else 204, ""
                if self.path == "/token":
                    status, answer = 200, json.dumps({"access_token": access_token, "expires_in": 3600})
                elif self.command == "HEAD":
                    status = 200 if self.path in stored or self.path.strip("/") == "lake" else 404
                elif self.headers["If-None-Match"] and self.path in stored:
                    status, answer = 412, "<Error><Code>PreconditionFailed</Code></Error>"
                elif b"bad!" in body:
                    names = ("Authorization", "X-Own-Key", "X-Tenant", "X-Access-Token", "X-Amz-Security-Token")
                    logins = [self.headers[name] for name in names if name in self.headers]
                    logins += [base64.b64decode(one[6:]).decode() for one in logins if one.startswith("Basic ")]
                    quoted = f"invalid login {' '.join(one[-80:] for one in logins)} for {quote(self.path, '/?=&')}"
                    status, answer = 400, f"<Error><Code>EntityTooLarge</Code><Message>{quoted}</Message></Error>"
                stored.update([self.path] if status == 200 and self.command == "PUT" else [])
                self.send_response(status)
                self.send_header("ETag", f'"{hashlib.md5(body).hexdigest()}"')
                self.send_header("Content-Length", str(len(answer)))
                self.end_headers()
                self.wfile.write(answer.encode())

            do_DELETE = do_GET = do_HEAD = do_POST = do_PUT = respond

            def log_message(self, format: str, *args: object) -> None:
                pass

        http = ThreadingHTTPServer((HOST, 0), Handler)
        threading.Thread(target=http.serve_forever, args=(0.05,), daemon=True).start()
        cleanup.callback(http.shutdown)
        self.url = f"http://{HOST}:{http.server_port}"

    def text(self) -> str:
        return "\n".join(self.requests)


class Tap:
    """Passes connections on to a port, and records what the clients send."""

    def __init__(self, cleanup: ExitStack, port: int) -> None:
        self.sent = bytearray()
        listener = cleanup.enter_context(socket.create_server((HOST, 0)))
        self.port = listener.getsockname()[1]

        def copy(source: socket.socket, sink: socket.socket, record: bytearray) -> None:
            with suppress(OSError):
                while data := source.recv(65536):
                    record += data
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_WR)

        def accept() -> None:
            with suppress(OSError):
                while True:
                    client, server = listener.accept()[0], socket.create_connection((HOST, port))
                    for arguments in ((client, server, self.sent), (server, client, bytearray())):
                        threading.Thread(target=copy, args=arguments, daemon=True).start()

        threading.Thread(target=accept, daemon=True).start()


def start_server(world: World, *command: str) -> int:
    """The command ends with the option for its port."""
    port = free_port()
    world.spawn(world.directory / f"{Path(command[0]).name}-{port}.out", [*command, str(port)])
    eventually(lambda: listens(port))
    return port


def request(port: int, target: str, body: str | None = None, headers: dict[str, str] | None = None) -> tuple[int, str]:
    connection = HTTPConnection(HOST, port, timeout=PATIENCE_S)
    try:
        connection.request("GET" if body is None else "POST", target, body, headers or {})
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def nats_request(port: int, token: str, subject: str, payload: str, headers: str = "") -> Json:
    block = f"NATS/1.0\r\n{headers}\r\n"
    login = json.dumps({"verbose": False, "headers": True, "auth_token": token})
    with socket.create_connection((HOST, port), PATIENCE_S) as connection, connection.makefile("rb") as lines:
        lines.readline()
        publish = f"HPUB {subject} _INBOX.r {len(block)} {len(block) + len(payload)}\r\n{block}{payload}\r\n"
        connection.sendall(f"CONNECT {login}\r\nSUB _INBOX.r 1\r\n{publish}".encode())
        answer: Json = json.loads(next(line for line in lines if line.startswith(b"{")))
    assert "error" not in answer, answer
    return answer


def mqtt_publish(port: int, password: str, topic: str, payload: str, properties: dict[str, str], *more: str) -> None:
    command = ["mosquitto_pub", "-h", HOST, "-p", str(port), "-V", "5", "-q", "1", "-t", topic, "-m", payload]
    for name, value in properties.items():
        command += ["-D", "publish", "user-property", name, value]
    command += [*more, "-u", "pump", "-P", password]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 0, (done.returncode, done.stderr)
