"""The real servers. All seeds share them, except Mosquitto, which starts at once and has ThingsBoard's fixed topic."""

import os
import re
import shutil
import socket
import subprocess
import threading
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, TypeVar, cast

from field_database import Postgres, find_postgres
from field_host import reserve_port, wait_until
from readings_model import Store
from soak_producers import HOST, PATIENCE_S, http_request

Server = TypeVar("Server")
MOSQUITTO = "mosquitto"
NATS = "nats-server"
PROGRAMS = {
    Store.INFLUXDB: ["influxd"],
    Store.VICTORIA_METRICS: ["victoria-metrics"],
    Store.POSTGRES: ["initdb"],
    Store.MARIADB: ["mariadbd", "mariadb-install-db", "mariadb"],
    Store.THINGSBOARD: [MOSQUITTO],
}


def find_program(name: str) -> str | None:
    return shutil.which(name, path=os.pathsep.join([*os.get_exec_path(), "/usr/sbin"]))


def is_installed(name: str) -> bool:
    return bool(find_postgres() if name == "initdb" else find_program(name))


def start_server(command: list[str], directory: Path, probe: Callable[[], object], cleanup: ExitStack) -> None:
    """Returns once `probe` no longer raises OSError."""
    with open(directory / "log", "ab") as log:
        server = subprocess.Popen(
            command, executable=find_program(command[0]), cwd=directory, stdout=log, stderr=log, start_new_session=True
        )
    cleanup.callback(server.wait)
    cleanup.callback(server.kill)

    def responds() -> bool:
        try:
            probe()
        except OSError:
            return False
        return True

    if not wait_until(lambda: server.poll() is not None or responds()) or server.poll() is not None:
        raise OSError(f"{command[0]} did not start: {(directory / 'log').read_text()}")


def connect(port: int) -> None:
    socket.create_connection((HOST, port), PATIENCE_S).close()


def start_mosquitto(directory: Path, cleanup: ExitStack) -> int:
    """Creates `directory`, and returns the port. The file `log` there names each packet."""
    directory.mkdir()
    port = reserve_port(cleanup)
    settings = ["user root", f"listener {port} {HOST}", "allow_anonymous true", "set_tcp_nodelay true", "log_type all"]
    (directory / "conf").write_text("\n".join(settings) + "\n")
    start_server([MOSQUITTO, "-c", "conf"], directory, lambda: connect(port), cleanup)
    return port


def start_nats(directory: Path, cleanup: ExitStack) -> int:
    directory.mkdir()
    port = reserve_port(cleanup)
    start_server([NATS, "-a", HOST, "-p", str(port), "-js", "-sd", "."], directory, lambda: connect(port), cleanup)
    return port


def start_influxdb(directory: Path, cleanup: ExitStack) -> int:
    directory.mkdir()
    port = reserve_port(cleanup)
    # Debian's build has its own name for the reporting switch.
    (directory / "conf").write_text(
        f"reporting-disabled = true\nreporting-enabled = false\nbind-address = '{HOST}:{reserve_port(cleanup)}'\n"
        f"[meta]\ndir = '{directory}/meta'\n[data]\ndir = '{directory}/data'\nwal-dir = '{directory}/wal'\n"
        "query-log-enabled = false\n[monitor]\nstore-enabled = false\n[continuous_queries]\nenabled = false\n"
        f"[http]\nbind-address = '{HOST}:{port}'\nlog-enabled = false\n"
    )
    start_server(["influxd", "-config", "conf"], directory, lambda: http_request(port, "/ping", allow=[204]), cleanup)
    return port


def start_victoria_metrics(directory: Path, cleanup: ExitStack) -> int:
    directory.mkdir()
    port = reserve_port(cleanup)
    command = ["victoria-metrics", f"-httpListenAddr={HOST}:{port}", "-retentionPeriod=100y"]
    start_server(command, directory, lambda: http_request(port, "/health"), cleanup)
    return port


def start_postgres(directory: Path, cleanup: ExitStack) -> Postgres:
    programs = find_postgres()
    assert programs
    server = Postgres(programs, directory, cleanup)
    server.query("ALTER SYSTEM SET fsync = off")
    server.query("SELECT pg_reload_conf()")
    return server


class MariaDb:
    """Listens only on a Unix socket in `directory`, which it creates."""

    def __init__(self, directory: Path, cleanup: ExitStack) -> None:
        directory.mkdir(mode=0o700)
        self.socket = str(directory / "socket")
        options = ["--no-defaults", f"--datadir={directory}/data", f"--tmpdir={directory}", "--skip-log-bin"]
        options += ["--innodb-flush-method=nosync", "--innodb-log-file-size=8M", "--innodb-file-per-table=0"]
        options += ["--user=root"] * (os.geteuid() == 0)
        install = ["mariadb-install-db", *options, "--auth-root-authentication-method=normal", "--skip-test-db"]
        subprocess.run(install, check=True, capture_output=True, timeout=PATIENCE_S)
        options += [f"--socket={self.socket}", "--skip-networking", "--character-set-server=utf8mb4", "--debug-no-sync"]
        start_server(["mariadbd", *options], directory, lambda: self.query("SELECT 1"), cleanup)

    def query(self, sql: str) -> list[dict[str, str | None]]:
        command = ["mariadb", "--no-defaults", "--skip-ssl", "-S", self.socket, "-u", "root", "--batch"]
        command += ["--default-character-set=utf8mb4"]
        done = subprocess.run(command, input=sql.encode(), capture_output=True, timeout=PATIENCE_S)
        if done.returncode != 0:
            raise OSError(f"{sql}: {done.stderr!r}")

        def cell(text: str) -> str | None:
            escapes = {"n": "\n", "t": "\t", "0": "\0", "\\": "\\"}
            return None if text == "NULL" else re.sub(r"\\(.)", lambda match: escapes[match[1]], text)

        lines = [line.split("\t") for line in done.stdout.decode(errors="replace").split("\n")[:-1]]
        return [dict(zip(lines[0], map(cell, line))) for line in lines[1:]]


class Servers:
    """Starts each shared server when the first seed needs it. `cleanup` stops them, and removes their files."""

    def __init__(self, directory: Path, cleanup: ExitStack) -> None:
        self.directory = directory
        self.cleanup = cleanup
        self.locks: dict[str, threading.Lock] = {}
        self.started: dict[str, Any] = {}
        directory.mkdir(mode=0o711)  # for PostgreSQL's user
        cleanup.callback(shutil.rmtree, directory)

    def shared(self, name: str, start: Callable[[Path, ExitStack], Server]) -> Server:
        with self.locks.setdefault(name, threading.Lock()):
            if name not in self.started:
                self.started[name] = start(self.directory / name, self.cleanup)
            return cast(Server, self.started[name])

    def nats(self) -> int:
        return self.shared("nats", start_nats)

    def influxdb(self) -> int:
        return self.shared("influxdb", start_influxdb)

    def victoria_metrics(self) -> int:
        return self.shared("victoria-metrics", start_victoria_metrics)

    def postgres(self) -> Postgres:
        return self.shared("postgres", start_postgres)

    def mariadb(self) -> MariaDb:
        return self.shared("mariadb", MariaDb)
