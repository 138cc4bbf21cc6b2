"""One deployment under traffic, what the test knows about it, and the violations so far."""

import collections
import copy
import http.client
import json
import time

from chaos.product import oracle
from chaos.product.model import PLATFORM, TEAMS, Platform, Team
from chaos.product.oracle import State, Versions, zone_of
from chaos.product.surfaces import Surfaces
from chaos.product.traffic import Traffic

# How long something that should be immediate may take on a busy host.
PATIENCE_SECONDS = 30
# How long a command may try while its control plane has a fault.
IMPAIRED_SECONDS = 6
# What reading from a control plane raises while that is unavailable.
UNAVAILABLE = (OSError, AssertionError, http.client.HTTPException)


class NotApplicable(Exception):
    """A step cannot run in the present state. It is left out, so every subset of a history's steps is a history."""


class Stop(Exception):
    """The history ends early, because of a violation."""


def require(condition):
    if not condition:
        raise NotApplicable


class Session:
    """`stops_at` takes a violation, and returns whether the history ends with it."""

    def __init__(self, deployment, backends, stops_at):
        self.deployment, self.documents, self.backends, self.stops_at = deployment, deployment.documents, backends, stops_at
        self.surfaces, self.violations, self.judged, self.seconds_to_red = Surfaces(deployment), [], collections.Counter(), []
        # The number of the running step. `episode` has the steps since the last recovery, and `earlier` those before.
        self.position, self.episode, self.earlier, self.reported = 0, [], [], set()
        # Each owner's changes that are not written yet, and its last version without a mistake.
        self.edited, self.sound = {}, {PLATFORM: Platform(), **{team: Team() for team in TEAMS}}
        # The functions that end the active faults, and those with which the operator takes back a temporary change.
        self.faults, self.cleanups = {}, {}
        # A check and a function, for each acknowledged write that is not part of an owner's documents.
        self.facts = {}
        # Those that a restore may undo.
        self.restorable_facts = set()
        self.revoked_users = set()
        # The action of each owner's last change.
        self.written_by = {}
        self.rollout = self.backup = self.last_write = self.traffic = None
        # The extra time that slow verdicts of rollouts have taken.
        self.gate_seconds = 0
        # For each proxy, when it was seen to drop which versions of which owner.
        self.dropped = collections.defaultdict(list)
        self.changed_at, self.process_ids, self.circumstances, self.must_stop = 0, {}, {None: set()}, False

    def start(self):
        self.deployment.install({owner: self.documents.of(owner, config, 0) for owner, config in self.sound.items()})
        versions = {owner: Versions(config, self.deployment.proxies) for owner, config in self.sound.items()}
        self.state = State(self.documents.api, self.documents.options, versions, impaired={"global"}, down=set(self.deployment.proxies))
        self.traffic = Traffic(self.deployment.proxies, self.state, self.report, self.judged)
        self.update()

    def stop_traffic(self):
        if self.traffic:
            self.traffic.is_done.set()

    def log(self, message):
        print(time.strftime("%T"), message, flush=True)

    def update(self):
        """Tells the clients about a change of `state`."""
        self.circumstances = {flow: self.circumstances_of(flow) for flow in [None, *self.traffic.clients]}
        self.traffic.expect(self.state)

    def circumstances_of(self, flow):
        """Returns the words by which known.yaml recognizes a violation, except for the steps."""
        state = self.state
        found = {state.api, *state.options, *(f"impaired {part}" for part in state.impaired)}
        if flow is None:
            return found | state.mistakes()
        found |= {f"client {flow.client}", f"route {flow.route}", f"zone {zone_of(flow.proxy)}"}
        if flow.proxy in state.impaired:
            found.add("impaired own proxy")
        if flow.owner != PLATFORM:
            for config in state.versions[flow.owner].possible(flow.proxy):
                route = config.routes[flow.route]
                found |= {f"service {route.service}", *(f"own {mistake}" for mistake in route.mistakes())}
        if (expectation := oracle.expectation(state, flow)) and expectation.is_failover:
            found.add("failing over")
        return found

    def report(self, check, message, flow=None, *circumstances):
        """Records a violation, unless this episode has had the same for another proxy or request."""
        key = (check, flow[:3] if flow else circumstances)
        if key in self.reported:
            return
        self.reported.add(key)
        words = {*circumstances, *self.circumstances[None], *self.circumstances[flow], *self.episode, *(f"earlier {step}" for step in self.earlier)}
        if flow:
            words |= {f"got {result.status}" for result in list(self.traffic.clients[flow].results)[-1:]}
            words.add(f"written by {self.written_by.get(flow.owner)}")
        violation = {"check": check, "message": f"{flow}: {message}" if flow else message, "step": self.position, "circumstances": sorted(words)}
        self.log(f"VIOLATION of {oracle.CHECKS[check]}, {check}: {violation['message']}")
        self.violations.append(violation)
        self.must_stop |= self.stops_at(violation)

    def wait(self, remaining, seconds):
        """Calls `remaining` until it returns nothing. After `seconds`, returns its last result or error."""
        start = time.monotonic()
        while True:
            self.tend()
            elapsed = time.monotonic() - start
            try:
                result = remaining()
            except UNAVAILABLE as error:
                result = repr(error)
            if not result or elapsed >= seconds:
                return result
            time.sleep(min(max(0.1, elapsed / 4), 1.5))

    def tend(self):
        if self.traffic.error:
            raise self.traffic.error
        if self.must_stop:
            raise Stop
        self.deployment.supervise()

    def patience(self, check, seconds=PATIENCE_SECONDS):
        """Returns the time limit of a check. It is shorter once the check has failed in this episode."""
        return seconds / 3 if any(key[0] == check for key in list(self.reported)) else seconds

    @property
    def is_calm(self):
        """Whether nothing can explain an error in status."""
        state = self.state
        return not (state.impaired or state.endpoints or state.drains or state.mistakes() or self.rollout or self.cleanups or self.reported)

    @property
    def timeout(self):
        return IMPAIRED_SECONDS if self.state.impaired and self.faults else 3 * PATIENCE_SECONDS

    def torii(self, *arguments, **options):
        return self.deployment.torii(*arguments, **{"timeout": self.timeout, **options})

    def succeeds(self, *arguments, **options):
        """Runs a command that must succeed unless there is a fault. Returns whether it did."""
        result = self.torii(*arguments, **options)
        if result.returncode != 0 and not self.state.impaired:
            self.report("change-refused", f"torii {' '.join(map(str, arguments))}: {result.stderr}")
        return result.returncode == 0

    def edit(self, owner):
        """Returns the configuration that the owner will write next."""
        return self.edited.setdefault(owner, copy.deepcopy(self.state.versions[owner].current))

    def propose(self, owner, config):
        """Returns the version and the documents of a configuration, which proxies may serve from now on."""
        if config != self.state.versions[owner].current:
            self.written_by[owner] = self.episode[-1].split()[0]
        version = self.state.versions[owner].add(config)
        self.state.versions[owner].allow(version)
        self.update()
        return version, self.documents.of(owner, config, version)

    def acknowledge(self, owner, version):
        versions = self.state.versions[owner]
        if versions.configs[version] != versions.current:
            self.changed_at = time.monotonic()
        versions.stored = version
        # A control plane that was frozen can still run an earlier request.
        versions.pending = set() if self.state.can_write else versions.pending - {version}
        if self.rollout and self.rollout.owner == owner:
            self.rollout = None
        if not versions.current.mistakes():
            self.sound[owner] = versions.current

    def refuse(self, owner, version, result, *circumstances):
        """Notes a write that failed. During a fault or after a timeout, it may be stored all the same."""
        versions = self.state.versions[owner]
        if self.state.can_write:
            if not versions.configs[version].mistakes():
                reason = "the command timed out" if result.returncode is None else result.stderr
                self.report("change-refused", f"a valid change of {owner}: {reason}", None, *circumstances)
            if self.deployment.is_atomic(owner) and result.returncode is not None:
                versions.pending.discard(version)

    def write(self, owner, config, *flags):
        """Writes all documents of an owner. Returns the command's result if they were stored, and otherwise `None`."""
        previous = self.state.versions[owner].stored
        must_be_refused = self.deployment.is_atomic(owner) and oracle.needs_confirmation(self.state, owner, config)
        version, documents = self.propose(owner, config)
        self.traffic.writer, self.last_write = owner if config != self.state.versions[owner].current else None, None
        result = self.deployment.write(owner, documents, *flags, timeout=self.timeout)
        self.traffic.writer = None
        if result.returncode not in (0, 3):
            self.refuse(owner, version, result)
            return None
        if must_be_refused:
            self.report("loss-accepted", f"version {version} of {owner} takes a route away from its restriction, and was stored without a confirmation")
        if self.deployment.is_atomic(owner) and self.state.versions[owner].pending == {version}:
            self.last_write = owner, previous, json.loads(result.stdout)["revision"]
        self.acknowledge(owner, version)
        return result
