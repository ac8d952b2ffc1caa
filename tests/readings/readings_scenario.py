"""One seed: set up, send through an outage and a kill, correct the owner's mistake, refill, and judge each state."""

import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from random import Random

import readings_contract as contract
from field_host import reserve_port, wait_until
from field_relay import Condition, Relay
from readings_checks import Check, Fault, judge
from readings_destinations import open_destination
from readings_hosts import Box, Device, Gateway
from readings_inputs import Phase, Script, Sender
from readings_model import Feed, Mistake, Transport
from readings_plan import Plan, Refill, Way
from readings_servers import Servers
from readings_sources import Source, open_source
from soak_producers import HOST

USAGE_ERROR = 2
SETTLING_S = 15  # until a server shows all of a write


class Scenario:
    def __init__(
        self, plan: Plan, program: Path, servers: Servers, directory: Path, patience_s: float, cleanup: ExitStack
    ) -> None:
        self.plan = plan
        self.patience_s = patience_s
        self.faults: list[Fault] = []
        self.history: list[str] = []
        self.began = time.monotonic()
        self.destination = open_destination(plan.site, plan.first, servers, directory / "destination", cleanup)
        self.sources = [open_source(feed, plan.site, servers, directory / feed.name, cleanup) for feed in plan.feeds]
        self.senders: list[Sender] = []
        self.scripts: dict[Script, Phase | None] = {}  # with the phase that each waits for
        for source in self.sources:
            for kind in plan.feeds[source.feed]:
                sender = Sender(kind.name, len(self.senders), source, Random(f"{source.feed.name} {kind.name}"))
                self.senders.append(sender)
                script = kind.script(sender)
                self.scripts[script] = next(script)
        self.gateway: Gateway | None = None
        self.failing_link = self.destination.link
        if plan.way is not Way.DIRECT:
            self.destination.is_behind_gateway = True
            self.gateway_port = reserve_port(cleanup)
            self.gateway = Gateway(program, directory / "gateway", cleanup)
            self.uplink = Relay(self.gateway_port)
            cleanup.callback(self.uplink.close)
            self.failing_link = self.uplink if plan.cuts_uplink else self.failing_link
        self.device = Device(program, directory / "device", cleanup)
        self.deliverer: Box = self.gateway or self.device
        self.spools = [self.device, self.deliverer] if plan.way is Way.SPOOL else [self.device]
        self.mistake = plan.first.mistake

    def note(self, event: str) -> None:
        self.history.append(f"{time.monotonic() - self.began:5.2f} s  {event}")

    def wait(self, condition: Callable[[], object], check: Check, failure: str) -> bool:
        if wait_until(condition, self.patience_s):
            return True
        alerts = [alert["text"] for box in {self.device, self.deliverer} for alert in box.ask_status()["attention"]]
        self.faults.append(Fault(check, "", "\n".join([failure, *alerts])))
        return False

    def run(self) -> None:
        """Stops at the first state that has a fault."""
        self.set_up()
        self.send_through_faults()
        if self.mistake in (Mistake.NO_ZONE, Mistake.WRONG_FORMAT):
            self.release_held_readings()
        if self.faults:
            return
        self.await_delivery()
        if self.mistake is Mistake.WRONG_ZONE:
            self.correct_mistake()
            replaces = self.plan.first.store.is_sql  # elsewhere, the owner deletes what has wrong times
            if not replaces and self.expects_rejections():  # only a requeue restores the good lines of those records
                self.destination.erase()
                self.requeue()
            self.refill(Refill.NEEDLESS if replaces else Refill.AFTER_LOSS, ["--replace", "--yes"] * replaces)
        self.check()
        if self.expects_rejections() and not self.faults:
            self.requeue()
            self.await_delivery()
            self.check()
        if Phase.RESTARTED in self.scripts.values() and not self.faults:
            self.send_through_restarts()
            self.await_delivery()
            self.check()
        if self.plan.refill is not Refill.NONE and self.mistake is not Mistake.WRONG_ZONE and not self.faults:
            self.refill(self.plan.refill, [])
            self.check()

    def source_options(self, source: Source, has_target: bool) -> list[str]:
        has_clients = source.feed.transport is Transport.HTTP and source.feed.store.has_points
        return source.options + ["--preset", "influxdb"] * (has_clients and not has_target)

    def set_up(self) -> None:
        plan = self.plan
        target = self.destination.options()
        if self.gateway:
            spool = ["--spool" if plan.way is Way.SPOOL else "--no-spool"]
            listen = ["--listen", f"{HOST}:{self.gateway_port}", *self.gateway.web_options]
            self.gateway.run("gateway", "init", ".", *target, *spool, *listen)
            self.gateway.take_shortcuts()
            key = str(self.gateway.directory / "gateway.key.pub")
            target = ["--to", f"http://{HOST}:{self.uplink.port}", "--gateway-key", key]
        init = ["init", ".", "--site", plan.site, *target, *self.device.web_options]
        if plan.refill is not Refill.NONE or self.mistake is Mistake.WRONG_ZONE:
            init += ["--keep-delivered", "30d"]
        init += self.source_options(self.sources[0], has_target=not self.gateway)
        if self.mistake is Mistake.NO_ZONE and plan.first.timing and plan.first.timing.style.needs_format:
            init += self.expect_refusal(init, plan.first)
        self.device.run(*init)
        self.device.rename_first_source(plan.first.name)
        for source in self.sources[1:]:
            self.device.run("add", "--name", source.feed.name, *self.source_options(source, has_target=False))
        self.device.take_shortcuts()
        self.destination.configure(self.deliverer.file)
        schema = ["target", "schema", self.deliverer.name_of("target")]
        self.destination.prepare(lambda: self.deliverer.run(*schema).output)
        if self.gateway:
            self.gateway.run("gateway", "add", self.device.directory / "device.key.pub", plan.site, ">")
            self.gateway.start()
        self.note("set up")

    def expect_refusal(self, init: list[str], feed: Feed) -> list[str]:
        """Without a terminal, `init` must name the option that a format without an offset needs. Returns it."""
        outcome = self.device.run(*init, allow=[USAGE_ERROR])
        if outcome.status != USAGE_ERROR or contract.ZONE_OPTION not in outcome.errors:
            raise OSError(f"init did not refuse a local format by naming {contract.ZONE_OPTION}")
        assert feed.timing
        self.mistake = None
        return [contract.ZONE_OPTION, feed.timing.zone]

    def send_through_faults(self) -> None:
        self.enter(Phase.BEFORE_START)
        self.start_device()
        self.enter(Phase.FIRST_RUN)
        self.await_intake()
        self.device.kill()  # no producer has anything to send again
        for source in self.sources:
            source.disconnect()
        if self.gateway and self.plan.kills_gateway:
            self.gateway.kill()
            self.gateway.start()
        self.note("killed the device" + " and the gateway" * self.plan.kills_gateway)
        self.enter(Phase.STOPPED)
        self.start_device()
        self.enter(Phase.SECOND_RUN)
        self.await_intake()
        self.failing_link.change(Condition.UP)
        self.note("the outage has ended")

    def send_through_restarts(self) -> None:
        self.device.stop()
        for source in self.sources:
            source.disconnect()
        while Phase.BEFORE_SYNC in self.scripts.values():
            self.enter(Phase.BEFORE_SYNC)
            self.device.run("sync")
            self.note("ran sync")
        self.start_device()
        self.enter(Phase.RESTARTED)
        self.await_intake()

    def start_device(self) -> None:
        self.device.start()
        if any(source.feed.transport is Transport.MQTT_SUBSCRIBER for source in self.sources):
            self.await_intake()  # the subscription exists then, and later messages are live

    def enter(self, phase: Phase) -> None:
        if phase is self.plan.outage_from:
            condition = Condition.LOSES_REPLIES if self.plan.loses_replies else Condition.DOWN
            self.failing_link.change(condition)
            self.note(f"the link to the {'gateway' if self.plan.cuts_uplink else 'destination'} is {condition.value}")
        for script, wanted in self.scripts.items():
            if wanted is phase:
                self.scripts[script] = next(script, None)

    def await_intake(self) -> None:
        """Waits until the device has stored all that it can, and a broker has its acknowledgements."""

        def has_caught_up() -> bool:
            self.device.check_running()
            states = {source["name"]: source["state"] for source in self.device.ask("backlog")["sources"]}
            return all(source.is_read(states) for source in self.sources)

        self.device.ask("source catch-up", {})
        self.wait(has_caught_up, Check.STUCK, "the device does not finish reading its sources")
        now = time.time_ns()
        for sender in self.senders:
            for reading in sender.readings:
                reading.stored_by = reading.stored_by or now
        self.note("the device has read its sources")

    def expects_rejections(self) -> bool:
        return Phase.REJECTED in self.scripts.values()

    def has_delivered(self) -> bool:
        if self.expects_rejections() and self.spools[-1].has_rejected_record():
            self.enter(Phase.REJECTED)
            self.await_intake()
        return all([box.has_delivered() for box in self.spools])

    def await_delivery(self) -> None:
        self.wait(self.has_delivered, Check.STUCK, "records stay queued")
        self.note("delivered")

    def check(self, may_be_held: bool = False) -> None:
        faults: list[Fault] = []
        # While readings are held, others are still being written.
        passing = self.destination.faults_during_writes if may_be_held else self.destination.faults_after_writes

        def has_settled() -> bool:
            faults[:] = judge(self.destination, self.senders, may_be_held)
            return not faults or any(fault.check.name not in passing for fault in faults)

        wait_until(has_settled, SETTLING_S)
        if any(fault.check is Check.MISSING for fault in faults):
            self.note(f"quarantined: {[box.ask_status()['quarantine']['by_reason'] for box in self.spools]}")
        self.faults += faults
        self.note("checked the destination")

    def release_held_readings(self) -> None:
        def is_explained() -> bool:
            self.has_delivered()  # the alert may need an attempt
            return contract.is_explained(self.plan.first, self.device.ask_status())

        self.wait(is_explained, Check.ALERT, f"no alert explains {self.plan.first}")
        self.check(may_be_held=True)
        if self.faults:
            return
        self.correct_mistake()
        if self.mistake is Mistake.WRONG_FORMAT:
            self.requeue()
        self.await_intake()

    def requeue(self) -> None:
        self.destination.repair()
        for box in self.spools:
            box.ask("quarantine requeue", {"filter": ["all"]})
        self.note("requeued")

    def correct_mistake(self) -> None:
        self.device.file.write_text(contract.corrected(self.device.file.read_text(), self.plan.first))
        self.device.run("reload")
        self.note("corrected the configuration")

    def refill(self, refill: Refill, options: list[str]) -> None:
        if refill is Refill.AFTER_LOSS and not self.expects_rejections():  # a refill leaves out the quarantine
            self.destination.erase()
        options = [*options, "--allow-repeats", *["--site", self.plan.site] * bool(self.gateway)]
        self.deliverer.run("refill", "start", "--target", self.deliverer.name_of("target"), "--since", "1h", *options)

        def has_ended() -> bool:
            if self.gateway:  # a device learns of the request, and tells of its end, with a report
                self.device.ask("target kick", {"target": self.device.name_of("target"), "report": True})
            refills = self.device.ask("refill list")["refills"]
            has_sent = bool(refills) and all(one["state"] in ("done", "incomplete") for one in refills)
            return self.has_delivered() and has_sent

        self.wait(has_ended, Check.STUCK, "the refill does not end")
        self.note(refill.value + " with --replace" * ("--replace" in options))
