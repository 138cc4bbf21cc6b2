//! Checks the clusters that verify their servers with the trust store of the proxy's host.

use torii_ir::{self as ir, DiagnosticLocation, Diagnostics};
use torii_resource::Kind as _;
use torii_resource::kinds::ExternalService;

/// Returns whether a proxy that may have no trust store can serve a cluster, and reports an error if
/// not.
pub fn check(
    name: &str,
    cluster: &ir::Cluster,
    system_ca: Option<&str>,
    report: &mut Diagnostics,
) -> bool {
    if let (None, Some(endpoint)) = (system_ca, cluster.system_verified_endpoints().next()) {
        let location = DiagnosticLocation {
            xds_name: name,
            resource: &endpoint.source.resource.key(),
        };
        let reason = "requests fail because the proxy has no system trust store to verify the server: set caCert, or install ca-certificates on the proxy's host and restart the proxy";
        let field = if endpoint.source.resource.kind == ExternalService::DESCRIPTOR.name {
            "networking.tls.caCert"
        } else {
            "spec.tls.verification.caCert"
        };
        report.error(location, field, reason);
        return false;
    }
    if let (None, Some(tls)) = (system_ca, cluster.system_verified_service()) {
        let location = DiagnosticLocation {
            xds_name: name,
            resource: &tls.source.resource.key(),
        };
        let reason = "requests fail because the proxy has no system trust store to verify the server: set caCertificateRefs, or install ca-certificates on the proxy's host and restart the proxy";
        report.error(location, "spec.validation.wellKnownCACertificates", reason);
        return false;
    }
    true
}
