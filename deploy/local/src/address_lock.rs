//! Reserves a range of loopback addresses for a deployment by holding a listening socket in it.

use std::net::{Ipv4Addr, TcpListener};

use super::LocalError;

/// Lock port, distinct from all of Torii's ports.
const LOCK_PORT: u16 = 5699;
/// Lower ranges are reserved for manual use.
const FIRST_AUTO_NET: u8 = 16;

/// Reserves the addresses 127.0.NET.x until dropped.
#[derive(Debug)]
pub(super) struct AddressLock {
    pub(super) net: u8,
    _socket: TcpListener,
}

impl AddressLock {
    /// Reserves the given range, or the first free one.
    pub(super) fn acquire(net: Option<u8>) -> Result<Self, LocalError> {
        match net {
            Some(net) => Self::try_acquire(net).ok_or(LocalError::AddressesInUse { net }),
            None => (FIRST_AUTO_NET..=u8::MAX)
                .find_map(Self::try_acquire)
                .ok_or(LocalError::NoFreeAddresses {
                    first: FIRST_AUTO_NET,
                }),
        }
    }

    fn try_acquire(net: u8) -> Option<Self> {
        let socket = TcpListener::bind((Ipv4Addr::new(127, 0, net, 1), LOCK_PORT)).ok()?;
        Some(Self {
            net,
            _socket: socket,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_ranges_are_exclusive() {
        let first = AddressLock::acquire(None).unwrap();
        let second = AddressLock::acquire(None).unwrap();
        assert_ne!(first.net, second.net);
        assert!(matches!(
            AddressLock::acquire(Some(first.net)),
            Err(LocalError::AddressesInUse { .. })
        ));
    }
}
