#!/usr/bin/env -S python3 -B
"""Plants a secret in every place that takes one, and looks for each in everything that holdfast shows, writes or sends.

Usage: PYTHONPATH=tests/integration/notify secret_cases.py PROGRAM CASE    77 = skipped

The targets are at the device, at a stateless gateway, or at a hub with a spool. `released` has the records of 0.7.0.
"""

import hashlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from notify_world import HOST, PATIENCE_S, Json, World, eventually, free_port, listens
from secret_world import Recorder, Secrets, Tap, mqtt_publish, nats_request, request, start_server

FIXTURE = Path(__file__).resolve().parents[2] / "fixtures/secrets-0.7.0+3748cd10.tar.xz"
DATA = "key=temperature&code=E17&pin=4&pass=1&u=230"
REFUSING = ("bearer", "basic", "oauth", "url", "relayed", "s3")


def table(kind: str, name: str, type_: str, keys: str) -> str:
    return f'[[{kind}]]\nname = "{name}"\ntype = "{type_}"\n{keys}\n'


def route(subject: str, *targets: str) -> str:
    return f'[[route]]\nsubjects = ["{subject}"]\ntargets = {json.dumps(targets)}\n'


class Service:
    """A device or a gateway. It keeps all that its commands and pages have shown."""

    def __init__(self, world: World, name: str, has_spool: bool = True) -> None:
        self.world, self.name, self.has_spool, self.web = world, name, has_spool, free_port()
        self.directory = world.directory / name
        self.directory.mkdir()
        self.file = world.directory / f"{name}.toml"
        self.shown: dict[str, str] = {}

    def configure(self, tables: str) -> None:
        key = self.directory / "spool.key"
        if not key.exists():
            self.world.run("keygen", key)
        self.file.write_text(
            f'[appliance]\nsite = "{self.name}"\nstate_dir = "{self.directory}/state"\nlog_level = "debug"\n'
            f'trust_clock = true\n[control]\nsocket = "{self.directory}/control.sock"\n'
            f'[web]\nlisten = "{HOST}:{self.web}"\n'
            + (f'[spool]\nkey_file = "{key}"\njournal_bytes = "4MiB"\nmin_free_bytes = "1MiB"\n' * self.has_spool)
            + tables
        )

    def start(self, command: str = "run") -> None:
        log = self.world.directory / f"{self.name}.log"
        self.process = self.world.spawn(log, [self.world.program, command, "-c", self.file])
        eventually(
            lambda: self.process.poll() is not None or (listens(self.web) and self.json("status").get("running"))
        )
        assert self.process.poll() is None

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(PATIENCE_S) == 0

    def run(self, *words: str | Path, status: int | None = None) -> str:
        output = self.world.run(*words, "-c", self.file, status=status)
        name = " ".join(map(str, words))
        self.shown[name] = self.shown.get(name, "") + output
        return output

    def json(self, *words: str) -> Json:
        return dict(json.loads(self.run(*words, "--json") or "{}"))

    def show_records(self) -> None:
        for area in ("spool", "quarantine") * self.has_spool:
            self.run(area, "list", status=0)
            self.run(area, "export", status=0)
            for record in self.json(area, "list")["records"]:
                self.run(area, "show", record["id"])
                self.json(area, "show", record["id"])

    def show_everything(self) -> None:
        self.show_records()
        for command in ("status", "check", "audit", "fleet", "target list", "uplink list", "notify test", "reload"):
            self.run(*command.split())
            self.run(*command.split(), "--json")
        for page in ("/", "/metrics"):
            status, self.shown[page] = request(self.web, page)
            assert status == 200, page

    def search(self, secrets: Secrets) -> None:
        for name, output in self.shown.items():
            secrets.expect(f"`{name}` at {self.name}", output)
        for path in [self.world.directory / f"{self.name}.log", *self.directory.rglob("*")]:
            if path.is_file():
                secrets.expect(str(path), path.read_bytes())


class Plant:
    """The servers, and the tables that log in to them."""

    def __init__(self, world: World) -> None:
        self.world, self.secrets = world, Secrets(world.directory)
        s, self.files = self.secrets, world.directory / "files"
        names = ("api", "raw", "envelope", "points", "named", "owner", *REFUSING)
        self.http = {name: Recorder(world.cleanup, s["access token"]) for name in names}
        self.nats_in, nats_out = (
            start_server(world, "nats-server", "-a", HOST, "-js", "-sd", name, "--auth", s[name], "-p")
            for name in ("nats-source", "nats-target")
        )
        nats_request(
            self.nats_in, s["nats-source"], "$JS.API.STREAM.CREATE.IN", '{"name":"IN","subjects":["in.stream"]}'
        )
        nats_request(nats_out, s["nats-target"], "$JS.API.STREAM.CREATE.OUT", '{"name":"OUT","subjects":["in.>"]}')
        self.mqtt_in, mqtt_out = (start_server(world, "mosquitto", "-p") for _ in range(2))
        self.nats, self.mqtt = Tap(world.cleanup, nats_out), Tap(world.cleanup, mqtt_out)
        self.ports = {name: free_port() for name in ("plain", "relay", "mqtt", "nats")}
        os.environ["TENANT"] = s["variable"]

    def sources(self) -> str:
        s = self.secrets

        def listener(name: str, type_: str, more: str = "") -> str:
            return table(
                "source", name, type_, f'listen = "{HOST}:{self.ports[name]}"\ntoken_file = "{s.file(name)}"\n{more}'
            )

        stream = f'url = "nats://{HOST}:{self.nats_in}"\nstream = "IN"\ntoken_file = "{s.file("nats-source")}"'
        broker = f'url = "mqtt://{HOST}:{self.mqtt_in}"\ntopics = ["in/#"]\nuser = "box"\n'
        return (
            listener("plain", "http", 'token_parameter = "login"\naccept_get = true')
            + listener("relay", "http", "relay = true")
            + listener("mqtt", "mqtt")
            + listener("nats", "nats", 'stream = "BOX"')
            + table("source", "stream", "nats", stream)
            + table("source", "broker", "mqtt", f'{broker}password_file = "{s.file("mqtt-source")}"')
        )

    def targets(self) -> str:
        s, closed = self.secrets, free_port()

        def http(name: str, path: str, more: str = "") -> str:
            return table("target", name, "http", f'url = "{self.http[name].url}{path}"\n{more}')

        def file(name: str, format_: str) -> str:
            (self.files / name).mkdir(parents=True)
            return table("target", name, "file", f'directory = "{self.files / name}"\nformat = "{format_}"')

        def database(name: str) -> str:
            keys = f'host = "{HOST}"\nport = {closed}\ndatabase = "d"\nuser = "u"\npassword_file = "{s.file(name)}"\n'
            return table("target", name, name, f'{keys}[[target.table]]\ntable = "t"\ncolumns.body = "payload"')

        relay = 'relay = true\nkeep_headers = ["*"]'
        oauth = (
            f'token_url = "{self.http["oauth"].url}/token", client_id = "box", client_secret_file = "{s.file("oauth")}"'
        )
        aws = (
            f"[default]\naws_access_key_id = AKID\naws_secret_access_key = {{}}\naws_session_token = {s['s3 session']}"
        )
        s3 = f'endpoint = "{self.http["s3"].url}"\nbucket = "lake"\nregion = "r"\naddressing = "path"\n'
        mqtt = f'url = "mqtt://{HOST}:{self.mqtt.port}"\nuser = "box"\nallow_discard = true\n'
        proxy = f'proxy = "http://{HOST}:{closed}"\nproxy_login_file = "{s.file("proxy", "box:{}")}"'
        nosql = f'endpoint = "https://{HOST}:{closed}"\ntable = "t"\nuser = "u"\npassword_file = "{s.file("nosql")}"'
        return (
            http("api", "{path}{query}", relay)
            + http("raw", "/in{reading_query}", 'keep_headers = ["*"]')
            + http("envelope", "/in", 'body = "envelope"')
            + http("points", "/write?db=plant")
            + http("named", "/in", 'keep_headers = ["X-Access-Token"]')
            + http(
                "bearer", "/in", f'bearer_file = "{s.file("bearer")}"\nheader_files.X-Own-Key = "{s.file("header")}"'
            )
            + http("basic", "/in", f'basic_file = "{s.file("basic", "box:{}")}"\nheaders.X-Tenant = "${{TENANT}}"')
            + http("oauth", "/in", f"oauth2 = {{ {oauth} }}")
            + http("url", f"/hook/{s['url path']}?api_key={s['url query']}")
            + http("relayed", "{path}{query}", relay)
            + table("target", "s3", "s3", f'{s3}credentials_file = "{s.file("s3", aws)}"')
            + table(
                "target",
                "nats",
                "nats",
                f'url = "nats://{HOST}:{self.nats.port}"\ntoken_file = "{s.file("nats-target")}"',
            )
            + table("target", "mqtt", "mqtt", f'{mqtt}password_file = "{s.file("mqtt-target")}"')
            + file("json", "json")
            + file("archive", "ndjson")
            + file("bare", "raw")
            + database("postgres")
            + database("mysql")
            + table("target", "nosql", "oracle_nosql", f"{nosql}\n{proxy}")
            + route("in.>", "api", "raw", "envelope", "points", "named", "nats", "mqtt", "json", "archive", "bare")
            + "".join(route(f"refused.{name}", name) for name in REFUSING)
            + route("held", "postgres", "mysql", "nosql")
        )

    def notify(self) -> str:
        url, s = self.http["owner"].url, self.secrets
        return f'[notify]\nurl = "{url}/{s["notify"]}"\nheartbeat_url = "{url}/{s["heartbeat"]}"\nafter = "1s"\n'

    def post(self, source: str, target: str, body: str | None, headers: dict[str, str]) -> Json:
        status, answer = request(self.ports[source], target, body, {"X-Api-Key": self.secrets[source], **headers})
        assert status == 201, answer
        self.secrets.expect("the response", answer)
        return dict(json.loads(answer))

    def produce(self) -> None:
        # A service responds before all its sources have opened, if the disk is slow.
        eventually(lambda: all(map(listens, self.ports.values())))
        s = self.secrets
        data = {"Author": "ada", "Partition-Key": "north"}
        for source in ("plain", "relay"):
            headers = {"X-Access-Token": s[f"{source} header"], "Cookie": f"sid={s[f'{source} cookie']}", **data}
            self.post(source, f"/in/{source}?{DATA}&api_key={s[f'{source} query']}", '{"n":1}', headers)
        # Two producers that differ only in their logins count from the same number.
        for place in ("first password", "second password"):
            answer = self.post("plain", f"/in/write?db=x&u=pump&p={s[place]}", "m v=1", {"Idempotency-Key": "1"})
            assert hashlib.sha256(s["plain"].encode()).hexdigest()[:12] not in answer["key"]
        self.post("plain", f"/in/station?PASSWORD={s['payload']}&tempf=61&login={s['plain']}", None, {})
        mqtt_publish(self.ports["mqtt"], s["mqtt"], "in/mqtt", "2", {"auth_token": s["mqtt property"], **data})
        nats_request(self.ports["nats"], s["nats"], "in.nats", "3", f"Authorization: {s['nats header']}\r\n")
        nats_request(self.nats_in, s["nats-source"], "in.stream", "4", f"Client-Secret: {s['stream header']}\r\n")
        mqtt_publish(self.mqtt_in, "none", "in/broker", "5", {"password": s["broker property"]}, "--retain")

    def provoke_refusals(self, device: Service, holder: Service) -> None:
        s = self.secrets
        for name in REFUSING:
            login = {"X-Access-Token": s["refused header"]}
            self.post("relay", f"/refused/{name}?token={s['refused query']}", "bad!", login)
        eventually(lambda: "rejected_unproven" in holder.run("status", "--json"), lambda: holder.run("status"))
        holder.show_records()

        def is_quarantined() -> bool:
            for name in REFUSING:  # a rejection is final only once the target has accepted another record
                self.post("plain", f"/refused/{name}", "good", {})
            return len(holder.json("quarantine", "list")["records"]) == len(REFUSING)

        eventually(is_quarantined, lambda: holder.run("status"))
        for record in holder.json("quarantine", "list")["records"]:
            said = holder.json("quarantine", "show", record["id"])["target_said"]
            assert "invalid login" in said and "***" in said, said
        self.post("plain", f"/held?token={s['held query']}", "6", {"X-Access-Token": s["held header"]})
        eventually(lambda: "held" in holder.run("spool", "list"), lambda: holder.run("status"))
        assert request(self.ports["plain"], f"/in?login={s['wrong token']}", "7")[0] == 401
        for source in ("relay", "nats", "mqtt"):
            (self.world.directory / "message").write_text("8")
            options = ("--source", source, "-H", f"X-Secret: {s['preview']}", "in.preview", "message")
            assert "in.preview" in device.run("preview", *options), device.shown
            device.run("preview", *options, "--json")

    def has_everything(self) -> bool:
        messages = 9
        counts = [len(self.http[name].requests) for name in ("api", "raw", "envelope", "points", "named")]
        counts += [sum(path.is_file() for path in (self.files / name).rglob("[!.]*")) for name in ("json", "bare")]
        return min(*counts, self.nats.sent.count(b"HPUB in."), self.mqtt.sent.count(b"Idempotency-Key")) >= messages

    def search_targets(self) -> None:
        s = self.secrets
        queries = ("plain query", "relay query", "first password", "second password", "payload")
        others = ("mqtt property", "stream header", "broker property")
        expected = {
            "api": (*queries, *others, "plain header", "relay header", "relay cookie"),
            "named": ("plain header",),
            "bearer": ("bearer", "header"),
            "basic": ("basic", "variable"),
            "oauth": ("oauth", "access token"),
            "url": ("url path", "url query"),
            "relayed": ("refused header", "refused query"),
            "s3": ("s3 session",),
            "owner": ("notify", "heartbeat"),
        }
        for name, server in self.http.items():
            s.expect(f"target {name}", server.text(), *expected.get(name, ()))
        s.expect("a notification", "".join(one.partition("\n")[2] for one in self.http["owner"].requests))
        s.expect("the NATS target", bytes(self.nats.sent), "nats-target", "nats header", "stream header")
        s.expect("the MQTT target", bytes(self.mqtt.sent), "mqtt-target")
        for path in self.files.rglob("*"):
            s.expect(str(path), str(path).encode() + (path.read_bytes() if path.is_file() else b""))
        api, raw = self.http["api"].text(), self.http["raw"].text()
        assert f"/in/write?db=x&u=pump&p={s['first password']}\n" in api, api
        assert f"/in/station?PASSWORD={s['payload']}&tempf=61\n" in api, api
        for data in (f"POST /in?{DATA}\n", "\n\ntempf=61"):
            assert data in raw, raw
        assert raw.count("Author: ada\n") == raw.count("Partition-Key: north\n") == 3, raw


def plant_and_search(world: World, case: str) -> None:
    plant, device = Plant(world), Service(world, "device")
    services = [device]
    if case == "device":
        device.configure(plant.sources() + plant.targets() + plant.notify())
    else:
        hub, port = Service(world, "hub", has_spool=case == "hub"), free_port()
        services.append(hub)
        for name in ("hub", "device"):
            world.run("keygen", "--pair", f"{name}.key")
        (world.directory / "devices").write_text(
            (world.directory / "device.key.pub").read_text().strip() + " device >\n"
        )
        gateway = f'[gateway]\nlisten = "{HOST}:{port}"\nkey_files = ["hub.key"]\ndevices = "devices"\n'
        hub.configure(gateway + plant.targets() + plant.notify())
        hub.start("gateway")
        keys = f'url = "http://{HOST}:{port}"\ngateway_key = "hub.key.pub"\nkey_file = "device.key"'
        device.configure(plant.sources() + table("target", "hub", "gateway", keys))
    device.start()
    plant.produce()
    sender = services[-1]
    eventually(plant.has_everything, lambda: sender.run("status"))
    plant.provoke_refusals(device, sender if sender.has_spool else device)
    for service in services:
        service.show_everything()
    eventually(lambda: {"notify", "heartbeat"} <= plant.secrets.found_in(plant.http["owner"].text()))
    for service in services:
        service.stop()
        service.show_records()
        service.search(plant.secrets)
    plant.search_targets()


def released(world: World) -> None:
    s, device = Secrets(world.directory), Service(world, "test")
    subprocess.run(["tar", "--no-same-owner", "-xpJf", FIXTURE, "-C", device.directory], check=True)
    keys = [json.loads(line)["key"] for line in (device.directory / "responses").read_text().splitlines()]
    (device.directory / "responses").unlink()
    passed = ("password", "header", "payload", "relayed", "in key")
    assert [s.found_in(key) for key in keys if s["in key"] in key] == [{"in key"}]
    assert len({s[place] for place in (*passed, "bearer")}) == 6
    (world.directory / "files").mkdir()
    api, raw, picky = (Recorder(world.cleanup) for _ in range(3))
    device.configure(
        table("source", "in", "http", f'listen = "{HOST}:{free_port()}"')
        + table("target", "api", "http", f'url = "{api.url}{{path}}{{query}}"\nrelay = true\nkeep_headers = ["*"]')
        + table("target", "raw", "http", f'url = "{raw.url}"')
        + table("target", "json", "file", f'directory = "{world.directory}/files"\nformat = "json"')
        + table("target", "picky", "http", f'url = "{picky.url}"\nbearer_file = "{s.file("bearer")}"')
        + route("refused", "picky")
        + route(">", "api", "raw", "json")
    )
    device.show_records()
    assert "invalid token: ***" in device.shown["quarantine list"], device.shown["quarantine list"]

    # A record keeps its key, so that a target can recognise its repeat. Only there may the secret stay.
    def without_keys(text: str) -> str:
        assert all(key in text for key in keys), text
        return text.replace(next(key for key in keys if s["in key"] in key), "")

    device.shown["spool export"] = without_keys(device.shown["spool export"])
    device.run("sync", status=0)
    device.search(s)
    s.expect("the relay", api.text(), *passed)
    s.expect("the other HTTP target", without_keys(raw.text()))
    s.expect("the files", without_keys("".join(path.read_text() for path in world.directory.glob("files/**/*.json"))))


def main(program: Path, case: str) -> int:
    os.environ["PATH"] += ":/usr/sbin"
    if case != "released" and not all(map(shutil.which, ("nats-server", "mosquitto", "mosquitto_pub"))):
        print("skipped: nats-server or Mosquitto is not installed")
        return 77
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-", dir="/var/tmp")))
        world = World(program, directory, cleanup)
        try:
            released(world) if case == "released" else plant_and_search(world, case)
        except Exception:
            print(*(log.read_text()[-3000:] for log in directory.glob("*.log")), sep="\n")
            raise
    return 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve(), sys.argv[2]))
