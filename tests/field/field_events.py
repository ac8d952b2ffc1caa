"""The events that a seed draws from.

To add one, write a function with `@event`. Its first argument lists the devices or gateways to which the event can
happen now. A destructive event also marks the messages that it may destroy, with `endanger`.
"""

import math
import re
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, TypeVar

from field_device import BootClock, Device, Uplink
from field_host import Host, reserve_port
from field_hub import Gateway, Hub
from field_outbox import Command
from field_relay import Condition
from field_world import HOUR_S, World

T = TypeVar("T")
SMALL_SPOOL_RECORDS = 40


@dataclass(frozen=True)
class Event:
    action: Callable[[World, Any], None]
    subjects: Callable[[World], Sequence[Any]]
    weight: float
    is_destructive: bool


EVENTS: list[Event] = []


def event(
    subjects: Callable[[World], Sequence[T]], weight: float = 1, destructive: bool = False
) -> Callable[[Callable[[World, T], None]], Callable[[World, T], None]]:
    def register(action: Callable[[World, T], None]) -> Callable[[World, T], None]:
        EVENTS.append(Event(action, subjects, weight, destructive))
        return action

    return register


def draw_event(world: World, destructive: bool) -> None:
    possible = [each for each in EVENTS if each.is_destructive == destructive and each.subjects(world)]
    chosen = world.dice.choices(possible, [each.weight for each in possible])[0]
    subject = world.dice.choice(chosen.subjects(world))
    world.note(chosen.action.__name__ + (f" {subject.name}" if isinstance(subject, Host) else ""))
    if destructive:
        world.destructive_events.append(chosen.action.__name__)
    chosen.action(world, subject)


def devices(world: World) -> list[Device]:
    return world.devices


def running_devices(world: World) -> list[Device]:
    return [device for device in world.devices if device.process]


def linked_devices(world: World) -> list[Device]:
    return [device for device in world.devices if device.plan.uplink is not Uplink.STICK]


def gateways(world: World) -> list[Gateway]:
    return world.hub.gateways


def hub_if(condition: Callable[[World], object]) -> Callable[[World], list[Hub]]:
    return lambda world: [world.hub] if condition(world) else []


the_hub = hub_if(lambda world: True)


# Daily work


@event(devices, weight=4)
def deliver(world: World, device: Device) -> None:
    world.deliver(device)


@event(linked_devices, weight=3)
def boot_sync_and_shut_down(world: World, device: Device) -> None:
    device.shut_down()
    world.produce(device)
    world.sync(device)
    device.shut_down()


@event(linked_devices)
def sync_without_service(world: World, device: Device) -> None:
    device.shut_down()
    world.write_files(device)
    world.sync(device)
    device.shut_down()


@event(the_hub, weight=2)
def time_passes(world: World, hub: Hub) -> None:
    world.skip_time(world.dice.choice([1, 14, 14, 72, 240]) * HOUR_S)


@event(lambda world: [device for device in running_devices(world) if device.plan.boot_clock is not BootClock.NTP])
def ntp_sets_clock(world: World, device: Device) -> None:
    device.clock.synchronise()


# Messages from the hub


def receiving_devices(world: World) -> list[Device]:
    return [] if world.gateway in world.awaiting_upgrade else [each for each in world.devices if each.takes_messages]


@event(receiving_devices, weight=5)
def send_from_hub(world: World, device: Device) -> None:
    dice, gateway = world.dice, world.gateway
    for _ in range(dice.randint(1, 3)):
        payload = dice.randbytes(dice.choice([10, 100, 30_000]))
        (gateway.directory / "payload").write_bytes(payload)
        options = ["--expire-after", dice.choice(["2s", "2h", "30d"])]
        if dice.choice([False, False, True]):
            options.append("--replace")
        queued = gateway.run("outbox", "send", device.site, "cmd.set", "payload", "--json", *options).json()
        message = queued["messages"][0]
        deadline = datetime.fromisoformat(message["expires_at"]).timestamp()
        device.application.commands.append(Command(message["key"], payload, deadline, gateway.name))
        world.note(f"  {message['key']} {' '.join(options)}")
    if dice.random() < 0.6:
        world.sync(device)


# Followed files


def upgraded_devices(world: World) -> list[Device]:
    return [device for device in world.devices if device not in world.awaiting_upgrade]


def leave_unread_rows(world: World, device: Device) -> None:
    """Ends with a file of which holdfast has read a part. The service may be running or not."""
    device.log_rows(5, world.dice)
    world.sync(device)
    if world.dice.random() < 0.5:
        device.shut_down()
    device.log_rows(world.dice.randint(0, 3), world.dice)


@event(upgraded_devices, weight=1.5)
def rotate_log(world: World, device: Device) -> None:
    leave_unread_rows(world, device)
    for _ in range(world.dice.choice([1, 1, 2])):
        device.logger.rotate(by_copy=world.dice.random() < 0.3, compress=world.dice.random() < 0.7)
        device.log_rows(2, world.dice)


@event(upgraded_devices)
def overwrite_ring_file(world: World, device: Device) -> None:
    leave_unread_rows(world, device)
    stored = {message.id for message in device.messages if message.accepted_by < math.inf}
    device.logger.drop_oldest_rows(lambda row: row["id"] in stored)
    device.log_rows(2, world.dice)


@event(upgraded_devices, weight=0.7)
def write_new_header(world: World, device: Device) -> None:
    device.logger.swap_columns()
    device.log_rows(2, world.dice)


# Crashes


@event(devices)
def kill_device(world: World, device: Device) -> None:
    world.produce(device)
    device.kill()
    device.start()


@event(devices, weight=2)
def cut_device_power(world: World, device: Device) -> None:
    world.produce(device)
    device.cut_power()


@event(gateways)
def kill_gateway(world: World, gateway: Gateway) -> None:
    gateway.kill()
    gateway.start()


@event(the_hub)
def cut_hub_power(world: World, hub: Hub) -> None:
    for gateway in hub.gateways:
        gateway.kill()
    hub.boot()
    world.start_gateways()


# Links and the database


@event(linked_devices)
def cut_link(world: World, device: Device) -> None:
    device.link.change(Condition.DOWN)


@event(linked_devices, weight=1.5)
def lose_receipts(world: World, device: Device) -> None:
    before = device.link.condition
    device.link.change(Condition.UP)
    world.produce(device)
    device.link.change(Condition.LOSES_REPLIES)
    world.produce(device)
    world.sync(device)
    device.link.change(before)


@event(lambda world: [device for device in world.devices if device.link.condition is not Condition.UP], weight=3)
def repair_link(world: World, device: Device) -> None:
    device.link.change(Condition.UP)


@event(the_hub, weight=1.5)
def database_is_down(world: World, hub: Hub) -> None:
    hub.database_link.change(Condition.DOWN)


@event(the_hub)
def database_is_slow(world: World, hub: Hub) -> None:
    hub.database_link.change(Condition.SLOW)


@event(the_hub, weight=0.5)
def database_rejects_rows(world: World, hub: Hub) -> None:
    hub.table.reject(world.dice.choice(["reading.mqtt", "reading.csv"]))


@event(hub_if(lambda world: world.hub.database_link.condition is not Condition.UP), weight=3)
def repair_database(world: World, hub: Hub) -> None:
    hub.database_link.change(Condition.UP)
    for gateway in hub.gateways if hub.plan.has_spool else []:
        gateway.run("target", "kick", "database")


# Sticks


@event(devices, weight=3)
def load_stick(world: World, device: Device) -> None:
    stick = world.stick(world.dice.choice(world.sticks))
    world.note(f"  {stick.name}")
    device.load(stick)


@event(hub_if(lambda world: world.used_sticks), weight=3)
def unload_stick(world: World, hub: Hub) -> None:
    stick = world.dice.choice(world.used_sticks)
    world.note(f"  {stick.name} at {world.gateway.name}")
    world.gateway.carry("unload", stick)


@event(devices)
def swap_two_sticks(world: World, device: Device) -> None:
    """Each stick is loaded before the other's receipts are back, and they may overtake each other."""
    for stick in world.sticks:
        world.produce(device)
        device.load(world.stick(stick))
    for stick in world.dice.sample(world.sticks, 2):
        world.note(f"  {stick.name} is unloaded at {world.gateway.name}")
        world.gateway.carry("unload", stick)


@event(hub_if(lambda world: world.used_sticks), weight=0.5)
def lose_stick(world: World, hub: Hub) -> None:
    stick = world.dice.choice(world.used_sticks)
    world.note(f"  {stick.name} is replaced, and loaded with --again")
    shutil.rmtree(stick)
    world.used_sticks.remove(stick)
    for device in world.devices:
        device.load(world.stick(stick), "--again")


# Administration


@event(lambda world: [host for host in world.hosts if host.process], weight=2)
def reload(world: World, host: Host) -> None:
    host.reloads += 1
    host.configure()


def hosts_to_upgrade(world: World) -> list[Host]:
    """A device refuses an older gateway, so the gateways come first."""
    return [host for host in world.awaiting_upgrade if not isinstance(host, Device)] or world.awaiting_upgrade


@event(hosts_to_upgrade, weight=6)
def upgrade(world: World, host: Host) -> None:
    world.upgrade(host)


@event(hub_if(lambda world: world.hub_plan.has_tls))
def renew_certificate(world: World, hub: Hub) -> None:
    hub.renew_certificate()
    for device in world.devices:
        device.link.disconnect()


@event(devices, weight=0.7)
def rotate_device_key(world: World, device: Device) -> None:
    former_key = device.public_key
    device.add_key()
    world.gateway.run("gateway", "add", device.public_key, device.site, ">", "--another-key")
    world.hub.configure()
    device.configure()
    if not world.is_destructive:
        world.gateway.run("gateway", "remove", former_key)
        return
    # That command retires an empty spool. If the card were lost before the next contact, no count could show it.
    lines = world.hub.devices_file.read_text().splitlines(keepends=True)
    edited = world.hub.devices_file.with_suffix(".new")
    edited.write_text("".join(line for line in lines if former_key not in line))
    edited.rename(world.hub.devices_file)


@event(the_hub, weight=0.5)
def rotate_gateway_key(world: World, hub: Hub) -> None:
    hub.keys = hub.keys[-1:]
    hub.add_key()
    hub.configure()
    for device in world.devices:
        device.configure()


@event(World.hosts_with_spool, weight=0.7)
def rotate_spool_key(world: World, host: Host) -> None:
    host.stop()
    host.run("key", "rotate")
    host.start()


@event(devices, weight=0.7)
def rename_site(world: World, device: Device) -> None:
    former = device.site
    device.sites.append(f"{device.name}-no{len(device.sites) + 1}")
    lines = [line for line in world.hub.devices_file.read_text().splitlines() if line.split()[0] != former]
    lines = [f"{device.public_key} {device.site} >" if device.public_key in line else line for line in lines]
    if world.dice.random() < 0.5:
        lines.append(f"{device.site} formerly {' '.join(device.sites[:-1])}")
        world.note(f"  {lines[-1]}")
    edited = world.hub.devices_file.with_suffix(".new")
    edited.write_text("\n".join(lines) + "\n")
    edited.rename(world.hub.devices_file)
    world.hub.configure()
    device.configure()


@event(devices, weight=0.7)
def move_card(world: World, device: Device) -> None:
    device.shut_down()
    device.copy_state()
    device.clock_at_shutdown -= 1000 * HOUR_S  # that of the other board


@event(the_hub, weight=0.7)
def move_hub(world: World, hub: Hub) -> None:
    for gateway in hub.gateways:
        gateway.stop()
        gateway.copy_state()
        gateway.port = reserve_port(world.cleanup)
    hub.boot()
    hub.configure()
    world.start_gateways()
    world.use_gateway(world.gateway)


@event(lambda world: [gateway for gateway in world.hub.gateways if gateway is not world.gateway], weight=3)
def switch_to_gateway(world: World, gateway: Gateway) -> None:
    world.use_gateway(gateway)


@event(gateways, weight=0.7)
def back_up_gateway(world: World, gateway: Gateway) -> None:
    gateway.back_up()


# Destructive events


def endanger(device: Device) -> None:
    for message in device.messages:
        message.endangered = True


def endanger_commands(device: Device) -> None:
    for command in device.application.commands:
        command.device_forgot = True


def confirm_without_delivering(world: World, gateway: Gateway) -> None:
    """Usually leaves the only copy of some records in the gateway's spool."""
    if world.dice.random() < 0.8:
        world.use_gateway(gateway)
        world.hub.database_link.change(Condition.DOWN)
        world.note(f"  the database is down, and the devices use {gateway.name}")
        device = world.dice.choice(world.devices)
        world.produce(device)
        world.deliver(device)
    for device in world.devices if world.hub_plan.has_spool else []:
        endanger(device)
    for device in world.devices:
        for command in device.application.commands:
            command.hub_forgot |= command.gateway == gateway.name


def report_backlog(world: World, device: Device) -> float:
    """Lets the hub learn of a backlog without getting it. Returns a time before that report."""
    device.link.change(Condition.DOWN)
    world.produce(device)
    reported = world.time.now()
    stick = world.directory / "damaged"
    stick.mkdir()
    device.run("carry", "prepare", stick)
    device.load(stick)
    for file in [*stick.rglob("*.bundles"), *stick.rglob("*.parts")]:
        file.unlink()
    world.gateway.carry("unload", stick)
    shutil.rmtree(stick)
    world.note(f"  the link is cut, and only the report on a stick reaches {world.gateway.name}")
    return reported


@event(gateways, destructive=True)
def restore_gateway(world: World, gateway: Gateway) -> None:
    confirm_without_delivering(world, gateway)
    gateway.restore()
    for device in world.devices:  # the backup may lack the last report of a former card
        for message in device.messages[: device.messages_on_former_cards]:
            message.loss_code = "spool_replaced"


# If both the hub's state and a device's card are lost, nothing is left that knows of the records.
@event(lambda world: [] if "replace_card" in world.destructive_events else gateways(world), destructive=True)
def rebuild_gateway(world: World, gateway: Gateway) -> None:
    confirm_without_delivering(world, gateway)
    gateway.kill()
    gateway.erase_state()
    gateway.start()


@event(lambda world: [] if "rebuild_gateway" in world.destructive_events else devices(world), destructive=True)
def replace_card(world: World, device: Device) -> None:
    reported = report_backlog(world, device) if world.dice.random() < 0.6 else 0
    world.produce(device)
    device.cut_power()
    endanger(device)
    endanger_commands(device)
    for message in device.messages[device.messages_on_former_cards :]:
        if message.accepted_by >= reported:
            message.loss_code = "spool_replaced"
    device.messages_on_former_cards = len(device.messages)
    device.erase_state()
    device.erase_files()
    device.start()


@event(upgraded_devices, destructive=True)
def damage_index_and_records(world: World, device: Device) -> None:
    """The journal goes too, as if it had been reused. It would otherwise still have every record."""
    before = device.link.condition
    device.link.change(Condition.DOWN)
    device.start()
    device.send("reading", "http", world.dice.randint(5, 30), world.dice)
    device.shut_down()
    spool = device.state / "spool"
    shutil.rmtree(spool / "journal")
    with open(spool / "index.sqlite3", "r+b") as index:
        index.write(world.dice.randbytes(16384))
    directory = max((spool / "records").iterdir())
    files = sorted(directory.iterdir())
    damage = world.dice.choice(["short names", "pack", "directory"])
    world.note(f"  with the index goes: {damage}")
    for file in files:
        if damage == "pack" and file.suffix == ".pack":
            file.write_bytes(bytes(file.stat().st_size))
        elif damage == "directory" or (damage == "short names" and not file.suffix):
            file.unlink()
    if damage != "short names":
        endanger(device)
        endanger_commands(device)
    device.start()
    device.link.change(before)


@event(devices, destructive=True)
def evict(world: World, device: Device) -> None:
    before = device.link.condition
    device.link.change(Condition.DOWN)
    queued = device.run("spool", "export", allow=[1]).output  # an earlier event may have damaged records
    for message in device.messages:
        message.may_be_evicted |= re.search(rf"\b{message.id}\b", queued) is not None
    device.max_records = SMALL_SPOOL_RECORDS
    device.configure()
    device.start()
    device.send("reading", "http", SMALL_SPOOL_RECORDS + world.dice.randint(1, 10), world.dice)
    device.max_records = None
    device.configure()
    endanger(device)
    device.link.change(before)
