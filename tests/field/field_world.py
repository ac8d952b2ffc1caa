"""The fleet that a seed has chosen, and the operations that several events share."""

import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from random import Random

from field_clock import HostClock, TrueTime
from field_database import Postgres, Table
from field_device import BootClock, Device, DevicePlan, Uplink
from field_host import Host
from field_hub import SPARE, Gateway, Hub, HubPlan
from field_relay import Condition

HOUR_S = 3600
# Limits for a `sync` between events. What it leaves is delivered later.
SYNC_S = 5
FAILING_SYNC_S = 1


@dataclass(frozen=True)
class Programs:
    current: Path
    old: Path | None
    clock_library: Path


class World:
    """Choices come only from `dice` and from earlier choices, so a seed repeats its events, though not their timing."""

    def __init__(self, seed: int, programs: Programs, server: Postgres, directory: Path) -> None:
        self.dice = dice = Random(seed)
        self.programs = programs
        self.film_dice = Random(f"films {seed}")  # of their own, so that films do not change a seed's events
        self.server = server
        self.seed = seed
        self.directory = directory
        self.time = TrueTime()
        self.began = time.monotonic()
        self.history: list[str] = []
        self.is_destructive = seed % 2 == 0
        # An earlier release keeps no balance, so it could not account for a loss.
        self.has_upgrades = seed % 4 == 3
        self.destructive_events: list[str] = []
        self.may_destroy = True
        self.has_forgotten_counts = False  # by a harmless event
        self.has_spare = seed % 3 == 0
        self.hub_plan = HubPlan(
            gateways=dice.choice([1, 1, 2]),
            has_spool=dice.random() < (0.65 if self.is_destructive else 0.5),
            has_tls=dice.random() < 0.5 and not self.has_upgrades,
        )
        uplinks = [Uplink.FREE, Uplink.FREE, Uplink.BUDGET, Uplink.BUDGET, Uplink.STICK]
        names = ["truck", "pump", "buoy"][: dice.choice([2, 2, 3])]
        self.device_plans = [DevicePlan(name, dice.choice(uplinks), dice.choice(list(BootClock))) for name in names]
        self.sticks = [directory / name for name in ("red", "blue")]
        self.used_sticks: list[Path] = []

    def build(self, cleanup: ExitStack) -> None:
        self.cleanup = cleanup
        program = self.programs.old if self.has_upgrades and self.programs.old else self.programs.current
        table = Table(self.server, f"seed_{self.seed}")
        self.hub = Hub(self.hub_plan, program, self.directory / "hub", self.new_clock("hub"), table, cleanup)
        self.gateway = self.hub.gateways[0]  # the one that devices and sticks reach
        self.devices = [
            Device(plan, program, self.directory / plan.name, self.new_clock(plan.name), self.hub, cleanup)
            for plan in self.device_plans
        ]
        self.hosts: list[Host] = [*self.hub.gateways, *self.devices]
        self.awaiting_upgrade = list(self.hosts) if self.has_upgrades else []
        self.hub.devices_file.write_text("".join(f"{device.public_key} {device.site} >\n" for device in self.devices))
        for device in self.devices:
            # While upgrades are mixed, a device gets its source with its upgrade.
            device.takes_messages = not self.has_upgrades and self.may_take_messages(device)
            device.keeps_delivered = not self.has_upgrades and self.may_keep(device)
            device.records_films = self.may_record_films(device)
        for host in self.hosts:
            host.configure()
        if self.has_spare:
            self.gateway.run("keygen", "--pair", "spare.key")
            key = (self.gateway.directory / "spare.key.pub").read_text().strip()
            self.gateway.run("gateway", "add", key, SPARE, ">")
        self.start_gateways()
        self.note(str(self.hub_plan))
        for plan in self.device_plans:
            self.note(f"{plan.name} has {plan.uplink.value}, and boots with {plan.boot_clock.value}")

    def may_take_messages(self, device: Device) -> bool:
        return device.plan.uplink is not Uplink.STICK and (self.seed + self.devices.index(device)) % 3 != 0

    def may_keep(self, device: Device) -> bool:
        return (self.seed + self.devices.index(device)) % 3 != 2

    def may_record_films(self, device: Device) -> bool:
        """A film without one of its pieces waits for an operator, and an earlier release cannot join pieces."""
        has_old_program = self.has_upgrades and self.programs.old is not None
        return not self.is_destructive and not has_old_program and device.plan.uplink is not Uplink.BUDGET

    def list_outboxes(self) -> None:
        """An outcome is listed only for 30 days, so this is called before time passes."""
        for gateway in self.hub.gateways:
            if any(each.gateway == gateway.name for device in self.devices for each in device.application.commands):
                output = gateway.run("outbox", "list", "--json").output
                for device in self.devices:
                    device.application.note_list(gateway.name, output)

    def new_clock(self, name: str) -> HostClock:
        (self.directory / name).mkdir()
        return HostClock(self.time, self.programs.clock_library, self.directory / name)

    def elapsed_s(self) -> float:
        return time.monotonic() - self.began

    def note(self, text: str) -> None:
        clock = time.strftime("%m-%d %H:%M:%S", time.gmtime(self.time.now()))
        self.history.append(f"{clock}  {text}")

    def hosts_with_spool(self) -> list[Host]:
        return self.hosts if self.hub_plan.has_spool else list(self.devices)

    def start_gateways(self) -> None:
        for gateway in self.hub.gateways:
            gateway.start()

    def use_gateway(self, gateway: Gateway) -> None:
        self.gateway = gateway
        for device in self.devices:
            device.link.redirect(gateway.port)

    def stick(self, stick: Path) -> Path:
        """Prepares the stick at its first use."""
        if stick not in self.used_sticks:
            stick.mkdir()
            self.gateway.run("carry", "prepare", stick)
            self.used_sticks.append(stick)
        return stick

    def produce(self, device: Device) -> None:
        dice = self.dice
        device.start()
        first = len(device.messages)
        device.send("reading", dice.choice(["http", "mqtt"]), dice.randint(1, 8), dice)
        if dice.random() < 0.2:
            device.send("alarm", dice.choice(["http", "mqtt"]), 1, dice)
        self.write_files(device)
        self.note(f"  {device.name} gets messages {first} to {len(device.messages) - 1}")

    def write_files(self, device: Device) -> None:
        device.log_rows(self.dice.choice([0, 1, 5]), self.dice)
        if self.dice.random() < 0.3:
            device.take_photo(self.dice)
        if device.records_films and self.film_dice.random() < 0.15:
            device.record_film(self.film_dice)
            self.note(f"  {device.messages[-1].id} is a film")

    def sync(self, device: Device) -> None:
        works = device.link.condition is Condition.UP and (
            self.hub_plan.has_spool
            or (self.hub.database_link.condition is Condition.UP and not self.hub.table.rejected_subject)
        )
        report = device.sync(SYNC_S if works else FAILING_SYNC_S)
        self.note(f"  sync on {device.name}: {report['outcome']}")

    def deliver(self, device: Device) -> None:
        """Makes one attempt by the device's usual way. A stick also brings its receipts back."""
        self.sync(device)
        if device.plan.uplink is Uplink.STICK:
            stick = self.stick(self.sticks[0])
            device.load(stick)
            self.gateway.carry("unload", stick)
            device.load(stick)
            self.note(f"  {stick.name} goes from {device.name} to {self.gateway.name} and back")

    def skip_time(self, seconds: float, powered: Device | None = None) -> None:
        """No program runs meanwhile, because its timers cannot be staged. Only the `powered` machine stays on."""
        for device in self.devices:
            if device is powered:
                device.kill()
                device.clock.run_for(seconds)
            else:
                device.shut_down()
        self.list_outboxes()
        for gateway in self.hub.gateways:
            gateway.status()  # some alerts end with time
            gateway.stop()
        self.time.skipped_s += seconds
        self.hub.boot()
        self.start_gateways()
        self.note(f"  {seconds / HOUR_S:g} hours have passed")

    def upgrade(self, host: Host) -> None:
        was_running = host.process is not None
        host.stop()
        host.program = self.programs.current
        self.awaiting_upgrade.remove(host)
        if isinstance(host, Device):
            host.takes_messages = self.may_take_messages(host)
            host.keeps_delivered = self.may_keep(host)
            host.configure()
        if was_running:
            host.start()
