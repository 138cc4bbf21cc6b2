"""The fields and target kinds of the policies in Torii's schema, and their cases in fields.yaml."""

import copy
import dataclasses
import functools
import json
import os
import re
import subprocess
from pathlib import Path

import yaml


@functools.cache
def schemas():
    """Returns the schema of the spec of each kind of Kubernetes that has `targetRefs`."""
    output = subprocess.run([os.environ["TORII_BINARY"], "api-resources", "--json-schema"], capture_output=True, check=True).stdout
    document = json.loads(output)
    kinds = {kind: schema for kind, schema in document["definitions"].items() if "targetRefs" in schema.get("properties", {})}
    assert kinds, "the schema has no policies"
    return kinds


def schema_fields(schema, path=()):
    """Yields the path of each field without fields of its own. A list adds nothing to a path."""
    properties = schema.get("items", schema).get("properties")
    if not properties:
        yield ".".join(path)
    for name, child in (properties or {}).items():
        yield from schema_fields(child, (*path, name))


def target_kinds(kind):
    """Returns the kinds that the description of `targetRefs[].kind` names. The schema has no enum."""
    description = schemas()[kind]["properties"]["targetRefs"]["items"]["properties"]["kind"]["description"]
    return set(re.findall(r"`([A-Z]\w+)`", description))


def values(schema, value, path=()):
    """Yields the path and the value of each field that `value` sets."""
    properties = schema.get("items", schema).get("properties")
    if not properties:
        yield ".".join(path), json.dumps(value)
        return
    for item in value if isinstance(value, list) else [value]:
        for name, child in item.items():
            yield from values(properties.get(name, {}), child, (*path, name))


def changed(spec, changes):
    """Returns a copy of `spec` with a new value at each path. A number in a path is a position in a list."""
    spec = copy.deepcopy(spec)
    for path, value in changes.items():
        parent, keys = spec, [int(key) if key.isdigit() else key for key in path.split(".")]
        for key, following in zip(keys, [*keys[1:], None]):
            if isinstance(parent, list) and key == len(parent):
                parent.append({})
            if following is None:
                parent[key] = copy.deepcopy(value)
            else:
                parent = parent[key] if isinstance(parent, list) else parent.setdefault(key, [] if isinstance(following, int) else {})
    return spec


@dataclasses.dataclass(eq=False)
class Group:
    kind: str
    base: dict = dataclasses.field(default_factory=dict)
    set: dict = dataclasses.field(default_factory=dict)
    alone: dict = dataclasses.field(default_factory=dict)
    invalid: dict = dataclasses.field(default_factory=dict)
    beside: list = ()
    shows: str = "configuration"
    text: str | None = None
    also_in: str | None = None


@dataclasses.dataclass(eq=False)
class Case:
    """Two specs that differ in one field, or in a few that are only valid together. An empty spec means no policy."""

    group: Group
    path: str
    before: dict
    after: dict

    @functools.cached_property
    def fields(self):
        before, after = (set(values(schemas()[self.group.kind], spec)) for spec in (self.before, self.after))
        return sorted({path for path, _ in after - before})

    @property
    def is_valid(self):
        return self.path.removeprefix(f"{self.group.also_in}.0.") not in self.group.invalid

    def __str__(self):
        return f"{self.group.kind} {' + '.join(self.fields)}"


@functools.cache
def groups():
    kinds = yaml.safe_load(Path(__file__).with_name("fields.yaml").read_text())["kinds"]
    return [Group(kind, **group) for kind, entries in kinds.items() for group in entries]


@functools.cache
def cases():
    """Returns the cases whose fields the binary has. An older one lacks some."""
    found = []
    for group in groups():
        for path, value in (group.set | group.alone | group.invalid).items():
            specs = group.base, changed(group.base, {path: value})
            found.append(Case(group, path, *specs))
            if group.also_in:
                found.append(Case(group, f"{group.also_in}.0.{path}", *({group.also_in: [spec, {"sourceIPs": ["192.0.2.0/24"]}]} for spec in specs)))
    known = {kind: set(schema_fields(schema)) for kind, schema in schemas().items()}
    return [case for case in found if case.group.kind in known and known[case.group.kind].issuperset(case.fields)]
