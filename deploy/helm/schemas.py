"""Converts the Kubernetes OpenAPI spec to JSON schemas for kubeconform, current file per kind, that reject unknown fields.

    schemas.py SWAGGER OUT_DIR
"""

import json
import pathlib
import sys

PREFIX = "#/definitions/"
# Types that the spec declares as strings, but for which the API server also accepts numbers.
STRING_OR_NUMBER = {"io.k8s.apimachinery.pkg.util.intstr.IntOrString", "io.k8s.apimachinery.pkg.api.resource.Quantity"}


def references(node):
    if isinstance(node, dict):
        if isinstance(node.get("$ref"), str):
            yield node["$ref"].removeprefix(PREFIX)
        for child in node.values():
            yield from references(child)
    elif isinstance(node, list):
        for child in node:
            yield from references(child)


def main(swagger, out_dir):
    definitions = json.loads(pathlib.Path(swagger).read_text())["definitions"]
    for name, definition in definitions.items():
        if name in STRING_OR_NUMBER:
            definition["type"] = ["string", "number"]
        elif "properties" in definition:
            definition["additionalProperties"] = False
    out_dir = pathlib.Path(out_dir)
    out_dir.mkdir(parents=True, exist_ok=True)
    for name, definition in definitions.items():
        for kind in definition.get("x-kubernetes-group-version-kind", []):
            used, pending = {}, [name]
            while pending:
                current = pending.pop()
                if current not in used:
                    used[current] = definitions[current]
                    pending += references(definitions[current])
            group = kind["group"].split(".")[0]
            file = "-".join(filter(None, [kind["kind"], group, kind["version"]])).lower()
            schema = {"$schema": "http://json-schema.org/draft-07/schema#", "$ref": PREFIX + name, "definitions": used}
            (out_dir / f"{file}.json").write_text(json.dumps(schema))


if __name__ == "__main__":
    main(*sys.argv[1:])
