#!/usr/bin/env -S python3 -B
"""Notifications of the real program. tests/appliance/service/notify has the long waits, on a simulated clock.

Usage: notify_cases.py PROGRAM GROUP    runs the functions whose names begin with GROUP; 77 = skipped

Mail goes to aiosmtpd, and the group `ntfy` to the program in HOLDFAST_NTFY. Slack and Discord are mocks.
"""

import email
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path

from notify_world import HOST, Host, Json, Server, World, eventually, free_port, listens

ALL_CLEAR = "all is well again"
RIGHT_LOGIN = "Basic cHVtcDpyaWdodA=="  # pump:right
MOSQUITTO = shutil.which("mosquitto") or "/usr/sbin/mosquitto"
SYSTEM_PYTHON = "/usr/bin/python3"
MAIL_SERVER = """
import hmac, ssl, sys, threading
from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import AuthResult
tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
tls.load_cert_chain("mail.pem", "mail.key")
check = lambda server, session, envelope, how, login: AuthResult(success=login.password == b"p@ss", handled=False)
plain, relay, starttls, only_plain, only_login, only_cram, smtps = map(int, sys.argv[1:])
class Strict(Mailbox):
    async def handle_MAIL(self, server, session, envelope, address, options):
        if "." not in session.host_name:
            return "504 5.5.2 Helo command rejected: need fully-qualified hostname"
        envelope.mail_from = address
        return "250 OK"
    async def auth_GSSAPI(self, server, arguments):
        return AuthResult(success=False, handled=False)
    async def auth_CRAM__MD5(self, server, arguments):
        digest = (await server.challenge_auth(b"<1@mail>")).split()[-1].decode()
        is_right = digest == hmac.new(b"p@ss", b"<1@mail>", "md5").hexdigest()
        knows_password = server.transport.get_extra_info("sockname")[1] == only_cram
        return AuthResult(success=is_right and knows_password, handled=False)
def without(*mechanisms):
    return dict(tls_context=tls, auth_required=True, authenticator=check, auth_exclude_mechanism=mechanisms)
for port, options in (
    (plain, {}),
    (only_plain, without("LOGIN", "CRAM-MD5", "GSSAPI")),
    (only_login, without("PLAIN", "CRAM-MD5", "GSSAPI")),
    (only_cram, without("PLAIN", "LOGIN")),
    (relay, dict(tls_context=tls, require_starttls=True)),
    (starttls, dict(tls_context=tls, require_starttls=True, auth_required=True, authenticator=check)),
    (smtps, dict(ssl_context=tls, auth_require_tls=False, authenticator=check)),
):
    Controller(Strict("mail"), hostname="127.0.0.1", port=port, server_hostname="mail.example", **options).start()
threading.Event().wait()
"""


def with_wrong_password(world: World) -> str:
    world.target.login = RIGHT_LOGIN
    return world.target.url.replace("//", "//pump:swordfish@")


def repair_password(host: Host) -> None:
    (login,) = (path for path in host.directory.iterdir() if path.is_file() and b"swordfish" in path.read_bytes())
    login.write_text("pump:right\n")


def await_uptime(host: Host) -> None:
    """Until a false message would have come: nothing ends in the first ten seconds of a run."""
    eventually(lambda: host.status()["uptime_s"] > 17)


def drop_device(world: World, *options: str) -> Host:
    return Host(world, "pump", "--from", "drop", *options)


def drop_file(world: World, name: str) -> None:
    path = world.directory / "drop" / name
    path.write_text("private reading")
    os.utime(path, (0, 0))


def setup_init_keeps_the_urls_in_secret_files(world: World) -> None:
    for is_gateway in (False, True):
        urls = ("--notify", world.owner.url, "--heartbeat", world.owner.url)
        host = Host(world, f"host{is_gateway}", "--to", "out", *urls, is_gateway=is_gateway)
        files = list(host.directory.glob("*.url"))
        assert [(file.read_text(), file.stat().st_mode & 0o777) for file in files] == [(urls[1] + "\n", 0o600)] * 2
        output = host.run("check") + host.run("notify", "test")
        assert "HTTP 204" in output and "hush" not in output + host.output + host.file.read_text()
    assert len(world.owner.bodies) == world.owner.gets == 2
    world.owner.status = 404
    assert "HTTP 404 no such topic\\x1b" in host.run("notify", "test", status=1)
    files[0].write_text("hush")
    assert "hush" not in host.run("check", status=2)


def setup_add_sets_and_replaces_the_urls(world: World) -> None:
    device = Host(world, "pump", "--to", "out")
    assert "no [notify]" in device.run("notify", "test", status=2)
    device.start()
    assert "Reloaded" in device.run("add", "--heartbeat", world.owner.url)
    eventually(lambda: world.owner.gets)
    device.stop()
    device.edit("[notify]\n", f'[notify]\nurl = "{world.target.url}"  # old\nafter = "7m"\n')
    for url, expected in (
        ("https://hooks.slack.com/services/hush", 'format = "slack"'),
        ("https://discord.com/api/webhooks/hush", 'format = "discord"'),
    ):  # a dry run contacts nobody
        assert expected in device.run("add", "--dry-run", "--notify", url)
    assert "--mail-from" in device.run("add", "--notify", f"smtp://{HOST}:1", status=2)
    mail = ("--notify", f"smtp://{HOST}:1", "--mail-from", "a@plant.example", "--mail-to")
    assert "--mail-to" in device.run("add", *mail, "nobody", status=2)
    for options in ((*mail, "b@plant.example,c@plant.example"), ("--notify", world.owner.url)):
        device.run("add", *options)
        assert "already" in device.run("add", *options)
    text = device.file.read_text()
    assert 'after = "7m"' in text and "hush" not in text and "plant.example" not in text, text
    device.run("notify", "test")
    assert len(world.owner.bodies) == 1 and not world.target.requests


def setup_uplinks_must_be_named(world: World) -> None:
    device = Host(world, "pump", "--to", "out")
    device.edit("[control]", '[[uplink]]\nname = "modem"\nbudget = "5MB/day"\n[control]')
    assert "modem" in device.run("add", "--notify", world.owner.url)
    device.edit('uplinks = ["modem"]\n', "")
    assert "notify.uplinks" in device.run("check", status=2)


def setup_formats_of_mocked_slack_and_discord(world: World) -> None:
    device = Host(world, "pump", "--to", "out", "--notify", world.owner.url)
    changes = (("text", "slack", "text"), ("slack", "discord", "content"), ("discord", "json", "text"))
    for before, name, field in changes:
        device.edit(f'"{before}"', f'"{name}"')
        device.run("notify", "test")
        assert "pump: this is a test" in json.loads(world.owner.bodies[-1])[field]


def setup_sign_in_page_does_not_confirm_a_chat_message(world: World) -> None:
    device = Host(world, "pump", "--to", "out", "--notify", world.owner.url)
    world.owner.status, world.owner.response = 200, b"<!DOCTYPE html><p>Please sign in"
    device.run("notify", "test")
    device.edit('"text"', '"slack"')
    assert "is a web page" in device.run("notify", "test", status=75)
    world.owner.response = b"ok"
    device.run("notify", "test")


def mail_arrives_with_and_without_tls_and_a_login(world: World) -> None:
    certificate = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mail -keyout mail.key"
    command = [*certificate.split(), "-out", "mail.pem", "-addext", f"subjectAltName=IP:{HOST}"]
    subprocess.run(command, cwd=world.directory, check=True, capture_output=True)
    plain, relay, starttls, *with_one_mechanism, smtps = ports = [free_port() for _ in range(7)]
    world.spawn(world.directory / "mail.log", [SYSTEM_PYTHON, "-c", MAIL_SERVER, *map(str, ports)])
    eventually(lambda: listens(smtps))
    addresses = ("--mail-from", "pump@plant.example", "--mail-to", "a@plant.example,b@plant.example")
    device = Host(world, "pump", "--to", with_wrong_password(world), "--notify", f"smtp://{HOST}:{plain}", *addresses)
    inbox = world.directory / "mail/new"
    device.start()
    device.post()
    eventually(lambda: list(inbox.iterdir()))
    device.stop()
    mail = email.message_from_bytes(next(inbox.iterdir()).read_bytes())
    assert (mail["Subject"], mail["X-RcptTo"]) == ("pump needs attention", "a@plant.example, b@plant.example"), mail
    assert mail["Date"] and "credentials" in str(mail.get_payload()), mail

    def send_to(url: str, status: int) -> str:
        (device.directory / "notify.url").write_text(url)
        return device.run("notify", "test", status=status)

    assert "not trusted" in send_to(f"smtps://ops:p%40ss@{HOST}:{smtps}", 1)
    # libcurl resolves this name to loopback, and holdfast takes it for another machine.
    assert "250" in send_to(f"smtp://relay.localhost:{relay}", 0)
    assert "not trusted" in send_to(f"smtp://ops:p%40ss@relay.localhost:{starttls}", 1)
    device.edit("[notify]\n", '[notify]\ntls_ca = "../mail.pem"\n')
    assert "250" in send_to(f"smtps://ops:p%40ss@{HOST}:{smtps}", 0)
    assert "250" in send_to(f"smtp://ops@plant.example:p@ss@{HOST}:{starttls}", 0)
    assert "535" in send_to(f"smtp://ops:wrong@{HOST}:{starttls}", 1)
    assert "does not offer TLS" in send_to(f"smtp://ops:p%40ss@{HOST}:{plain}", 1)
    for port in with_one_mechanism:
        assert "250" in send_to(f"smtp://ops@plant.example:p@ss@{HOST}:{port}/", 0)
    assert len(list(inbox.iterdir())) == 7
    with socket.create_server((HOST, 0)) as silent:
        device.edit("[notify]\n", '[notify]\ntimeout = "1s"\n')
        send_to(f"smtp://{HOST}:{silent.getsockname()[1]}", 75)


def ntfy_shows_the_alert_as_a_message(world: World) -> None:
    port = free_port()
    options = ("--listen-http", f"{HOST}:{port}", "--visitor-request-limit-exempt-hosts", HOST)
    world.spawn(world.directory / "ntfy.log", [os.environ["HOLDFAST_NTFY"], "serve", *options])
    eventually(lambda: listens(port))

    def messages() -> list[str]:
        connection = HTTPConnection(HOST, port)
        connection.request("GET", "/pumps/json?poll=1")
        return [json.loads(line)["message"] for line in connection.getresponse().read().splitlines()]

    device = Host(world, "pump", "--to", with_wrong_password(world), "--notify", f"http://{HOST}:{port}/pumps")
    assert '"event":"message"' in device.run("notify", "test")
    device.start()
    device.post()
    eventually(lambda: len(messages()) == 2, messages)
    repair_password(device)
    device.run("target", "kick", "api")
    eventually(lambda: len(messages()) == 3, messages)
    _, alert, end = messages()
    assert alert.startswith("pump needs attention: target api") and "\n" in alert and ALL_CLEAR in end, messages()


def device_wrong_password_is_reported_once_through_restarts(world: World) -> None:
    owner = world.owner
    device = Host(world, "pump", "--to", with_wrong_password(world), "--notify", owner.url, "--heartbeat", owner.url)
    device.start()
    device.post()
    owner.await_message(1, "pump needs attention: target api", "safe in the spool", str(device.directory))
    heartbeats = owner.gets
    device.run("reload")
    device.stop()
    device.run("sync", "--timeout", "5s", status=75)
    device.start()
    await_uptime(device)
    assert owner.gets == heartbeats
    repair_password(device)
    device.run("sync")
    owner.await_message(2, ALL_CLEAR)
    assert owner.gets > heartbeats
    assert not any(secret in " ".join(owner.bodies) for secret in ("swordfish", "private reading"))


def device_full_spool_is_reported(world: World) -> None:
    device = Host(world, "pump", "--to", world.target.url, "--notify", world.owner.url)
    device.edit("max_records = ", "max_records = 5 #")
    device.edit('type = "http"\n', 'type = "http"\nproducers_retry = true\n')
    world.target.status = 503
    device.start()
    eventually(lambda: device.post() == 503)
    world.owner.await_message(1, "intake is paused", "Restore delivery")
    world.target.status = 204
    device.run("sync")
    world.owner.await_message(2, ALL_CLEAR)


def device_dead_sensor_is_reported(world: World) -> None:
    device = Host(world, "pump", "--to", "out", "--expect-every", "8s", "--notify", world.owner.url)
    device.start()
    world.owner.await_message(1, "has received no message", "Check the instrument")
    eventually(lambda: device.post() == 201 and len(world.owner.bodies) > 1)
    world.owner.await_message(2, ALL_CLEAR)


def device_hanging_or_wrong_server_changes_nothing(world: World) -> None:
    owner = world.owner
    device = Host(world, "pump", "--to", "out", "--notify", owner.url, "--heartbeat", owner.url)
    device.edit("[notify]\n", '[notify]\nheartbeat_every = "1s"\ntimeout = "2m"\n')
    owner.status = None
    device.start()
    eventually(lambda: owner.requests)
    assert [device.post(str(number)) for number in range(50)] == [201] * 50
    eventually(lambda: device.status()["backlog"]["records"] == 0)
    assert owner.requests == 1 and not device.alert("notify_failed"), "the request still hangs"
    device.run("status")
    device.edit('"2m"', '"1s"')
    device.run("reload")
    eventually(lambda: device.alert("notify_failed"))
    device.run("sync")
    owner.status = 404
    eventually(lambda: "HTTP 404" in str(device.alert("notify_failed")))
    assert "hush" not in device.run("status") + str(device.status()) + device.log.read_text()
    device.stop()
    device.run("sync")
    assert device.alert("notify_failed")
    owner.status = 204
    device.run("sync")
    assert not device.alert("notify_failed") and not owner.bodies


def device_without_notify_has_no_thread_or_file(world: World) -> None:
    device = Host(world, "pump", "--to", "out")
    device.start()

    def traces() -> list[Path]:
        assert device.process
        threads = Path(f"/proc/{device.process.pid}/task").glob("*/comm")
        return [*(name for name in threads if name.read_text() == "notify\n"), *device.directory.glob("state/notify*")]

    device.post()
    device.run("sync")
    assert not traces()
    device.run("add", "--notify", world.owner.url)
    eventually(lambda: len(traces()) == 2)


def sync_reports_a_lasting_fault_once(world: World) -> None:
    owner = world.owner
    device = drop_device(world, "--to", with_wrong_password(world), "--notify", owner.url, "--heartbeat", owner.url)
    device.edit('type = "directory"\n', 'type = "directory"\nready = "renamed"\n')
    device.run("sync")
    assert (owner.gets, owner.bodies) == (1, [])
    drop_file(world, "a")
    for _ in range(3):
        device.run("sync", status=75)
    owner.await_message(1, "target api", "credentials")
    repair_password(device)
    for _ in range(2):
        device.run("sync")
    owner.await_message(2, ALL_CLEAR)
    assert owner.gets == 3


def sync_reports_an_outage_but_no_idle_target(world: World) -> None:
    device = drop_device(world, "--to", world.target.url, "--notify", world.owner.url)
    device.edit('type = "directory"\n', 'type = "directory"\nready = "renamed"\n')
    device.edit("[notify]\n", '[notify]\noutage_after = "1s"\n')
    device.run("add", "--to", "out")
    began = time.monotonic()
    eventually(lambda: device.run("sync", "--target", "out") and time.monotonic() > began + 3)
    assert not world.owner.bodies
    world.target.status = 503
    drop_file(world, "a")
    eventually(lambda: device.run("sync", "--timeout", "3s", status=75) and world.owner.bodies)
    device.run("sync", "--timeout", "3s", status=75)
    world.owner.await_message(1, "target api")


def sync_that_needs_no_spool_keeps_its_exit_status(world: World) -> None:
    Host(world, "hub", "--to", "out", "--spool", "--heartbeat", world.owner.url, is_gateway=True).run("sync")
    device = drop_device(world, "--to", "out", "--heartbeat", world.owner.url)
    (device.directory / "spool.key").unlink()
    device.run("sync")


def sync_obeys_the_uplink(world: World) -> None:
    owner = world.owner
    device = drop_device(world, "--to", "out", "--heartbeat", owner.url)
    device.edit("[notify]\n", '[[uplink]]\nname = "modem"\nbudget = "1MB/day"\n[notify]\nuplinks = ["modem"]\n')
    device.run("sync")
    assert owner.gets == 1 and device.status()["uplinks"][0]["budget"]["spent_bytes"] > 0
    device.run("uplink", "close", "modem")
    device.run("sync")
    device.run("uplink", "open", "modem")
    device.run("uplink", "set-spent", "modem", "1MB")
    device.run("sync")
    assert owner.requests == 1 and not device.alert("notify_failed")


def enrolled_truck(world: World, hub: Host, name: str) -> Host:
    key = str(hub.directory / "gateway.key.pub")
    truck = Host(world, name, "--to", f"http://{HOST}:{hub.port}", "--gateway-key", key)
    hub.run("gateway", "add", truck.directory / "device.key.pub", name, ">")
    return truck


def gateway_reports_each_loss_in_both_modes(world: World) -> None:
    for name, mode in (("stateless", ()), ("spooled", ("--spool",))):
        owner = Server(world.cleanup)
        hub = Host(world, name, "--to", f"{name}-out", "--notify", owner.url, *mode, is_gateway=True)
        trucks = [enrolled_truck(world, hub, f"{name}-truck-{number}") for number in (1, 2)]
        for truck in trucks:
            truck.start()
            truck.post()
            truck.stop()
            truck.run("spool", "discard", "all", "--reason", "test", "--yes")
        hub.start()
        for number, truck in enumerate(trucks, 1):
            truck.run("sync", "--report")
            owner.await_message(number, "records are gone", truck.directory.name, "holdfast alert clear")
        hub.run("reload")
        hub.stop()
        hub.start()
        await_uptime(hub)
        hub.run("alert", "clear")
        owner.await_message(3, ALL_CLEAR)
        hub.stop()


def gateway_without_a_spool_reports_a_wrong_password(world: World) -> None:
    hub = Host(world, "hub", "--to", with_wrong_password(world), is_gateway=True)
    truck = enrolled_truck(world, hub, "truck")
    hub.start()
    hub.run("add", "--notify", world.owner.url)
    hub.edit("[notify]\n", '[notify]\nafter = "1s"\n')
    assert "restart" not in hub.run("reload")
    truck.start()
    truck.post()
    world.owner.await_message(1, "target api", "credentials")
    hub.stop()
    hub.start()
    await_uptime(hub)
    repair_password(hub)
    hub.run("reload")
    truck.run("sync", "--report")
    world.owner.await_message(2, ALL_CLEAR)


class Wells:
    """Forty sensors, which send only while the test waits."""

    def __init__(self, device: Host) -> None:
        self.device, self.dead = device, set[int]()

    def send_until(self, holds: Callable[[], object]) -> None:
        def send_once() -> object:
            for number in set(range(40)) - self.dead:
                assert self.device.post(path=f"/tele/well-{number}/SENSOR") == 201
            time.sleep(0.5)
            return holds()

        eventually(send_once, lambda: self.device.world.owner.bodies)

    def await_message(self, number: int, text: str) -> None:
        owner = self.device.world.owner
        self.send_until(lambda: len(owner.bodies) >= number)
        owner.await_message(number, text)


def listed_subjects(host: Host) -> list[Json]:
    return list(json.loads(host.run("subjects", "--json"))["subjects"])


def watch_wells(watcher: Host, wells: Wells) -> None:
    watcher.edit('after = "1s"', 'after = "4s"')
    assert "Reloaded" in watcher.run("add", "--subjects", "tele/+/SENSOR", "--expect-every", "12s")
    wells.send_until(lambda: len(listed_subjects(watcher)) == 40)
    wells.dead = {7}
    wells.await_message(1, "subject tele.well-7.SENSOR")
    assert [one["subject"] for one in listed_subjects(watcher) if one["overdue"]] == ["tele.well-7.SENSOR"]


def subjects_one_of_forty_stops_on_a_device(world: World) -> None:
    device = Host(world, "farm", "--to", world.target.url, "--notify", world.owner.url)
    device.start()
    wells = Wells(device)
    watch_wells(device, wells)
    wells.dead = {7, 30}
    wells.await_message(2, "2 expected subjects are silent: tele.well-30.SENSOR, tele.well-7.SENSOR")
    wells.dead = set()
    wells.await_message(3, ALL_CLEAR)
    world.owner.await_message(4, "40 expected subjects are silent")
    device.stop()
    for file in (device.log, *device.directory.glob("state/*.*")):
        assert b"well-" not in file.read_bytes(), file
    device.run("key", "rotate")
    assert "40 expected subjects" in device.run("status", status=75)
    assert "1 subject forgotten" in device.run("subjects", "forget", "tele/well-7/SENSOR")
    assert device.run("subjects").count("every 12 s, overdue") == 39


def subjects_one_of_forty_stops_behind_a_gateway(world: World) -> None:
    hub = Host(world, "hub", "--to", world.target.url, "--spool", "--notify", world.owner.url, is_gateway=True)
    farm = enrolled_truck(world, hub, "farm")
    hub.start()
    farm.start()
    wells = Wells(farm)
    watch_wells(hub, wells)
    assert "at farm" in world.owner.bodies[0]
    wells.send_until(lambda: "subjects_silent" in hub.run("fleet", status=None))
    wells.dead = set()
    wells.await_message(2, ALL_CLEAR)
    assert "subjects_silent" not in hub.run("fleet", status=None)
    farm.run("target", "hold", farm.status()["targets"][0]["name"])
    wells.send_until(lambda: listed_subjects(hub)[0]["age_s"] > 20)
    assert not hub.alert("subjects_silent"), "an outage of the link blames no sensor"


def subjects_alert_of_a_device_reaches_its_hub(world: World) -> None:
    hub = Host(world, "hub", "--to", world.target.url, "--spool", "--notify", world.owner.url, is_gateway=True)
    well = enrolled_truck(world, hub, "well")
    well.run("add", "--subjects", "level", "--expect-every", "1s")
    hub.start()
    well.start()
    eventually(lambda: well.alert("subjects_silent"))
    well.run("sync", "--report", status=None)
    eventually(lambda: "subjects_silent" in hub.run("fleet", status=None))
    world.owner.await_message(1, "well")


def subjects_of_a_removed_site_are_forgotten(world: World) -> None:
    hub = Host(world, "hub", "--to", world.target.url, "--spool", is_gateway=True)
    farm = enrolled_truck(world, hub, "farm")
    assert "only after a day" in hub.run("add", "--subjects", "s/+", "--expect-every", "3s")
    hub.start()
    farm.start()
    farm.post(path="/s/b")
    eventually(lambda: farm.post(path="/other") and hub.alert("subjects_silent"))
    hub.run("gateway", "remove", "farm")
    eventually(lambda: not hub.alert("subjects_silent"))
    assert not listed_subjects(hub)


def subjects_retained_message_is_no_sign_of_life(world: World) -> None:
    port = free_port()
    (world.directory / "broker.conf").write_text(f"listener {port} {HOST}\nallow_anonymous true\n")
    world.spawn(world.directory / "broker.log", [MOSQUITTO, "-c", "broker.conf"])
    eventually(lambda: listens(port))

    def publish(topic: str) -> None:
        options = ("-h", HOST, "-p", str(port), "-q", "1", "-r", "-t", topic, "-m", str(time.time()))
        subprocess.run(["mosquitto_pub", *options], check=True)

    publish("tele/gone/SENSOR")
    device = Host(world, "farm", "--from", f"mqtt://{HOST}:{port}", "--to", world.target.url)
    world.spawn(device.log, [world.program, "run", "-c", device.file])
    eventually(lambda: world.target.bodies)

    def is_heard() -> list[Json]:
        publish("tele/live/SENSOR")
        return [one for one in listed_subjects(device) if one["count"]]

    eventually(is_heard)
    listed = [(one["subject"], one["only_retained"]) for one in listed_subjects(device)]
    assert listed == [("tele.gone.SENSOR", True), ("tele.live.SENSOR", False)]


def setup_add_writes_and_changes_an_expectation(world: World) -> None:
    device = Host(world, "pump", "--to", "out")
    for subjects, every in (("tele/+/SENSOR", "1h"), ("tele.*.SENSOR", "15m"), ("tele/slow/SENSOR", "1d")):
        device.run("add", "--subjects", subjects, "--expect-every", every)
        assert "already" in device.run("add", "--subjects", subjects, "--expect-every", every)
    entries = (("tele.slow.SENSOR", "1d"), ("tele.*.SENSOR", "15m"))
    text = "".join(f'\n[[expect]]\nsubjects = ["{subject}"]\nevery = "{every}"\n' for subject, every in entries)
    assert device.file.read_text().endswith(text), device.file.read_text()
    assert "--subjects" in device.run("add", "--subjects", "a/#/b", "--expect-every", "1m", status=2)
    assert "--expect-every" in device.run("add", "--subjects", "a", "--expect-every", "often", status=2)
    assert "matches t.1//5 raises" in device.run("add", "--subjects", "t/1.5", "--expect-every", "1m")
    assert "matches u.> raises" in device.run("add", "--subjects", "u/#", "--expect-every", "1m")
    assert "give a//b.c;" in device.run("add", "--subjects", "a.b/c", "--expect-every", "1m", status=2)
    device.run("add", "--ignore", "noise.>")
    assert "waits for" in device.run("add", "--subjects", "noise/a", "--expect-every", "1m", status=2)
    device.start()
    assert "No subject matches u.> " in device.run("subjects")
    for before, after in (("tele.*.SENSOR", "tele/+/SENSOR"), ("tele/+/SENSOR", "tele/well/SENSOR")):
        device.edit(before, after)
        assert "MQTT filter" in device.run("check", status=2)
    stateless = Host(world, "hub", "--to", "out", is_gateway=True)
    assert "[spool]" in stateless.run("add", "--subjects", "a", "--expect-every", "1m", status=2)


def main(program: Path, group: str) -> int:
    if group == "mail" and subprocess.run([SYSTEM_PYTHON, "-c", "import aiosmtpd"], check=False).returncode != 0:
        print("skipped: python3-aiosmtpd is not installed")
        return 77
    cases = {name: case for name, case in globals().items() if name.startswith(group) and callable(case)}
    failed = not cases
    for name, case in cases.items():
        began, result = time.monotonic(), "       OK"
        with ExitStack() as cleanup:
            directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-", dir="/var/tmp")))
            try:
                case(World(program, directory, cleanup))
            except Exception:
                failed, result = True, "  FAILED "
                print(traceback.format_exc(), *(log.read_text()[-2000:] for log in directory.glob("*.log")), sep="\n")
        print(f"[{result} ] {name} ({(time.monotonic() - began) * 1000:.0f} ms)", flush=True)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve(), sys.argv[2]))
