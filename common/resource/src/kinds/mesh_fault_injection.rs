//! MeshFaultInjection: delays, aborts and bandwidth limits of HTTP requests (targetref §4.6).

use schemars::JsonSchema;
use serde::Deserialize;

use crate::json_kind::{GoDuration, IntOrString, JsonKind};
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{CLIENT_TARGETS, TargetRules};
use crate::targetref::{RuleItem, TargetItem, TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, check_spec};
use crate::violation::Violations;

/// The `MeshFaultInjection` kind.
#[derive(Clone, Copy, Debug)]
pub struct MeshFaultInjection;

/// Injects faults into HTTP requests, to test how applications handle them.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshFaultInjectionSpec {
    /// The inbounds or gateway listeners. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The faults of inbounds, by the tags of the client. The last item that matches applies.
    pub from: Vec<TargetItem<FaultConf>>,
    /// The faults of builtin gateways, for destinations of kind Mesh.
    pub to: Vec<TargetItem<FaultConf>>,
    /// The faults of inbounds, by the SPIFFE ID of the client. Every entry that matches applies.
    pub rules: Vec<RuleItem<FaultConf>>,
}

/// The faults for a group of requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FaultConf {
    /// The faults, which apply in order. An empty list turns off those of a less specific policy.
    pub http: Option<Vec<HttpFaultConf>>,
}

/// Faults that each affect their own share of the requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct HttpFaultConf {
    /// Responds without forwarding the request.
    pub abort: Option<AbortFault>,
    /// Delays the request.
    pub delay: Option<DelayFault>,
    /// Slows down the response.
    pub response_bandwidth: Option<BandwidthFault>,
}

/// A response from the proxy itself.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AbortFault {
    /// The status, from 200 to 599.
    pub http_status: i32,
    /// The share of requests, from 0 to 100.
    pub percentage: IntOrString,
}

/// A delay before the request is forwarded.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct DelayFault {
    /// The length of the delay.
    pub value: GoDuration,
    /// The share of requests, from 0 to 100.
    pub percentage: IntOrString,
}

/// A limit on the speed of the response.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub struct BandwidthFault {
    /// An integer followed by kbps, Mbps or Gbps, such as `50Mbps`.
    pub limit: String,
    /// The share of requests, from 0 to 100.
    pub percentage: IntOrString,
}

impl BandwidthFault {
    /// Returns the limit in kbps, or `None` if it is malformed or zero.
    pub fn kbps(&self) -> Option<u32> {
        let (number, factor) = [("kbps", 1), ("Mbps", 1_000), ("Gbps", 1_000_000)]
            .into_iter()
            .find_map(|(unit, factor)| Some((self.limit.strip_suffix(unit)?, factor)))?;
        let number: u32 = number.strip_suffix(' ').unwrap_or(number).parse().ok()?;
        (number > 0).then(|| number.saturating_mul(factor))
    }
}

/// Kuma's paths have the index after the name of the fault, as in `http.abort[0]`.
fn check_conf(conf: &FaultConf, checker: &mut FieldChecker<'_>) {
    let mut checker = checker.at("http");
    for (index, faults) in conf.http.iter().flatten().enumerate() {
        let abort = faults.abort.as_ref();
        let delay = faults.delay.as_ref();
        let bandwidth = faults.response_bandwidth.as_ref();
        // Kuma accepts 100 to 199, which Envoy rejects.
        let status = abort.map(|abort| abort.http_status);
        checker
            .at_index("abort", index)
            .range("httpStatus", status, 200, 599);
        checker
            .at_index("delay", index)
            .non_negative_duration("value", delay.map(|delay| delay.value));
        if bandwidth.is_some_and(|bandwidth| bandwidth.kbps().is_none()) {
            checker
                .at_index("responseBandwidth", index)
                .reject("limit", "must be in kbps/Mbps/Gbps units");
        }
        for (fault, percentage) in [
            ("abort", abort.map(|fault| &fault.percentage)),
            ("delay", delay.map(|fault| &fault.percentage)),
            (
                "responseBandwidth",
                bandwidth.map(|fault| &fault.percentage),
            ),
        ] {
            checker
                .at_index(fault, index)
                .percentage("percentage", percentage);
        }
    }
}

impl JsonKind for MeshFaultInjection {
    type Spec = MeshFaultInjectionSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor = Descriptor::json(
        "MeshFaultInjection",
        "meshfaultinjections",
        &["mfi"],
        SyncFlags::BOTH,
    );

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        check_spec(|checker| {
            let top = spec.target_ref.as_ref();
            let has_from = !spec.from.is_empty();
            let has_rules = !spec.rules.is_empty();
            checker.top_level(top, TargetRules::LISTENERS.inbound(has_from || has_rules));
            checker.rules_exclude_from(has_rules, has_from);
            checker.rules(&spec.rules, |rule, checker| {
                check_conf(&rule.default, checker)
            });
            checker.directed_items(top, &spec.to, &spec.from, CLIENT_TARGETS, check_conf);
        })
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        check_spec(|checker| {
            let reason = "'from' field is deprecated; keep it while the mesh has a Kuma zone, and otherwise use 'rules' with SPIFFE-based 'matches'";
            checker.reject_if(!spec.from.is_empty(), "from", reason);
            checker.deprecated_target(spec.target_ref.as_ref());
        })
    }
}

impl TargetRefKind for MeshFaultInjection {
    type Conf = FaultConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = true;
    const LISTENER_FIELDS: &'static [&'static str] = &["http"];

    fn check_producer(_: &Self::Spec, _: &str) -> Violations {
        Violations::new()
    }
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::kuma_fields;

    #[test]
    fn violations_have_kumas_field_paths() {
        let cases: [(&str, &[&str]); 3] = [
            (
                "rules: [{default: {http: [{responseBandwidth: {limit: 50 Mbps, percentage: '0.5'}}]}}]",
                &[],
            ),
            (
                "rules: [{default: {http: [{}, {abort: {httpStatus: 600, percentage: 101}, responseBandwidth: {limit: 5mbps, percentage: 1}}]}}]",
                &[
                    "spec.rules[0].default.http.abort[1].httpStatus",
                    "spec.rules[0].default.http.responseBandwidth[1].limit",
                    "spec.rules[0].default.http.abort[1].percentage",
                ],
            ),
            (
                "targetRef: {kind: Dataplane}, to: [{targetRef: {kind: Mesh}}]",
                &["spec.to"],
            ),
        ];
        for (spec, fields) in cases {
            let yaml = format!("type: MeshFaultInjection\nname: p\nspec: {{{spec}}}");
            assert_eq!(kuma_fields(&yaml), fields, "{spec}");
        }
    }
}
