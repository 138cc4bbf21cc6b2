//! MeshTLS: the mTLS mode of inbounds, and the TLS versions and ciphers of the mesh
//! (targetref §4.11).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::{self, TargetRules};
use crate::targetref::{TargetItem, TargetKind, TargetRef, TargetRefKind};
use crate::violation::Violations;

/// The `MeshTLS` kind.
#[derive(Clone, Copy, Debug)]
pub struct MeshTLS;

/// Configures the mTLS connections between proxies.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshTlsSpec {
    /// The proxies. Defaults to the whole mesh.
    pub target_ref: Option<TargetRef>,
    /// The settings, for clients of kind Mesh. Deprecated in favor of `rules`.
    pub from: Vec<TargetItem<MeshTlsConf>>,
    /// The settings. Later entries override earlier ones.
    pub rules: Vec<MeshTlsRule>,
}

/// An entry of `rules`, which applies to all clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default)]
pub struct MeshTlsRule {
    /// The settings.
    pub default: MeshTlsConf,
}

/// The settings of mTLS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct MeshTlsConf {
    /// The allowed TLS versions. Only in a policy for the whole mesh.
    pub tls_version: Option<MeshTlsVersions>,
    /// The allowed cipher suites of TLS 1.2. Only in a policy for the whole mesh.
    pub tls_ciphers: Vec<MeshTlsCipher>,
    /// Whether inbounds also accept plaintext. Defaults to the mode of the Mesh's CA backend.
    pub mode: Option<MeshTlsMode>,
}

/// Which connections an inbound accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
pub enum MeshTlsMode {
    /// mTLS from proxies of the mesh, and anything else without checking permissions.
    Permissive,
    /// Only mTLS from proxies of the mesh.
    Strict,
}

/// A range of TLS versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct MeshTlsVersions {
    /// The lowest version.
    pub min: MeshTlsVersion,
    /// The highest version.
    pub max: MeshTlsVersion,
}

/// A TLS version.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema,
)]
pub enum MeshTlsVersion {
    /// Envoy's default.
    #[default]
    #[serde(rename = "TLSAuto")]
    Auto,
    /// TLS 1.0.
    #[serde(rename = "TLS10")]
    Tls10,
    /// TLS 1.1.
    #[serde(rename = "TLS11")]
    Tls11,
    /// TLS 1.2.
    #[serde(rename = "TLS12")]
    Tls12,
    /// TLS 1.3.
    #[serde(rename = "TLS13")]
    Tls13,
}

const CIPHERS: [&str; 6] = [
    "ECDHE-ECDSA-AES128-GCM-SHA256",
    "ECDHE-ECDSA-AES256-GCM-SHA384",
    "ECDHE-ECDSA-CHACHA20-POLY1305",
    "ECDHE-RSA-AES128-GCM-SHA256",
    "ECDHE-RSA-AES256-GCM-SHA384",
    "ECDHE-RSA-CHACHA20-POLY1305",
];

/// The OpenSSL name of a cipher suite.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[schemars(extend("enum" = CIPHERS))]
pub struct MeshTlsCipher(pub String);

impl MeshTlsSpec {
    /// Validates the spec. Zones do so too, because a Kuma control plane may have accepted it.
    pub fn violations(&self) -> Violations {
        let mut violations = Violations::new();
        let target = self.target_ref.clone().unwrap_or_default();
        let kinds = [
            TargetKind::Mesh,
            TargetKind::MeshSubset,
            TargetKind::Dataplane,
        ];
        let rules = TargetRules {
            inbound: !self.from.is_empty() || !self.rules.is_empty(),
            ..TargetRules::kinds(&kinds)
        };
        validate::target("spec.targetRef", &target, rules, &mut violations);
        if !self.from.is_empty() && !self.rules.is_empty() {
            violations.add("spec", "field 'from' must be empty when 'rules' is defined");
        }
        for (index, rule) in self.rules.iter().enumerate() {
            let path = format!("spec.rules[{index}].default");
            validate_conf(&path, &rule.default, target.kind, &mut violations);
        }
        for (index, item) in self.from.iter().enumerate() {
            let path = format!("spec.from[{index}].targetRef");
            let rules = TargetRules::kinds(&[TargetKind::Mesh]);
            validate::target(&path, &item.target_ref, rules, &mut violations);
            let path = format!("spec.from[{index}].default");
            validate_conf(&path, &item.default, target.kind, &mut violations);
        }
        violations
    }
}

fn validate_conf(path: &str, conf: &MeshTlsConf, top: TargetKind, violations: &mut Violations) {
    let mesh_wide = [
        ("tlsCiphers", !conf.tls_ciphers.is_empty()),
        ("tlsVersion", conf.tls_version.is_some()),
    ];
    for (field, is_set) in mesh_wide {
        if is_set && top != TargetKind::Mesh {
            let reason = format!("{field} can only be defined with top level targetRef kind: Mesh");
            violations.add(format!("{path}.{field}"), reason);
        }
    }
    let is_known = |cipher: &MeshTlsCipher| CIPHERS.contains(&cipher.0.as_str());
    if !conf.tls_ciphers.iter().all(is_known) {
        let reason = format!("\"tlsCiphers\" must be one of {CIPHERS:?}");
        violations.add(format!("{path}.tlsCiphers"), reason);
    }
    let MeshTlsVersions { min, max } = conf.tls_version.unwrap_or_default();
    if max != MeshTlsVersion::Auto && min > max {
        let reason = "min version must be lower than max";
        violations.add(format!("{path}.tlsVersion.min"), reason);
    }
}

impl JsonKind for MeshTLS {
    type Spec = MeshTlsSpec;

    const SYSTEM_NAMESPACE_ONLY: bool = false;
    const DESCRIPTOR: Descriptor =
        Descriptor::json("MeshTLS", "meshtlses", &["mtls"], SyncFlags::BOTH);

    fn validate(spec: &Self::Spec, _: &AdmissionContext<'_>) -> Violations {
        spec.violations()
    }

    fn warnings(spec: &Self::Spec) -> Violations {
        let mut warnings = Violations::new();
        if !spec.from.is_empty() {
            warnings.add(
                "spec.from",
                "'from' field is deprecated, use 'rules' instead",
            );
        }
        validate::warn_deprecated_target(spec.target_ref.as_ref(), &mut warnings);
        warnings
    }
}

impl TargetRefKind for MeshTLS {
    type Conf = MeshTlsConf;

    const GATEWAY_TARGET_SYSTEM_ONLY: bool = false;
}

#[cfg(test)]
mod tests {
    use crate::kinds::test_util::kuma_fields;

    #[test]
    fn violations_have_kumas_field_paths() {
        let cases: [(&str, &[&str]); 3] = [
            (
                "rules: [{default: {tlsVersion: {min: TLS13}, tlsCiphers: [ECDHE-RSA-AES128-GCM-SHA256]}}]",
                &[],
            ),
            (
                "rules: [{default: {tlsVersion: {min: TLS13, max: TLS12}, tlsCiphers: [RC4]}}]",
                &[
                    "spec.rules[0].default.tlsCiphers",
                    "spec.rules[0].default.tlsVersion.min",
                ],
            ),
            (
                "targetRef: {kind: Dataplane}, from: [{targetRef: {kind: MeshSubset}, default: {tlsVersion: {}}}]",
                &[
                    "spec.from[0].targetRef.kind",
                    "spec.from[0].default.tlsVersion",
                ],
            ),
        ];
        for (spec, fields) in cases {
            let yaml = format!("type: MeshTLS\nname: p\nspec: {{{spec}}}");
            assert_eq!(kuma_fields(&yaml), fields, "{spec}");
        }
    }
}
