//! CRD of MeshGatewayInstance (kubernetes §1.2), the only kind that exists solely on Kubernetes.

use serde_json::{Value, json};

use super::{VERSION, build_crd, column, condition_path, conditions_schema};

/// Pattern of a Kubernetes resource quantity.
const QUANTITY_PATTERN: &str = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$";

pub(super) fn definition() -> Value {
    let version = json!({
        "name": VERSION,
        "served": true,
        "storage": true,
        "schema": { "openAPIV3Schema": {
            "type": "object",
            "description": "MeshGatewayInstance manages a Deployment and a Service that serve a MeshGateway.",
            "properties": { "spec": spec_schema(), "status": status_schema() },
        } },
        "subresources": {
            "status": {},
            "scale": {
                "specReplicasPath": ".spec.replicas",
                "statusReplicasPath": ".status.replicas",
                "labelSelectorPath": ".status.selector",
            },
        },
        "additionalPrinterColumns": [
            column("Gateway", "string", ".status.gateway"),
            column("Address", "string", ".status.address"),
            column("Serving", "string", ".status.serving"),
            column("Ready", "string", &condition_path("Ready", "status")),
            column("Reason", "string", &condition_path("Ready", "reason")),
            column("Age", "date", ".metadata.creationTimestamp"),
        ],
    });
    build_crd(
        "MeshGatewayInstance",
        "meshgatewayinstances",
        &["mgi"],
        "Namespaced",
        version,
    )
}

fn spec_schema() -> Value {
    json!({
        "type": "object",
        "properties": {
            "tags": {
                "type": "object",
                "additionalProperties": { "type": "string" },
                "description": "Tags of the gateway proxies, which a MeshGateway uses to select them. `kuma.io/service` defaults to `NAME_NAMESPACE_svc`.",
            },
            // No default, so that an autoscaler can own the replica count when the field is
            // omitted.
            "replicas": {
                "type": "integer",
                "format": "int32",
                "minimum": 1,
                "description": "Number of gateway pods. If unset, one pod runs unless an autoscaler changes the count.",
            },
            "serviceType": {
                "type": "string",
                "enum": ["LoadBalancer", "ClusterIP", "NodePort"],
                "default": "LoadBalancer",
                "description": "Type of the Service that exposes the gateway pods.",
            },
            "resources": resources_schema(),
            "serviceTemplate": {
                "type": "object",
                "description": "Additional settings for the Service.",
                "properties": {
                    "metadata": metadata_schema(),
                    "spec": {
                        "type": "object",
                        "properties": {
                            "loadBalancerIP": { "type": "string" },
                            "ipFamilyPolicy": {
                                "type": "string",
                                "enum": ["SingleStack", "PreferDualStack", "RequireDualStack"],
                            },
                        },
                    },
                },
            },
            "podTemplate": {
                "type": "object",
                "description": "Additional settings for the gateway pods.",
                "properties": { "metadata": metadata_schema(), "spec": pod_spec_schema() },
            },
        },
    })
}

fn pod_spec_schema() -> Value {
    json!({
        "type": "object",
        "properties": {
            "serviceAccountName": { "type": "string" },
            "securityContext": {
                "type": "object",
                "properties": { "fsGroup": { "type": "integer", "format": "int64" } },
            },
            "container": {
                "type": "object",
                "properties": {
                    "securityContext": {
                        "type": "object",
                        "properties": { "readOnlyRootFilesystem": { "type": "boolean" } },
                    },
                },
            },
        },
    })
}

fn metadata_schema() -> Value {
    let string_map = json!({ "type": "object", "additionalProperties": { "type": "string" } });
    json!({
        "type": "object",
        "properties": { "annotations": string_map, "labels": string_map },
    })
}

fn resources_schema() -> Value {
    let quantities = json!({
        "type": "object",
        "additionalProperties": {
            "anyOf": [{ "type": "integer" }, { "type": "string" }],
            "pattern": QUANTITY_PATTERN,
            "x-kubernetes-int-or-string": true,
        },
    });
    json!({
        "type": "object",
        "description": "Resource requests and limits of the gateway container. Replaces the defaults.",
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

fn status_schema() -> Value {
    json!({
        "type": "object",
        "properties": {
            "conditions": conditions_schema(),
            "loadBalancer": {
                "type": "object",
                "x-kubernetes-preserve-unknown-fields": true,
                "description": "Load balancer status, copied from the Service.",
            },
            "gateway": { "type": "string", "description": "Name of the MeshGateway that this instance serves." },
            "address": { "type": "string", "description": "Address at which clients reach the gateway." },
            "serving": { "type": "string", "description": "Number of ready pods out of the desired number, e.g. `2/3`." },
            "replicas": { "type": "integer", "format": "int32", "description": "Current number of pods." },
            "selector": { "type": "string", "description": "Label selector of the pods, used by autoscalers." },
        },
    })
}
