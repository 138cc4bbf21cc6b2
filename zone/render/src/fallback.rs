//! A listener, an extension of one or a cluster without what it can serve without: for Envoys that refuse it as it is.

use bytes::Bytes;
use prost::{Message, Name};

use torii_proto::descriptor;
use torii_proto::envoy::config::cluster::v3::Cluster;
use torii_proto::envoy::config::core::v3::TypedExtensionConfig;
use torii_proto::envoy::config::listener::v3::Listener;
use torii_proto::envoy::config::listener::v3::filter::ConfigType;
use torii_proto::envoy::extensions::filters::network::http_connection_manager::v3::HttpConnectionManager;
use torii_proto::envoy::extensions::filters::network::tcp_proxy::v3::TcpProxy;
use torii_proto::envoy::google::protobuf::Any;

use crate::resource::{TypeUrl, XdsResource, XdsResourceVersion};
use crate::wire;

/// The same listener, or extension of one, without access logs and traces, or the same cluster without the logs of its health
/// checks; none when it has none of these. Envoy refuses the whole resource for a file that it cannot open, and has no other
/// when it has just started.
pub fn without_logs(of: TypeUrl, part: &XdsResource) -> Option<XdsResource> {
    let message = match of {
        TypeUrl::Listener => listener(&part.body)?,
        TypeUrl::ExtensionConfig => {
            let mut message = TypedExtensionConfig::decode(part.body.clone()).ok()?;
            let had = message.typed_config.as_mut().is_some_and(filter);
            had.then(|| message.encode_to_vec())?
        }
        TypeUrl::Cluster => {
            let mut message = Cluster::decode(part.body.clone()).ok()?;
            let checks = message.health_checks.iter_mut();
            let logs = checks.map(|check| std::mem::take(&mut check.event_logger).len());
            (logs.sum::<usize>() > 0).then(|| message.encode_to_vec())?
        }
        _ => return None,
    };
    let body = Bytes::from(descriptor::canonical(of.as_str(), &message).ok()?);
    Some(XdsResource {
        version: XdsResourceVersion::of(&body),
        body,
        ..part.clone()
    })
}

fn listener(body: &Bytes) -> Option<Vec<u8>> {
    let mut message = Listener::decode(body.clone()).ok()?;
    let mut had = !std::mem::take(&mut message.access_log).is_empty();
    let chains = message.filter_chains.iter_mut();
    let chains = chains.chain(&mut message.default_filter_chain);
    for one in chains.flat_map(|chain| &mut chain.filters) {
        if let Some(ConfigType::TypedConfig(config)) = &mut one.config_type {
            had |= filter(config);
        }
    }
    had.then(|| message.encode_to_vec())
}

/// Takes them out of a network filter. Tells whether there were any.
fn filter(config: &mut Any) -> bool {
    let managed = take(config, |manager: &mut HttpConnectionManager| {
        let traced = manager.tracing.take().is_some();
        !std::mem::take(&mut manager.access_log).is_empty() || traced
    });
    managed
        || take(config, |proxy: &mut TcpProxy| {
            !std::mem::take(&mut proxy.access_log).is_empty()
        })
}

/// Takes something out of a configuration of this type. Tells whether there was anything.
fn take<M: Message + Name + Default>(config: &mut Any, out: impl Fn(&mut M) -> bool) -> bool {
    if config.type_url != M::type_url() {
        return false;
    }
    let Ok(mut message) = M::decode(config.value.as_slice()) else {
        return false;
    };
    let had = out(&mut message);
    if had {
        *config = wire::any(&message);
    }
    had
}
