//! DNS proxy for sidecars. Answers queries for mesh hostnames from a table and forwards all others
//! to the host's upstream resolvers.
//!
//! [`DnsTable`], the wire format and the query handler (`handle_query`) do no I/O. The caller
//! supplies the table and the resolver list, and both can change while the server runs. Nothing is
//! cached. Upstream responses are relayed unchanged, except for a CNAME that points to a mesh
//! hostname, because only this server knows its address.

mod handler;
mod server;
mod table;
mod upstream;
mod wire;

pub use server::{DnsRefreshRequest, DnsServer, DnsSources};
pub use table::{DnsTable, DnsTableError, Suffix};
