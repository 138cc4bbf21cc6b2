//! Checks that parsing tokens and certificates takes linear time and memory, because
//! unauthenticated clients can send them.

#![expect(clippy::unwrap_used, reason = "test helpers can panic")]

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jiff::Timestamp;
use rcgen::string::Ia5String;
use rcgen::{CertificateParams, CustomExtension, DnType, KeyPair, SanType};

use torii_auth::keys::{SigningKey, TokenFamily};
use torii_auth::tls::{CertificateInfo, certificates_from_pem};
use torii_auth::{DataplaneToken, KeyRing, Principal, bearer_or_raw};
use torii_resource::Resource;
use torii_resource::kinds::GlobalSecret;

use torii_complexity::{Bounds, Shape, filled, numbered};

/// A key ring with serial 1 for every token family.
static RING: LazyLock<KeyRing> = LazyLock::new(|| {
    let mesh = "default".to_owned();
    let pem = SigningKey::generate().unwrap().to_pem().unwrap();
    let secrets = [
        TokenFamily::User,
        TokenFamily::Zone,
        TokenFamily::Dataplane { mesh },
    ]
    .map(|family| {
        let data = Some(pem.clone().into_bytes());
        let spec = torii_proto::kuma::system::v1alpha1::Secret { data };
        let mut secret = Resource::new::<GlobalSecret>("", "any", &spec);
        secret.key = family.signing_key(1);
        secret
    });
    KeyRing::from_resources(&secrets)
});

fn token(header: &str, claims: &str) -> String {
    let [header, claims] = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part));
    format!("{header}.{claims}.{}", URL_SAFE_NO_PAD.encode([7; 256]))
}

const HEADER: &str = r#"{"alg":"RS256","kid":"1"}"#;

/// Returns a token of about `length` bytes. Base64 expands 3 bytes to 4, so the claims are 3/4 of
/// that length.
fn claims(length: usize, text: &str) -> String {
    let text = filled(text, length * 3 / 4);
    token(HEADER, &format!("{{\"mesh\":\"default\",{text}\"exp\":1}}"))
}

const TOKENS: &[Shape<String>] = &[
    ("many claims", |length| {
        let fields = numbered(length * 3 / 4, |number| format!("\"a{number}\":0,"));
        token(HEADER, &format!("{{{fields}\"exp\":1}}"))
    }),
    ("repeated claim", |length| claims(length, "\"a\":0,")),
    ("repeated claim in mixed case", |length| {
        claims(length, "\"Mesh\":\"a\",\"mEsh\":\"b\",")
    }),
    ("groups", |length| {
        let groups = filled("\"a\",", length * 3 / 4);
        token(
            HEADER,
            &format!("{{\"Name\":\"a\",\"Groups\":[{groups}\"a\"]}}"),
        )
    }),
    ("lists", |length| {
        let lists = filled("[],", length * 3 / 4);
        token(HEADER, &format!("{{\"a\":[{lists}0]}}"))
    }),
    ("nested lists", |length| {
        token(HEADER, &format!("{{\"a\":{}", "[".repeat(length * 3 / 4)))
    }),
    ("long name", |length| {
        token(
            HEADER,
            &format!("{{\"Name\":\"{}\"}}", "ä".repeat(length * 3 / 8)),
        )
    }),
    ("escapes", |length| {
        let name = filled("\\u0001", length * 3 / 4);
        token(HEADER, &format!("{{\"Name\":\"{name}\"}}"))
    }),
    ("long number", |length| {
        token(
            HEADER,
            &format!("{{\"exp\":{}}}", "1".repeat(length * 3 / 4)),
        )
    }),
    ("unknown key", |length| {
        let kid = "0".repeat(length * 3 / 4) + "2";
        token(&format!("{{\"alg\":\"RS256\",\"kid\":\"{kid}\"}}"), "{}")
    }),
    ("long header", |length| {
        let chain = filled("\"YQ==\",", length * 3 / 4);
        token(
            &format!("{{\"alg\":\"RS256\",\"kid\":\"1\",\"x5c\":[{chain}\"\"]}}"),
            "{}",
        )
    }),
    ("long signature", |length| {
        format!("{}{}", token(HEADER, "{}"), "A".repeat(length))
    }),
    ("dots", |length| ".".repeat(length)),
    ("spaces", |length| format!("Bearer {}a", " ".repeat(length))),
];

#[test]
fn token_verification_cost_is_linear() {
    let bounds = Bounds {
        // Four times this length is still within the maximum token size.
        length: 3800,
        peak_per_byte: 256,
        allocated_per_byte: 512,
        // Three errors, each with its log message and its message for the client.
        max_error_bytes: 2048,
        measure_time: true,
    };
    bounds.assert_linear("tokens", TOKENS, |text| {
        let token = bearer_or_raw(text);
        let now = Timestamp::UNIX_EPOCH;
        let results = [
            Principal::user(token, &RING, now).err(),
            Principal::zone(token, "east", &RING, now).err(),
            DataplaneToken::verify(token, &RING, now).err(),
        ];
        let errors = results.iter().flatten();
        errors
            .map(|error| error.to_string().len() + error.client_message().len())
            .sum()
    });
}

#[test]
fn oversized_token_is_not_parsed() {
    let text = claims(1 << 20, "\"a\":0,");
    // Initialize the key ring outside the measurement.
    LazyLock::force(&RING);
    let info = allocation_counter::measure(|| {
        assert!(Principal::user(&text, &RING, Timestamp::UNIX_EPOCH).is_err());
        assert!(DataplaneToken::verify(&text, &RING, Timestamp::UNIX_EPOCH).is_err());
    });
    assert!(info.bytes_total < 4096, "{info:?}");
}

fn pem(der: &[u8]) -> String {
    let text = STANDARD.encode(der);
    format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n")
}

fn certificate(change: impl FnOnce(&mut CertificateParams)) -> String {
    static KEY: LazyLock<KeyPair> = LazyLock::new(|| KeyPair::generate().unwrap());
    let mut params = CertificateParams::default();
    change(&mut params);
    pem(params.self_signed(&*KEY).unwrap().der())
}

const CERTIFICATES: &[Shape<String>] = &[
    ("short certificates", |length| {
        filled(&certificate(|_| {}), length)
    }),
    ("empty certificates", |length| filled(&pem(b""), length)),
    ("beginnings", |length| {
        filled("-----BEGIN CERTIFICATE-----\n", length)
    }),
    ("endings", |length| {
        filled("-----END CERTIFICATE-----\n", length)
    }),
    ("other PEM sections", |length| {
        filled("-----BEGIN A-----\nYQ==\n-----END A-----\n", length)
    }),
    ("dashes", |length| "-".repeat(length)),
    ("lines", |length| "\n".repeat(length)),
    ("one long line", |length| {
        format!("-----BEGIN CERTIFICATE-----\n{}", "A".repeat(length))
    }),
    ("short lines", |length| {
        let lines = filled("AAAA\n", length);
        format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
    }),
    ("names", |length| {
        certificate(|params| {
            let names = (0..length / 12)
                .map(|number| format!("n{number}.a"))
                .map(|name| SanType::DnsName(Ia5String::try_from(name).unwrap()));
            params.subject_alt_names = names.collect();
        })
    }),
    ("addresses", |length| {
        certificate(|params| {
            let address = SanType::IpAddress([127, 0, 0, 1].into());
            params.subject_alt_names = vec![address; length / 8];
        })
    }),
    ("long common name", |length| {
        certificate(|params| {
            let name = "a".repeat(length * 3 / 8);
            params.distinguished_name.push(DnType::CommonName, name);
        })
    }),
    ("subject attributes", |length| {
        certificate(|params| {
            for number in 0..length as u64 / 40 {
                let kind = DnType::CustomDnType(vec![2, 5, 4, 1000 + number]);
                params.distinguished_name.push(kind, "a");
            }
        })
    }),
    ("extensions", |length| {
        certificate(|params| {
            let extensions = (0..length as u64 / 20).map(|number| {
                CustomExtension::from_oid_content(&[1, 2, 1000 + number], vec![5, 0])
            });
            params.custom_extensions = extensions.collect();
        })
    }),
    ("nested sequences", |length| {
        // Each sequence extends to the end of the input.
        let depth = length * 3 / 4 / 4;
        let der = (0..depth).flat_map(|level| {
            let rest = ((depth - level - 1) * 4) as u16;
            let [high, low] = rest.to_be_bytes();
            [0x30, 0x82, high, low]
        });
        pem(&der.collect::<Vec<_>>())
    }),
];

#[test]
fn certificate_parsing_cost_is_linear() {
    let bounds = Bounds {
        length: 16 * 1024,
        peak_per_byte: 64,
        allocated_per_byte: 256,
        max_error_bytes: 1024,
        measure_time: true,
    };
    bounds.assert_linear("certificates", CERTIFICATES, |text| {
        let parsed = certificates_from_pem(text.as_bytes());
        let certificates = match &parsed {
            Ok(certificates) => certificates,
            Err(error) => return error.to_string().len(),
        };
        let errors = certificates
            .iter()
            .filter_map(|certificate| CertificateInfo::parse(certificate).err());
        errors
            .map(|error| error.to_string().len())
            .max()
            .unwrap_or_default()
    });
}
