//! Signs a certificate after copying the CA's subject byte for byte into its issuer field.
//!
//! rcgen builds the rest of the certificate but cannot reproduce every distinguished name. It keeps
//! only one value of a repeated attribute, such as the two domain components in many corporate CAs,
//! and chain building then fails.

use rcgen::{PublicKeyData, SignatureAlgorithm, SigningKey};

use super::key::CaKey;

const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;

/// A placeholder for the CA key that lets rcgen build the certificate without signing it.
pub(super) struct PlaceholderSigner<'a>(pub(super) &'a CaKey);

impl PublicKeyData for PlaceholderSigner<'_> {
    fn der_bytes(&self) -> &[u8] {
        self.0.der_bytes()
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl SigningKey for PlaceholderSigner<'_> {
    fn sign(&self, _message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}

/// Replaces the issuer of `certificate` and signs it with `key`. Returns `None` if the certificate
/// is malformed or signing fails.
pub(super) fn sign(certificate: &[u8], issuer: &[u8], key: &CaKey) -> Option<Vec<u8>> {
    let (_, certificate, _) = split_element(certificate)?;
    let (_, to_be_signed, rest) = split_element(certificate)?;
    let (algorithm, _, _) = split_element(rest)?;

    // The issuer follows the version, serial number and signature algorithm (RFC 5280 §4.1).
    let (version, _, rest) = split_element(to_be_signed)?;
    let (serial, _, rest) = split_element(rest)?;
    let (signature, _, rest) = split_element(rest)?;
    let (_, _, rest) = split_element(rest)?;
    let to_be_signed = encode_element(SEQUENCE, &[version, serial, signature, issuer, rest]);
    let signature = key.sign(&to_be_signed).ok()?;
    // The leading zero is the number of unused bits in the last byte.
    let signature = encode_element(BIT_STRING, &[&[0], &signature]);
    Some(encode_element(
        SEQUENCE,
        &[&to_be_signed, algorithm, &signature],
    ))
}

/// Splits off the first DER element. Returns the whole element, its contents and the remaining
/// input.
fn split_element(der: &[u8]) -> Option<(&[u8], &[u8], &[u8])> {
    let first = usize::from(*der.get(1)?);
    let (header, length) = if first < 0x80 {
        (2, first)
    } else {
        let count = first - 0x80;
        if count > 4 {
            return None;
        }
        let bytes = der.get(2..2 + count)?;
        let length = bytes
            .iter()
            .fold(0, |length, byte| length << 8 | usize::from(*byte));
        (2 + count, length)
    };
    let (whole, rest) = der.split_at_checked(header.checked_add(length)?)?;
    Some((whole, whole.get(header..)?, rest))
}

/// Encodes a DER element from the concatenation of `contents`.
fn encode_element(tag: u8, contents: &[&[u8]]) -> Vec<u8> {
    let length: usize = contents.iter().map(|part| part.len()).sum();
    let mut der = vec![tag];
    let bytes = length.to_be_bytes();
    let significant: Vec<u8> = bytes.into_iter().skip_while(|byte| *byte == 0).collect();
    match (significant.as_slice(), u8::try_from(significant.len())) {
        ([], _) => der.push(0),
        ([short], _) if *short < 0x80 => der.push(*short),
        // A `usize` length has at most eight bytes, so the count always fits.
        (long, count) => {
            der.push(0x80 | count.unwrap_or_default());
            der.extend_from_slice(long);
        }
    }
    for part in contents {
        der.extend_from_slice(part);
    }
    der
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn element_round_trips_at_length_boundaries() {
        for length in [0, 1, 127, 128, 255, 256, 65_535, 65_536, 70_000] {
            let contents = vec![7; length];
            let der = encode_element(SEQUENCE, &[&contents, b"!"]);
            let mut input = der.clone();
            input.extend_from_slice(b"rest");
            let (whole, parsed_contents, rest) = split_element(&input).unwrap();
            assert_eq!((whole, rest), (&*der, &b"rest"[..]), "{length}");
            assert_eq!(parsed_contents.len(), length + 1);
        }
    }

    #[test]
    fn truncated_element_is_rejected() {
        for der in [
            &b""[..],
            b"\x30",
            b"\x30\x01",
            b"\x30\x82\x01",
            b"\x30\x85\x01\x01\x01\x01\x01",
            b"\x30\x84\xff\xff\xff\xff",
        ] {
            assert!(split_element(der).is_none(), "{der:?}");
        }
    }
}
