"""The hub: one or two gateways on one machine, which deliver rows to PostgreSQL and photos to a directory."""

import os
import subprocess
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from field_clock import HostClock
from field_database import Table
from field_host import Host, Json, copy_tree, reserve_port
from field_relay import Relay
from soak_producers import HOST

SPARE = "spare"  # a site that is enrolled, and never switched on
SPOOL = """[spool]
key_file = "spool.key"
allow_unsafe_fs = true
journal_bytes = "4MiB"
sync = "files"
"""


@dataclass(frozen=True)
class HubPlan:
    gateways: int
    has_spool: bool
    has_tls: bool


class Hub:
    def __init__(
        self, plan: HubPlan, program: Path, directory: Path, clock: HostClock, table: Table, cleanup: ExitStack
    ) -> None:
        self.plan = plan
        self.directory = directory
        self.clock = clock
        self.table = table
        self.photos = directory / "photos"
        self.devices_file = directory / "devices"
        self.database_link = Relay(table.server.socket)
        cleanup.callback(self.database_link.close)
        self.photos.mkdir()
        self.devices_file.touch()
        (directory / "password").touch(mode=0o600)
        (directory / "password").write_text("unused\n")
        self.boot()
        self.gateways = [Gateway(f"gateway-{number + 1}", program, self, cleanup) for number in range(plan.gateways)]
        self.keys: list[Path] = []
        self.add_key()
        if plan.has_tls:
            self.certify("ca", "-subj", "/CN=field test")
            self.renew_certificate()

    def boot(self) -> None:
        self.clock.boot()
        self.clock.synchronise()

    def configure(self) -> None:
        for gateway in self.gateways:
            gateway.configure()

    def add_key(self) -> None:
        self.keys.append(self.directory / f"gateway-{len(list(self.directory.glob('*.pub')))}.key")
        self.gateways[0].run("keygen", "--pair", self.keys[-1])

    def certify(self, name: str, *options: str) -> None:
        """The certificate is valid from the hub's present time."""
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc"]
        command += ["-days", "3650", "-keyout", f"{name}.key", "-out", f"{name}.pem", *options]
        environment = {**os.environ, **self.clock.environment}
        subprocess.run(command, cwd=self.directory, env=environment, check=True, capture_output=True)

    def renew_certificate(self) -> None:
        extensions = ["-addext", f"subjectAltName=IP:{HOST}", "-addext", "basicConstraints=CA:FALSE"]
        self.certify("new", "-subj", "/CN=hub", "-CA", "ca.pem", "-CAkey", "ca.key", *extensions)
        for suffix in ("key", "pem"):
            (self.directory / f"new.{suffix}").rename(self.directory / f"tls.{suffix}")


class Gateway(Host):
    service_command = "gateway"

    def __init__(self, name: str, program: Path, hub: Hub, cleanup: ExitStack) -> None:
        (hub.directory / name).mkdir()
        super().__init__(name, program, hub.directory / name, hub.clock, cleanup)
        self.hub = hub
        self.port = reserve_port(cleanup)
        if hub.plan.has_spool:
            self.run("keygen", "spool.key")

    def is_listening(self, status: Json) -> bool:
        return bool(status["transports"]) and all(transport["receiving"] for transport in status["transports"])

    def configuration(self) -> str:
        hub = self.hub
        tls = f'tls_cert = "{hub.directory}/tls.pem"\ntls_key = "{hub.directory}/tls.key"'
        shared_view = f'fleet_file = "{hub.directory}/fleet.db"'
        # The batch size alternates, because a reload keeps the targets that are unchanged.
        return f"""[appliance]
state_dir = "state"

[gateway]
listen = "{HOST}:{self.port}"
key_files = {[str(key) for key in hub.keys]}
devices = "{hub.devices_file}"
{tls if hub.plan.has_tls else ""}
{shared_view if hub.plan.gateways > 1 else ""}

{SPOOL if hub.plan.has_spool else ""}
[[target]]
name = "database"
type = "postgres"
host = "{HOST}"
port = {hub.database_link.port}
database = "postgres"
user = "postgres"
password_file = "{hub.directory}/password"
batch = {100 + self.reloads % 2}

[[target.table]]
table = "{hub.table.name}"
mode = "insert"

[target.table.columns]
site = "site"
subject = "subject"
payload = "payload:text"
received = "timestamp"
accepted = "accepted_at"
clock = "clock"

[[target]]
name = "photos"
type = "file"
directory = "{hub.photos}"
format = "raw"
layout = "path"

[[route]]
subjects = ["photo.>"]
targets = ["photos"]

[[route]]
subjects = [">"]
targets = ["database"]

"""

    def back_up(self) -> None:
        self.stop()
        copy_tree(self.state, self.directory / "backup")
        self.backed_up_key = (self.directory / "spool.key").read_bytes() if self.hub.plan.has_spool else None
        self.start()

    def restore(self) -> None:
        self.kill()
        copy_tree(self.directory / "backup", self.state)
        if self.backed_up_key:
            (self.directory / "spool.key").write_bytes(self.backed_up_key)
        self.start()

    def refills(self) -> list[Json]:
        return list(self.run("refill", "list", "--json").json()["refills"])

    def fleet(self) -> dict[str, Json]:
        """Returns the row of each site that is in service."""
        rows = self.run("fleet", "--json", allow=[1]).json()["devices"]
        return {row["site"]: row for row in rows if row["site"] != SPARE and not row.get("removed")}
