"""The failures that known.yaml lists."""

import dataclasses
import fnmatch
from pathlib import Path

import yaml

from chaos.product.history import History


@dataclasses.dataclass(frozen=True)
class KnownFailure:
    id: str
    summary: str
    symptoms: list
    consequences: list
    history: History


def matches(symptom, violation):
    def holds(pattern):
        return any(fnmatch.filter(violation["circumstances"], choice.strip()) for choice in pattern.split("|"))

    return violation["check"] in symptom["checks"] and all(map(holds, symptom["when"])) and not any(map(holds, symptom.get("unless", [])))


def load():
    entries = yaml.safe_load(Path(__file__).with_name("known.yaml").read_text()) or {}
    return [KnownFailure(name, entry["summary"], entry["symptoms"], entry.get("consequences", []), History.parse(entry["history"])) for name, entry in entries.items()]


KNOWN = load()


def name_of(violation):
    """Returns the ID of a known failure, `after ID` for one of its consequences, or else the violation's check."""
    names = [(failure.id, failure.symptoms) for failure in KNOWN] + [(f"after {failure.id}", failure.consequences) for failure in KNOWN]
    for name, symptoms in names:
        if any(matches(symptom, violation) for symptom in symptoms):
            return name
    return violation["check"]
