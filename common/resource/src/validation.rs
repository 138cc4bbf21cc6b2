//! Field validators shared by several kinds (resources §3.2). Messages that clients match on are
//! identical to Kuma's.

mod host;
mod scalar;
mod tags;

pub(crate) use host::{
    address_error, advertised_address_error, check_admin_port, check_optional_address,
    hostname_error, is_host, is_host_port, is_ip, is_local, is_lower_dns_name, is_url_path,
    require_address, split_host_port, url_with_port_error,
};
pub(crate) use scalar::{
    envoy_duration, envoy_header, is_header_name, is_simple_duration, is_zero, percentage, port,
    port_in_range, positive_duration, required_duration, simple_duration,
};
pub(crate) use tags::{
    TagRules, check_connection, check_connection_any_tags, check_each_selector, check_protocol,
    check_selector_list, check_selectors, check_tags, is_tag_name,
};

/// The reason for a missing value.
pub(crate) const CANNOT_BE_EMPTY: &str = "cannot be empty";
