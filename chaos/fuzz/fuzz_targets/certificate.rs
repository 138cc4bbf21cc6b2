//! Fuzzes parsing of the PEM certificates in a bootstrap request.
#![no_main]

use libfuzzer_sys::fuzz_target;

use torii_auth::tls::{CertificateInfo, certificates_from_pem};

fuzz_target!(|data: &[u8]| {
    for certificate in certificates_from_pem(data).unwrap_or_default() {
        let _ = CertificateInfo::parse(&certificate);
    }
});
