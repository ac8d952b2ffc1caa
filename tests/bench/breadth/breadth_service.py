"""The cases that use a running service. Their baseline is that service, accepting requests of 1,000 lines."""

import subprocess

import breadth_inputs as inputs
from breadth_files import post_lines
from breadth_run import Run, edit
from field_host import reserve_port, wait_until
from readings_hosts import Device
from soak_producers import HOST

ROUTE = '\n[[route]]\nsubjects = ["other.>"]\ntargets = ["api"]\n'


class Listener:
    """Its target is down, so that the records stay."""

    def __init__(self, run: Run, scheme: str = "", splits: bool = True, settings: str = "") -> None:
        self.run, self.address = run, f"{HOST}:{reserve_port(run.cleanup)}"
        options = ["--listen", scheme + self.address, "--to", f"http://{HOST}:{reserve_port(run.cleanup)}/"]
        self.device: Device = run.device(*options, *(["--stream", "BENCH"] if scheme == "nats://" else []))
        if splits:
            edit(self.device, '#split = "lines"', 'split = "lines"')
        self.device.file.write_text(self.device.file.read_text() + settings)
        self.lines = inputs.readings(run.chance, run.items)
        self.requests = post_lines(run, f"http://{self.address}/pump/7", self.lines)
        self.device.start()

    def accept(self) -> None:
        self.run.call("curl", *self.requests)

    def expect(self, place: str) -> None:
        self.run.expect(self.device.ask_status()[place]["records"])


def accept_requests(run: Run) -> None:
    listener = Listener(run)
    with run.timed():
        listener.accept()
    listener.expect("backlog")


def send_lines(run: Run, scheme: str) -> None:
    listener = Listener(run, scheme, splits=False)
    path = run.write("lines", listener.lines)
    with run.timed():
        listener.device.run("send", "pump.7", path, "--lines")
    listener.expect("backlog")


def enter_quarantine(run: Run) -> None:
    listener = Listener(run, "mqtt://", splits=False, settings=ROUTE)
    publish(run, listener, listener.lines)
    listener.expect("quarantine")


def publish(run: Run, listener: Listener, lines: list[str]) -> None:
    text = "".join(f"{line}\n" for line in lines)
    with run.timed():
        run.call("mosquitto_pub", "-L", f"mqtt://{listener.address}/pump/7", "-q", "1", "-l", text=text)


def accept_publishes(run: Run) -> None:
    listener = Listener(run, "mqtt://", splits=False)
    publish(run, listener, listener.lines)
    listener.expect("backlog")


def requeue(run: Run) -> None:
    listener = Listener(run, "mqtt://", splits=False, settings=ROUTE)
    publish(run, listener, listener.lines)
    edit(listener.device, "other.>", "pump.>")
    listener.device.run("reload")
    with run.timed():
        listener.device.run("quarantine", "requeue", "all")
    listener.expect("backlog")


def export(run: Run) -> None:
    listener = Listener(run)
    listener.accept()
    with run.timed():
        listener.device.run("spool", "export", "-o", run.directory / "export")
    run.expect((run.directory / "export").read_bytes().count(b"\n"))


def accept_with_tail(run: Run) -> None:
    listener, shown, notes = Listener(run), run.directory / "shown", run.directory / "notes"
    with shown.open("wb") as output, notes.open("wb") as errors:
        reader = subprocess.Popen(
            [run.program, "tail"], env=listener.device.environment(), stdout=output, stderr=errors
        )
    run.cleanup.callback(reader.wait)
    run.cleanup.callback(reader.terminate)
    wait_until(lambda: notes.stat().st_size)
    with run.timed():
        listener.accept()
    listener.expect("backlog")
    run.expect(wait_until(lambda: b"pump.7" in shown.read_bytes()), True)


def accept_expected(run: Run) -> None:
    listener = Listener(run, settings='\n[[expect]]\nsubjects = ["pump.*"]\nevery = "15m"\n')
    with run.timed():
        listener.accept()
        listed = listener.device.run("subjects").output
    listener.expect("backlog")
    run.expect(listed.count("pump.7"), 1)
