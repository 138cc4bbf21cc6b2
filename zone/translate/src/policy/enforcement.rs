//! Translates the targetRef policies that protect a service or restrict its clients:
//! MeshTrafficPermission, MeshTLS, MeshPassthrough, MeshRateLimit and MeshFaultInjection.
//!
//! The first three fail closed. If one of them is invalid or has a field that this version does not
//! know, it may have been meant to deny anything, so it is reported and its strictest form applies.

use torii_ir::{
    ClientCondition, DiagnosticLocation, Diagnostics, Duration, ResourceRef, Source,
    SpiffeIdPattern,
};
use torii_resource::json_kind::GoDuration;
use torii_resource::kinds::{MeshPassthrough, MeshTLS, MeshTrafficPermission};
use torii_resource::tags::{SERVICE, Tags, match_rank};
use torii_resource::targetref::{
    InboundMatch, MatchedPolicies, PolicyRole, SpiffeIdMatchType, TargetKind, TargetRef,
    TargetRefPolicy,
};

/// A security rule that cannot be enforced as written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnenforcedRule {
    /// The field to correct.
    pub source: Source,
    /// The cause, the effect on traffic and the fix.
    pub reason: String,
}

impl UnenforcedRule {
    /// Reports the rule as an error of the listener `xds_name`.
    pub fn report(&self, xds_name: &str, report: &mut Diagnostics) {
        let location = DiagnosticLocation {
            xds_name,
            resource: &self.source.resource.key(),
        };
        report.error(location, &*self.source.field, &*self.reason);
    }
}

/// Returns why a MeshTrafficPermission, MeshTLS or MeshPassthrough cannot be applied, if so.
/// `effect` says what happens instead.
pub(super) fn check(policy: &TargetRefPolicy, effect: &str) -> Option<UnenforcedRule> {
    let violations = policy
        .invalid
        .clone()
        .or_else(|| Some(policy.spec::<MeshTrafficPermission>()?.violations()))
        .or_else(|| Some(policy.spec::<MeshTLS>()?.violations()))
        .or_else(|| Some(policy.spec::<MeshPassthrough>()?.violations()))?;
    let violation = violations.iter().next();
    let (field, cause) = violation
        .map(|violation| (&violation.field, &*violation.reason))
        .or_else(|| Some((policy.unknown_fields.first()?, "unknown field")))?;
    Some(UnenforcedRule {
        source: ResourceRef::from(policy).field(field.clone()),
        reason: format!(
            "{cause}. The policy cannot be enforced, so {effect}: correct or delete it"
        ),
    })
}

/// Returns the policies that a zone egress applies to an ExternalService with these tags. As in
/// Kuma, it ignores their zones and proxy types. Unlike in Kuma, it ignores the policies of
/// application namespaces, which do not own the service.
pub fn select_for_external(all: &MatchedPolicies, tags: &Tags) -> MatchedPolicies {
    all.filter(|policy| {
        let target = &policy.target;
        let is_selected = match target.kind {
            TargetKind::Mesh | TargetKind::MeshSubset => true,
            TargetKind::MeshService | TargetKind::MeshServiceSubset => {
                tags.get(SERVICE) == Some(&target.name)
            }
            _ => false,
        };
        // An egress applies only `from`.
        is_selected
            && policy.role == PolicyRole::System
            && policy.rules.is_empty()
            && match_rank(&target.tags, tags).is_some()
    })
}

/// Converts the reference of a `from` item.
pub(super) fn tagged_clients(target: &TargetRef) -> ClientCondition {
    let mut tags = target.tags.clone();
    if matches!(
        target.kind,
        TargetKind::MeshService | TargetKind::MeshServiceSubset
    ) {
        tags.insert(SERVICE.to_owned(), target.name.clone());
    }
    ClientCondition {
        tags,
        ..ClientCondition::default()
    }
}

/// Converts the conditions of a `rules` entry.
pub(super) fn identified_clients(conditions: &InboundMatch) -> ClientCondition {
    let spiffe_id = conditions.spiffe_id.as_ref().map(|id| match id.match_type {
        SpiffeIdMatchType::Exact => SpiffeIdPattern::Exact(id.value.clone()),
        SpiffeIdMatchType::Prefix => SpiffeIdPattern::Prefix(id.value.clone()),
    });
    ClientCondition {
        tags: Tags::new(),
        spiffe_id,
        sni: conditions.sni.as_ref().map(|sni| sni.value.clone()),
    }
}

/// Returns the SPIFFE ID that the conditions of a rate limit or fault require. Reports conditions
/// with a server name, which apply only to Kuma's Dataplane-based zone proxies.
pub(super) fn required_spiffe_id(
    policy: &TargetRefPolicy,
    field: &str,
    conditions: &InboundMatch,
    xds_name: &str,
    report: &mut Diagnostics,
) -> Option<SpiffeIdPattern> {
    let client = identified_clients(conditions);
    if client.sni.is_some() || client.spiffe_id.is_none() {
        let location = DiagnosticLocation {
            xds_name,
            resource: &policy.key,
        };
        let reason = "is not applied, because this policy can match clients only by their SPIFFE ID: use spiffeID without sni";
        report.error(location, format!("{field}.matches"), reason);
        return None;
    }
    client.spiffe_id
}

/// Reports a value that Envoy would reject.
pub(super) fn report_invalid(
    source: Source,
    reason: &str,
    xds_name: &str,
    report: &mut Diagnostics,
) {
    let reason = reason.to_owned();
    UnenforcedRule { source, reason }.report(xds_name, report);
}

/// Converts a duration, or returns `None` if it is negative.
pub(super) fn go_duration(value: GoDuration) -> Option<Duration> {
    let value = value.to_std()?;
    let nanos = i32::try_from(value.subsec_nanos()).ok()?;
    Duration::new(i64::try_from(value.as_secs()).ok()?, nanos)
}
