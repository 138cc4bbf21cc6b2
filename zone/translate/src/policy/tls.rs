//! Translates MeshTLS into the mTLS mode of an inbound and the TLS parameters of mesh connections
//! (targetref §4.11).

use torii_ir::{self as ir, Source, TlsLimits};
use torii_resource::kinds::MeshTLS;
use torii_resource::kinds::mesh_tls::{MeshTlsMode, MeshTlsVersion, MeshTlsVersions};
use torii_resource::targetref::MatchedPolicies;

use crate::policy::enforcement::{UnenforcedRule, check};

/// Returns the policies that cannot be applied. Their inbounds are strict.
pub fn problems(matched: &MatchedPolicies) -> impl Iterator<Item = UnenforcedRule> {
    matched
        .of_kind::<MeshTLS>()
        .iter()
        .filter_map(|policy| check(policy, "the selected inbounds accept only mTLS"))
}

fn mode_with_source(matched: &MatchedPolicies) -> Option<(MeshTlsMode, Source)> {
    if let Some(problem) = problems(matched).next() {
        return Some((MeshTlsMode::Strict, problem.source));
    }
    let merged = matched.inbound::<MeshTLS>()?;
    Some((merged.conf.mode?, merged.origin("mode").into()))
}

/// Returns the mode of an inbound that these policies select, or `None` for that of the Mesh.
pub fn mode(matched: &MatchedPolicies) -> Option<MeshTlsMode> {
    mode_with_source(matched).map(|(mode, _)| mode)
}

/// Returns the field that makes an inbound strict, if a policy does.
pub(super) fn strict_source(matched: &MatchedPolicies) -> Option<Source> {
    let (mode, source) = mode_with_source(matched)?;
    (mode == MeshTlsMode::Strict).then_some(source)
}

/// Returns the limits on the mTLS connections of a proxy, or `None` for Envoy's defaults.
pub fn limits(matched: &MatchedPolicies) -> Option<TlsLimits> {
    matched.of_kind::<MeshTLS>().first()?;
    let valid = matched.filter(|policy| {
        policy
            .spec::<MeshTLS>()
            .is_some_and(|spec| spec.violations().is_empty())
    });
    let merged = valid.inbound::<MeshTLS>()?;
    let MeshTlsVersions { min, max } = merged.conf.tls_version.unwrap_or_default();
    let ciphers: Vec<_> = merged
        .conf
        .tls_ciphers
        .iter()
        .map(|cipher| cipher.0.clone())
        .collect();
    let field = match (min, max) {
        (MeshTlsVersion::Auto, MeshTlsVersion::Auto) if ciphers.is_empty() => return None,
        (MeshTlsVersion::Auto, MeshTlsVersion::Auto) => "tlsCiphers",
        _ => "tlsVersion",
    };
    Some(TlsLimits {
        source: merged.origin(field).into(),
        min: version(min),
        // Envoy's default for clients is TLS 1.2, which would leave no version.
        max: if min == MeshTlsVersion::Tls13 {
            version(min)
        } else {
            version(max)
        },
        ciphers,
    })
}

/// Translates a range of TLS versions.
pub(crate) fn versions(range: MeshTlsVersions) -> ir::MeshTlsVersions {
    ir::MeshTlsVersions {
        min: version(range.min),
        max: version(range.max),
    }
}

fn version(version: MeshTlsVersion) -> ir::MeshTlsVersion {
    match version {
        MeshTlsVersion::Auto => ir::MeshTlsVersion::Auto,
        MeshTlsVersion::Tls10 => ir::MeshTlsVersion::Tls10,
        MeshTlsVersion::Tls11 => ir::MeshTlsVersion::Tls11,
        MeshTlsVersion::Tls12 => ir::MeshTlsVersion::Tls12,
        MeshTlsVersion::Tls13 => ir::MeshTlsVersion::Tls13,
    }
}
