"""What devices and gateways have in common: a directory, a configuration, a service and commands."""

import json
import re
import shutil
import socket
import subprocess
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from contextlib import ExitStack
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from pathlib import Path, PurePath
from typing import Any

from field_clock import HostClock
from soak_producers import HOST, PATIENCE_S

Json = dict[str, Any]
TRY_AGAIN = 75  # holdfast's exit status for work that is left

interrupted = threading.Event()


def wait_until(condition: Callable[[], object], limit_s: float = PATIENCE_S) -> bool:
    deadline = time.monotonic() + limit_s
    pause_s = 0.02
    while not condition():
        if time.monotonic() > deadline:
            return False
        if interrupted.wait(pause_s):
            raise InterruptedError("interrupted")
        pause_s = min(1.5 * pause_s, 1)
    return True


def reserve_port(cleanup: ExitStack) -> int:
    """The socket stays bound without listening, so that no other program is given the port during a restart."""
    holder = cleanup.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind((HOST, 0))
    return int(holder.getsockname()[1])


def copy_tree(source: Path, destination: Path) -> None:
    """Replaces `destination`. Unlike shutil, cp keeps hard links."""
    shutil.rmtree(destination, ignore_errors=True)
    subprocess.run(["cp", "-a", source, destination], check=True)


@dataclass(frozen=True)
class Outcome:
    status: int
    output: str
    errors: str

    def json(self) -> Json:
        return dict(json.loads(self.output))


class Service(ABC):
    """A device's or a gateway's program. Its output goes to `log`, and it has `control.sock`, both in `directory`."""

    service_command: str

    def __init__(self, name: str, program: Path, directory: Path, cleanup: ExitStack) -> None:
        self.name = name
        self.program = program
        self.directory = directory
        self.process: subprocess.Popen[bytes] | None = None
        cleanup.callback(self.kill)

    @abstractmethod
    def environment(self) -> dict[str, str]:
        """Names the configuration file, among others."""

    @abstractmethod
    def is_listening(self, status: Json) -> bool:
        """Whether a service with this status has finished starting."""

    def run(self, *arguments: str | Path, allow: Collection[int] = ()) -> Outcome:
        """Runs a command, which must exit with 0 or a status in `allow`."""
        done = subprocess.run(
            [self.program, *arguments],
            cwd=self.directory,
            env=self.environment(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=2 * PATIENCE_S,
        )
        text = f"holdfast {' '.join(map(str, arguments))}: exit status {done.returncode}\n{done.stdout}{done.stderr}"
        with open(self.directory / "log", "a") as log:
            log.write(f"$ {text}")
        if done.returncode != 0 and done.returncode not in allow:
            raise OSError(f"{self.name}: {text}")
        return Outcome(done.returncode, done.stdout, done.stderr)

    def start(self) -> None:
        if self.process:
            return
        with open(self.directory / "log", "ab") as log:
            command = [str(self.program), self.service_command]
            self.process = subprocess.Popen(command, cwd=self.directory, env=self.environment(), stdout=log, stderr=log)
        if not wait_until(self.is_ready):
            raise OSError(f"{self.name} did not start")

    def is_ready(self) -> bool:
        self.check_running()
        try:
            return self.is_listening(self.ask_status())
        except (OSError, HTTPException):
            return False

    def check_running(self) -> None:
        if self.process and self.process.poll() is not None:
            raise OSError(f"{self.name} exited with status {self.process.returncode}")

    def stop(self) -> None:
        if self.process:
            self.check_running()
            self.process.terminate()
            if self.process.wait(PATIENCE_S) != 0:
                self.check_running()
            self.process = None

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def ask(self, command: str, arguments: Json | None = None) -> Json:
        """Asks the running service directly, which is much cheaper than running the command."""
        connection = HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(PATIENCE_S)
            connection.sock.connect(str(self.directory / "control.sock"))
            path = "/v1/" + command.replace(" ", "/")
            if arguments is None:
                connection.request("GET", path)
            else:
                connection.request("POST", path, json.dumps(arguments))
            response = connection.getresponse()
            body = response.read()
        if response.status != 200:
            raise OSError(f"{self.name}: the {command} request failed: {body!r}")
        return dict(json.loads(body))

    def ask_status(self) -> Json:
        return self.ask("status")


class Host(Service):
    def __init__(self, name: str, program: Path, directory: Path, clock: HostClock, cleanup: ExitStack) -> None:
        super().__init__(name, program, directory, cleanup)
        self.state = directory / "state"
        self.clock = clock
        self.alerts_seen: dict[str, str] = {}  # the text for each code
        self.reloads = 0
        self.state.mkdir(mode=0o700)

    @abstractmethod
    def configuration(self) -> str:
        """Returns the text of the configuration file."""

    def environment(self) -> dict[str, str]:
        return {**self.clock.environment, "HOLDFAST_CONFIG": str(self.directory / "holdfast.toml")}

    def configure(self) -> None:
        """Writes the configuration, and reloads a running service."""
        control = f'[control]\nsocket = "{self.directory}/control.sock"\n'
        (self.directory / "holdfast.toml").write_text(self.configuration() + control)
        if self.process:
            self.run("reload")

    def status(self) -> Json:
        self.check_running()
        status = self.ask_status() if self.process else self.run("status", "--json", allow=[1, TRY_AGAIN]).json()
        self.note_alerts(status["attention"])
        return status

    def note_alerts(self, alerts: list[Json]) -> None:
        self.alerts_seen.update({alert["code"]: alert["text"] for alert in alerts})

    def sync(self, timeout_s: int, *options: str) -> Json:
        report = self.run("sync", "--json", "--timeout", f"{timeout_s}s", *options, allow=[1, TRY_AGAIN]).json()
        self.note_alerts(report["warnings"])
        return report

    def carry(self, verb: str, stick: Path, *options: str) -> None:
        """A stick that was written with a former key is refused with 1."""
        report = self.run("carry", verb, stick, "--json", *options, allow=[1, TRY_AGAIN]).json()
        self.note_alerts(report["findings"])

    def unlisted_state(self) -> list[str]:
        """The entries of the state directory that match no row of the manual's table."""
        page = (Path(__file__).resolve().parents[2] / "docs/reference/state.md").read_text()
        rows = re.findall(r"^\| `(\S+)` \| (\w+) \| \w+ \|", page, re.MULTILINE)
        patterns = [name for name, _ in rows] + [f"custody/{name}" for name, role in rows if role != "gateway"]
        names = [str(path.relative_to(self.state)) for path in (*self.state.glob("*"), *self.state.glob("custody/*"))]
        finished = {re.sub(r"\.(new|unfinished)$", "", name) for name in names}
        return sorted(name for name in finished if not any(PurePath("/", name).match("/" + each) for each in patterns))

    def copy_state(self) -> None:
        """Gives the stopped service the same state in new files, as on another disk."""
        copy = self.directory / "copy"
        copy_tree(self.state, copy)
        shutil.rmtree(self.state)
        copy.rename(self.state)

    def erase_state(self) -> None:
        shutil.rmtree(self.state)
        self.state.mkdir(mode=0o700)
