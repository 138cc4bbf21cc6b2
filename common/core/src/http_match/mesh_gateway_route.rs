//! Converts the match of a MeshGatewayRoute to an [`HttpMatch`].

use torii_proto::kuma::mesh::v1alpha1::HttpMethod;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::Match;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::header::MatchType as HeaderType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::path::MatchType as PathType;
use torii_proto::kuma::mesh::v1alpha1::mesh_gateway_route::http_route::r#match::query::MatchType as QueryType;

use crate::http_match::{HeaderMatch, HttpMatch, PathMatch, QueryMatch, ValueMatch};

impl From<&Match> for HttpMatch {
    /// A match without a path is the prefix `/`, so its other conditions determine its precedence
    /// (gateway-xds §3.3). The values are not validated.
    fn from(spec: &Match) -> Self {
        let path = spec
            .path
            .as_ref()
            .map_or((PathType::Prefix, ""), |path| (path.r#match(), &path.value));
        let headers = spec.headers.iter().map(|header| HeaderMatch {
            name: header.name.clone(),
            value: match header.r#match() {
                HeaderType::Exact => ValueMatch::Exact(header.value.clone()),
                HeaderType::Regex => ValueMatch::Regex(header.value.clone()),
                HeaderType::Present => ValueMatch::Present,
                HeaderType::Absent => ValueMatch::Absent,
            },
        });
        let query = spec.query_parameters.iter().map(|query| QueryMatch {
            name: query.name.clone(),
            value: match query.r#match() {
                QueryType::Exact => ValueMatch::Exact(query.value.clone()),
                QueryType::Regex => ValueMatch::Regex(query.value.clone()),
            },
        });
        Self {
            path: match path {
                (PathType::Exact, path) => PathMatch::Exact(path.to_owned()),
                (PathType::Regex, path) => PathMatch::Regex(path.to_owned()),
                (PathType::Prefix, path) => {
                    PathMatch::Prefix(path.trim_end_matches('/').to_owned())
                }
            },
            method: (spec.method() != HttpMethod::None).then(|| spec.method().as_str_name()),
            headers: headers.collect(),
            query: query.collect(),
        }
    }
}
