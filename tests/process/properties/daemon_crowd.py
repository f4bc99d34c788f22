# SPDX-License-Identifier: Apache-2.0
"""daemon_crowd.py -- one client of each kind that a cell's settings allow, and what they send."""

import contextlib
import http.client
import json
import random
import ssl
import urllib.parse

from daemon_clients import (PRIVILEGED, REFUSED, RIGHTLESS, USER, Client, Prying, identities_of,
                            is_parsed, outcome_of)
from daemon_vault import NAMES, TWINS
from harness import web
from harness.console import Visitor, without_certificate
from harness.random_requests import PARAMETERS, Requests
from harness.tap import wait_for

PAGES = ("/", "/", "/?still", "/metrics", "/metrics", "/livez?verbose", "/readyz?verbose", "/x")
VIEWS = ("/locks", "/locks?show=elections", "/deadlocks", "/sessions", "/group", "/files/",
         "/files/shelf", "/history/", "/history/?show=locks", "/history/shelf", "/history/a")
# These errors depend on the moment, and so do these members of the others.
PASSING = ("not_master", "unavailable", "overloaded", "unknown_outcome", "too_old", "paused",
           "session_expired", "closed")
POSITION = ("epoch", "revision", "index", "age_ms", "level")
PLACEHOLDER = "/ls/local/vault/twin"


class Twins(Prying):
    """Requests of a client's own session with PLACEHOLDER among their names."""

    def name(self):
        return "/ls/local/a/f" if self.chance(4) else PLACEHOLDER

    def sequencer(self):
        return f"{PLACEHOLDER}:{self.vault.sequencers[0].split(':', 1)[1]}"

    def session(self):
        return self.sessions[-1]

    def numbered(self):
        return {"session": self.session(), "request": 0}

    def about_placeholder(self):
        while True:
            method, params = self.next(self.pick(*PARAMETERS))
            if PLACEHOLDER in (line := json.dumps(params)) and is_parsed(line):
                return method, params


class Crowd:
    """`counts` receives how often each situation has occurred."""

    def __init__(self, seed, vault, cells, counts):
        self.seed, self.vault, self.cells, self.counts = seed, vault, cells, counts
        self.random = random.Random(f"{seed} crowd")
        self.ids = [int(cell.master().status()["cell_id"], 16) for cell in cells]
        self.clients = []
        self.unleashed = False
        for cell in cells:
            identities = list(identities_of(cell))
            self.random.shuffle(identities)
            self.clients += [self.new_client(identity, cell) for identity in
                             {identity.kind: identity for identity in identities}.values()]

    def new_client(self, identity, cell):
        seed = f"{self.seed} {cell.name} {identity}"
        ids = self.ids[::1 if cell is self.cells[0] else -1]
        if identity.standing < PRIVILEGED:
            requests = Prying(seed, ids, self.vault)
        else:  # Until unleash(), they give no rights away, add no member and make no group.
            requests = Requests(seed, [2], cell.unused_address)
            requests.lists, requests.replicas = ("users", "users", "admins", "\"" * 64), (0, 65_536)
        client = Client(identity, requests, self.vault, self.counts)
        client.cell, client.ids = cell, ids
        return client

    def allow_members(self):
        """Call it when no real member will join any more, because ids must grow."""
        for client in self.of(PRIVILEGED):
            taken = [replica.number for replica in client.cell.replicas]
            client.requests.replicas = [number for number in (0, 50, 51, 65_535, 65_536)
                                        if number not in taken]

    def unleash(self, forges):
        """From now on, root and administrators may give rights away, and change the group."""
        for client in self.of(PRIVILEGED):
            client.requests = Requests(f"{self.seed} {client.identity} unleashed", client.ids,
                                       client.cell.unused_address)
            client.requests.forges = forges
        self.allow_members()
        self.unleashed = True
        for client in self.of(RIGHTLESS, USER):
            client.may_gain_rights = True

    def of(self, *standings):
        return [client for client in self.clients if client.standing in standings]

    def close(self):
        for client in self.clients:
            client.close()

    # ---------------------------------------------------- random requests

    def burst(self):
        """One client sends requests, mostly to the master."""
        client = self.random.choice(self.clients + 2 * self.of(USER, PRIVILEGED))
        running = client.cell.running()
        if not running:
            return
        replica = client.cell.last_master
        if replica not in running or self.random.randrange(4) == 0:
            replica = self.random.choice(running)
        if client.connect(replica):
            client.send_random(self.random.choice((1, 5, 20)))
            if self.random.randrange(12) == 0:
                client.transfer()
                client.close()
            elif (status := client.status() or {}).get("serving") and "via" not in status:
                client.cell.last_master = replica
        if self.random.randrange(6) == 0:
            self.browse(replica)

    def bursts(self, count):
        for _ in range(count):
            self.burst()

    def start_requests(self, replica):
        """Some clients send requests to a replica, and don't wait for the replies."""
        own = [client for client in self.clients if client.cell is replica.cell]
        chosen = self.random.sample(own, min(len(own), 5))
        clients = [client for client in chosen if client.connect(replica)]
        for client in clients:
            client.send_random(10)
        for client in clients:
            if client.connection is not None:
                client.transfer()
        return clients

    def until(self, what, condition):
        """Waits while clients send requests.  A slow machine gets no more of these."""
        bursts = iter(range(6))

        def look():
            if next(bursts, None) is not None:
                self.burst()
            assert not self.vault.cell.troubles(), self.vault.cell.troubles()
            return condition()

        return wait_for(what, look, 30, every=0.05)

    def browse(self, replica):
        """The principal of the HTTP port has no right in the vault either."""
        if not replica.cell.row["http"]:
            return
        is_console = replica.cell.row["http"] == "object"
        has_tls = is_console and replica.cell.row["tls"]
        if is_console and not self.unleashed:
            self.visit(Visitor(replica, without_certificate() if has_tls else None))
        path, verb, host = (self.random.choice(values) for values in (
            PAGES, ("GET",) * 8 + ("HEAD", "POST"), (replica.http,) * 8 + ("foreign.test",)))
        with contextlib.suppress(ConnectionError, http.client.IncompleteRead):
            page = web.get(replica, path, verb, Host=host,
                           **self.random.choice(({}, web.OPENMETRICS)))
            assert page.status in ((405, 421) if verb == "POST" or host != replica.http else
                                   (200, 404, 503, *((307,) if has_tls else ()))), (path, page)
            self.vault.search(f"{page.headers}{page.text}".encode())
            self.counts["a page is read"] += page.status == 200

    def visit(self, visitor):
        """Opens pages of the web console, including the pages of secret nodes."""
        chooser = random.Random(f"{self.seed} {self.counts['the console is visited']}")
        name = urllib.parse.quote(chooser.choice(NAMES).removeprefix("/ls/local/"))
        session = chooser.choice(self.vault.sessions)[:16]
        with contextlib.suppress(ConnectionError, http.client.IncompleteRead, ssl.SSLEOFError):
            for path in (*chooser.sample(VIEWS, 2), f"/session/{session}",
                         f"/{chooser.choice(('files', 'history', 'lock'))}/{name}"):
                page = visitor.get(path, status=None)
                assert page.status in (200, 403, 404, 503), page
                self.vault.search(page.body)
            self.counts["the console is visited"] += 1

    # ---------------------------------------------------------- exhaustive

    def call_every_method(self, client, role):
        """`role` is as in cell.status.  A client without rights waits for all replies."""
        methods = self.random.sample(list(PARAMETERS), len(PARAMETERS))

        def look():
            self.vault.keep_alive()
            master = client.cell.master()
            others = [replica for replica in client.cell.replicas if replica is not master]
            replica = master if role == "master" else others[-1]
            client.connect(replica)
            if client.standing == REFUSED:
                return client.status() is None
            client.wait(lambda: client.replies)  # Mostly it has a session then.
            while methods and client.connection is not None:
                for method in methods[:6]:
                    # Two statuses with many warnings would exceed the least output_max_bytes.
                    if method != "cell.status":
                        client.send(*client.requests.next(method))
                status = client.status()
                if client.standing < USER and not client.cell.in_group:
                    client.wait(lambda: not client.outstanding)
                if status is None or ("follower" if "via" in status else status["role"]) != role:
                    # A successful handover would interrupt every retry of this batch.
                    if "cell.transfer" in methods[:6] and client.cell.master() is not master:
                        methods.remove("cell.transfer")
                    break
                self.counts["a client is forwarded"] += "via" in status
                del methods[:6]
            return not methods

        wait_for(f"{client.identity} to call every method", look, 30)
        self.counts[f"{client.identity.kind} calls every method at a {role} replica"] += 1

    def read_history(self, client):
        """The shelf's events begin before one of its files was closed."""

        def look():
            client.connect(client.cell.master())
            client.ask("watch.add", watches=[{"watch": 1, "name": "/ls/local/shelf", "from": 0,
                                              "scope": "children", "content": True}])
            return client.status() and "/shelf/closed" in str(client.notices)

        wait_for("the shelf's history", look, 30)

    def compare_twins(self, identity, count):
        """A client that may not read a directory can't find out which names exist in it."""
        client = self.new_client(identity, self.vault.cell)
        client.requests = twins = Twins(f"{self.seed} twins", client.ids, self.vault)

        def ask(method, params, name):
            params = json.loads(json.dumps(params).replace(PLACEHOLDER, name))
            if params.get("request") == 0:
                twins.request += 1
                params |= {"request": twins.request, "ack": [twins.request - 1]}
            reply = client.ask(method, **params)
            if outcome_of(reply) in PASSING:
                client.close()
                return None
            body = reply.get("result") or reply["error"]["data"]
            for member in POSITION:
                body.pop(member, None)
            # A message has only the beginning of a long name.
            return json.dumps({**reply, "id": 0}).replace(name.removeprefix("/ls/local"), "")

        def look():
            self.vault.keep_alive()
            client.connect(client.cell.master())
            client.wait(lambda: not client.outstanding)
            while len(compared) < count:
                request, names = twins.about_placeholder(), twins.pick(*TWINS.items())
                replies = [ask(*request, name) for name in names]
                if None in replies:
                    return False
                compared.append(request)
                assert replies[0] == replies[1] or '"succeeded"' in replies[0], (
                    identity, names, str(request)[:2000], replies)
            return True

        compared = []
        wait_for("replies about existing and missing nodes", look, 30)
        client.close()
        self.counts["an existing and a missing secret are compared"] += count
