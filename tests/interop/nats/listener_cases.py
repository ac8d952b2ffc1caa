#!/usr/bin/env -S python3 -B
"""Runs a real NATS client against holdfast's listener: without a login, and with a token over TLS.

Usage: listener_cases.py HOLDFAST CLIENT_COMMAND...

The client finds NATS_URL in its environment, and for TLS also NATS_TOKEN and NATS_CA. It must

1. make its library's usual start-up calls for the stream TELEMETRY;
2. publish "first" with the id 1, and again to see a duplicate, and "wrong" for another stream to see an error;
3. publish "many" 100 times, without waiting if it can, and "plain" with a flush;
4. print a line, and read one, while holdfast is killed and started again;
5. reconnect, see that "first" is still a duplicate, publish "second" with the id 2, and exit with 0.
"""

import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

PATIENCE_S = 120
EXPECTED = sorted(["first", "plain", "second"] + 100 * ["many"])


def wait_for(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.05)


class Device:
    """An installation by `holdfast init`. `cleanup` stops its processes and removes its files."""

    def __init__(self, program: str, cleanup: ExitStack) -> None:
        self.program = program
        self.cleanup = cleanup
        self.home = Path(cleanup.enter_context(tempfile.TemporaryDirectory(dir=os.environ.get("TMPDIR", "/var/tmp"))))
        self.config = self.home / "box/holdfast.toml"
        self.port = self.reserve_port()
        listen, web = f"nats://127.0.0.1:{self.port}", f"127.0.0.1:{self.reserve_port()}"
        self.run(program, "init", "box", "--listen", listen, "--stream", "TELEMETRY", "--to", "./out", "--web", web)

    def reserve_port(self) -> int:
        """The socket stays bound without listening, so that no other program gets the port during the restart."""
        holder = self.cleanup.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return int(holder.getsockname()[1])

    def run(self, *command: str) -> None:
        done = subprocess.run(command, cwd=self.home, capture_output=True, text=True, timeout=PATIENCE_S)
        assert done.returncode == 0, done.stdout + done.stderr

    def secure(self) -> dict[str, str]:
        """Turns on the keys that `init` has prepared, and returns the client's environment."""
        key = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -addext"
        names = "subjectAltName=DNS:localhost,IP:127.0.0.1"
        leaf = ("-addext", "basicConstraints=critical,CA:FALSE")  # rustls refuses a CA's certificate from a server
        self.run(*key.split(), names, *leaf, "-keyout", "box/server.key", "-out", "box/server.pem")
        (self.home / "box/devices.token").touch(0o600)
        (self.home / "box/devices.token").write_text("pump secret\n")
        self.config.write_text(re.sub(r'#(token_file = "devices|tls_\w+ = "server)', r"\1", self.config.read_text()))
        ca = str(self.home / "box/server.pem")
        return {"NATS_URL": f"tls://localhost:{self.port}", "NATS_TOKEN": "secret", "NATS_CA": ca}

    def listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def start(self) -> subprocess.Popen[bytes]:
        service = self.cleanup.enter_context(subprocess.Popen([self.program, "run", "-c", self.config]))
        self.cleanup.callback(service.kill)
        wait_for("the listener", self.listens)
        return service

    def delivered(self) -> list[str]:
        return sorted(path.read_text() for path in self.home.glob("out/telemetry/pump/[!.]*"))


def play(program: str, command: list[str], is_secure: bool) -> None:
    with ExitStack() as cleanup:
        device = Device(program, cleanup)
        settings = device.secure() if is_secure else {"NATS_URL": f"nats://127.0.0.1:{device.port}"}
        environment = {name: value for name, value in os.environ.items() if not name.startswith("NATS_")} | settings
        service = device.start()
        client = cleanup.enter_context(
            subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment)
        )
        cleanup.callback(client.kill)
        assert client.stdout and client.stdout.readline(), "the client has ended early"
        service.kill()
        service.wait()
        service = device.start()
        client.communicate(b"\n", PATIENCE_S)
        assert client.returncode == 0, f"the client has exited with {client.returncode}"
        service.terminate()
        assert service.wait(PATIENCE_S) == 0
        device.run(program, "sync", "-c", str(device.config))
        assert device.delivered() == EXPECTED, device.delivered()


def main() -> None:
    for name, is_secure in (("NatsClient.WithoutLogin", False), ("NatsClient.WithTokenOverTls", True)):
        began, result = time.monotonic(), " FAILED "
        try:
            play(os.path.abspath(sys.argv[1]), sys.argv[2:], is_secure)
            result = "      OK"
        finally:
            print(f"[ {result} ] {name} ({round(1000 * (time.monotonic() - began))} ms)", flush=True)


if __name__ == "__main__":
    main()
