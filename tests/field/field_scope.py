"""Which records, faults and times a site's verdict is about: each loss or delay, and the harmless event beside it.

These episodes follow a seed's events, in the fleet as those have left it. Each leaves the site complete.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from field_checks import Check, Judge, listed, rfc3339
from field_device import Device
from field_events import repair_database
from field_gaps import drain_and_report, require
from field_host import reserve_port
from field_outbox import INVALID
from field_relay import Condition
from field_world import HOUR_S, SYNC_S, World
from soak_producers import HOST, HttpProducer

MARGIN_S = 6  # between a record and the time asked for; more than a device's clock and a report's rounding can be off
ALLOW_LATE = ("--allow-late", "7d")


class ScopeEpisodes:
    def __init__(self, world: World, judge: Judge, device: Device, expect_status: Callable[..., None]) -> None:
        self.world = world
        self.judge = judge
        self.device = device
        self.expect_status = expect_status
        self.earlier_messages = len(device.messages)  # their losses have been cleared

    def play_one(self) -> None:
        episodes = [self.photos_wait_for_stick, self.local_records_expire, self.database_stays_down, self.service_dies]
        if self.device.takes_messages:
            episodes.append(self.application_rejects_command)
        episode = self.world.dice.choice(episodes)
        self.world.note(f"{episode.__name__} {self.device.name}")
        self.device.start()
        episode()

    def expect(self, status: int, until: float, *options: str) -> None:
        self.expect_status(status, until, "--site", self.device.site, *options)
        if status == 0 and not options:
            own = self.device.messages[self.earlier_messages :]
            if overlooked := [each for each in self.judge.missing()[self.device] if each in own and each.made < until]:
                self.judge.fail(Check.HONESTY, f"--complete {rfc3339(until)} passed without {listed(overlooked)}")

    def after_an_hour(self) -> float:
        """Returns a time that is clearly between what has happened and what follows."""
        self.world.skip_time(HOUR_S)
        self.device.start()
        return self.world.time.now() - HOUR_S / 2

    def report(self) -> None:
        gateway, site = self.world.gateway, self.device.site
        before = gateway.fleet()[site]["reported_at"]
        require(lambda: self.device.sync(SYNC_S, "--target", "hub", "--report")["delivered"], f"{site} does not deliver")
        require(lambda: gateway.fleet()[site]["reported_at"] != before, f"{site} does not report")

    @contextmanager
    def tables(self, text: str) -> Iterator[None]:
        self.device.more_tables = text
        self.device.configure()
        yield
        self.device.more_tables = ""
        self.device.configure()

    def photos_wait_for_stick(self) -> None:
        world, device = self.world, self.device
        with self.tables(
            f"""[[target]]
name = "by-stick"
type = "gateway"
gateway_key = "{world.hub.keys[-1]}.pub"
key_file = "device-{device.keys}.key"

[[route]]
subjects = ["photo.>"]
targets = ["by-stick"]
"""
        ):
            device.take_photo(world.dice)
            self.report()
            until = self.after_an_hour()
            self.report()
            self.expect(1, until)
            self.expect(0, until, *ALLOW_LATE)
            device.clock.synchronise()  # a stick's report proves nothing without the time
            require(lambda: device.status()["clock"]["trusted"], f"{device.name} does not trust its clock")
            stick = world.stick(world.sticks[0])
            device.load(stick)
            if world.dice.random() < 0.5:
                self.report()
            world.gateway.carry("unload", stick)
            self.expect(0, until)
            self.report()
            self.expect(0, until)
            device.load(stick)

    def local_records_expire(self) -> None:
        world, device = self.world, self.device
        with self.tables(
            f"""[[target]]
name = "display"
type = "http"
url = "http://{HOST}:{reserve_port(world.cleanup)}/"

[[route]]
subjects = ["cabin.>"]
targets = ["display"]
expire_after = "1s"
"""
        ):
            expired = device.status()["accounting"]["expired"]
            HttpProducer(device.http_port).send("cabin", "temperature", b"21")
            require(lambda: device.status()["accounting"]["expired"] > expired, "the local record does not expire")
            until = self.after_an_hour()
            self.report()
            self.expect(0, until)
        # Without the target, the device can no longer tell that the record was not for the hub.
        drain_and_report(world, device)
        require(lambda: world.gateway.fleet()[device.site]["gone"] == 1, "the record of a removed target is not gone")
        world.gateway.run("alert", "clear")

    def database_stays_down(self) -> None:
        world, device = self.world, self.device
        drain_and_report(world, device)
        world.hub.database_link.change(Condition.DOWN)
        before = self.after_an_hour()
        self.report()
        device.send("reading", "http", 3, world.dice)
        world.sync(device)
        world.skip_time(5 * 24 * HOUR_S)
        device.start()
        world.sync(device)
        self.expect(1, world.time.now() - 48 * HOUR_S, *ALLOW_LATE)
        self.expect(0, before, *ALLOW_LATE)
        repair_database(world, world.hub)
        drain_and_report(world, device)
        self.expect(0, world.time.now() + 72 * HOUR_S, *ALLOW_LATE)

    def service_dies(self) -> None:
        world, device = self.world, self.device

        def read_and_report() -> None:
            device.start()
            device.send("reading", "http", 1, world.dice)
            drain_and_report(world, device)

        device.expect_every = "1h"
        device.configure()
        read_and_report()
        for hours, powered in ((60, None), (0.5, device)):  # a weekend without power, and a restart
            world.skip_time(hours * HOUR_S, powered)
            before = world.time.now() - MARGIN_S
            read_and_report()
            self.expect(0, before)
        world.skip_time(48 * HOUR_S, device)
        during = world.time.now() - 24 * HOUR_S
        if world.dice.random() < 0.5:
            world.sync(device)  # without the service
            self.expect(1, during, *ALLOW_LATE)
        read_and_report()
        self.expect(1, during, *ALLOW_LATE)
        self.expect(0, before)
        world.gateway.run("alert", "clear")
        self.expect(0, during)
        device.expect_every = ""
        device.configure()

    def application_rejects_command(self) -> None:
        world, device, gateway = self.world, self.device, self.world.gateway
        for subject, payload in (("cmd.bad", INVALID), ("cmd.good", b"valid")):
            (gateway.directory / "payload").write_bytes(payload)
            gateway.run("outbox", "send", device.site, subject, "payload")

        def has_failed() -> bool:
            device.sync(SYNC_S)
            return bool(device.status()["quarantine"]["records"])

        require(has_failed, f"{device.name} does not quarantine the command")
        until = self.after_an_hour()
        self.report()
        self.expect(0, until)
        require(
            lambda: any(alert["code"] == "outbox_undelivered" for alert in gateway.status()["attention"]),
            "the hub does not raise outbox_undelivered",
        )
        gateway.run("alert", "clear")
        require(lambda: "quarantine" not in gateway.fleet()[device.site]["holds"], f"{device.site} needs attention")
