"""Finds the fields that change nothing on a kind of target, and the fields that undo each other."""

import dataclasses
import functools
import itertools
import json
import random

from chaos.edge import fields
from chaos.edge.cells import RIVAL_MATCHES, Cell, Layout, Policy, render

IN_SET, GRPC = Layout(has_listener_set=True), Layout(route_kind="GRPCRoute")
STREAMS = [Layout(protocol, f"{protocol}Route") for protocol in ("TLS", "TCP", "UDP")]
MESH = {protocol: Layout(protocol, "MeshGatewayRoute") for protocol in ("HTTPS", "HTTP", "TLS", "TCP")}
MESH_HTTP = Layout(route_kind="MeshHTTPRoute")
# The place of a policy's target, and the site around it.
TARGETS = [
    *(("gateway", layout) for layout in (IN_SET, MESH["HTTPS"])),
    *(("listener", layout) for layout in (Layout(), Layout("HTTP"), *STREAMS, IN_SET, *MESH.values())),
    ("set", IN_SET),
    *itertools.product(("route", "rule", "filter"), (Layout(), GRPC)),
    *(("route", layout) for layout in (*STREAMS, MESH["HTTPS"], MESH["TCP"], MESH_HTTP)),
]
BACKEND_TARGETS = [
    *(("backend", layout) for layout in (Layout(), GRPC, *STREAMS, Layout(backend=("torii.io", "Host")))),
    ("port", Layout()),
]
# The places that hold the same requests.
LEVELS = {
    Layout(): ("gateway", "listener", "route", "rule", "filter"),
    IN_SET: ("gateway", "set", "listener", "route"),
    MESH["HTTPS"]: ("gateway", "listener", "route"),
    MESH_HTTP: ("listener", "route"),
}


def targets_of(kind):
    """Returns the targets to try. A BackendTLSPolicy also gets a Gateway and a route, which it must refuse."""
    return [*BACKEND_TARGETS, ("listener", Layout()), ("route", Layout())] if kind == "BackendTLSPolicy" else TARGETS


def policies(name, place, kind, spec):
    return (Policy(name, place, kind, json.dumps(spec)),) if spec else ()


def both_cells(case, place, layout, others=(), **options):
    """Returns the cells without and with the field of a case."""
    beside = [each for entry in case.group.beside for each in policies("beside", *entry)]
    return [Cell(layout, (*beside, *policies("first", place, case.group.kind, spec), *others), **options) for spec in (case.before, case.after)]


@dataclasses.dataclass
class Outcome:
    case: fields.Case
    target: str
    cells: list
    # Refusals, errors and warnings with the field.
    problems: tuple
    has_effect: bool


def try_fields(cases):
    """Returns the outcome of each case on each target."""
    trials = []
    for case in cases:
        for place, layout in targets_of(case.group.kind):
            # Kuma's kinds have no filter that could name the other policy.
            beside = [("route" if layout.is_kuma and own == "filter" else own, *rest) for own, *rest in case.group.beside]
            adapted = dataclasses.replace(case, group=dataclasses.replace(case.group, beside=beside))
            # Another route would fail over to the same zone.
            has_failover = case.group.shows == "failover"
            options = {"has_other_rules": not has_failover, "has_bypass": case.group.shows == "status", "is_alone": place == "gateway" or has_failover}
            # The policy of a route can exempt only a route that would take its requests.
            is_exempting = case.path.startswith("exemptRoutes") and place in ("route", "rule", "filter")
            options["has_rival"] = is_exempting and layout.route_kind in RIVAL_MATCHES
            trials.append((case, layout.describe(place), both_cells(adapted, place, layout, **options)))
    results = render(cell for *_, pair in trials for cell in pair)
    outcomes = []
    for case, target, pair in trials:
        before, after = map(results.get, pair)
        has_effect = before.problems != after.problems if case.group.shows == "status" else before.configuration != after.configuration
        outcomes.append(Outcome(case, target, pair, after.problems, has_effect))
    return outcomes


@functools.cache
def settings():
    """Returns the cases that can be combined, and need no other policy, by group."""
    found = {}
    for case in fields.cases():
        group = case.group
        is_plain = group.shows == "configuration" and not group.beside and "$" not in json.dumps(case.after)
        if is_plain and case.path in group.set:
            found.setdefault(group, []).append(case)
    return found


@dataclasses.dataclass
class Trial:
    """A field at one place, and fields of other policies at another."""

    case: fields.Case
    layout: Layout
    place: str
    other_place: str
    others: list

    def cells(self):
        changes = {}
        for other in self.others:
            changes.setdefault(other.group, {})[other.path] = other.group.set[other.path]
        others = [each for group, own in changes.items() for each in policies("second", self.place_of(group), group.kind, fields.changed(group.base, own))]
        return both_cells(self.case, self.place, self.layout, others)

    def place_of(self, group):
        return "backend" if group.kind == "BackendTLSPolicy" else self.other_place

    def groups(self):
        return list(dict.fromkeys(other.group for other in self.others))

    def halves(self):
        """Splits the other policies, or else the fields of the only one."""
        groups = self.groups()
        middle = [other.group for other in self.others].index(groups[len(groups) // 2]) or len(self.others) // 2
        return [dataclasses.replace(self, others=others) for others in (self.others[:middle], self.others[middle:])]

    def __str__(self):
        (other,) = self.others
        return f"{self.case} on a {self.layout.describe(self.place)} is undone by {other} on a {self.layout.describe(self.place_of(other.group))}"


def green_places():
    """Returns the places in each layout at which the fields of each group are accepted together, without a problem."""
    cells = {}
    for group, (layout, places) in itertools.product(settings(), LEVELS.items()):
        for place in ["backend"] * (not layout.is_kuma) if group.kind == "BackendTLSPolicy" else places:
            cells[group, layout, place] = Cell(layout, policies("second", place, group.kind, fields.changed(group.base, group.set)))
    results = render(cells.values())
    return {key for key, cell in cells.items() if results[cell].is_green}


def generate_trials(seed, pairs_of_levels):
    """Yields trials of each field with each group of its own kind, and with one group of each other kind."""
    generator, green = random.Random(seed), green_places()
    by_kind = {kind: list(groups) for kind, groups in itertools.groupby(settings(), lambda group: group.kind)}
    for case in itertools.chain(*settings().values()):
        kind = case.group.kind
        levels = [
            (layout, place, other_place)
            for layout, places in LEVELS.items()
            for place, other_place in itertools.product((*places, "backend"), places)
            if (case.group, layout, place) in green
        ]
        for group in by_kind[kind]:
            # A policy that sets the same field overrides it on purpose.
            others = [other for other in settings()[group] if set(case.fields).isdisjoint(dict(fields.values(fields.schemas()[kind], other.after)))]
            possible = [(layout, *places) for layout, *places in levels if (group, layout, "backend" if places[0] == "backend" else places[1]) in green]
            for level in generator.sample(possible, min(pairs_of_levels, len(possible))) if others else ():
                yield Trial(case, *level, others)
        for layout, place, other_place in generator.sample(levels, min(pairs_of_levels, len(levels))):
            groups = [generator.choice(own) for other_kind, own in by_kind.items() if other_kind != kind]
            accepted = [group for group in groups if {(group, layout, other_place), (group, layout, "backend")} & green]
            yield Trial(case, layout, place, other_place, [other for group in accepted for other in settings()[group]])


def find_undone(trials):
    """Returns a trial with one other field for each field that has lost its effect, while nothing is reported.

    It splits the other fields of a trial until one is left. Of several in one policy, it follows only the first.
    """
    found = []
    while trials:
        results = render(cell for trial in trials for cell in trial.cells())
        unclear = [trial for trial in trials if len({results[cell].configuration for cell in trial.cells()}) == 1]
        render(cell for trial in unclear for cell in dataclasses.replace(trial, others=[]).cells())
        followed = {}
        for trial in unclear:
            before, after = (results[cell] for cell in dataclasses.replace(trial, others=[]).cells())
            groups, is_silent = trial.groups(), results[trial.cells()[1]].is_green
            # The problem of one policy says nothing about the others.
            if before.configuration != after.configuration and after.is_green and (is_silent or len(groups) > 1):
                followed.setdefault((trial.case, trial.layout, trial.place, trial.other_place, *groups), trial)
        found += [trial for trial in followed.values() if len(trial.others) == 1]
        trials = [half for trial in followed.values() if len(trial.others) > 1 for half in trial.halves()]
    return found
