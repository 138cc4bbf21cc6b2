//! Schemas of the CRDs that are not derived from Rust types.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSON, JSONSchemaProps, JSONSchemaPropsOrArray,
};
use schemars::transform::{RecursiveTransform, Transform as _};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde_json::{Value, json};
use torii_resource::registry;
use torii_resource::schema::{self, SchemaDialect};

/// Pattern of a Kubernetes resource quantity.
const QUANTITY_PATTERN: &str = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$";

/// Returns the schema of a kind in the registry. The status preserves unknown fields too, because
/// Kuma's newer kinds have more.
pub(super) fn registry_kind(kind: &str, has_mesh_field: bool) -> JSONSchemaProps {
    let revision = JSONSchemaProps {
        description: Some("Control plane revision at which this object was stored.".to_owned()),
        format: Some("int64".to_owned()),
        ..of_type("integer")
    };
    let served = described_string(
        "Number of proxies that serve this resource out of those expected to, e.g. `2/3`.",
    );
    let status = object([
        ("conditions", condition_list()),
        ("revision", revision),
        ("served", served),
    ]);
    let preserve_unknown = |schema| JSONSchemaProps {
        x_kubernetes_preserve_unknown_fields: Some(true),
        ..schema
    };
    let spec = registry::by_name(kind).map(|kind| schema::spec(kind, SchemaDialect::JsonSchema));
    let spec = JSONSchemaProps {
        type_: Some("object".to_owned()),
        nullable: None,
        ..descriptions_only(&spec.unwrap_or_default())
    };
    let mut fields = vec![("spec", spec), ("status", preserve_unknown(status))];
    if has_mesh_field {
        // The API server prunes undeclared fields, and most clients show no warning.
        fields.push(("mesh", described_string(schema::MESH)));
    }
    JSONSchemaProps {
        description: Some(format!(
            "{kind} resource of the Torii control plane, compatible with Kuma."
        )),
        ..object(fields)
    }
}

/// Converts a JSON Schema to one that neither rejects nor prunes anything. The descriptions name
/// the types instead.
fn descriptions_only(source: &Value) -> JSONSchemaProps {
    let items = source
        .get("items")
        .filter(|items| items["properties"].is_object());
    let properties = source["properties"].as_object().map(|fields| {
        let fields = fields.iter();
        fields.map(|(name, field)| (name.clone(), descriptions_only(field)))
    });
    let description = source["description"].as_str();
    JSONSchemaProps {
        description: description.map(|text| match schema::type_name(source).as_str() {
            "object" => text.to_owned(),
            name => format!("{text} Type: {name}."),
        }),
        properties: properties.map(Iterator::collect),
        items: items.map(|items| JSONSchemaPropsOrArray::Schema(descriptions_only(items).into())),
        nullable: Some(true),
        x_kubernetes_preserve_unknown_fields: Some(true),
        ..JSONSchemaProps::default()
    }
}

/// Returns the schema of a standard Kubernetes condition list, keyed by type.
pub(super) fn condition_list() -> JSONSchemaProps {
    let string = |min_length, max_length| JSONSchemaProps {
        min_length,
        max_length: Some(max_length),
        ..of_type("string")
    };
    let time = JSONSchemaProps {
        format: Some("date-time".to_owned()),
        ..of_type("string")
    };
    let generation = JSONSchemaProps {
        format: Some("int64".to_owned()),
        minimum: Some(0.0),
        ..of_type("integer")
    };
    let statuses = ["True", "False", "Unknown"].map(|status| JSON(status.into()));
    let status = JSONSchemaProps {
        enum_: Some(statuses.into()),
        ..of_type("string")
    };
    let required = ["lastTransitionTime", "message", "reason", "status", "type"];
    let condition = JSONSchemaProps {
        required: Some(required.map(str::to_owned).into()),
        ..object([
            ("lastTransitionTime", time),
            ("message", string(None, 32768)),
            ("observedGeneration", generation),
            ("reason", string(Some(1), 1024)),
            ("status", status),
            ("type", string(None, 316)),
        ])
    };
    JSONSchemaProps {
        items: Some(JSONSchemaPropsOrArray::Schema(Box::new(condition))),
        x_kubernetes_list_type: Some("map".to_owned()),
        x_kubernetes_list_map_keys: Some(vec!["type".to_owned()]),
        ..of_type("array")
    }
}

pub(super) fn of_type(type_: &str) -> JSONSchemaProps {
    JSONSchemaProps {
        type_: Some(type_.to_owned()),
        ..JSONSchemaProps::default()
    }
}

pub(super) fn described_string(description: &str) -> JSONSchemaProps {
    JSONSchemaProps {
        description: Some(description.to_owned()),
        ..of_type("string")
    }
}

pub(super) fn object(
    fields: impl IntoIterator<Item = (&'static str, JSONSchemaProps)>,
) -> JSONSchemaProps {
    let fields = fields.into_iter();
    JSONSchemaProps {
        properties: Some(
            fields
                .map(|(name, field)| (name.to_owned(), field))
                .collect(),
        ),
        ..of_type("object")
    }
}

/// Schema of a `Vec<Condition>` field. The one from `k8s_openapi` has no limits and no list type.
pub(crate) fn conditions(_: &mut SchemaGenerator) -> Schema {
    Schema::try_from(json!(condition_list())).unwrap_or_default()
}

/// Schema of an object field that the API server neither validates nor prunes.
pub(crate) fn any_object(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true })
}

/// Schema of a Kubernetes type without its descriptions, which would be most of the CRD.
pub(crate) fn undocumented<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let mut schema = generator.subschema_for::<T>();
    let remove_description = |schema: &mut Schema| drop(schema.remove("description"));
    RecursiveTransform(remove_description).transform(&mut schema);
    schema
}

/// Schema of a `ResourceRequirements` field. The one from `k8s_openapi` accepts any string as a
/// quantity.
pub(crate) fn resource_requirements(_: &mut SchemaGenerator) -> Schema {
    let quantities = json_schema!({
        "type": "object",
        "additionalProperties": {
            "pattern": QUANTITY_PATTERN,
            "x-kubernetes-int-or-string": true,
        },
    });
    json_schema!({
        "type": "object",
        "properties": {
            "claims": {
                "type": "array",
                "x-kubernetes-list-type": "map",
                "x-kubernetes-list-map-keys": ["name"],
                "items": {
                    "type": "object",
                    "required": ["name"],
                    "properties": { "name": { "type": "string" }, "request": { "type": "string" } },
                },
            },
            "limits": quantities,
            "requests": quantities,
        },
    })
}

/// Schema of an `IntOrString` field that is a positive number or percentage of pods.
pub(crate) fn pod_count(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "x-kubernetes-int-or-string": true,
        "minimum": 1,
        "pattern": "^(100|[1-9][0-9]?)%$",
    })
}

/// Adapts a derived schema to the API server, which would store a `null` for a nullable field and
/// an empty object for each empty default. Also unwraps the lines of doc comments.
pub(super) fn normalize(schema: &mut JSONSchemaProps) {
    schema.nullable = None;
    schema
        .default
        .take_if(|JSON(value)| value.is_null() || value.is_object() || value.is_array());
    if let Some(description) = &mut schema.description {
        *description = description.replace('\n', " ");
    }
    let fields = schema.properties.iter_mut().flatten();
    fields.for_each(|(_, field)| normalize(field));
}
