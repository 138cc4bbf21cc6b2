//! Tests which proxies are affected when hostnames and VIPs are added or removed.

use std::net::Ipv4Addr;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_vip::{VipLease, VipLeases};

use super::dependencies::resource;
use crate::index::Index;
use crate::model::ProxyId;

fn sidecar_names(changes: crate::AffectedProxies) -> Vec<String> {
    changes.sidecars.into_iter().map(|id| id.name).collect()
}

fn put(index: &mut Index, yaml: &str) -> Vec<String> {
    let resource = resource(yaml);
    sidecar_names(index.apply([(resource.key.clone(), Some(Arc::new(resource)))]))
}

#[test]
fn transparent_proxy_gets_every_reachable_hostname() {
    let mut index = Index::new("east");
    let client = |name: &str, reachable: &str| {
        format!(
            "{{type: Dataplane, name: {name}, networking: {{address: 127.0.1.1, gateway: {{type: DELEGATED, tags: \
             {{kuma.io/service: {name}}}}}, transparentProxying: {{redirectPortInbound: 1, redirectPortOutbound: 2, \
             reachableServices: [{reachable}]}}}}}}"
        )
    };
    put(&mut index, &client("any", ""));
    put(&mut index, &client("few", "green"));
    let service = "{type: Dataplane, name: blue-1, networking: {address: 127.0.1.2, inbound: [{port: 80, tags: {kuma.io/service: \
                   blue}}]}}";
    assert_eq!(put(&mut index, service), ["any", "blue-1"]);
    let visible = |index: &Index, name: &str| {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: name.to_owned(),
        };
        let client = index.sidecar(&id).unwrap().outbound.unwrap();
        let names = client.hostnames.keys().map(ToString::to_string);
        (names.collect::<Vec<_>>(), client.upstreams.services.len())
    };
    assert_eq!(
        visible(&index, "any"),
        (vec![], 1),
        "the hostname has no VIP yet"
    );

    let address = Ipv4Addr::new(240, 1, 2, 3);
    let lease = VipLease {
        name: "blue.mesh".into(),
        unused_since: None,
        lingers: false,
        origin: torii_vip::HostnameOrigin::default(),
    };
    let stored: (ResourceKey, _) = (
        VipLeases::key(address),
        Arc::new(lease.to_resource(address)),
    );
    let affected = index.apply([(stored.0.clone(), Some(stored.1.clone()))]);
    assert_eq!(sidecar_names(affected), ["any"]);
    assert_eq!(visible(&index, "any"), (vec!["blue.mesh".to_owned()], 1));
    assert_eq!(visible(&index, "few"), (vec![], 0));
    assert!(index.apply([(stored.0.clone(), Some(stored.1))]).is_empty());

    let gateway = "{type: MeshGateway, mesh: beta, name: g, selectors: [{match: {kuma.io/service: xgw}}], conf: {listeners: [{port: \
                   9080, protocol: HTTP, crossMesh: true}]}}";
    assert!(
        put(&mut index, gateway).is_empty(),
        "the hostname has no VIP yet"
    );
    let lease = VipLease {
        name: "internal.g.beta.mesh".into(),
        ..lease
    };
    let address = Ipv4Addr::new(240, 1, 2, 4);
    let changed = Some(Arc::new(lease.to_resource(address)));
    let affected = index.apply([(VipLeases::key(address), changed)]);
    assert_eq!(
        sidecar_names(affected),
        ["any"],
        "the hostname resolves before the gateway has proxies"
    );
    let outbound = "{type: VirtualOutbound, name: v, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: '{{.s}}.x', port: \
                    '80', parameters: [{name: s, tagKey: kuma.io/service}]}}";
    assert_eq!(put(&mut index, outbound), ["any", "few"]);

    // Leases that are missing from the replacement state are removed too.
    index.replace([]);
    put(&mut index, &client("any", ""));
    put(&mut index, service);
    assert_eq!(visible(&index, "any").0, Vec::<String>::new());
}

#[test]
fn removed_service_hostname_resolves_while_lingering() {
    let mut index = Index::new("east");
    let client = "{type: Dataplane, name: any, networking: {address: 127.0.1.1, gateway: {type: DELEGATED, tags: {kuma.io/service: \
                  any}}, transparentProxying: {redirectPortInbound: 1, redirectPortOutbound: 2}}}";
    put(&mut index, client);
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "any".to_owned(),
    };
    let mut ports_after = |lingers| {
        let address = Ipv4Addr::new(240, 1, 2, 3);
        let lease = VipLease {
            name: "blue.mesh".into(),
            unused_since: Some(jiff::Timestamp::UNIX_EPOCH),
            lingers,
            origin: torii_vip::HostnameOrigin::default(),
        };
        let resource = Arc::new(lease.to_resource(address));
        let affected = index.apply([(VipLeases::key(address), Some(resource))]);
        assert_eq!(sidecar_names(affected), ["any"]);
        let client = index.sidecar(&id).unwrap().outbound.unwrap();
        client
            .hostnames
            .values()
            .map(|outbound| outbound.ports.clone())
            .collect::<Vec<_>>()
    };
    let ports = ports_after(true);
    assert_eq!(ports[0][0].0, 80);
    assert_eq!(ports[0][0].1.tags()["kuma.io/service"], "blue");
    assert!(ports_after(false).is_empty());
}

#[test]
fn hostnames_are_recomputed_only_when_sources_change() {
    let mut index = Index::new("east").with_placeholders();
    let client = "{type: Dataplane, name: any, networking: {address: 127.0.1.1, gateway: {type: DELEGATED, tags: {kuma.io/service: \
                  any}}, transparentProxying: {redirectPortInbound: 1, redirectPortOutbound: 2}}}";
    put(&mut index, client);
    let instance = |number: u8, version: &str| {
        format!(
            "{{type: Dataplane, name: blue-{number}, networking: {{address: 127.0.1.{number}, inbound: [{{port: 80, tags: \
             {{kuma.io/service: blue, version: {version}}}}}]}}}}"
        )
    };
    put(&mut index, &instance(1, "v1"));
    let visible = |index: &Index| {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "any".to_owned(),
        };
        index.sidecar(&id).unwrap().outbound.unwrap()
    };
    let before = visible(&index);
    assert!(before.hostnames.contains_key("blue.mesh"));
    // Add a second instance with the same tags.
    assert_eq!(put(&mut index, &instance(2, "v1")), ["any", "blue-2"]);
    let after = visible(&index);
    assert!(before.hostnames.ptr_eq(&after.hostnames));
    assert_eq!(after.upstreams.services["blue"].endpoints.len(), 2);
    assert_eq!(before.upstreams.services["blue"].endpoints.len(), 1);

    // A new tag set makes VirtualOutbounds generate new hostnames.
    let outbound = "{type: VirtualOutbound, name: v, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: '{{.v}}.x', port: \
                    '80', parameters: [{name: v, tagKey: version}]}}";
    put(&mut index, outbound);
    assert!(visible(&index).hostnames.contains_key("v1.x"));
    put(&mut index, &instance(2, "v2"));
    let both = visible(&index).hostnames;
    assert!(both.contains_key("v1.x") && both.contains_key("v2.x"));
    let key = ResourceKey::of::<torii_resource::kinds::Dataplane>("default", "blue-1");
    index.apply([(key, None)]);
    let remaining = visible(&index).hostnames;
    assert!(!remaining.contains_key("v1.x") && remaining.contains_key("v2.x"));
    assert!(Arc::ptr_eq(&remaining["v2.x"], &both["v2.x"]));
}

/// The global control plane marks the lease as unused only later. Clients must not get NXDOMAIN in
/// the meantime, because they would cache it.
#[test]
fn hostname_survives_replacement_of_last_instance() {
    let mut index = Index::new("east");
    let client = "{type: Dataplane, name: any, networking: {address: 127.0.1.1, gateway: {type: DELEGATED, tags: {kuma.io/service: \
                  any}}, transparentProxying: {redirectPortInbound: 1, redirectPortOutbound: 2}}}";
    put(&mut index, client);
    let instance = "{type: Dataplane, name: blue-1, networking: {address: 127.0.1.2, inbound: [{port: 80, tags: {kuma.io/service: \
                    blue}}]}}";
    put(&mut index, instance);
    let lease = |index: &mut Index, unused: bool, lingers| {
        let address = Ipv4Addr::new(240, 1, 2, 3);
        let lease = VipLease {
            name: "blue.mesh".into(),
            unused_since: unused.then_some(jiff::Timestamp::UNIX_EPOCH),
            lingers,
            origin: torii_vip::HostnameOrigin::default(),
        };
        let resource = Arc::new(lease.to_resource(address));
        index.apply([(VipLeases::key(address), Some(resource))])
    };
    lease(&mut index, false, false);
    let names = |index: &Index| {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "any".to_owned(),
        };
        index.sidecar(&id).unwrap().outbound.unwrap().hostnames
    };
    let before = names(&index);
    assert!(before.contains_key("blue.mesh"));
    let key = ResourceKey::of::<torii_resource::kinds::Dataplane>("default", "blue-1");
    index.apply([(key, None)]);
    assert!(
        names(&index).ptr_eq(&before),
        "the hostname must not disappear briefly"
    );
    lease(&mut index, true, true);
    assert!(names(&index).ptr_eq(&before));
    lease(&mut index, true, false);
    assert!(names(&index).is_empty());
}

/// The same applies to a hostname that includes the version, while the service has other versions.
#[test]
fn versioned_hostname_survives_replacement_of_last_instance() {
    let mut index = Index::new("east");
    let client = "{type: Dataplane, name: any, networking: {address: 127.0.1.1, gateway: {type: DELEGATED, tags: {kuma.io/service: \
                  any}}, transparentProxying: {redirectPortInbound: 1, redirectPortOutbound: 2}}}";
    put(&mut index, client);
    let outbound = "{type: VirtualOutbound, name: v, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: '{{.v}}.{{.s}}.x', \
                    port: '80', parameters: [{name: s, tagKey: kuma.io/service}, {name: v, tagKey: version}]}}";
    put(&mut index, outbound);
    for number in [1, 2] {
        let instance = format!(
            "{{type: Dataplane, name: blue-{number}, networking: {{address: 127.0.1.{number}, inbound: [{{port: 80, tags: \
             {{kuma.io/service: blue, version: v{number}}}}}]}}}}"
        );
        put(&mut index, &instance);
    }
    let lease = |index: &mut Index, unused: bool, lingers| {
        let address = Ipv4Addr::new(240, 1, 2, 3);
        let lease = VipLease {
            name: "v1.blue.x".into(),
            unused_since: unused.then_some(jiff::Timestamp::UNIX_EPOCH),
            lingers,
            origin: torii_vip::HostnameOrigin::default(),
        };
        let resource = Arc::new(lease.to_resource(address));
        index.apply([(VipLeases::key(address), Some(resource))])
    };
    lease(&mut index, false, false);
    let names = |index: &Index| {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "any".to_owned(),
        };
        index.sidecar(&id).unwrap().outbound.unwrap().hostnames
    };
    let before = names(&index);
    assert!(before.contains_key("v1.blue.x"));
    let key = ResourceKey::of::<torii_resource::kinds::Dataplane>("default", "blue-1");
    index.apply([(key, None)]);
    assert!(
        names(&index).ptr_eq(&before),
        "the hostname must not disappear briefly"
    );
    lease(&mut index, true, true);
    assert!(names(&index).ptr_eq(&before));
    lease(&mut index, true, false);
    assert!(names(&index).is_empty());
}
