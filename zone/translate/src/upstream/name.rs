//! Builds cluster names.

use sha2::{Digest, Sha256};

use torii_ir::name::service_of_cluster;
use torii_resource::tags::{SERVICE, Tags};

/// Returns the cluster name for a destination on a virtual host with these tags (gateway-xds §4.2).
pub fn cluster(service: &str, destination: &Tags, host: &Tags) -> String {
    if host.is_empty() && destination.len() == 1 && !may_collide(service) {
        return service.to_owned();
    }
    let mut hash = Sha256::new();
    for (key, value) in destination.iter().chain(host) {
        hash.update(key);
        hash.update(value);
    }
    let digest = hash.finalize();
    let mut name = String::with_capacity(service.len() + 17);
    name.push_str(service);
    name.push('-');
    for byte in &digest[..8] {
        for digit in [byte >> 4, byte & 0xf] {
            name.push(char::from_digit(u32::from(digit), 16).unwrap_or_default());
        }
    }
    name
}

/// Returns whether a service name could collide with another cluster's name. Local application and
/// collector clusters contain a colon, and clusters of destinations with additional tags end in a
/// hash.
fn may_collide(service: &str) -> bool {
    service.contains(':') || service_of_cluster(service) != service
}

/// Returns the name of a cluster in an ingress or egress, which serves all meshes: `MESH:CLUSTER`, or
/// just a generated name that starts with its mesh. These are Kuma's names. A Kuma that takes a proxy
/// back removes the clusters with other names while the old listener still uses them.
pub fn in_zone_proxy(mesh: &str, cluster: &str, is_generated: bool) -> String {
    if is_generated && split_zone_proxy_cluster(cluster) == Some((mesh, cluster)) {
        return cluster.to_owned();
    }
    format!("{mesh}:{cluster}")
}

/// Reverses [`in_zone_proxy`], and returns the mesh and the cluster.
pub fn split_zone_proxy_cluster(name: &str) -> Option<(&str, &str)> {
    let generated = || Some((name.split_once('_')?.0, name));
    name.split_once(':').or_else(generated)
}

/// Returns the service name of a destination.
pub fn service(destination: &Tags) -> Option<&str> {
    destination
        .get(SERVICE)
        .map(String::as_str)
        .filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use torii_resource::tags::Tags;

    use super::{cluster, service, service_of_cluster};

    fn tags(pairs: &[(&str, &str)]) -> Tags {
        pairs
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()))
            .collect()
    }

    fn cluster_name(host: &[(&str, &str)], destination: &[(&str, &str)]) -> String {
        let destination = tags(destination);
        cluster(service(&destination).unwrap(), &destination, &tags(host))
    }

    #[test]
    fn cluster_of_a_zone_proxy_names_its_mesh() {
        for (mesh, cluster, is_generated, name) in [
            ("a", "a_web___msvc_80", true, "a_web___msvc_80"),
            ("a", "a_web___msvc_80", false, "a:a_web___msvc_80"),
            ("a_b", "a_b_web___msvc_80", true, "a_b:a_b_web___msvc_80"),
        ] {
            assert_eq!(super::in_zone_proxy(mesh, cluster, is_generated), name);
            assert_eq!(super::split_zone_proxy_cluster(name), Some((mesh, cluster)));
        }
    }

    #[test]
    fn cluster_names_match_kuma() {
        let host = [
            ("kuma.io/service", "gateway-default"),
            ("port", "http/8080"),
        ];
        for (service, name) in [
            ("echo-service", "echo-service-9f149ed9e14091ca"),
            ("api-service", "api-service-4508437668c35ed8"),
            ("external-httpbin", "external-httpbin-8490df2e58a77ae0"),
            ("echo-mirror", "echo-mirror-3dd740a2de879d4c"),
            ("exact-service", "exact-service-6c25eaca226749f3"),
            ("prefix-service", "prefix-service-bfa07e23a84b267b"),
        ] {
            assert_eq!(cluster_name(&host, &[("kuma.io/service", service)]), name);
        }
        assert_eq!(
            cluster_name(
                &host,
                &[
                    ("kuma.io/service", "echo-mirror"),
                    ("kuma.io/zone", "development")
                ]
            ),
            "echo-mirror-90205ae37cc0294e"
        );
    }

    #[test]
    fn service_of_cluster_strips_hash() {
        let hashed = cluster_name(&[("port", "http/8080")], &[("kuma.io/service", "echo-svc")]);
        assert_eq!(service_of_cluster(&hashed), "echo-svc");
        assert_eq!(service_of_cluster("echo-svc"), "echo-svc");
        assert_eq!(service_of_cluster("localhost:8080"), "localhost:8080");
    }

    #[test]
    fn cluster_name_is_service_name_without_other_tags() {
        assert_eq!(cluster_name(&[], &[("kuma.io/service", "echo")]), "echo");
    }

    #[test]
    fn service_names_do_not_collide_with_other_clusters() {
        for service in ["localhost:8080", "tracing:z", "echo-9f149ed9e14091ca"] {
            let cluster = cluster_name(&[], &[("kuma.io/service", service)]);
            assert_ne!(cluster, service);
            assert_eq!(service_of_cluster(&cluster), service);
        }
    }
}
