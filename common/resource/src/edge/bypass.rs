//! The ways around a policy that its owner has accepted.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::TargetReference;
use crate::hostname;
use crate::validation::FieldChecker;

const MAX_BYPASSES: usize = 64;

/// Where routes may reach a protected backend and path without the policy. Set at least one field.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct IntendedBypass {
    /// A hostname, a wildcard such as `*.example.com`, or `*` for the routes without hostnames. Defaults to
    /// all hostnames.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    /// The port of a listener. Defaults to all ports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u32>,
}

/// `has_open_routes` says whether routes can be exempt from the policy. Their rewrites are ways around it.
pub(super) fn check_bypasses(
    bypasses: &[IntendedBypass],
    targets: &[TargetReference],
    has_open_routes: bool,
    checker: &mut FieldChecker<'_>,
) {
    let is_whole_gateway = |target: &TargetReference| {
        matches!(target.kind.as_str(), "Gateway" | "MeshGateway")
            && target.section_name.is_none()
            && target.tags.is_empty()
    };
    let covers_all =
        !has_open_routes && !targets.is_empty() && targets.iter().all(is_whole_gateway);
    checker.reject_if(
        !bypasses.is_empty() && covers_all,
        "intendedBypasses",
        "has no effect, because no route of a gateway gets around its policy: use exemptRoutes, or target listeners",
    );
    let reason = format_args!("must have at most {MAX_BYPASSES} entries");
    checker.reject_if(bypasses.len() > MAX_BYPASSES, "intendedBypasses", reason);
    checker.each("intendedBypasses", bypasses, |bypass, checker| {
        checker.range("port", bypass.port, 1, 65_535);
        match &bypass.hostname {
            Some(name) => checker.reject_if(
                hostname::normalize(name).as_ref() != Some(name),
                "hostname",
                "must be a lowercase hostname, or a wildcard such as *.example.com",
            ),
            None => checker.reject_if(
                bypass.port.is_none(),
                "hostname",
                "must be set unless port is",
            ),
        }
    });
}
