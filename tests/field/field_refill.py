"""A destination that has lost rows and photos, and the refills that must bring them back."""

from field_checks import Check, Judge, content_of
from field_device import Device, Uplink
from field_events import linked_devices
from field_host import Json
from field_relay import Condition
from field_world import FAILING_SYNC_S, World


def is_open(refill: Json) -> bool:
    return refill["state"] in ("waiting", "sending")


class RestoredDestination:
    def __init__(self, world: World, judge: Judge) -> None:
        self.world = world
        self.judge = judge
        self.ids: set[str] = set()
        self.rows = {content_of(row)["id"]: row for row in world.hub.table.rows()}
        self.photos = {path: path.read_bytes() for path in world.hub.photos.glob("*/*.jpg")}
        self.missing_before = judge.missing()
        world.note("the destination loses its photos, and most of its rows")
        world.hub.table.lose_rows()
        for path in self.photos:
            path.unlink()

    def start_refills(self) -> None:
        for device in self.world.devices:
            device.shut_down()
        for target in ("database", "photos"):
            options = ("--site", "*", "--target", target, "--since", "360d", "--json")
            self.ids |= {each["id"] for each in self.world.gateway.run("refill", "start", *options).json()["refills"]}

    def interrupt(self) -> None:
        """Kills a device and the gateway while one of them holds copies."""
        world = self.world
        for device in [each for each in linked_devices(world) if each.keeps_delivered][:1]:
            world.hub.database_link.change(Condition.DOWN)
            device.start()
            device.sync(FAILING_SYNC_S, "--report")
            device.kill()
            world.gateway.kill()
            world.hub.database_link.change(Condition.UP)
            world.gateway.start()

    def check(self, verdicts: dict[str, str]) -> None:
        world, fail = self.world, self.judge.fail
        refills = [each for each in world.gateway.refills() if each["id"] in self.ids]
        for device, missing in self.judge.missing().items():
            own = [each for each in refills if each["site"] == device.site]
            world.note(f"  {device.name}: {[(each['state'], each['sent'], each['detail']) for each in own]}")
            is_done = [each["state"] for each in own] == ["done", "done"]
            # A record can arrive by stick, and be evicted before its receipt does. It is then not kept (K6).
            lost = [each.id for each in missing if each not in self.missing_before[device] and not each.may_be_evicted]
            if is_done and lost and not self.has_unknown_former_card(device):
                fail(Check.HONESTY, f"the refills of {device.site} are done, but {lost} are missing")
            knows_no_loss = all(each["state"] == "done" or each["only_too_early"] for each in own)
            if knows_no_loss != (verdicts[device.site] == "complete"):
                fail(Check.HONESTY, f"{device.site} is {verdicts[device.site]}, with the refills {own}")
            if not is_done and self.has_kept_everything(device):
                fail(Check.NO_FALSE_ALARM, f"{device.site} has kept everything, but has the refills {own}")
        self.judge.check_values()
        for row in world.hub.table.rows():
            # The site may have been renamed since.
            first = self.rows.get(content_of(row)["id"], row)
            if (row.received, row.accepted, row.clock) != (first.received, first.accepted, first.clock):
                fail(Check.VALUES, f"{first} came back as {row}")

    def has_unknown_former_card(self, device: Device) -> bool:
        hub_forgot = {"restore_gateway", "revert_hub_with_destination"} & {*self.world.destructive_events}
        return device.has_new_card and (self.world.has_forgotten_counts or bool(hub_forgot))

    def has_kept_everything(self, device: Device) -> bool:
        harms_cards = {"damage_index_and_records", "revert_device", "evict"} & {*self.world.destructive_events}
        is_whole = not (self.world.has_upgrades or device.has_new_card or harms_cards)
        return device.keeps_delivered and device.plan.uplink is not Uplink.STICK and is_whole

    def clean_up(self) -> None:
        gateway = self.world.gateway
        for identifier in {each["id"] for each in gateway.refills() if is_open(each)}:
            gateway.run("refill", "cancel", identifier)
        gateway.run("alert", "clear")
        self.world.hub.table.put_lost_rows_back()
        for path, content in self.photos.items():
            path.write_bytes(content)
