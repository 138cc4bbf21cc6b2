//! Settings of a Mesh.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use prost_types::value::Kind as Value;

use torii_proto::kuma::mesh::v1alpha1::mesh::mesh_services::Mode;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway::Listener;
use torii_proto::kuma::mesh::v1alpha1::{
    CertificateAuthorityBackend, LoggingBackend, Mesh, TracingBackend,
};
use torii_proto::kuma::system::v1alpha1::DataSource;
use torii_resource::{Resource, kinds, mesh_ca};

/// A decoded Mesh. A missing Mesh is treated as one with an empty spec.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MeshSettings {
    /// Name of the mesh.
    pub name: Arc<str>,
    /// Spec of the Mesh.
    pub spec: Mesh,
}

impl MeshSettings {
    /// Returns the settings of a Mesh that does not exist.
    pub(crate) fn empty(name: &str) -> Self {
        Self {
            name: Arc::from(name),
            spec: Mesh::default(),
        }
    }

    /// Decodes a Mesh.
    ///
    /// # Errors
    /// Fails if the spec is not a valid Mesh.
    pub(crate) fn decode(resource: &Resource) -> Result<Self, prost::DecodeError> {
        Ok(Self {
            name: Arc::from(resource.key.name.as_str()),
            spec: resource.decode::<kinds::Mesh>()?,
        })
    }

    /// Returns the enabled CA backend, or `None` if mTLS is disabled.
    pub fn mtls(&self) -> Option<&CertificateAuthorityBackend> {
        let mtls = self.spec.mtls.as_ref()?;
        mtls.backends
            .iter()
            .find(|backend| backend.name == mtls.enabled_backend && !backend.name.is_empty())
    }

    /// Returns whether `secret` holds the certificate or the key of the enabled CA.
    pub(crate) fn is_ca_secret(&self, secret: &str) -> bool {
        let secrets = self
            .mtls()
            .map(|backend| mesh_ca::referenced_secrets(&self.name, backend));
        let mut secrets = secrets.iter().flatten();
        secrets.any(|key| key.name == secret)
    }

    /// Returns whether traffic that leaves the zone goes through the ZoneEgress.
    pub fn uses_zone_egress(&self) -> bool {
        self.mtls().is_some()
            && self
                .spec
                .routing
                .as_ref()
                .is_some_and(|routing| routing.zone_egress)
    }

    /// Returns whether MeshExternalServices are denied by default.
    pub fn forbids_external_services(&self) -> bool {
        let routing = self.spec.routing.as_ref();
        routing.is_some_and(|routing| routing.default_forbid_mesh_external_service_access)
    }

    /// Returns `meshServices.mode`.
    pub fn services_mode(&self) -> Mode {
        let settings = self.spec.mesh_services.as_ref();
        settings.map_or(Mode::Disabled, |settings| settings.mode())
    }

    /// Returns whether endpoints in the local zone are preferred.
    pub fn prefers_local_zone(&self) -> bool {
        self.spec
            .routing
            .as_ref()
            .is_some_and(|routing| routing.locality_aware_load_balancing)
    }

    /// Returns the logging backend `name`, or the default backend if `name` is empty.
    pub fn logging(&self, name: &str) -> Option<&LoggingBackend> {
        let logging = self.spec.logging.as_ref()?;
        let name = if name.is_empty() {
            &logging.default_backend
        } else {
            name
        };
        logging.backends.iter().find(|backend| backend.name == name)
    }

    /// Returns the tracing backend `name`, or the default backend if `name` is empty.
    pub fn tracing(&self, name: &str) -> Option<&TracingBackend> {
        let tracing = self.spec.tracing.as_ref()?;
        let name = if name.is_empty() {
            &tracing.default_backend
        } else {
            name
        };
        tracing.backends.iter().find(|backend| backend.name == name)
    }

    /// Returns the source of the enabled CA's certificates (mesh-traffic §1.2, §1.3), or `None` if
    /// mTLS is disabled or the backend specifies no usable source.
    pub(crate) fn ca(&self) -> Option<CaSource> {
        let backend = self.mtls()?;
        if backend.r#type == "builtin" {
            let name = format!("{}.ca-builtin-cert-{}", self.name, backend.name);
            return Some(CaSource::Secret(name));
        }
        let source = backend.conf.as_ref()?.fields.get("cert")?;
        let Some(Value::StructValue(source)) = &source.kind else {
            return None;
        };
        let text = |field: &str| match source.fields.get(field)?.kind.as_ref()? {
            Value::StringValue(text) => Some(text.clone()),
            _ => None,
        };
        if let Some(name) = text("secret") {
            return Some(CaSource::Secret(name));
        }
        if let Some(pem) = text("inlineString") {
            return Some(CaSource::Inline(pem.into_bytes()));
        }
        let bytes = BASE64.decode(text("inline")?).ok()?;
        Some(CaSource::Inline(bytes))
    }
}

/// Where a CA's certificates are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CaSource {
    /// In the Secret with this name.
    Secret(String),
    /// Inline in the Mesh, as PEM.
    Inline(Vec<u8>),
}

/// Returns the data sources of a listener's certificates.
pub(crate) fn certificates(listener: &Listener) -> &[DataSource] {
    listener.tls.as_ref().map_or(&[], |tls| &tls.certificates)
}
