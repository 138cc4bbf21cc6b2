use crate::kinds::test_util::{kuma_violations, strict_fields, warned_fields};

fn document(top: &str, to: &str, conf: &str) -> String {
    format!(
        "type: MeshLoadBalancingStrategy\nmesh: default\nname: l\nspec: {{targetRef: {top}, to: [{{targetRef: {to}, default: {conf}}}]}}"
    )
}

const MESH: &str = "{kind: Mesh}";

#[test]
fn invalid_policy_is_rejected_with_field_path() {
    for (top, to, conf, expected) in [
        (MESH, MESH, "{}", &[][..]),
        (
            "{kind: MeshGateway, name: g}",
            "{kind: MeshService, name: a}",
            "{loadBalancer: {type: Random}}",
            &[
                "targetRef.kind: value 'MeshService' is not supported, only Mesh is allowed if loadBalancer is set",
            ],
        ),
        (
            MESH,
            "{kind: MeshHTTPRoute, name: r}",
            "{hashPolicies: [{type: Header}], loadBalancer: {type: Random}}",
            &[
                "default.hashPolicies[0].header: must be defined",
                "default.loadBalancer: field is not allowed when targetRef.kind is MeshHTTPRoute, only hashPolicies is supported",
            ],
        ),
        (
            MESH,
            MESH,
            "{hashPolicies: [], loadBalancer: {type: Maglev, maglev: {hashPolicies: [{type: Cookie, cookie: {name: a, path: b}}]}}}",
            &[
                "default.loadBalancer.maglev.hashPolicies[0].cookie.path: must be an absolute path",
                "default.loadBalancer.maglev.hashPolicies: hashPolicies already specified in the root level",
            ],
        ),
        (
            MESH,
            "{kind: MeshService, name: a, sectionName: http}",
            "{localityAwareness: {localZone: {affinityTags: [{key: a, weight: 1}, {key: b}]}, \
             crossZone: {failover: [{to: {type: Only}}, {to: {type: Any, zones: [a]}}], failoverThreshold: {percentage: 0}}}}",
            &[
                "default.localityAwareness.localZone.affinityTags: all or none affinity tags should have weight",
                "default.localityAwareness.crossZone: must not be set: MeshService traffic is local",
                "default.localityAwareness.crossZone.failover[0].to.zones: must not be empty when type is Only",
                "default.localityAwareness.crossZone.failover[1].to.zones: must be empty when type is Any",
                "default.localityAwareness.crossZone.failoverThreshold.percentage: must be greater than 0",
            ],
        ),
    ] {
        let expected = expected.iter().map(|text| format!("spec.to[0].{text}"));
        assert_eq!(
            kuma_violations(&document(top, to, conf)),
            Vec::from_iter(expected),
            "{conf}"
        );
    }
}

#[test]
fn values_that_envoy_rejects_fail_strict_validation() {
    let conf = "{loadBalancer: {type: Maglev, maglev: {tableSize: 49}, ringHash: {minRingSize: 2, maxRingSize: 1}}, \
                localityAwareness: {localZone: {affinityTags: [{key: a, weight: 4294967290}, {key: b, weight: 5}]}}}";
    let expected = [
        "loadBalancer.ringHash.maxRingSize",
        "loadBalancer.maglev.tableSize",
        "localityAwareness.localZone.affinityTags",
    ];
    assert_eq!(
        strict_fields(&document(MESH, MESH, conf)),
        expected.map(|field| format!("spec.to[0].default.{field}"))
    );
}

#[test]
fn hash_policies_in_load_balancer_cause_warning() {
    let conf = "{loadBalancer: {type: RingHash, ringHash: {hashPolicies: []}}}";
    assert_eq!(
        warned_fields(&document(MESH, MESH, conf)),
        ["spec.to[0].default.loadBalancer.ringHash.hashPolicies"]
    );
}
