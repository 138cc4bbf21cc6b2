//! Checks that existing Kuma documents are admitted unchanged, except for Kubernetes-only kinds.

use torii_resource::format::{FormatError, universal};
use torii_resource::{Mode, admit};

const DOCUMENTS: &str = include_str!("kuma_documents.yaml");

#[test]
fn kuma_documents_are_admitted_unchanged() {
    let documents = universal::parse(DOCUMENTS, "kuma_documents.yaml").unwrap();
    assert_eq!(documents.len(), 9);
    for document in documents {
        let mode = match document.resource.kind.descriptor.name {
            "Dataplane" => Mode::Zone("east".to_owned()),
            _ => Mode::Global,
        };
        let admitted = admit(&document.resource, None, &mode);
        assert!(admitted.is_ok(), "{}: {admitted:?}", document.resource.key);
    }
}

#[test]
fn gateway_instance_is_rejected_with_kubernetes_hint() {
    let instance = "apiVersion: kuma.io/v1alpha1\nkind: MeshGatewayInstance\n\
                    metadata: {name: edge, namespace: web}\nspec: {replicas: 1, tags: {kuma.io/service: edge}}\n";
    match universal::parse(instance, "instance.yaml") {
        Err(error @ FormatError::Invalid(_)) => {
            assert!(error.to_string().contains("Kubernetes zone"), "{error}");
        }
        other => panic!("{other:?}"),
    }
}
