#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""check_advice.py -- checks that a test follows each message that names a next step.

    check_advice.py ROOT [SOURCE...]

A test in tests/process/advice/ claims a message with told(..., "PHRASE"), where PHRASE is that
message, or begins only that one, or is a part of no other.  The files *.txt there list the messages
that no test can follow, each as "PHRASE | REASON".  Errors in a command line aren't checked.  With
SOURCE, only the files whose paths contain one of these texts are checked.  Prints TAP.
"""

import ast
import pathlib
import re
import sys
from typing import Iterator, NamedTuple

import tap

COMMANDS = "tools/lockctl/commands"
SOURCES = (
    "libclient/shared/health/*.c", f"{COMMANDS}/health.c", f"{COMMANDS}/setup/*.c",
    f"{COMMANDS}/cert/*.c", f"{COMMANDS}/member.c", "tools/lockctl/client/master.c",
    "lockd/core/replica/members.c", "lockd/gateway/member.c", "lockd/loop/warnings.c",
    f"{COMMANDS}/group/*.c", "lockd/mover/*.c", "lockd/cells/*.c", "lockd/loop/cells.c",
    f"{COMMANDS}/backup/*.c", "lockd/boot/commands.c", "lockd/boot/recover.c",
    "lockd/boot/salvage.c", "libclient/shared/tls/history.c")
VERBS = ("(?i:add|ask|check|choose|close|copy|correct|create|delete|deliver|drop|free|give|install|"
         "interrupt|keep|leave|look|make|move|name|omit|pin|put|raise|readmit|redirect|remove|"
         "rename|renew|repair|repeat|replace|restore|revoke|run|save|see|set|start|stop|try|update|"
         "upgrade|use|wait)")
ADVICE = re.compile(rf"^{VERBS} .{{20}}|(?:[;:,.] +|\b(?:first|then) )(?:and |or )?{VERBS}\b(?!')|"
                    r"\block(?:ctl|d|dump) (?:--|(?:acl|adopt|backup|cert|group|health|init|member|"
                    r"recover|restore|sessions|settings|setup|status)\b)|lockd-install")
STRING = r'"(?:[^"\\\n]|\\.)*"'
LITERALS = rf"{STRING}(?:(?:\s|\\\n|[A-Z]\w+)*{STRING})*"
TOKEN = re.compile(rf"/\*.*?\*/|//[^\n]*|'(?:\\.|[^'\\])'|{LITERALS}", re.S)
# What comes before a text that isn't printed as advice, since the start of its statement or field.
IGNORED = re.compile(r"(?:usage_error\([^;]*|\.(?:help|text|notes|summary|operands) =\s*|"
                     r"#include |assert\([^;]*)$")


class Message(NamedTuple):
    place: str
    text: str


def messages_of(root: pathlib.Path, path: pathlib.Path) -> Iterator[Message]:
    """Adjacent literals are one message."""
    source = path.read_text()
    for found in TOKEN.finditer(source):
        before = re.sub(STRING, "", source[max(0, found.start() - 400):found.start()])
        if found[0].startswith('"') and not IGNORED.search(before):
            text = "".join(part[1:-1] for part in re.findall(STRING, found[0]))
            line = source.count("\n", 0, found.start()) + 1
            yield Message(f"{path.relative_to(root)}:{line}",
                          text.replace('\\"', '"').replace("\\n", "\n"))


def claims(folder: pathlib.Path) -> Iterator[Message]:
    for path in sorted(folder.glob("*.py")):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "told":
                for phrase in node.args[1:]:
                    if isinstance(phrase, ast.Constant):
                        yield Message(f"{path.name}:{phrase.lineno}", phrase.value)
    for path in sorted(folder.glob("*.txt")):
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if line and not line.startswith("#"):
                text, _, reason = line.partition(" | ")
                yield Message(f"{path.name}:{number}", text if reason else line + " (no reason)")


def main() -> None:
    root, wanted = pathlib.Path(sys.argv[1]), sys.argv[2:] or [""]
    messages = [message for pattern in SOURCES for path in sorted(root.glob(pattern))
                for message in messages_of(root, path)]
    claimed, unclear = set(), []
    for claim in claims(root / "tests/process/advice"):
        texts = {message.text for message in messages if claim.text in message.text}
        begun = {text for text in texts if text.startswith(claim.text)}
        texts = {claim.text} & texts or begun or texts
        if len(texts) == 1:
            claimed |= texts
        else:
            unclear.append(f"{claim.place}: {len(texts)} messages contain {claim.text!r}")
    untested = [f"{message.place}: {message.text!r}" for message in messages
                if ADVICE.search(message.text) and message.text not in claimed and
                any(text in message.place for text in wanted)]
    tap.conclude([  # type: ignore[no-untyped-call]
        ("each claim names one message", unclear),
        ("each message with a next step is claimed", untested),
    ])


if __name__ == "__main__":
    main()
