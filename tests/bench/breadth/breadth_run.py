"""One run of one case: its directory, devices, servers and figures."""

import os
import random
import resource
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from breadth_link import Link
from field_host import reserve_port
from readings_hosts import Box, Device
from readings_servers import Servers, find_program, start_server
from soak_producers import HOST, http_request

S3_USER, S3_SECRET = "breadth", "breadth-secret"


class MissingProgram(Exception):
    pass


def program_named(name: str) -> str:
    """HOLDFAST_NAME in the environment takes precedence over PATH."""
    if found := os.environ.get(f"HOLDFAST_{name.upper()}") or find_program(name):
        return found
    raise MissingProgram(name)


def start_minio(directory: Path, cleanup: ExitStack) -> int:
    program = program_named("minio")
    directory.mkdir()
    port = reserve_port(cleanup)
    settings = [f"MINIO_ROOT_USER={S3_USER}", f"MINIO_ROOT_PASSWORD={S3_SECRET}", "MINIO_UPDATE=off"]
    settings += ["MINIO_BROWSER=off", "MINIO_CALLHOME_ENABLE=off", f"HOME={directory}"]
    command = ["env", *settings, program, "server", "--address", f"{HOST}:{port}", "data"]
    start_server(command, directory, lambda: http_request(port, "/minio/health/cluster"), cleanup)
    return port


class LineCounter(ThreadingHTTPServer):
    """An HTTP endpoint that counts the lines of its requests."""

    request_queue_size = 256

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        server: "LineCounter"

        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            self.server.counts.append(len(body.splitlines()))
            self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")

        def log_message(self, format: str, *arguments: object) -> None:
            pass

    def __init__(self, cleanup: ExitStack) -> None:
        super().__init__((HOST, 0), self.Handler)
        self.counts: list[int] = []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        cleanup.callback(self.server_close)
        cleanup.callback(self.shutdown)


@dataclass
class Figures:
    seconds: float = 0
    cpu_seconds: float = 0
    link_bytes: int = 0
    round_trips: int = 0


@dataclass
class Run:
    program: Path
    directory: Path
    servers: Servers
    cleanup: ExitStack
    chance: random.Random
    items: int
    round_trip_s: float
    figures: Figures = field(default_factory=Figures)
    links: list[Link] = field(default_factory=list)
    boxes: list[Box] = field(default_factory=list)

    def reach(self, server: int | str) -> str:
        """The server's address behind the link. On loopback, a port is reached directly."""
        if isinstance(server, int) and self.round_trip_s == 0:
            return f"{HOST}:{server}"
        self.links.append(Link(server, self.round_trip_s))
        self.cleanup.callback(self.links[-1].close)
        return f"{HOST}:{self.links[-1].port}"

    def write(self, name: str, lines: list[str]) -> Path:
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text("".join(f"{line}\n" for line in lines))
        return path

    def new_device(self) -> Device:
        device = Device(self.program, self.directory / "box", self.cleanup)
        self.boxes.append(device)
        return device

    def device(self, *options: str | Path) -> Device:
        """With what `init` writes."""
        device = self.new_device()
        device.run("init", ".", "--site", "bench", *device.web_options, *options)
        return device

    def call(self, name: str, *arguments: str | Path, text: str = "") -> str:
        command = [program_named(name), *arguments]
        return subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout

    def expect(self, arrived: int, wanted: int | None = None) -> None:
        if arrived != (wanted := self.items if wanted is None else wanted):
            raise OSError(f"{arrived} items have arrived instead of {wanted}")

    def totals(self) -> Figures:
        """The CPU time is that of finished commands and running services, without the servers."""
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        cpu = commands.ru_utime + commands.ru_stime
        for process in (box.process for box in self.boxes if box.process):
            cpu += time.clock_gettime((~process.pid << 3) | 2)  # the clock of clock_getcpuclockid(3)
        counts = sum(link.bytes for link in self.links), sum(link.round_trips for link in self.links)
        return Figures(time.monotonic(), cpu, *counts)

    @contextmanager
    def timed(self) -> Iterator[None]:
        os.sync()  # or the work would also wait for its input to be written
        before = self.totals()
        yield
        self.figures = Figures(**{name: value - vars(before)[name] for name, value in vars(self.totals()).items()})


def edit(box: Box, old: str, new: str) -> None:
    """For the settings that `init` has no option for."""
    text = box.file.read_text()
    if old not in text:
        raise OSError(f"{box.file} lacks {old!r}")
    box.file.write_text(text.replace(old, new, 1))
