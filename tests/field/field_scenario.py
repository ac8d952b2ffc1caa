"""The course of one seed: first contact, the events, the end of all faults, and the final checks."""

from collections.abc import Callable, Iterable

from field_checks import Check, Judge, alerts_due, balance, complete_until, rfc3339
from field_device import Device, Uplink
from field_events import draw_event, linked_devices, repair_database, report_backlog
from field_gaps import drain_and_report, out_of_range
from field_host import Host, Json, interrupted, wait_until
from field_hub import SPARE
from field_refill import RestoredDestination, is_open
from field_relay import Condition
from field_repairs import Repairs
from field_scope import ScopeEpisodes
from field_world import HOUR_S, SYNC_S, World
from soak_producers import PATIENCE_S

EVENTS_PER_SEED = 20
LAST_NIGHT_S = 14 * HOUR_S  # after which a device on a budget has a report due


class Scenario:
    def __init__(self, world: World, judge: Judge, patience_s: float) -> None:
        self.world = world
        self.judge = judge
        self.patience_s = patience_s
        self.drained_at = 0.0
        self.rejected_subject: str | None = None  # until the faults ended
        self.quarantined_in_time: dict[Host, set[str]] = {}  # record ids, when the faults ended
        self.fleet: dict[str, Json] = {}  # the last view
        self.obstacle = ""  # why the last wait has not ended

    def run(self) -> None:
        self.make_first_contact()
        self.play_events()
        self.end_faults()
        if self.drain() and (not self.requeue_late_rejections() or self.drain()):
            self.judge.check_commands()
            self.report_next_day()
            self.expect(self.have_refills_ended)
            self.check_balance()
        self.judge.check_values()
        if not self.world.destructive_events:
            self.judge.check_alerts()
        if not self.judge.failures:
            self.check_restored_destination()
            self.check_parked_fleet()
            for device in linked_devices(self.world)[-1:] if self.world.seed % 4 != 1 else []:
                ScopeEpisodes(self.world, self.judge, device, self.expect_status).play_one()
            for device in linked_devices(self.world)[:1] if self.world.seed % 4 == 1 else []:
                self.check_blocked_file(device)
                self.check_later_loss(device)
                self.check_removal(device)

    def make_first_contact(self) -> None:
        """A hub can miss only a spool that it has heard of."""
        world = self.world
        for device in world.devices:
            world.produce(device)
            world.deliver(device)
        if world.is_destructive:
            self.expect(lambda: all(map(self.is_drained, world.devices)))
            for gateway in world.hub.gateways:
                gateway.back_up()

    def play_events(self) -> None:
        world, dice = self.world, self.world.dice
        destructive = dice.sample(range(2, EVENTS_PER_SEED), dice.choice([1, 1, 2, 3])) if world.is_destructive else []
        for step in range(EVENTS_PER_SEED):
            if interrupted.is_set():
                raise InterruptedError("interrupted")
            if dice.random() < 0.5:
                world.produce(dice.choice(world.devices))
            if step in destructive and not world.destructive_events:
                self.judge.check_alerts()
            draw_event(world, step in destructive and world.may_destroy)
            for host in world.hosts:
                host.check_running()
            gateway = dice.choice(world.hub.gateways)
            if dice.random() < 0.5 and gateway not in world.awaiting_upgrade:
                self.judge.observe(gateway)

    def end_faults(self) -> None:
        world = self.world
        world.note("the faults end")
        for host in list(world.awaiting_upgrade):
            world.upgrade(host)
        repair_database(world, world.hub)
        self.rejected_subject = world.hub.table.rejected_subject
        world.hub.table.reject(None)
        for device in world.devices:
            device.link.change(Condition.UP)
            device.start()
        if self.rejected_subject:
            self.quarantined_in_time = {host: self.rejected_records(host) for host in world.hosts_with_spool()}
        self.requeue(world.hosts_with_spool())

    def requeue(self, hosts: Iterable[Host]) -> None:
        for host in hosts if self.rejected_subject else []:
            host.run("quarantine", "requeue", "all")

    def rejected_records(self, host: Host) -> set[str]:
        listing = host.run("quarantine", "list", f"subject={self.rejected_subject}", "--json", "--limit", "1000").json()
        return {record["id"] for record in listing["records"] if record["reason"] == "rejected"}

    def requeue_late_rejections(self) -> bool:
        """A rejection that was on its way when the table was repaired can reach the quarantine after the requeue."""
        late = [
            (host, record)
            for host, earlier in self.quarantined_in_time.items()
            for record in self.rejected_records(host) - earlier
        ]
        for host, record in late:
            self.world.note(f"  {host.name} got the rejection of {record} after the requeue")
            host.run("quarantine", "requeue", f"id={record}")
        return bool(late)

    def expect(self, condition: Callable[[], bool], check: Check = Check.PROGRESS) -> bool:
        holds = wait_until(condition, self.patience_s)
        if not holds:
            self.judge.fail(check, self.obstacle)
        return holds

    def drain(self) -> bool:
        world = self.world
        for stick in world.used_sticks:
            world.gateway.carry("unload", stick)
        if not self.expect(lambda: all([self.is_drained(device) for device in world.devices])):
            return False
        return self.expect(self.is_hub_drained)

    def is_drained(self, device: Device) -> bool:
        world = self.world
        for stick in world.used_sticks if device.has_used_stick else []:
            device.load(stick)
            self.requeue([device])  # the stick may have brought earlier rejections
            world.gateway.carry("unload", stick)
        report = device.sync(SYNC_S)
        if not report["delivered"]:
            self.obstacle = f"sync on {device.name} ends with {report}"
        return bool(report["delivered"])

    def is_hub_drained(self) -> bool:
        for gateway in self.world.hub.gateways if self.world.hub_plan.has_spool else []:
            report = gateway.sync(SYNC_S)
            if not report["delivered"]:
                self.obstacle = f"sync on {gateway.name} ends with {report}"
                return False
        return True

    def report_next_day(self) -> None:
        """One contact of each idle device must bring the hub up to date."""
        world = self.world
        self.drained_at = world.time.now()
        world.skip_time(LAST_NIGHT_S)
        for device in world.devices:
            device.boot()
            if device.plan.uplink is Uplink.STICK:
                device.clock.synchronise()  # a stick gives no time, and a report without it proves nothing
                stick = world.stick(world.sticks[0])
                device.load(stick)
                world.gateway.carry("unload", stick)
            else:
                world.note(f"  sync on {device.name}: {device.sync(PATIENCE_S)['outcome']}")

    def is_up_to_date(self) -> bool:
        self.fleet = self.judge.observe(self.world.gateway)
        for row in self.fleet.values():
            waiting = ("backlog_records", "quarantined", "hub_waiting", "hub_quarantined")
            if complete_until(row) < self.drained_at or any(row[field] != 0 for field in waiting):
                self.obstacle = f"nothing waits, but {row['site']} has {balance(row)}"
                return False
        return True

    def has_alerts(self) -> bool:
        raised = {alert["code"] for alert in self.world.gateway.status()["attention"]}
        due = {code for row in self.fleet.values() for code in alerts_due(row)}
        self.obstacle = f"{self.world.gateway.name} does not raise {sorted(due - raised)}"
        return due <= raised

    def is_complete(self) -> bool:
        self.obstacle = "fleet --complete fails, although nothing waits and no loss is left to clear"
        return self.judge.is_complete(self.world.gateway, self.drained_at)

    def check_balance(self) -> None:
        self.expect(self.is_up_to_date)
        self.judge.check_missing(self.fleet)
        self.judge.check_untrusted_count(self.fleet)
        if self.world.destructive_events or any(row["gone"] for row in self.fleet.values()):
            self.expect(self.has_alerts, Check.HONESTY)
            self.world.gateway.run("alert", "clear")
        if not self.judge.failures:
            self.expect(self.is_complete)

    def expect_status(self, status: int, until: float, *options: str) -> None:
        def has_status() -> bool:
            outcome = self.world.gateway.run("fleet", "--complete", rfc3339(until), *options, allow=[1])
            self.obstacle = f"--complete with {options} exits with {outcome.status}: {outcome.output}"
            return outcome.status == status

        self.expect(has_status, Check.HONESTY if status else Check.NO_FALSE_ALARM)

    def have_refills_ended(self) -> bool:
        world = self.world
        sites = {device.site: device for device in linked_devices(world)}
        waiting = [each for each in world.gateway.refills() if is_open(each) and each["site"] in sites]
        for site in {each["site"] for each in waiting}:
            sites[site].sync(SYNC_S, "--report")
        self.obstacle = f"these refills do not end: {waiting}"
        return not waiting

    def check_restored_destination(self) -> None:
        restored = RestoredDestination(self.world, self.judge)
        restored.start_refills()
        self.expect_status(1, self.drained_at, "--allow-late", "7d", "--site", f"!{SPARE}")
        restored.interrupt()
        if self.expect(self.have_refills_ended):
            restored.check(self.judge.verdicts(self.world.gateway, self.drained_at))
        restored.clean_up()
        Repairs(self.world, self.judge, lambda: self.expect(self.have_refills_ended)).run(restored.has_kept_everything)

    def check_parked_fleet(self) -> None:
        """Asks as if every device had been off for three days."""
        until = self.world.time.now() + 72 * HOUR_S
        self.expect_status(0, until, "--allow-late", "7d", "--site", f"!{SPARE}")
        self.expect_status(1, until, "--allow-late", "2d", "--site", f"!{SPARE}")
        if self.world.has_spare:
            self.expect_status(1, until, "--allow-late", "7d")

    def check_blocked_file(self, device: Device) -> None:
        world = self.world
        world.skip_time(HOUR_S)
        world.note(f"{device.name} starts with a file that is too large")
        film = device.directory / "camera/film.jpg"
        with open(film, "wb") as file:
            file.truncate(100_000_000_000)  # more than 10,000 pieces
        reported_at = world.gateway.fleet()[device.site]["reported_at"]
        device.start()
        device.sync(SYNC_S, "--report", "--spool-only")
        self.obstacle = f"{device.name} does not report"
        self.expect(lambda: bool(world.gateway.fleet()[device.site]["reported_at"] != reported_at))
        self.expect_status(1, world.time.now() - HOUR_S / 2, "--site", device.site)
        film.unlink()

    def check_later_loss(self, device: Device) -> None:
        world = self.world
        earlier = complete_until(self.fleet[device.site])
        world.note(f"{device.name} discards two new readings")
        world.destructive_events.append("a final discard and removal")
        with out_of_range(device):
            device.start()
            device.send("reading", "http", 2, world.dice)
            device.stop()
            device.run("spool", "discard", "all", "--reason", "test", "--yes")
        drain_and_report(world, device)
        self.expect_status(1, world.time.now() + HOUR_S, "--allow-late", "7d", "--site", device.site)
        self.expect_status(0, earlier, "--site", device.site)
        world.gateway.run("alert", "clear")

    def check_removal(self, device: Device) -> None:
        world = self.world
        world.note(f"{device.name} is removed with a backlog")
        until, options = report_backlog(world, device) + HOUR_S, ("--allow-late", "7d", "--site", f"!{SPARE}")
        world.gateway.run("gateway", "remove", device.public_key)
        self.expect_status(1, until, *options)
        world.gateway.run("alert", "clear", "--site", device.site)
        self.expect_status(0, until, *options)
