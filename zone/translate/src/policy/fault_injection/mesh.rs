//! Translates MeshFaultInjection for inbounds and gateway listeners (targetref §4.6).

use torii_ir::{self as ir, ClientCondition, Diagnostics, Fault, Percentage, Source};
use torii_resource::json_kind::IntOrString;
use torii_resource::kinds::MeshFaultInjection;
use torii_resource::kinds::mesh_fault_injection::HttpFaultConf;
use torii_resource::targetref::{Destination, Layer, MatchedPolicies};

use crate::policy::enforcement::{go_duration, report_invalid, required_spiffe_id, tagged_clients};

/// Faults for the requests of some clients.
#[derive(Debug)]
pub struct ClientFaults {
    /// The clients. Never has a server name.
    pub client: ClientCondition,
    /// The clients that a stronger item applies to instead. Each has tags.
    pub except: Vec<ClientCondition>,
    /// Every entry applies, in order.
    pub faults: Vec<ir::FaultInjection>,
}

/// Translates the policies that select an inbound of the listener `xds_name`.
pub(super) fn inbound(
    matched: &MatchedPolicies,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Vec<ClientFaults> {
    let mut by_identity = Vec::new();
    let mut by_tags = Vec::new();
    let mut has_rules = false;
    for policy in matched.of_kind::<MeshFaultInjection>() {
        let Some(spec) = policy.spec::<MeshFaultInjection>() else {
            continue;
        };
        has_rules |= !spec.rules.is_empty();
        for (layer, rule) in Layer::all(policy, &policy.rules).zip(&spec.rules) {
            let list = rule.default.http.as_deref().unwrap_or_default();
            let faults = translate(list, layer.origin("http").into(), xds_name, report);
            let ids = rule.matches.iter().filter_map(|entry| {
                required_spiffe_id(policy, &layer.item.field, entry, xds_name, report)
            });
            let for_all = rule.matches.is_empty().then_some(None);
            by_identity.extend(ids.map(Some).chain(for_all).map(|spiffe_id| ClientFaults {
                client: ClientCondition {
                    spiffe_id,
                    ..ClientCondition::default()
                },
                except: Vec::new(),
                faults: faults.clone(),
            }));
        }
        for (layer, item) in Layer::all(policy, &policy.from).zip(&spec.from) {
            if let Some(list) = &item.default.http {
                let faults = translate(list, layer.origin("http").into(), xds_name, report);
                add_stronger(&mut by_tags, tagged_clients(&item.target_ref), faults);
            }
        }
    }
    by_identity.sort_by_key(|entry| match entry.client.spiffe_id {
        Some(ir::SpiffeIdPattern::Exact(_)) => 0,
        Some(ir::SpiffeIdPattern::Prefix(_)) => 1,
        None => 2,
    });
    if has_rules { by_identity } else { by_tags }
}

/// Adds a `from` item, whose list replaces those of the earlier items for its clients.
fn add_stronger(
    items: &mut Vec<ClientFaults>,
    client: ClientCondition,
    faults: Vec<ir::FaultInjection>,
) {
    items.retain(|weaker| {
        !client
            .tags
            .iter()
            .all(|(key, value)| weaker.client.tags.get(key) == Some(value))
    });
    for weaker in items.iter_mut() {
        if weaker.client.is_compatible_with(&client) {
            weaker.except.push(client.clone());
        }
    }
    items.push(ClientFaults {
        client,
        except: Vec::new(),
        faults,
    });
}

/// Returns the faults of a gateway listener, or `None` if no policy has a list for it.
pub(crate) fn listener(
    matched: &MatchedPolicies,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<Vec<ir::FaultInjection>> {
    let merged = matched.to::<MeshFaultInjection>(Destination::Any, &[])?;
    let list = merged.conf.http.as_ref()?;
    Some(translate(
        list,
        merged.origin("http").into(),
        xds_name,
        report,
    ))
}

/// Translates the list at `source`. If Envoy would reject an entry, none is applied, because a
/// partial experiment could be mistaken for the complete one.
fn translate(
    list: &[HttpFaultConf],
    source: Source,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Vec<ir::FaultInjection> {
    let mut all = Vec::new();
    for (index, conf) in list.iter().enumerate() {
        let source = source.resource.field(format!("{}[{index}]", source.field));
        match entry(conf, source.clone()) {
            Ok(faults) => all.extend(faults),
            Err(cause) => {
                let reason = format!("no fault is injected: {cause}");
                report_invalid(source, &reason, xds_name, report);
                return Vec::new();
            }
        }
    }
    all
}

/// Returns `None` if the entry never injects a fault.
fn entry(conf: &HttpFaultConf, source: Source) -> Result<Option<ir::FaultInjection>, &'static str> {
    let mut delay = None;
    let mut abort = None;
    let mut bandwidth_kbps = None;
    if let Some(spec) = conf.delay.as_ref().filter(|spec| spec.value.nanos != 0) {
        let value = go_duration(spec.value)
            .and_then(ir::Duration::nonzero)
            .ok_or("delay.value must be at least 1ms")?;
        delay = fault(value, &spec.percentage)?;
    }
    if let Some(spec) = &conf.abort {
        let status = u32::try_from(spec.http_status)
            .ok()
            .filter(|status| (200..600).contains(status))
            .ok_or("abort.httpStatus must be between 200 and 599")?;
        abort = fault(status, &spec.percentage)?;
    }
    if let Some(spec) = &conf.response_bandwidth {
        let cause =
            "responseBandwidth.limit must be a positive integer followed by kbps, Mbps or Gbps";
        bandwidth_kbps = fault(spec.kbps().ok_or(cause)?, &spec.percentage)?;
    }
    let has_fault = delay.is_some() || abort.is_some() || bandwidth_kbps.is_some();
    Ok(has_fault.then_some(ir::FaultInjection {
        source,
        delay,
        abort,
        bandwidth_kbps,
    }))
}

/// Returns `None` if the fault never occurs.
fn fault<T>(value: T, percentage: &IntOrString) -> Result<Option<Fault<T>>, &'static str> {
    let percentage = percentage.to_f64().ok_or("percentage must be a number")?;
    Ok(Percentage::new(percentage).map(|percentage| Fault { value, percentage }))
}
