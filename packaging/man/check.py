#!/usr/bin/env -S python3 -B
"""Checks that the man pages describe the whole product, and that the pages made from them are current.

Usage: check.py [PROGRAM]

Keys, alerts and JSON fields are found as string literals in the source code, so a computed name is missed. Commands and
options come from the help of PROGRAM, if it is given. tests/appliance/man_page_codes_test.cc checks the other codes.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from fnmatch import fnmatch

from pages import ROOT, generated_pages, plain, read_man_page

# The sections that describe the names in a source file. The first pattern that matches applies.
KEY_SECTIONS = {
    "appliance/config/gateway_config.cc": ["[gateway]", "[appliance]"],
    "appliance/config/web_config.cc": ["[web]"],
    "appliance/config/*": ["[appliance]", "[spool]", "[control]", "[[source]]", "[[target]]", "[[route]]"],
    "appliance/intake/rows/*": ["DIRECTORY SOURCES"],
    "appliance/intake/*": ["HTTP SOURCES"],
    "appliance/sources/directory/*": ["DIRECTORY SOURCES"],
    "appliance/sources/http/*": ["HTTP SOURCES"],
    "appliance/sources/mqtt/listener/*": ["MQTT LISTENERS"],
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
    "appliance/status/*": ["STATUS", "RECORDS"],
    "appliance/gateway/status/*": ["STATUS"],
    "*preview*": ["PREVIEW"],
    "appliance/sources/*": ["STATUS"],
    "appliance/intake/*": ["STATUS"],
    "*unload*": ["CARRY"],
    "appliance/carry/*": ["CARRY"],
    "appliance/cli/sync/*": ["SYNC AND REPLAY"],
    "appliance/cli/replay/*": ["SYNC AND REPLAY"],
    "appliance/cli/commands/enrolment*": ["FLEET AND ENROLMENT"],
    "appliance/fleet/*": ["FLEET AND ENROLMENT"],
    "appliance/control/record_*": ["RECORDS", "CONTROL SOCKET"],
}
# The JSON of these files is not the output of a command, except in the functions that are named.
OTHER_JSON = {
    "appliance/carry/carry_service.cc": "list_loads",  # between `carry` and the service, like the next three
    "appliance/carry/carry_service_parts.cc": "",
    "appliance/carry/part_loader.cc": "",
    "appliance/gateway/service/carried_messages.cc": "",
    "appliance/cli/sync/local_delivery.cc": "",  # between the parts of `sync`, like the next
    "appliance/cli/sync/sync_sources.cc": "result",
    "appliance/setup/init_config.cc": "",  # TOML
    "appliance/control/rejections.cc": "",  # stored state, like the next four
    "appliance/balance/balance_entry.cc": "",
    "appliance/balance/site_losses.cc": "",
    "appliance/fleet/fleet_entry.cc": "append_health_fields",
    "appliance/service/periodic_requeue.cc": "",
    "appliance/fleet/bucket_session.cc": "",  # the JetStream API
    "appliance/sources/http/submission.cc": "",  # docs/reference/sources/http.md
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


def sections_for(file: str, table: dict[str, list[str]], otherwise: list[str]) -> list[str]:
    return next((sections for pattern, sections in table.items() if fnmatch(file, pattern)), otherwise)


def report(count: int, what: str) -> Iterator[str]:
    print(f"{count} {what} checked")
    if count == 0:
        yield f"found no {what}; adapt this script to the code"


def commands_of(program: str, words: list[str]) -> Iterator[tuple[str, list[str]]]:
    """Yields each command and group of commands with its options."""
    text = subprocess.run([program, *words, "--help"], check=True, capture_output=True, text=True).stdout
    yield " ".join(words), [name for names in re.findall(r"^  (-\S+)", text, re.MULTILINE) for name in names.split(",")]
    for word in re.findall(r"^  (\S+)", text.partition("Subcommands:\n")[2].partition("\n\n")[0], re.MULTILINE):
        yield from commands_of(program, [*words, word])


def command_errors(program: str) -> Iterator[str]:
    page = read_man_page("holdfast.1")
    shared = {name for entry in page["OPTIONS"].entries() for name in entry.names()}
    described: dict[str, str] = {}
    for entry in (block for group in page["COMMANDS"].children for block in group.children if block.kind == "TP"):
        name = entry.names()[0].partition(" -")[0]
        described[name] = " ".join([described.get(name, ""), *(plain(block.text) for block in entry.walk())])
    commands = dict(commands_of(program, []))
    for name, options in commands.items():
        if name and name not in described and not any(other.startswith(name + " ") for other in commands):
            yield f"holdfast.1 has no entry for the command `{name}`"
        for option in sorted(set(options) - shared - set(re.findall(r"[\w-]+", described.get(name, "")))):
            yield f"holdfast.1 does not name {option} in the entry for `{name}`"
    for name in sorted(described.keys() - commands.keys()):
        yield f"holdfast.1 describes `{name}`, which is not a command"
    yield from report(len(described), "commands")


def key_errors() -> Iterator[str]:
    page = read_man_page("holdfast.toml.5")
    found = set()
    for file, code in SOURCES.items():
        if "ConfigTable" not in code:
            continue
        sections = sections_for(file, KEY_SECTIONS, list(page))
        entries = [entry for section in sections for entry in page[section].entries()]
        for method, types in TYPES.items():
            for key in re.findall(rf"\b(?:{method})(?:<[\w:]+>)?\(\s*(?:\w+, )?{NAME}", code):
                found.add(key)
                tags = [plain(entry.text) for entry in entries if key in entry.names()]
                if not tags:
                    yield f"{file}: holdfast.toml.5 has no entry for `{key}` in {' or '.join(sections)}"
                elif not any(re.search(rf"\b{key}\b[^(]*($|\([^;]*({types}))", tag) for tag in tags):
                    yield f"{file}: holdfast.toml.5 must give `{key}` the type {types}"
    for entry in (entry for section in page.values() for entry in section.entries() if entry.names()):
        tag = plain(entry.text)
        if entry.children[0].text.startswith(("As for ", "As in ")):
            continue
        if not re.search(r"\([a-z ]+; (default|required|optional)", tag):
            yield f"holdfast.toml.5: `{tag}` needs a type, and then a default, 'required' or 'optional'"
        if re.search(r"\((integer|size|duration|percentage);[^;)]*\)", tag):
            yield f"holdfast.toml.5: `{tag}` needs a range"
    yield from report(len(found), "keys")


def alert_errors() -> Iterator[str]:
    described = {entry.names()[0] for entry in read_man_page("holdfast.1")["ALERT CODES"].entries()}
    codes = set(re.findall(rf"AlertGroup::\w+,\s*{NAME}", SOURCES["appliance/base/alert_code.h"]))
    for code in sorted(codes - described):
        yield f"holdfast.1 lacks the alert `{code}`; run appliance_man_page_codes_test with HOLDFAST_UPDATE_MAN_PAGE=1"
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
    page = read_man_page("holdfast-json.5")
    found = set()
    for file, code in SOURCES.items():
        if not file.startswith("appliance/") or OTHER_JSON.get(file) == "":
            continue
        if file in OTHER_JSON:
            code = "".join(re.findall(rf"^\S[^\n]*\b{OTHER_JSON[file]}\(.*?^}}", code, re.MULTILINE | re.DOTALL))
            if not code:
                yield f"{file}: has no function {OTHER_JSON[file]}; update OTHER_JSON"
        sections = sections_for(file, JSON_SECTIONS, list(page))
        paths = [name for section in sections for entry in page[section].entries() for name in entry.names()]
        fields = json_fields(code)
        found |= fields
        for name in sorted(fields - set(re.findall(r"\w+", " ".join(paths)))):
            yield f"{file}: holdfast-json.5 has no entry for `{name}` in {' or '.join(sections)}"
    yield from report(len(found), "JSON fields")


def main() -> int:
    errors = [*key_errors(), *alert_errors(), *json_errors()]
    if len(sys.argv) > 1:
        errors += command_errors(sys.argv[1])
    for path, text in generated_pages().items():
        if not path.exists() or path.read_text() != text:
            errors.append(f"{path.relative_to(ROOT)} differs from its man page; run packaging/man/pages.py")
    print(*errors, f"{len(errors)} errors", sep="\n")
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main())
