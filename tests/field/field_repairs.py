"""Three mistakes at the destination, each of which one refill of a site must undo."""

from collections import Counter
from collections.abc import Callable

from field_checks import Check, Judge, rfc3339
from field_device import Device
from field_events import linked_devices
from field_gaps import drain_and_report, out_of_range
from field_world import HOUR_S, World


class Repairs:
    def __init__(self, world: World, judge: Judge, await_refills: Callable[[], bool]) -> None:
        self.world = world
        self.judge = judge
        self.await_refills = await_refills
        self.table = world.hub.table

    def run(self, has_kept_everything: Callable[[Device], bool]) -> None:
        for device in [each for each in linked_devices(self.world) if has_kept_everything(each)][:1]:
            self.lose_late_delivery(device)
            own = f"site = '{device.site}'"
            self.undo(device, "is emptied", f"DELETE FROM {self.table.name} WHERE {own}", "--since", "360d")
            wrong = f"UPDATE {self.table.name} SET subject = payload, received = received + interval '1h' WHERE {own}"
            self.undo(device, "has a wrong mapping", wrong, "--since", "360d", "--replace", "--yes")

    def lose_late_delivery(self, device: Device) -> None:
        world = self.world
        with out_of_range(device):
            device.start()
            accepted_from = world.time.now()
            device.send("reading", "http", 5, world.dice)
            world.skip_time(2 * HOUR_S)
            backup = world.time.now()
        drain_and_report(world, device)
        if world.hub.plan.has_spool:
            world.gateway.run("sync")
        late = f"site = '{device.site}' AND accepted >= to_timestamp({accepted_from})"
        mistake = f"DELETE FROM {self.table.name} WHERE {late}"
        self.undo(device, "loses a late delivery", mistake, "--delivered-since", rfc3339(backup))

    def undo(self, device: Device, what: str, mistake: str, *options: str) -> None:
        def contents() -> Counter[tuple[str, str, float, float, str]]:
            """The site may have been renamed since."""
            rows = self.table.rows()
            return Counter((row.subject, row.payload, row.received, row.accepted, row.clock) for row in rows)

        self.world.note(f"the table of {device.site} {what}")
        before = contents()
        self.table.server.query(mistake)
        self.world.gateway.run("refill", "start", "--site", device.site, "--target", "database", *options)
        if self.await_refills() and (wrong := before - contents()):
            self.judge.fail(Check.VALUES, f"the refill with {options} has not brought back {list(wrong)[:3]}")
