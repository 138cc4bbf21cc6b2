//! Translates the MeshTraces of a proxy into tracing settings and a collector (targetref §4.8).

use torii_ir::name::MESH_TRACE_PREFIX;
use torii_ir::{self as ir, Diagnostics, Source, SpanTag, TracingProvider};
use torii_resource::kinds::MeshTrace;
use torii_resource::kinds::collector_address::CollectorUrl;
use torii_resource::kinds::mesh_trace::{
    TraceBackend, TraceBackendType, TraceConf, ZipkinEncoding,
};
use torii_resource::targetref::{MatchedPolicies, Merged};

use crate::policy::telemetry::{TelemetryProxy, report_error};

/// The tracing of one proxy.
#[derive(Clone, Debug)]
pub struct ProxyTracing {
    /// The collector that the settings refer to.
    pub collector: ir::Collector,
    settings: ir::Tracing,
    /// Whether Datadog's service name includes the direction.
    splits_service: bool,
}

impl ProxyTracing {
    /// Returns `None` if the policies have no backend, or an unusable one, which is reported. An
    /// invalid tag or percentage is reported and omitted.
    pub fn new(
        proxy: &TelemetryProxy<'_>,
        matched: &MatchedPolicies,
        report: &mut Diagnostics,
    ) -> Option<Self> {
        let merged = matched.proxy::<MeshTrace>()?;
        let backend = merged.conf.backends.as_ref()?.first()?;
        let list = Source::from(merged.origin("backends"));
        let source = list.resource.field(format!("{}[0]", list.field));
        let (collector, provider) = provider(proxy, &source, backend)
            .map_err(|reason| report_error(&source, reason, report))
            .ok()?;
        let mut sampling_sources = Vec::new();
        let percentages = merged.conf.sampling.percentages();
        let [sampling, client_sampling, random_sampling] = percentages.map(|(name, percentage)| {
            let source = Source::from(merged.origin(&format!("sampling.{name}")));
            let percentage = percentage.map_err(|reason| report_error(&source, reason, report));
            percentage.ok()?.inspect(|_| sampling_sources.push(source))
        });
        let settings = ir::Tracing {
            source,
            cluster: collector.cluster.clone(),
            sampling,
            client_sampling,
            random_sampling,
            sampling_sources,
            single_span: true,
            tags: tags(proxy, &merged, report),
            provider,
        };
        Some(Self {
            collector,
            settings,
            splits_service: backend
                .datadog
                .as_ref()
                .is_some_and(|datadog| datadog.split_service),
        })
    }

    /// Returns the settings of a sidecar's listener. `direction` is `INBOUND`, or `OUTBOUND_` and
    /// the destination.
    pub fn for_sidecar(&self, direction: &str) -> ir::Tracing {
        let mut settings = self.settings.clone();
        if let TracingProvider::Datadog { service } = &mut settings.provider
            && self.splits_service
        {
            *service = format!("{service}_{direction}");
        }
        settings
    }

    /// Returns the settings of a gateway's listeners, which add a span for the upstream request.
    pub(crate) fn for_gateway(&self) -> ir::Tracing {
        let mut settings = self.for_sidecar("INBOUND");
        settings.single_span = false;
        if let TracingProvider::Zipkin { split_spans, .. } = &mut settings.provider {
            *split_spans = true;
        }
        settings
    }
}

fn provider(
    proxy: &TelemetryProxy<'_>,
    source: &Source,
    backend: &TraceBackend,
) -> Result<(ir::Collector, TracingProvider), String> {
    let cluster = |provider: &str| format!("{MESH_TRACE_PREFIX}{provider}");
    let parse = |url: &str| CollectorUrl::parse(url).ok_or("url must be an http or https URL");
    let service = proxy.service.to_owned();
    match (
        backend.backend_type,
        &backend.zipkin,
        &backend.datadog,
        &backend.open_telemetry,
    ) {
        (TraceBackendType::Zipkin, Some(zipkin), ..) => {
            let url = parse(&zipkin.url)?;
            let mut collector = proxy.collector(source, cluster("zipkin"), &url.endpoint)?;
            // As in Kuma, the certificate is not verified, because the policy cannot name a CA.
            collector.tls = url.tls;
            let provider = TracingProvider::Zipkin {
                authority: url.endpoint.to_string(),
                path: url.path,
                protobuf: zipkin.api_version == ZipkinEncoding::HttpProto,
                trace_id_128bit: zipkin.trace_id_128bit,
                shared_span_context: Some(zipkin.shared_span_context),
                split_spans: false,
            };
            Ok((collector, provider))
        }
        (TraceBackendType::Datadog, _, Some(datadog), _) => {
            let url = parse(&datadog.url)?;
            let collector = proxy.collector(source, cluster("datadog"), &url.endpoint)?;
            Ok((collector, TracingProvider::Datadog { service }))
        }
        (TraceBackendType::OpenTelemetry, .., Some(target)) => {
            let (collector, url) =
                proxy.otlp_collector(source, target, "traces", |_| cluster("opentelemetry"))?;
            Ok((collector, TracingProvider::OpenTelemetry { service, url }))
        }
        _ => Err("the settings of the backend's type are missing".to_owned()),
    }
}

/// Returns the policy's tags, followed by those that identify the proxy and that it does not set.
fn tags(
    proxy: &TelemetryProxy<'_>,
    merged: &Merged<'_, TraceConf>,
    report: &mut Diagnostics,
) -> Vec<SpanTag> {
    let list = Source::from(merged.origin("tags"));
    let mut tags = Vec::new();
    for (index, tag) in merged.conf.tags.iter().enumerate() {
        let source = |field: &str| {
            list.resource
                .field(format!("{}[{index}]{field}", list.field))
        };
        let header = tag.header.as_ref();
        match tag.check() {
            Ok(()) => tags.push(SpanTag {
                source: Some(source("")),
                name: tag.name.clone(),
                header: header.map(|header| header.name.clone()),
                value: header
                    .map(|header| &header.default)
                    .or(tag.literal.as_ref())
                    .cloned()
                    .unwrap_or_default(),
            }),
            Err((field, reason)) => report_error(&source(field), reason, report),
        }
    }
    for (name, value) in proxy.attributes() {
        if tags.iter().all(|tag| tag.name != name) {
            tags.push(SpanTag {
                source: None,
                name: name.to_owned(),
                header: None,
                value,
            });
        }
    }
    tags
}
