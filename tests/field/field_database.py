"""One PostgreSQL server for all seeds, and a table for each."""

import json
import os
import shutil
import signal
import subprocess
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from field_host import wait_until
from soak_producers import PATIENCE_S

NOBODY = 65534
ENVIRONMENT = {"LC_ALL": "C"}  # without the caller's PGPORT and the like


def find_postgres() -> Path | None:
    """Returns the directory of the server's programs."""
    found = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
    return Path(found).resolve().parent if found else None


class Postgres:
    """Listens only on a Unix socket in `directory`, which it creates. `cleanup` stops it."""

    def __init__(self, programs: Path, directory: Path, cleanup: ExitStack) -> None:
        self.programs = programs
        self.directory = directory
        self.socket = str(directory / ".s.PGSQL.5432")
        directory.mkdir(mode=0o700)
        cleanup.callback(shutil.rmtree, directory)
        user = NOBODY if os.geteuid() == 0 else None
        if user:
            os.chown(directory, user, user)
        with open(directory / "log", "wb") as log:

            def start(name: str, *options: str) -> subprocess.Popen[bytes]:
                command = [str(programs / name), "-D", "data", *options]
                return subprocess.Popen(
                    command, cwd=directory, user=user, env=ENVIRONMENT, stdout=log, stderr=log, start_new_session=True
                )

            start("initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-sync").wait()
            server = start("postgres", "-k", str(directory), "-h", "", "-N", "300")
        cleanup.callback(server.wait)
        cleanup.callback(server.send_signal, signal.SIGQUIT)
        is_ready = [str(programs / "pg_isready"), "-q", "-h", str(directory), "-U", "postgres"]
        is_up = wait_until(lambda: server.poll() is not None or subprocess.call(is_ready, env=ENVIRONMENT) == 0)
        if not is_up or server.poll() is not None:
            raise OSError(f"PostgreSQL did not start: {(directory / 'log').read_text()}")

    def query(self, sql: str) -> str:
        command = [str(self.programs / "psql"), "-XAtq", "-h", str(self.directory), "-U", "postgres", "-c", sql]
        done = subprocess.run(command, env=ENVIRONMENT, capture_output=True, text=True, timeout=PATIENCE_S)
        if done.returncode != 0:
            raise OSError(f"{sql}: {done.stderr}")
        return done.stdout


@dataclass(frozen=True)
class Row:
    site: str
    subject: str
    payload: str
    received: float
    accepted: float
    clock: str


class Table:
    def __init__(self, server: Postgres, name: str) -> None:
        self.server = server
        self.name = name
        self.rejected_subject: str | None = None
        server.query(
            f"CREATE TABLE {name} (effect_key text PRIMARY KEY, content_digest bytea NOT NULL, site text, subject text,"
            " payload text, received timestamptz, accepted timestamptz, clock text)"
        )

    def rows(self) -> list[Row]:
        columns = "site, subject, payload, extract(epoch FROM received), extract(epoch FROM accepted), clock"
        lines = self.server.query(f"SELECT json_build_array({columns}) FROM {self.name}").splitlines()
        return [Row(*json.loads(line)) for line in lines]

    def back_up(self) -> None:
        self.server.query(f"CREATE TABLE {self.name}_backup AS SELECT effect_key FROM {self.name}")

    def restore(self) -> None:
        self.server.query(f"DELETE FROM {self.name} WHERE effect_key NOT IN (TABLE {self.name}_backup)")

    def lose_rows(self) -> None:
        """Deletes three of four rows."""
        self.server.query(f"CREATE TABLE {self.name}_whole AS TABLE {self.name}")
        self.server.query(f"DELETE FROM {self.name} WHERE md5(payload) >= '4'")

    def put_lost_rows_back(self) -> None:
        self.server.query(f"INSERT INTO {self.name} TABLE {self.name}_whole ON CONFLICT DO NOTHING")

    def reject(self, subject: str | None) -> None:
        """Makes the table reject new rows with this subject, or none."""
        add = f", ADD CONSTRAINT narrow CHECK (subject <> '{subject}') NOT VALID" if subject else ""
        self.server.query(f"ALTER TABLE {self.name} DROP CONSTRAINT IF EXISTS narrow{add}")
        self.rejected_subject = subject
