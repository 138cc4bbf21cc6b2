//! Names and their addresses that come and go, and who is told.

use std::net::Ipv4Addr;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_vip::{VipLease, VipLeases};

use super::around::resource;
use crate::index::Index;
use crate::model::ProxyId;

fn names(changes: crate::AffectedProxies) -> Vec<String> {
    changes.sidecars.into_iter().map(|id| id.name).collect()
}

fn put(index: &mut Index, yaml: &str) -> Vec<String> {
    let resource = resource(yaml);
    names(index.apply([(resource.key.clone(), Some(Arc::new(resource)))]))
}

#[test]
fn a_proxy_that_connections_are_led_to_hears_of_every_name_that_it_may_use() {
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
    let known = |index: &Index, name: &str| {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: name.to_owned(),
        };
        let client = index.sidecar(&id).unwrap().client.unwrap();
        let names = client.names.keys().map(ToString::to_string);
        (names.collect::<Vec<_>>(), client.reach.services.len())
    };
    assert_eq!(known(&index, "any"), (vec![], 1), "it has no address yet");

    let address = Ipv4Addr::new(240, 1, 2, 3);
    let lease = VipLease {
        name: "blue.mesh".into(),
        unused_since: None,
        lingers: false,
        origin: torii_vip::HostnameOrigin::default(),
    };
    let given: (ResourceKey, _) = (VipLeases::key(address), Arc::new(lease.resource(address)));
    let told = index.apply([(given.0.clone(), Some(given.1.clone()))]);
    assert_eq!(names(told), ["any"]);
    assert_eq!(known(&index, "any"), (vec!["blue.mesh".to_owned()], 1));
    assert_eq!(known(&index, "few"), (vec![], 0));
    assert!(index.apply([(given.0.clone(), Some(given.1))]).is_empty());

    let gateway = "{type: MeshGateway, mesh: beta, name: g, selectors: [{match: {kuma.io/service: xgw}}], conf: {listeners: [{port: \
                   9080, protocol: HTTP, crossMesh: true}]}}";
    assert!(put(&mut index, gateway).is_empty(), "it has no address yet");
    let lease = VipLease {
        name: "internal.g.beta.mesh".into(),
        ..lease
    };
    let address = Ipv4Addr::new(240, 1, 2, 4);
    let changed = Some(Arc::new(lease.resource(address)));
    let told = index.apply([(VipLeases::key(address), changed)]);
    assert_eq!(names(told), ["any"], "before anybody runs it");
    let outbound = "{type: VirtualOutbound, name: v, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: '{{.s}}.x', port: \
                    '80', parameters: [{name: s, tagKey: kuma.io/service}]}}";
    assert_eq!(put(&mut index, outbound), ["any", "few"]);

    // What is not in the state any more is gone here too.
    index.replace([]);
    put(&mut index, &client("any", ""));
    put(&mut index, service);
    assert_eq!(known(&index, "any").0, Vec::<String>::new());
}

#[test]
fn the_name_of_a_service_that_nobody_has_leads_to_nobody_until_it_is_forgotten() {
    let mut index = Index::new("east");
    let client = "{type: Dataplane, name: any, networking: {address: 127.0.1.1, gateway: {type: DELEGATED, tags: {kuma.io/service: \
                  any}}, transparentProxying: {redirectPortInbound: 1, redirectPortOutbound: 2}}}";
    put(&mut index, client);
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "any".to_owned(),
    };
    let mut told = |lingers| {
        let address = Ipv4Addr::new(240, 1, 2, 3);
        let lease = VipLease {
            name: "blue.mesh".into(),
            unused_since: Some(jiff::Timestamp::UNIX_EPOCH),
            lingers,
            origin: torii_vip::HostnameOrigin::default(),
        };
        let resource = Arc::new(lease.resource(address));
        let touched = index.apply([(VipLeases::key(address), Some(resource))]);
        assert_eq!(names(touched), ["any"]);
        let client = index.sidecar(&id).unwrap().client.unwrap();
        client
            .names
            .values()
            .map(|one| one.ports.clone())
            .collect::<Vec<_>>()
    };
    let ports = told(true);
    assert_eq!(ports[0][0].0, 80);
    assert_eq!(ports[0][0].1.tags()["kuma.io/service"], "blue");
    assert!(told(false).is_empty());
}

#[test]
fn names_are_looked_at_again_only_when_anything_gives_others() {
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
    let known = |index: &Index| {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "any".to_owned(),
        };
        index.sidecar(&id).unwrap().client.unwrap()
    };
    let before = known(&index);
    assert!(before.names.contains_key("blue.mesh"));
    // Another instance beside the first.
    assert_eq!(put(&mut index, &instance(2, "v1")), ["any", "blue-2"]);
    let after = known(&index);
    assert!(before.names.ptr_eq(&after.names));
    assert_eq!(after.reach.services["blue"].endpoints.len(), 2);
    assert_eq!(before.reach.services["blue"].endpoints.len(), 1);

    // Tags that nobody had give names to VirtualOutbounds.
    let outbound = "{type: VirtualOutbound, name: v, selectors: [{match: {kuma.io/service: '*'}}], conf: {host: '{{.v}}.x', port: \
                    '80', parameters: [{name: v, tagKey: version}]}}";
    put(&mut index, outbound);
    assert!(known(&index).names.contains_key("v1.x"));
    put(&mut index, &instance(2, "v2"));
    let both = known(&index).names;
    assert!(both.contains_key("v1.x") && both.contains_key("v2.x"));
    let key = ResourceKey::of::<torii_resource::kinds::Dataplane>("default", "blue-1");
    index.apply([(key, None)]);
    let left = known(&index).names;
    assert!(!left.contains_key("v1.x") && left.contains_key("v2.x"));
    assert!(Arc::ptr_eq(&left["v2.x"], &both["v2.x"]));
}

/// The address of a name is said to be unused by the global, which hears of it later. Whoever asks meanwhile must not be told that
/// there is no such name: that is remembered.
#[test]
fn a_name_stays_while_its_last_instance_is_replaced() {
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
        let resource = Arc::new(lease.resource(address));
        index.apply([(VipLeases::key(address), Some(resource))])
    };
    lease(&mut index, false, false);
    let names = |index: &Index| {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "any".to_owned(),
        };
        index.sidecar(&id).unwrap().client.unwrap().names
    };
    let before = names(&index);
    assert!(before.contains_key("blue.mesh"));
    let key = ResourceKey::of::<torii_resource::kinds::Dataplane>("default", "blue-1");
    index.apply([(key, None)]);
    assert!(names(&index).ptr_eq(&before), "it is gone for a moment");
    lease(&mut index, true, true);
    assert!(names(&index).ptr_eq(&before));
    lease(&mut index, true, false);
    assert!(names(&index).is_empty());
}

/// The same for a name that says the version, too, while the service has others.
#[test]
fn the_name_of_a_version_stays_while_its_last_instance_is_replaced() {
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
        let resource = Arc::new(lease.resource(address));
        index.apply([(VipLeases::key(address), Some(resource))])
    };
    lease(&mut index, false, false);
    let names = |index: &Index| {
        let id = ProxyId {
            mesh: "default".to_owned(),
            name: "any".to_owned(),
        };
        index.sidecar(&id).unwrap().client.unwrap().names
    };
    let before = names(&index);
    assert!(before.contains_key("v1.blue.x"));
    let key = ResourceKey::of::<torii_resource::kinds::Dataplane>("default", "blue-1");
    index.apply([(key, None)]);
    assert!(names(&index).ptr_eq(&before), "it is gone for a moment");
    lease(&mut index, true, true);
    assert!(names(&index).ptr_eq(&before));
    lease(&mut index, true, false);
    assert!(names(&index).is_empty());
}
