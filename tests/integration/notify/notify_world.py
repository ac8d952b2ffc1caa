"""Devices, gateways and servers on loopback, for notify_cases.py."""

import json
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
PATIENCE_S = 120
Json = dict[str, Any]
PORT_HOLDERS: list[socket.socket] = []


def eventually(holds: Callable[[], object], what: Callable[[], object] = str) -> None:
    """The pause grows with the wait, because many conditions start the program."""
    began = time.monotonic()
    while not holds():
        waited = time.monotonic() - began
        assert waited < PATIENCE_S, what()
        time.sleep(min(0.1 + waited / 10, 0.5))


def free_port() -> int:
    """The socket stays bound without listening until the test ends, so that nothing else is given the port."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind((HOST, 0))
    PORT_HOLDERS.append(holder)
    return int(holder.getsockname()[1])


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


class Server:
    """Records requests. It stands for a target, a heartbeat service, Slack or Discord."""

    def __init__(self, cleanup: ExitStack) -> None:
        self.status: int | None = 204  # None: it never responds
        self.login: str | None = None  # the Authorization header that it requires
        self.response = b"no such topic\x1b[2J"  # unless the status is 204
        self.bodies: list[str] = []  # of accepted POST requests
        self.gets = self.requests = 0
        ended = threading.Event()
        server = self

        class Handler(BaseHTTPRequestHandler):
            def respond(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                status = server.status if server.login in (None, self.headers["Authorization"]) else 401
                server.requests += 1
                if status is None:
                    ended.wait()
                    return
                if status < 300 and self.command == "POST":
                    server.bodies.append(body)
                server.gets += status < 300 and self.command == "GET"
                self.send_response(status)
                self.end_headers()
                if status != 204:
                    self.wfile.write(server.response)

            do_GET = do_POST = respond

            def log_message(self, format: str, *args: object) -> None:
                pass

        http = ThreadingHTTPServer((HOST, 0), Handler)
        threading.Thread(target=http.serve_forever, args=(0.05,), daemon=True).start()
        cleanup.callback(http.shutdown)
        cleanup.callback(ended.set)
        self.url = f"http://{HOST}:{http.server_port}/hush"

    def await_message(self, number: int, *parts: str) -> None:
        """Waits for the message with this number, from 1. It must be the last one."""
        eventually(lambda: len(self.bodies) >= number, lambda: self.bodies)
        assert len(self.bodies) == number and all(part in self.bodies[-1] for part in parts), self.bodies


class World:
    def __init__(self, program: Path, directory: Path, cleanup: ExitStack) -> None:
        self.program, self.directory, self.cleanup = program, directory, cleanup
        self.owner, self.target = Server(cleanup), Server(cleanup)

    def run(self, *arguments: str | Path, status: int | None = 0) -> str:
        command = [self.program, *arguments]
        done = subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=2 * PATIENCE_S)
        assert status in (None, done.returncode), (arguments, done.returncode, done.stdout, done.stderr)
        return done.stdout if "--json" in arguments else done.stdout + done.stderr

    def spawn(self, log: Path, command: Sequence[str | Path]) -> subprocess.Popen[bytes]:
        with open(log, "a") as output:
            process = subprocess.Popen(command, cwd=self.directory, stdout=output, stderr=output)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        return process


class Host:
    """A device or a gateway from `init`, without a status page."""

    def __init__(self, world: World, name: str, *options: str, is_gateway: bool = False) -> None:
        self.world, self.port, self.is_gateway = world, free_port(), is_gateway
        self.directory = world.directory / name
        self.file = self.directory / ("gateway.toml" if is_gateway else "holdfast.toml")
        self.log = world.directory / f"{name}.log"
        self.process: subprocess.Popen[bytes] | None = None
        command = ("gateway", "init", name) if is_gateway else ("init", name, "--site", name)
        listen = () if "--from" in options else ("--listen", f"{HOST}:{self.port}")
        self.output = world.run(*command, *listen, "--web", f"{HOST}:1", *options)
        self.edit(f'[web]\nlisten = "{HOST}:1"\n', "")
        self.edit("[appliance]\n", "[appliance]\ntrust_clock = true\n")
        if "--notify" in options:
            self.edit("[notify]\n", '[notify]\nafter = "1s"\n')

    def edit(self, old: str, new: str) -> None:
        text = self.file.read_text()
        assert old in text, (old, text)
        self.file.write_text(text.replace(old, new, 1))

    def run(self, *arguments: str | Path, status: int | None = 0) -> str:
        return self.world.run(*arguments, "-c", self.file, status=status)

    def start(self) -> None:
        command = "gateway" if self.is_gateway else "run"
        self.process = self.world.spawn(self.log, [self.world.program, command, "-c", self.file])
        eventually(lambda: listens(self.port) and self.status().get("running"), self.log.read_text)

    def stop(self) -> None:
        assert self.process
        self.process.terminate()
        assert self.process.wait(PATIENCE_S) == 0

    def status(self) -> Json:
        return dict(json.loads(self.run("status", "--json", status=None) or "{}"))

    def alert(self, code: str) -> Json | None:
        return next((alert for alert in self.status()["attention"] if alert["code"] == code), None)

    def post(self, payload: str = "private reading", path: str = "/reading") -> int:
        connection = HTTPConnection(HOST, self.port, timeout=PATIENCE_S)
        try:
            connection.request("POST", path, payload)
            return connection.getresponse().status
        finally:
            connection.close()
