#!/usr/bin/env -S python3 -B
"""Checks that the pages of docs/reference, from which the man pages are built, describe the whole product.

Usage: check.py [PROGRAM]

Keys, alerts and JSON fields are found as string literals in the source code, so a computed name is missed. Commands and
options come from the help of PROGRAM, if it is given. tests/appliance/man_page_codes_test.cc checks the other codes.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The sections that describe the names in a source file, in capitals. The first pattern that matches applies.
KEY_SECTIONS = {
    "appliance/service/config/gateway_config.cc": ["[gateway]", "[appliance]"],
    "appliance/service/notify/*": ["[notify]"],
    "appliance/service/subjects/*": ["[[expect]]"],
    "appliance/service/config/web_config.cc": ["[web]"],
    "appliance/service/config/*": ["[appliance]", "[spool]", "[control]", "[[source]]", "[[target]]", "[[route]]"],
    "forwarder/reading/*": ["[[source]]"],
    "appliance/intake/rows/*": ["DIRECTORY SOURCES"],
    "appliance/intake/sources/directory/*": ["DIRECTORY SOURCES"],
    "appliance/intake/sources/http/*": ["HTTP SOURCES"],
    "appliance/intake/sources/mqtt/listener/*": ["MQTT LISTENERS"],
    "appliance/intake/sources/nats/listener/*": ["NATS LISTENERS"],
    "appliance/intake/sources/mqtt/*": ["MQTT SOURCES"],
    "appliance/intake/sources/nats/*": ["NATS SOURCES"],
    "appliance/intake/sources/gateway/*": ["GATEWAY SOURCES"],
    "appliance/intake/*": ["HTTP SOURCES"],
    "forwarder/targets/sql/*": ["SQL TARGETS", "ODBC AND ORACLE TARGETS", "[[target.table]]"],
    "forwarder/targets/oracle_nosql/*": ["ORACLE NOSQL TARGETS"],
    **{f"forwarder/targets/{name}/*": [f"{name.upper()} TARGETS"] for name in ("coherence", "file", "gateway", "s3")},
    **{f"forwarder/targets/{name}/*": [f"{name.upper()} TARGETS"] for name in ("mqtt", "nats")},
    "forwarder/*/http/*": ["HTTP TARGETS"],
    "*/mqtt/*": ["MQTT SOURCES"],
    "*/nats/*": ["NATS SOURCES"],
    "forwarder/uplink/*": ["[[uplink]]"],
}
JSON_SECTIONS = {
    "appliance/service/status/*": ["STATUS", "RECORDS"],
    "appliance/gateway/status/*": ["STATUS"],
    "*preview*": ["PREVIEW"],
    "appliance/intake/sources/directory/directory_source_factory.cc": ["PREVIEW"],
    "appliance/intake/*": ["STATUS"],
    "*unload*": ["CARRY"],
    "appliance/service/carry/*": ["CARRY"],
    "appliance/cli/sync/*": ["SYNC AND REPLAY"],
    "appliance/cli/replay/*": ["SYNC AND REPLAY"],
    "appliance/cli/commands/enrolment*": ["FLEET AND ENROLMENT"],
    "appliance/gateway/fleet/*": ["FLEET AND ENROLMENT"],
    "appliance/service/control/record_*": ["RECORDS", "CONTROL SOCKET"],
}
# The manual's page, and those beside the code, relative to it. Their sections have the same titles.
JSON_PAGES = [
    "json.md",
    "../../appliance/cli/JSON_REPORTS.md",
    "../../appliance/service/control/RESPONSES.md",
    "../../appliance/service/status/DIAGNOSTICS.md",
]
# The JSON of these files is not the output of a command, except in the functions that are named.
OTHER_JSON = {
    "appliance/service/carry/carry_service.cc": "list_loads",  # between `carry` and the service, like the next three
    "appliance/service/carry/carry_service_parts.cc": "",
    "appliance/service/carry/part_loader.cc": "",
    "appliance/gateway/service/carried_messages.cc": "",
    "appliance/cli/sync/local_delivery.cc": "",  # between the parts of `sync`, like the next
    "appliance/cli/sync/sync_sources.cc": "result",
    "appliance/cli/setup/init_config.cc": "",  # TOML
    "appliance/service/control/rejections.cc": "",  # stored state, like the next four
    "appliance/gateway/balance/balance_entry.cc": "",
    "appliance/gateway/balance/site_losses.cc": "",
    "appliance/gateway/fleet/fleet_entry.cc": "append_health_fields",
    "appliance/service/periodic_requeue.cc": "",
    "appliance/service/notify/notify_state.cc": "",  # appliance/service/notify/RULES.md
    "appliance/service/notify/notify_message.cc": "",  # `format` in keys.md, like the next
    "appliance/service/notify/notify_policy.cc": "",
    "appliance/service/tail/tail_feed.cc": "tail_json",  # between `tail` and the service, like the next
    "appliance/cli/commands/tail_command.cc": "",
    "appliance/gateway/fleet/bucket_session.cc": "",  # the JetStream API
    "appliance/intake/sources/nats/listener/stream_replies.cc": "",  # likewise, like the next
    "appliance/intake/sources/nats/listener/nats_peer.cc": "report",
    "appliance/intake/sources/http/submission.cc": "",  # docs/reference/sources/http.md
}
# The types that an entry may state, for each method of ConfigTable.
TYPES = {
    "flag": "boolean",
    "count|line": "integer",
    "bytes": "size",
    "duration": "duration",
    "percent|share": "percentage",
    "texts|counts": "list|string",
    "(?:required_)?choice": "choice",
    "(?:required_)?text|field_path|quantity|read_\\w*url\\w*": "string|path|choice",
    "inner|pairs|pairs_with_lists|read_rules": "table",
}
NAME = r'"([a-z][a-z0-9_]*)"'
SOURCES = {
    str(path.relative_to(ROOT)): path.read_text()
    for module in ("appliance", "forwarder")
    for path in sorted((ROOT / module).rglob("*"))
    if path.suffix in (".h", ".cc")
}


@dataclass
class Entry:
    """A list item, with its lines joined."""

    tag: str
    description: str

    def names(self) -> list[str]:
        """What it defines: the code in its tag, except for strings and what is in parentheses."""
        return re.findall(r"`([^`]+)`", re.sub(r'\(.*?\)|`"[^`]*"`', "", self.tag))


def read_page(name: str) -> dict[str, str]:
    """Returns the sections by their titles, which are in capitals unless they are code."""
    _, *parts = re.split(r"^## (.*)\n", (ROOT / "docs/reference" / name).read_text(), flags=re.MULTILINE)
    return {title.strip("`") if "`" in title else title.upper(): text for title, text in zip(parts[::2], parts[1::2])}


def entries_of(section: str) -> list[Entry]:
    """Includes nested entries. A description is only the first paragraph."""
    text = re.sub(r"(?<=\S)\n +(?!- )(?=\S)", " ", section)
    short = r"((?:`[^`]+`(?: \([^()]*\))?(?:[][ ,=]|\[:)*)+): (.*)"
    items = re.finditer(rf"^ *- (?:{short}|(.*)\n\n(?= +(.*)))", text, re.MULTILINE)
    return [Entry(item[1] or item[3], item[2] or item[4]) for item in items]


def sections_for(file: str, table: dict[str, list[str]], otherwise: list[str]) -> list[str]:
    return next((sections for pattern, sections in table.items() if fnmatch(file, pattern)), otherwise)


def report(count: int, what: str) -> Iterator[str]:
    print(f"{count} {what} checked")
    if count == 0:
        yield f"found no {what}; adapt this script to the code"


def commands_of(program: str, words: list[str]) -> Iterator[tuple[str, list[str]]]:
    """Yields each command and group of commands with its options."""
    text = subprocess.run([program, "help", *words], check=True, capture_output=True, text=True).stdout
    yield " ".join(words), [name for names in re.findall(r"^  (-\S+)", text, re.MULTILINE) for name in names.split(",")]
    listed = "".join(re.findall(r"^(?:Sub|\w+ )commands:\n((?:  .*\n)+)", text, re.MULTILINE))
    for word in re.findall(r"^  (\S+)", listed, re.MULTILINE):
        yield from commands_of(program, [*words, word])


def command_errors(program: str) -> Iterator[str]:
    page = read_page("commands.md")
    shared = {name for entry in entries_of(page["OPTIONS"]) for name in entry.names()}
    described: dict[str, str] = {}
    for title, text in re.findall(r"^#### (.*?)\n(.*?)(?=^#|\Z)", page["COMMANDS"], re.MULTILINE | re.DOTALL):
        name = title.partition(" -")[0]
        described[name] = described.get(name, "") + text
    commands = dict(commands_of(program, []))
    for name, options in commands.items():
        if name and name not in described and not any(other.startswith(name + " ") for other in commands):
            yield f"commands.md has no entry for the command `{name}`"
        entry = " ".join(described.get(name, "").split())
        named = set(re.findall(r"[\w-]+", entry))
        if borrowed := re.search(r"options of `([a-z ]+)` except ([^.]*)", entry):
            theirs, exceptions = set(commands[borrowed[1]]), set(re.findall(r"`(.+?)`", borrowed[2]))
            if exceptions != (lacking := theirs - shared - set(options)):
                yield f"commands.md must say that `{name}` lacks exactly these options: {', '.join(sorted(lacking))}"
            named |= theirs
        for option in sorted(set(options) - shared - named):
            yield f"commands.md does not name {option} in the entry for `{name}`"
    for name in sorted(described.keys() - commands.keys()):
        yield f"commands.md describes `{name}`, which is not a command"
    yield from report(len(described), "commands")


def key_errors() -> Iterator[str]:
    page = {title: entries_of(text) for title, text in read_page("keys.md").items()}
    found = set()
    for file, code in SOURCES.items():
        if "ConfigTable" not in code:
            continue
        sections = sections_for(file, KEY_SECTIONS, list(page))
        entries = [entry for section in sections for entry in page[section]]
        for method, types in TYPES.items():
            for key in re.findall(rf"\b(?:{method})(?:<[\w:]+>)?\(\s*(?:\w+, )?{NAME}", code):
                found.add(key)
                tags = [entry.tag.replace("`", "") for entry in entries if key in entry.names()]
                if not tags:
                    yield f"{file}: keys.md has no entry for `{key}` in {' or '.join(sections)}"
                elif not any(re.search(rf"\b{key}\b[^(]*($|\([^;]*({types}))", tag) for tag in tags):
                    yield f"{file}: keys.md must give `{key}` the type {types}"
    for entry in (entry for section in page.values() for entry in section if entry.names()):
        tag = entry.tag.replace("`", "")
        if entry.description.startswith(("As for ", "As in ")):
            continue
        if not re.search(r"\([a-z ]+; (default|required|optional)", tag):
            yield f"keys.md: `{tag}` needs a type, and then a default, 'required' or 'optional'"
        if re.search(r"\((integer|size|duration|percentage);[^;)]*\)", tag):
            yield f"keys.md: `{tag}` needs a range"
    yield from report(len(found), "keys")


def alert_errors() -> Iterator[str]:
    described = {entry.names()[0] for entry in entries_of(read_page("alerts.md")["ALERT CODES"])}
    codes = set(re.findall(rf"AlertGroup::\w+,\s*{NAME}", SOURCES["appliance/base/alert_code.h"]))
    for code in sorted(codes - described):
        yield f"alerts.md lacks the alert `{code}`; describe it there"
    yield from report(len(codes), "alerts")


def json_fields(code: str) -> set[str]:
    code = re.sub(r'''\'\\?.\'|"(?:\\.|[^"\\\n])*"''', lambda literal: literal[0].replace(";", ""), code)
    code = re.sub(r"(\bask\w*\(|\b(arguments_?|requests?|kick|compact)(\.|->| =))[^;]*", "", code)  # requests
    code = code.replace('{"refusal", "receipt_', "")  # stick_loader.cc passes these to itself
    names = re.findall(rf"(?:[.>]set|report_?\.count|(?:fields|counters|labels)\.emplace\w*)\(\s*{NAME}", code)
    names += re.findall(rf"(?:(?:counters|labels)\[|(?:set|add)_\w+\(json, ){NAME}", code)
    if "Json::Fields" in code:
        names += re.findall(rf" add\({NAME}", code)
    for statement in re.findall(r"(?:Json::Fields|\.counters|\.labels)\b[^;]*", code):
        names += re.findall(rf"\{{{NAME},", statement)
    for statement in re.findall(r"(?:CarryReport report|set_text_or_base64)\([^;]*", code):
        names += re.findall(NAME, statement)
    events = re.findall(rf"add_event\(json, {NAME}", code)
    return set(names) - set(events) | {event + end for event in events for end in ("_in_s", "_at", "_at_local")}


def json_errors() -> Iterator[str]:
    page: dict[str, list[Entry]] = {}
    for title, text in (section for name in JSON_PAGES for section in read_page(name).items()):
        rows = re.findall(r"^\| (`.*?`) \| (.+) \|$", text, re.MULTILINE)
        page.setdefault(title, []).extend(Entry(*row) for row in rows)
    found = set()
    for file, code in SOURCES.items():
        if not file.startswith("appliance/") or OTHER_JSON.get(file) == "":
            continue
        if file in OTHER_JSON:
            code = "".join(re.findall(rf"^\S[^\n]*\b{OTHER_JSON[file]}\(.*?^}}", code, re.MULTILINE | re.DOTALL))
            if not code:
                yield f"{file}: has no function {OTHER_JSON[file]}; update OTHER_JSON"
        sections = sections_for(file, JSON_SECTIONS, list(page))
        paths = [name for section in sections for entry in page[section] for name in entry.names()]
        fields = json_fields(code)
        found |= fields
        for name in sorted(fields - set(re.findall(r"\w+", " ".join(paths)))):
            yield f"{file}: json.md and the pages it links to have no row for `{name}` in {' or '.join(sections)}"
    yield from report(len(found), "JSON fields")


def state_pattern(expression: str) -> str:
    """Evaluates a string, a constant, or a function that puts its argument between two strings."""
    code = "".join(SOURCES.values()) + (ROOT / "spool/stored_facts.h").read_text()
    if expression.endswith('("*")'):
        found = re.search(rf'\b{expression[:-5]}\([^)]*\) {{\s*return "(.*?)" \+ .* \+ "(.*?)";', code)
        return "*".join(found.groups()) if found else expression
    found = re.search(rf'\b{re.escape(expression)} = "(.*?)"', code) if expression.startswith("k") else None
    return found[1] if found else expression.strip('"')


def state_errors() -> Iterator[str]:
    table = SOURCES["appliance/cli/setup/state_entries.cc"]
    rows = {(state_pattern(name), *rest) for name, *rest in re.findall(r"{(.+), StateRole::(\w+), \w+::(\w+)}", table)}
    page = (ROOT / "docs/reference/state.md").read_text()
    described = set(re.findall(r"^\| `(\S+)` \| (\w+) \| (\w+) \|", page, re.MULTILINE))
    for row in sorted(rows - described):
        yield f"state.md lacks the row {' | '.join(row)}"
    for row in sorted(described - rows):
        yield f"state.md has the row {' | '.join(row)}, which is not in state_entries.cc"
    yield from report(len(rows), "state entries")


def main() -> int:
    errors = [*key_errors(), *alert_errors(), *json_errors(), *state_errors()]
    if len(sys.argv) > 1:
        errors += command_errors(sys.argv[1])
    print(*errors, f"{len(errors)} errors", sep="\n")
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
