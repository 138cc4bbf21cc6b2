//! MeshTLS: the mTLS mode of inbounds, and the TLS versions and ciphers of the mesh
//! (targetref §4.11).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::json_kind::JsonKind;
use crate::kind::{AdmissionContext, Descriptor, SyncFlags};
use crate::targetref::validate::TargetRules;
use crate::targetref::{TargetItem, TargetKind, TargetRef, TargetRefKind};
use crate::validation::{FieldChecker, check_spec};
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
        check_spec(|checker| {
            let has_from = !self.from.is_empty();
            let has_rules = !self.rules.is_empty();
            let rules = TargetRules::DATAPLANES.inbound(has_from || has_rules);
            let top = checker.top_level(self.target_ref.as_ref(), rules);
            checker.rules_exclude_from(has_rules, has_from);
            checker.each("rules", &self.rules, |rule, checker| {
                check_conf(&rule.default, top, &mut checker.at("default"))
            });
            checker.items("from", &self.from, &[TargetKind::Mesh], |conf, checker| {
                check_conf(conf, top, checker)
            });
        })
    }
}

fn check_conf(conf: &MeshTlsConf, top: TargetKind, checker: &mut FieldChecker<'_>) {
    let mesh_wide = [
        ("tlsCiphers", !conf.tls_ciphers.is_empty()),
        ("tlsVersion", conf.tls_version.is_some()),
    ];
    for (field, is_set) in mesh_wide {
        let reason =
            format_args!("{field} can only be defined with top level targetRef kind: Mesh");
        checker.reject_if(is_set && top != TargetKind::Mesh, field, reason);
    }
    let is_known = |cipher: &MeshTlsCipher| CIPHERS.contains(&cipher.0.as_str());
    let reason = format_args!("\"tlsCiphers\" must be one of {CIPHERS:?}");
    checker.reject_if(!conf.tls_ciphers.iter().all(is_known), "tlsCiphers", reason);
    checker.optional("tlsVersion", conf.tls_version, MeshTlsVersions::check);
}

impl MeshTlsVersions {
    pub(super) fn check(self, checker: &mut FieldChecker<'_>) {
        let is_reversed = self.max != MeshTlsVersion::Auto && self.min > self.max;
        checker.reject_if(is_reversed, "min", "min version must be lower than max");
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
        check_spec(|checker| {
            checker.deprecated_from(!spec.from.is_empty());
            checker.deprecated_target(spec.target_ref.as_ref());
        })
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
