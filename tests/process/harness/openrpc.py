# SPDX-License-Identifier: Apache-2.0
"""openrpc.py -- validates the lines of a connection against docs/openrpc.json.

The description lets a server add members and words, because clients must tolerate them.  Here
they are errors: this version must send nothing that its description lacks.
"""

from __future__ import annotations

import json
import pathlib
from typing import Any, Iterable

import jsonschema

PATH = pathlib.Path(__file__).resolve().parents[3] / "docs" / "openrpc.json"

# After these errors the request need not be valid.
MALFORMED = ("parse_error", "invalid_request", "method_not_found", "invalid_params")


def _closed(value: Any) -> Any:
    """Returns a copy that allows no members and no words beyond the described ones."""
    if isinstance(value, list):
        return [_closed(element) for element in value]
    if not isinstance(value, dict):
        return value
    copy = {key: _closed(member) for key, member in value.items()}
    if copy.get("type") == "object":
        copy["additionalProperties"] = False
    if copy.get("type") == "string" and "examples" in copy:
        copy["enum"] = copy.pop("examples")
    return copy


class Description:
    """The document.  `covered` has the methods of which a result or notification was valid."""

    def __init__(self) -> None:
        document = _closed(json.loads(PATH.read_text(encoding="utf-8")))
        self.components = document["components"]
        self.methods = {method["name"]: method for method in document["methods"]}
        self.covered: set[str] = set()

    def _validate(self, what: str, value: Any, schema: dict[str, Any]) -> None:
        validator = jsonschema.Draft7Validator({**schema, "components": self.components})
        problems = [f"{list(e.absolute_path)}: {e.message}" for e in validator.iter_errors(value)]
        assert not problems, f"{what} {value} differs from {PATH.name}: {problems}"

    def check_params(self, message: dict[str, Any]) -> None:
        params = self.methods[message["method"]]["params"]
        self._validate(f"params of {message['method']}", message.get("params", {}), {
            "type": "object",
            "properties": {param["name"]: param["schema"] for param in params},
            "required": [param["name"] for param in params if param["required"]],
            "additionalProperties": False,
        })

    def check_notification(self, message: dict[str, Any]) -> None:
        assert "result" not in self.methods[message["method"]], message
        self.check_params(message)
        self.covered.add(message["method"])

    def check_result(self, method: str, result: Any) -> None:
        self._validate(f"result of {method}", result, self.methods[method]["result"]["schema"])
        self.covered.add(method)

    def check_error(self, error: dict[str, Any]) -> None:
        assert set(error) == {"code", "message", "data"}, error
        self._validate("error data", error["data"], self.components["schemas"]["error_data"])
        assert error["code"] == self.components["errors"][error["data"]["code"]]["code"], error

    def check_connection(self, sent: Iterable[bytes], received: Iterable[bytes]) -> None:
        """Validates all lines from a server, and the requests that it didn't call malformed."""
        requests = [request for request in map(_request_of, sent) if request is not None]
        for message in map(json.loads, received):
            if "method" in message:
                self.check_notification(message)
                continue
            request = next((r for r in requests if r["id"] == message["id"]), None)
            if request is not None:
                requests.remove(request)
            if "result" in message:
                assert request is not None, f"no request has the id of {message}"
                self.check_params(request)
                self.check_result(request["method"], message["result"])
                continue
            self.check_error(message["error"])
            if request is not None and message["error"]["data"]["code"] not in MALFORMED:
                self.check_params(request)


def _request_of(line: bytes) -> dict[str, Any] | None:
    """Returns a line's object; None if it has no id, by which a reply could refer to it."""
    try:
        value = json.loads(line)
    except (ValueError, RecursionError):
        return None
    return value if isinstance(value, dict) and "id" in value else None
