"""Losses that only a comparison or a stored alert can show, and the harmless events that resemble them.

Each of these losses is the last of its seed, because a further one could destroy the only evidence of it.
"""

import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime

from field_device import Device, Message
from field_events import (
    SMALL_SPOOL_RECORDS,
    devices,
    endanger,
    endanger_commands,
    event,
    hub_if,
    linked_devices,
    repair_database,
    upgraded_devices,
)
from field_host import copy_tree, wait_until
from field_hub import Gateway, Hub
from field_relay import Condition
from field_world import HOUR_S, SYNC_S, World


def require(condition: Callable[[], object], failure: str) -> None:
    if not wait_until(condition):
        raise OSError(failure)


def drainable_devices(world: World) -> list[Device]:
    if world.awaiting_upgrade or world.hub.table.rejected_subject:
        return []
    return [device for device in linked_devices(world) if not device.has_used_stick]


def drain_and_report(world: World, device: Device) -> None:
    """Returns when the fleet view has a new report with an empty spool."""
    device.link.change(Condition.UP)
    repair_database(world, world.hub)
    require(lambda: device.sync(SYNC_S)["delivered"], f"{device.name} does not deliver")
    began = world.time.now()

    def is_shown() -> bool:
        row = world.gateway.fleet()[device.site]
        is_new = bool(row["reported_at"]) and datetime.fromisoformat(row["reported_at"]).timestamp() > began
        return is_new and row["backlog_records"] == 0

    require(lambda: device.sync(SYNC_S, "--report") and wait_until(is_shown, 2), f"{device.name} does not report")


@contextmanager
def out_of_range(device: Device) -> Iterator[None]:
    before = device.link.condition
    device.link.change(Condition.DOWN)
    yield
    device.link.change(before)


@contextmanager
def full_spool(world: World, device: Device) -> Iterator[Message]:
    """Yields the first reading that was refused."""
    device.start()
    device.max_records, device.evicts = SMALL_SPOOL_RECORDS, False
    device.configure()
    for _ in range(2 * SMALL_SPOOL_RECORDS):
        message = device.new_message("reading.http", world.dice)
        if not device.offer(message):
            break
    else:
        raise OSError(f"the spool of {device.name} does not fill up")
    yield message
    device.max_records, device.evicts = None, True
    device.configure()


def miss(world: World, message: Message, code: str) -> None:
    message.accepted_by = min(message.accepted_by, world.time.now())
    message.endangered = True
    message.loss_code = code
    world.may_destroy = False


def forget_outbox(world: World, gateway: Gateway) -> None:
    for device in world.devices:
        for command in device.application.commands:
            command.hub_forgot |= command.gateway == gateway.name


# Harmless events


@event(upgraded_devices)
def retry_while_spool_is_full(world: World, device: Device) -> None:
    with out_of_range(device), full_spool(world, device) as refused:
        world.note(f"  {refused.id} is refused")
    require(lambda: device.offer(refused), f"{device.name} does not accept {refused.id}")


@event(devices, weight=0.7)
def park(world: World, device: Device) -> None:
    world.deliver(device)
    world.skip_time(72 * HOUR_S)
    for other in world.devices:
        if other is not device:
            world.deliver(other)


@event(lambda world: [] if world.is_destructive or world.hub_plan.has_spool else world.hub.gateways, weight=2)
def replace_stateless_gateway(world: World, gateway: Gateway) -> None:
    forget_outbox(world, gateway)
    world.has_forgotten_counts = True
    gateway.kill()
    gateway.erase_state()
    gateway.start()


def replaceable_devices(world: World) -> list[Device]:
    return [each for each in drainable_devices(world) if not world.is_destructive and not each.application.commands]


@event(replaceable_devices, weight=3)
def replace_device_as_planned(world: World, device: Device) -> None:
    drain_and_report(world, device)
    for gateway in world.hub.gateways if world.hub_plan.has_spool else []:
        require(lambda: gateway.sync(SYNC_S)["delivered"], f"{gateway.name} does not deliver")
    device.shut_down()
    former_key = device.public_key
    device.erase_state()
    device.erase_files()
    device.add_key()
    device.configure()
    world.gateway.run("gateway", "add", device.public_key, device.site, ">", "--another-key")
    world.gateway.run("gateway", "remove", former_key)
    world.hub.configure()
    world.has_forgotten_counts = True  # if the site is renamed later
    device.start()


# Losses


@event(hub_if(lambda world: not world.hub_plan.has_spool), weight=5, destructive=True)
def revert_hub_with_destination(world: World, hub: Hub) -> None:
    snapshot, shared_view = world.directory / "snapshot", hub.directory / "fleet.db"
    directories = [hub.photos, *(gateway.state for gateway in hub.gateways)]
    snapshot.mkdir()
    for gateway in hub.gateways:
        gateway.stop()
    for number, directory in enumerate(directories):
        copy_tree(directory, snapshot / str(number))
    if shared_view.exists():
        shutil.copy(shared_view, snapshot)
    hub.table.back_up()
    repair_database(world, hub)
    world.start_gateways()
    sender = world.dice.choice(world.devices)
    sender.link.change(Condition.UP)
    world.produce(sender)
    world.deliver(sender)
    for gateway in hub.gateways:
        gateway.kill()
        forget_outbox(world, gateway)
    for number, directory in enumerate(directories):
        copy_tree(snapshot / str(number), directory)
    if shared_view.exists():
        shutil.copy(snapshot / shared_view.name, shared_view)
    hub.table.restore()
    for device in world.devices:
        endanger(device)
    world.may_destroy = False
    world.start_gateways()


@event(drainable_devices, weight=2, destructive=True)
def revert_device(world: World, device: Device) -> None:
    """It then accepts more records than it had delivered since the image, so its totals do not fall."""
    drain_and_report(world, device)
    device.shut_down()
    copy_tree(device.state, device.directory / "image")
    device.start()
    device.send("reading", "http", 4, world.dice)
    drain_and_report(world, device)
    with out_of_range(device):
        device.send("reading", "http", 3, world.dice)
        for message in device.messages[-3:]:
            miss(world, message, "spool_replaced")
        endanger_commands(device)
        device.cut_power()
        copy_tree(device.directory / "image", device.state)
        for _ in range(world.dice.randint(1, 3)):
            device.shut_down()
            device.start()
            device.send("reading", "http", 5, world.dice)
    drain_and_report(world, device)


@event(devices, weight=0.7, destructive=True)
def refuse_without_retry(world: World, device: Device) -> None:
    with out_of_range(device), full_spool(world, device) as refused:
        miss(world, refused, "source_input_refused")
        device.shut_down()


@event(devices, weight=0.7, destructive=True)
def silence_instrument(world: World, device: Device) -> None:
    def raises(code: str) -> bool:
        return any(alert["code"] == code for alert in device.status()["attention"])

    def notes_the_end() -> bool:
        return device.offer(device.new_message("reading.http", world.dice)) and raises("source_was_silent")

    with out_of_range(device):
        device.shut_down()
        device.expect_every = "1s"
        device.configure()
        device.start()
        miss(world, device.new_message("reading.http", world.dice), "source_was_silent")
        require(lambda: raises("source_silent"), f"{device.name} does not notice the silence")
        require(notes_the_end, f"{device.name} forgets the silence")
        device.cut_power()
        device.expect_every = ""
        device.configure()
