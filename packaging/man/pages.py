#!/usr/bin/env python3
"""Writes the pages of docs/reference that come from the man pages. Run it after changing a man page.

It reads only the roff that those pages use, and stops at any other request or escape, so that no text is lost.
"""

import os
import re
import sys
import textwrap
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
ESCAPES = {"-": "-", "e": "\\", "&": "", "(ti": "~"}
NAMES = {name.lower(): name for name in "NATS HTTP MQTT S3 SQL ODBC Oracle NoSQL".split()}
MAN_PAGES = {"holdfast": "commands.md", "holdfast.toml": "keys.md", "holdfast-json": "json.md"}
CODE_SECTIONS = ["ALERT CODES", "TARGET CODES", "QUARANTINE REASONS"]
INSTALLED_DOCS = "/usr/share/doc/holdfast/"


@dataclass
class Block:
    """A section (SH), subsection (SS), entry (TP), paragraph (PP) or example (EX). Its text is roff."""

    kind: str
    text: str
    children: list["Block"] = field(default_factory=list)

    def walk(self) -> Iterator["Block"]:
        yield self
        for child in self.children:
            yield from child.walk()

    def entries(self) -> list["Block"]:
        return [block for block in self.walk() if block.kind == "TP"]

    def names(self) -> list[str]:
        """What an entry defines: the bold words of its tag, outside parentheses."""
        return [plain(name) for name in re.findall(r"\\fB(.+?)\s*\\fR", re.sub(r"\(.*?\)", "", self.text))]


def read_man_page(name: str) -> dict[str, Block]:
    """Returns the sections by their titles."""
    text = (ROOT / "packaging/man" / name).read_text()
    text = re.sub(r'^\.\\".*\n', "", text[text.index(".SH ") :], flags=re.MULTILINE)
    lines = iter(re.sub(r"^\.B (.*?)(?:( )\\fR(.*))?$", r"\\fB\1\\fR\2\3", text, flags=re.MULTILINE).splitlines())
    sections: dict[str, Block] = {}
    parents: list[Block] = []  # the last one takes new entries
    current = Block("SH", "")  # takes new text
    continues = False
    for line in lines:
        request, _, title = line.partition(" ")
        if request == ".SH":
            current = sections[title] = Block("SH", title)
            parents = [current]
        elif request == ".SS":
            current = Block("SS", title)
            parents[0].children.append(current)
            parents[1:] = [current]
        elif request == ".TP":
            current = Block("TP", next(lines))
            parents[-1].children.append(current)
        elif request == ".TQ":
            current.text += ", " + next(lines)
        elif request == ".RS":
            parents.append(current)
        elif request == ".RE":
            current = parents.pop()
        elif request == ".PP":
            current = parents[-1]
        elif request == ".EX":
            current.children.append(Block("EX", "\n".join(iter(lines.__next__, ".EE"))))
        elif line.startswith("."):
            if request != ".IP":
                sys.exit(f"{name}: cannot convert the request {request}; use another, or add it to pages.py")
        elif continues:
            current.children[-1].text += " " + line
        else:
            current.children.append(Block("PP", line))
        continues = not line.startswith(".")
    return sections


def plain(roff: str) -> str:
    def character(escape: re.Match[str]) -> str:
        if escape[1] not in ESCAPES:
            sys.exit(f"cannot convert {escape[0]} in: {roff}; use another escape, or add it to pages.py")
        return ESCAPES[escape[1]]

    return re.sub(r"\\(\(..|.)", character, re.sub(r"\\f[BIR]", "", roff))


def title_of(section: str) -> str:
    words = " ".join(NAMES.get(word, word) for word in section.lower().split())
    return f"`{section}`" if section.startswith("[") else words[0].upper() + words[1:]


def link_to(title: str, page: str = "") -> str:
    anchor = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
    return f"[{title}]({page}#{anchor})"


def inline(roff: str) -> str:
    """Bold, italic and quoted text becomes code or a link. The rest is escaped."""
    result = ""
    for index, part in enumerate(re.split(r'((?:\\f[BI].*?\\fR)+(?:\(\d\))?|"[^"]*"|\[\[?[a-z.]+\]\]?)', roff)):
        text = plain(part)
        if index % 2 == 0:
            result += re.sub(r"[\\*<>$`~#]|(?<!\w)_", r"\\\g<0>", text)
        elif text in CODE_SECTIONS:
            result += link_to(title_of(text), "alerts.md")
        elif text.endswith(")") and text[:-3] in MAN_PAGES:
            result += f"[{text}]({MAN_PAGES[text[:-3]]})"
        elif text.startswith(INSTALLED_DOCS):
            path = text.removeprefix(INSTALLED_DOCS)
            result += f"[{path}]({os.path.relpath(path, 'docs/reference')})"
        else:
            result += f"`{text}`"
    return result


def wrapped(text: str, width: int = 116, indent: str = "") -> str:
    """Leaves space for two levels of lists, and starts no line with what would be a list marker."""
    text = re.sub(r" (?=([-+=]|\d+[.)])( |$))", "\0", text)
    lines = textwrap.fill(text, width, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
    return lines.replace("\0", " ")


def as_item(entry: Block) -> str:
    return "- " + textwrap.indent(f"{wrapped(inline(entry.text))}\n\n{body(entry, as_item)}", "  ").lstrip()


def as_row(entry: Block) -> str:
    cells = [entry.text, " ".join(block.text for child in entry.children for block in child.walk())]
    return "| " + " | ".join(inline(cell).replace("|", "\\|") for cell in cells) + " |"


def as_command(entry: Block) -> str:
    synopsis = wrapped("holdfast " + plain(entry.text), 100, "    ")
    return f"#### {entry.names()[0]}\n\n```text\n{synopsis}\n```\n\n{body(entry, as_item)}"


def body(parent: Block, show_entry: Callable[[Block], str]) -> str:
    parts: list[str] = []
    for block in parent.children:
        if block.kind == "SS":
            parts += [f"### {inline(block.text)}", body(block, show_entry)]
        elif block.kind == "PP":
            parts.append(wrapped(inline(block.text)))
        elif block.kind == "EX":
            parts.append(f"```text\n{plain(block.text)}\n```")
        elif show_entry is as_row:
            table = parts.pop() if parts and parts[-1].startswith("|") else "| Name | Description |\n|---|---|"
            parts.append(f"{table}\n{as_row(block)}")
        else:
            parts.append(show_entry(block))
    return "\n\n".join(parts)


def page(title: str, source: str, sections: dict[str, Block], show_entry: Callable[[Block], str]) -> str:
    shown = [name for name in sections if name not in ("NAME", "SYNOPSIS", "SEE ALSO")]
    parts = [
        f"# {title}",
        f"<!-- Generated from packaging/man/{source}. Edit that file, then run packaging/man/pages.py. -->",
        f"This text is also in `man {Path(source).stem}`.",
        "\n".join("- " + link_to(title_of(name)) for name in shown),
    ]
    for name in shown:
        parts += [f"## {title_of(name)}", body(sections[name], as_command if name == "COMMANDS" else show_entry)]
    return "\n\n".join(parts) + "\n"


def generated_pages() -> dict[Path, str]:
    commands = read_man_page("holdfast.1")
    codes = {name: commands.pop(name) for name in CODE_SECTIONS}
    alerts = {entry.names()[0]: entry for entry in codes["ALERT CODES"].entries()}
    for remedy in commands.pop("ALERT REMEDIES").entries():
        for code in remedy.names():
            if code not in alerts:
                sys.exit(f"holdfast.1: {code} is not an alert; remove it from ALERT REMEDIES")
            alerts[code].children += remedy.children
    pages = {
        "commands.md": page("The holdfast command", "holdfast.1", commands, as_item),
        "alerts.md": page("Alerts and quarantine reasons", "holdfast.1", codes, as_row),
        "keys.md": page("Configuration keys", "holdfast.toml.5", read_man_page("holdfast.toml.5"), as_item),
        "json.md": page("JSON fields", "holdfast-json.5", read_man_page("holdfast-json.5"), as_row),
    }
    return {ROOT / "docs/reference" / name: text for name, text in pages.items()}


if __name__ == "__main__":
    for file, content in generated_pages().items():
        file.write_text(content)
