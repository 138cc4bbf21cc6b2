//! Benchmarks how long it takes to render a proxy's configuration. Run it with
//! `cargo bench -p torii-pipeline`; it prints medians in milliseconds. Set `TORII_BENCH_ONLY` to
//! `gateway` or `application` to run only that part.

#![allow(
    clippy::unwrap_used,
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "a benchmark needs the clock and reads its settings from the environment"
)]

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Instant;

use torii_index::{Index, ProxyId};
use torii_pipeline::{Renderer, SidecarRenderer, render_gateway};
use torii_render::{DataplaneFeatures, DnsMode, TypeUrl};
use torii_resource::format::universal;
use torii_resource::{Resource, ResourceKey};
use torii_vip::VipLease;

const ROUNDS: usize = 51;

fn resource(yaml: &str) -> Arc<Resource> {
    let parsed = universal::parse(yaml, "bench").unwrap().remove(0).resource;
    Arc::new(Resource {
        key: parsed.key,
        labels: parsed.labels,
        spec: parsed.spec,
        created: torii_resource::Stamp::default(),
        modified: torii_resource::Stamp::default(),
    })
}

/// Returns a prefix route that sets a response header. Routes are spread over `services` backends.
fn route(i: usize, services: usize, value: &str) -> Arc<Resource> {
    let service = i % services;
    resource(&format!(
        "{{type: MeshGatewayRoute, name: route-{i}, selectors: [{{match: {{kuma.io/service: gw}}}}], conf: {{http: \
         {{rules: [{{matches: [{{path: {{match: PREFIX, value: /service/{i}}}}}], filters: [{{responseHeader: \
         {{set: [{{name: x-value, value: {value}}}]}}}}], backends: [{{destination: {{kuma.io/service: \
         svc-{service}}}}}]}}]}}}}}}"
    ))
}

fn gateway_resources(routes: usize, services: usize) -> Vec<Arc<Resource>> {
    let mut all = vec![
        resource(
            "{type: Dataplane, name: gw, networking: {address: 127.0.0.1, gateway: {type: BUILTIN, tags: \
             {kuma.io/service: gw}}}}",
        ),
        resource(
            "{type: MeshGateway, name: gw, selectors: [{match: {kuma.io/service: gw}}], conf: {listeners: [{port: \
             8080, protocol: HTTP}]}}",
        ),
    ];
    all.extend((0..services).map(|i| {
        resource(&format!(
            "{{type: Dataplane, name: svc-{i}, networking: {{address: 127.0.1.1, inbound: [{{port: 80, tags: \
             {{kuma.io/service: svc-{i}, kuma.io/protocol: http}}}}]}}}}"
        ))
    }));
    all.extend((0..routes).map(|i| route(i, services, "old")));
    all
}

fn changes(
    all: &[Arc<Resource>],
) -> impl Iterator<Item = (ResourceKey, Option<Arc<Resource>>)> + use<'_> {
    all.iter().map(|one| (one.key.clone(), Some(one.clone())))
}

fn median(mut round: impl FnMut(usize)) -> f64 {
    let mut times: Vec<f64> = (0..ROUNDS)
        .map(|i| {
            let start = Instant::now();
            round(i);
            start.elapsed().as_secs_f64() * 1000.0
        })
        .collect();
    times.sort_by(f64::total_cmp);
    times[ROUNDS / 2]
}

fn main() {
    let only = std::env::var("TORII_BENCH_ONLY").unwrap_or_default();
    let is_selected = |part: &str| only.is_empty() || only == part;
    if is_selected("gateway") {
        bench_gateways();
    }
    if is_selected("application") {
        for services in [1000, 10_000] {
            bench_sidecar(services, false);
            bench_sidecar(services, true);
        }
    }
}

fn bench_gateways() {
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "gw".to_owned(),
    };
    for services in [1, 500] {
        let all = gateway_resources(1000, services);
        let full_render_ms = median(|_| {
            let mut index = Index::new("");
            index.apply(changes(&all));
            assert!(render_gateway(&index.view(&id).unwrap()).errors.is_empty());
        });
        println!(
            "{full_render_ms:8.3} ms  1,000 routes to {services} services from scratch: index, view, render"
        );

        let mut index = Index::new("");
        index.apply(changes(&gateway_resources(500, services)));
        let mut before = render_gateway(&index.view(&id).unwrap()).resources;
        let variants = [route(250, services, "new"), route(250, services, "old")];
        let change_ms = median(|i| {
            let affected = index.apply(changes(&variants[i % 2..=i % 2]));
            assert_eq!(affected.proxies.len(), 1);
            let after = render_gateway(&index.view(&id).unwrap()).resources;
            assert!(
                after.get(TypeUrl::Route, "gw:HTTP:8080:*")
                    != before.get(TypeUrl::Route, "gw:HTTP:8080:*")
            );
            before = after;
        });
        println!(
            "{change_ms:8.3} ms  1 of 500 routes to {services} services changed: index, view, uncached render"
        );

        let mut renderer = Renderer::default();
        let mut before = renderer.render(&index.view(&id).unwrap()).resources;
        let cached_ms = median(|i| {
            let affected = index.apply(changes(std::slice::from_ref(&variants[(i + 1) % 2])));
            assert_eq!(affected.proxies.len(), 1);
            let after = renderer.render(&index.view(&id).unwrap()).resources;
            assert!(
                after.get(TypeUrl::Route, "gw:HTTP:8080:*")
                    != before.get(TypeUrl::Route, "gw:HTTP:8080:*")
            );
            before = after;
        });
        println!("{cached_ms:8.3} ms  same change with a cached render");
        let view = median(|_| drop(index.view(&id).unwrap()));
        println!("{view:8.3} ms  view only");
    }
}

fn instance(service: usize, port: usize) -> Arc<Resource> {
    resource(&format!(
        "{{type: Dataplane, name: svc-{service}, networking: {{address: 127.0.1.1, inbound: [{{port: {port}, tags: \
         {{kuma.io/service: svc-{service}, kuma.io/protocol: http}}}}]}}}}"
    ))
}

/// Returns the VIP lease of a service's hostname.
fn lease(service: usize) -> Arc<Resource> {
    let number = u32::try_from(service).unwrap();
    let lease = VipLease {
        name: format!("svc-{service}.mesh").into(),
        unused_since: None,
        lingers: false,
        origin: torii_vip::HostnameOrigin::default(),
    };
    Arc::new(lease.to_resource(Ipv4Addr::from_bits(0xf000_0001 + number)))
}

/// Benchmarks a sidecar that reaches `services` services through outbound ports or hostnames: a
/// full render, an endpoint change and a new service.
fn bench_sidecar(services: usize, by_name: bool) {
    let outbounds: Vec<String> = (0..services)
        .filter(|_| !by_name)
        .map(|i| {
            let port = 10_000 + i;
            format!("{{port: {port}, tags: {{kuma.io/service: svc-{i}}}}}")
        })
        .collect();
    let redirected = if by_name {
        ", transparentProxying: {redirectPortInbound: 15006, redirectPortOutbound: 15001}"
    } else {
        ""
    };
    let mut all = vec![resource(&format!(
        "{{type: Dataplane, name: app, networking: {{address: 127.0.0.1, gateway: {{type: DELEGATED, tags: \
         {{kuma.io/service: app}}}}, outbound: [{}]{redirected}}}}}",
        outbounds.join(", ")
    ))];
    all.extend((0..services).map(|i| instance(i, 80)));
    all.extend((0..services).filter(|_| by_name).map(lease));
    let mut index = Index::new("");
    index.apply(changes(&all));
    let id = ProxyId {
        mesh: "default".to_owned(),
        name: "app".to_owned(),
    };
    let features = DataplaneFeatures {
        dns: by_name.then_some(DnsMode::Port(15_053)),
        ..DataplaneFeatures::default()
    };
    let mut renderer = SidecarRenderer::default();
    let start = Instant::now();
    let view = index.sidecar(&id).unwrap();
    let mut last = renderer.render(view, None, features.clone()).resources;
    let full_render_ms = start.elapsed().as_secs_f64() * 1000.0;
    let mode = if by_name { "names" } else { "ports" };
    println!(
        "{full_render_ms:8.3} ms  sidecar with {services} services by {mode} from scratch: view, render"
    );
    let mut change = |label: &str, change: &dyn Fn(usize) -> Vec<Arc<Resource>>| {
        // Parse the documents outside the measurement.
        let all: Vec<_> = (0..ROUNDS).map(change).collect();
        let before = last.clone();
        let change_ms = median(|i| {
            index.apply(changes(&all[i]));
            let view = index.sidecar(&id).unwrap();
            last = renderer.render(view, None, features.clone()).resources;
        });
        assert!(last != before);
        println!("{change_ms:8.3} ms  {label}: index, view, render");
    };
    change("1 service changed", &|i| {
        vec![instance(services / 2, 81 + i)]
    });
    if by_name {
        change("1 service added", &|i| {
            let new = services + i;
            vec![instance(new, 80), lease(new)]
        });
    }
    let view = median(|_| drop(index.sidecar(&id).unwrap()));
    println!("{view:8.3} ms  view only");
}
