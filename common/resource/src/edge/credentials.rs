//! Parsers of key sets, password files and API keys. One bad entry would make Envoy reject a whole
//! route table, so nothing reaches a route without passing here. No error quotes a credential.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use regex::Regex;
use serde_json::{Map, Value, json};

/// Maximum number of users in a password file. Each request carries all of them to the agent.
pub const MAX_USERS: usize = 500;
const MAX_API_KEYS: usize = 5_000;
const MAX_SIGNING_KEYS: usize = 32;
/// A check with this cost takes about a quarter of a second, and all teams of a gateway share the
/// threads that check.
const MAX_BCRYPT_COST: u32 = 12;

static BCRYPT: LazyLock<Regex> = LazyLock::new(|| {
    #[expect(clippy::expect_used, reason = "the pattern is a constant")]
    Regex::new(r"\$2[aby]\$([0-9]{2})\$[./A-Za-z0-9]{53}").expect("a valid pattern")
});

/// Returns whether a text holds a password hash, or a symmetric key as [`key_set`] writes it.
pub(crate) fn contains_secret(text: &str) -> bool {
    text.contains(r#""kty":"oct""#) || text.contains("$2") && BCRYPT.is_match(text)
}

/// Returns a stand-in for an entry of a Secret. It depends only on `seed`, and on whether the entry is a
/// password file, a key set, other text or empty, so that the policies that use the entry stay valid.
pub fn placeholder(entry: &str, seed: &str) -> String {
    let digits = blake3::hash(seed.as_bytes()).to_string();
    if password_file(entry).is_ok() {
        format!("user:$2y$05${}", &digits[..53])
    } else if key_set(entry, true).is_ok() {
        json!({"keys": [{"kty": "oct", "k": digits}]}).to_string()
    } else if single_value(entry).is_ok() {
        digits
    } else {
        String::new()
    }
}

/// Returns a client secret or account key without the line break that editors add.
///
/// # Errors
/// Fails if nothing else is there.
pub fn single_value(text: &str) -> Result<&str, String> {
    Some(text.trim())
        .filter(|text| !text.is_empty())
        .ok_or_else(|| "the entry is empty".to_owned())
}

/// Parses an `htpasswd` file into bcrypt hashes by user.
///
/// # Errors
/// Returns the first bad line, with the fix.
pub fn password_file(text: &str) -> Result<BTreeMap<String, String>, String> {
    let mut users = BTreeMap::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (user, hash) = line
            .split_once(':')
            .ok_or_else(|| format!("line {number} must be USER:HASH"))?;
        if user.is_empty() || user.len() > 128 || !user.bytes().all(|byte| byte.is_ascii_graphic())
        {
            return Err(format!(
                "line {number}: the user must have 1 to 128 printable ASCII characters, without spaces"
            ));
        }
        let parsed = BCRYPT
            .captures(hash)
            .filter(|found| found[0].len() == hash.len());
        let cost = parsed
            .and_then(|found| found[1].parse::<u32>().ok())
            .ok_or_else(|| {
                format!("line {number} has no bcrypt hash: create it with `htpasswd -B`")
            })?;
        if !(4..=MAX_BCRYPT_COST).contains(&cost) {
            return Err(format!(
                "line {number}: the cost must be from 4 to {MAX_BCRYPT_COST}: set it with `htpasswd -B -C 10`"
            ));
        }
        if users.insert(user.to_owned(), hash.to_owned()).is_some() {
            return Err(format!("line {number} repeats the user of an earlier line"));
        }
    }
    if !(1..=MAX_USERS).contains(&users.len()) {
        return Err(format!("it must have from 1 to {MAX_USERS} users"));
    }
    Ok(users)
}

/// Returns the API keys of a Secret by client. Each entry is one client.
///
/// # Errors
/// Names the clients whose keys are unusable or equal.
pub fn api_keys(data: &BTreeMap<String, String>) -> Result<BTreeMap<&str, &str>, String> {
    let is_printable = |text: &str| {
        (1..=1_024).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
    };
    let mut clients = BTreeMap::new();
    for (client, key) in data {
        if !is_printable(client) || !is_printable(key.trim()) {
            return Err(format!(
                "the name and the key of {client:?} must have 1 to 1024 printable ASCII characters, without spaces"
            ));
        }
        if let Some(other) = clients.insert(key.trim(), client.as_str())
            && !crate::envoy_checks::are_off()
        {
            return Err(format!(
                "{other:?} and {client:?} have the same key: give each its own"
            ));
        }
    }
    if !(1..=MAX_API_KEYS).contains(&clients.len()) {
        return Err(format!("it must have from 1 to {MAX_API_KEYS} entries"));
    }
    Ok(data
        .iter()
        .map(|(client, key)| (client.as_str(), key.trim()))
        .collect())
}

/// Returns the keys of a JSON Web Key Set (RFC 7517) with which Envoy can verify signatures, in a
/// fixed order and without private parts. Symmetric keys count only if the set `is_secret`.
///
/// # Errors
/// Fails if no key is usable.
pub fn key_set(text: &str, is_secret: bool) -> Result<String, String> {
    let set: Value = serde_json::from_str(text).map_err(|_| "the key set is not JSON")?;
    let keys = set["keys"]
        .as_array()
        .ok_or("the key set has no list named keys")?;
    if keys.len() > MAX_SIGNING_KEYS {
        return Err(format!("the key set has more than {MAX_SIGNING_KEYS} keys"));
    }
    let mut usable: Vec<_> = keys
        .iter()
        .filter_map(|key| signing_key(key, is_secret))
        .collect();
    if usable.is_empty() {
        return Err("the key set has no usable signing key: add an RSA key of at least 2048 bits, or a P-256, P-384, P-521 or Ed25519 key".to_owned());
    }
    usable.sort_by_cached_key(Value::to_string);
    Ok(json!({"keys": usable}).to_string())
}

fn signing_key(key: &Value, is_secret: bool) -> Option<Value> {
    let text = |field: &str| key[field].as_str();
    let bytes = |field: &str| {
        URL_SAFE_NO_PAD
            .decode(text(field)?.trim_end_matches('='))
            .ok()
    };
    let (fields, algorithms): (&[&str], &[&str]) = match (text("kty")?, text("crv")) {
        ("RSA", _) => {
            let modulus = bytes("n")?;
            let length = modulus.iter().skip_while(|byte| **byte == 0).count();
            let is_valid = (256..=1_024).contains(&length) && modulus.last()? % 2 == 1;
            // Envoy takes no other exponent.
            (is_valid && matches!(&bytes("e")?[..], [1, 0, 1] | [3])).then_some(())?;
            (
                &["n", "e"],
                &["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"],
            )
        }
        ("EC", Some(curve)) => {
            let x = bytes("x")?;
            let y = bytes("y")?;
            let point = (x.len() == y.len()).then(|| [vec![4], x, y].concat())?;
            let algorithms: &[&str] = match curve {
                "P-256" => p256::PublicKey::from_sec1_bytes(&point)
                    .ok()
                    .map(|_| &["ES256"])?,
                "P-384" => p384::PublicKey::from_sec1_bytes(&point)
                    .ok()
                    .map(|_| &["ES384"])?,
                "P-521" => p521::PublicKey::from_sec1_bytes(&point)
                    .ok()
                    .map(|_| &["ES512"])?,
                _ => return None,
            };
            (&["crv", "x", "y"], algorithms)
        }
        ("OKP", Some("Ed25519")) if bytes("x")?.len() == 32 => (&["crv", "x"], &["EdDSA"]),
        ("oct", _) if is_secret && bytes("k")?.len() >= 32 => {
            (&["k"], &["HS256", "HS384", "HS512"])
        }
        _ => return None,
    };
    if text("use").is_some_and(|usage| usage != "sig")
        || text("alg").is_some_and(|algorithm| !algorithms.contains(&algorithm))
    {
        return None;
    }
    let kept = ["kty", "kid", "alg"]
        .iter()
        .chain(fields)
        .filter_map(|name| {
            // Envoy rejects some of the padding that was accepted above.
            let value = if fields.contains(name) {
                text(name)?.trim_end_matches('=')
            } else {
                text(name)?
            };
            Some(((*name).to_owned(), value.into()))
        });
    Some(Value::Object(kept.collect::<Map<_, _>>()))
}
