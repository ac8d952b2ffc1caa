"""A device and a gateway, with the configurations that their commands write."""

import re
from contextlib import ExitStack
from pathlib import Path

from field_host import Json, Service, reserve_port
from soak_producers import HOST

# These edits save time, and do not concern readings.
SHORTCUTS = {
    r"^journal_bytes = .*": 'journal_bytes = "4MiB"\nsync = "files"',
    r'^#ready = "renamed".*': 'ready = "renamed"',
}


class Box(Service):
    file_name: str

    def __init__(self, program: Path, directory: Path, cleanup: ExitStack) -> None:
        directory.mkdir()
        super().__init__(directory.name, program, directory, cleanup)
        self.file = directory / self.file_name
        self.web_options = ["--web", f"{HOST}:{reserve_port(cleanup)}"]

    def environment(self) -> dict[str, str]:
        # No result may depend on the machine's zone, so it is neither UTC nor that of any sender.
        return {"HOLDFAST_CONFIG": str(self.file), "TZ": "Asia/Kolkata"}

    def take_shortcuts(self) -> None:
        text = self.file.read_text()
        for pattern, replacement in SHORTCUTS.items():
            text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
        self.file.write_text(text if "[control]" in text else text + '\n[control]\nsocket = "control.sock"\n')

    def name_of(self, table: str) -> str:
        """The name of the first source or target."""
        return str(re.findall(rf'^\[\[{table}\]\]\nname = "(.*)"', self.file.read_text(), re.MULTILINE)[0])

    def has_rejected_record(self) -> bool:
        return "rejected_record" in self.ask_status()["targets"][0]

    def has_delivered(self) -> bool:
        """Ends a backoff, if records wait."""
        self.check_running()
        status = self.ask_status()
        if status["backlog"]["records"] > 0:
            self.ask("target kick", {"target": status["targets"][0]["name"]})
        return bool(status["backlog"]["records"] == 0)


class Device(Box):
    file_name = "holdfast.toml"
    service_command = "run"

    def is_listening(self, status: Json) -> bool:
        return all(source["state"] != "connecting" for source in status["sources"])

    def rename_first_source(self, name: str) -> None:
        """`init` has no --name."""
        old = f'[[source]]\nname = "{self.name_of("source")}"'
        self.file.write_text(self.file.read_text().replace(old, f'[[source]]\nname = "{name}"'))


class Gateway(Box):
    file_name = "gateway.toml"
    service_command = "gateway"

    def is_listening(self, status: Json) -> bool:
        return bool(status["transports"]) and all(transport["receiving"] for transport in status["transports"])
