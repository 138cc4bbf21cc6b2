//! The DNS server beside a proxy: names of the mesh from a table, everything else from the machine's own servers.
//!
//! [`DnsTable`], the wire format and what is answered to a packet (`decide`) do no I/O. Where the table and the list of servers
//! come from is the caller's business: both may change while the server runs. Nothing is cached, and no answer of others is
//! changed, but one that leads into the mesh: only we know the address there.

mod handler;
mod server;
mod table;
mod upstream;
mod wire;

pub use server::{DnsServer, DnsSources};
pub use table::{DnsTable, DnsTableError, Suffix};
