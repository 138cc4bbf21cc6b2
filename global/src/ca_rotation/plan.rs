//! The next step of a succession, who is not ready for it, and what it changes. PURE.

use std::collections::BTreeMap;

use bytes::Bytes;
use jiff::Timestamp;

use torii_api::resources::system_change::{copy, remove};
use torii_api::tokens::token_records::TokenRecord;
use torii_api_types::status::ReportedZone;
use torii_auth::tls::{Ca, TlsError, certificates_from_pem, fingerprint};
use torii_auth::{TokenKind, TrustBundle};
use torii_proto::kuma::system::v1alpha1 as system;
use torii_resource::kinds::{AUTHORITIES, Config, GlobalSecret};
use torii_resource::{Resource, ResourceKey};
use torii_store::{Change, Proposal, View};

use crate::ca_state::{self, AppliedTrustBundle, CaRotation, CaRotationPhase, key};
use crate::cluster::CA_KEY;

/// Name of the GlobalSecret with the key of the authority that comes next.
const NEXT_KEY: &str = "cluster-ca-key-next";
/// Before the name of a node: what it has taken over, and whose certificate it shows.
const NODE: &str = "authorities/node/";
/// Before the id of a user's token: what the user's context trusts.
const USER: &str = "authorities/user/";
/// Before the name of a zone or a user: what an operator has put into the file that it trusts.
const INFORMED: &str = "authorities/informed/";

/// Resources that belong to the nodes of this cluster, whatever a backup says.
pub(crate) fn own_keys() -> Vec<ResourceKey> {
    vec![secret_key(CA_KEY), secret_key(NEXT_KEY), key()]
}

fn secret_key(name: &str) -> ResourceKey {
    ResourceKey::of::<GlobalSecret>("", name)
}

/// Builds the mark of a node: what it has taken over, and whose certificate it shows.
pub(super) fn node_mark(node: &str, taken: &AppliedTrustBundle, shown: &str) -> (String, Bytes) {
    let value = format!("{} {shown}", taken.digest);
    (format!("{NODE}{node}"), value.into())
}

/// Builds the mark of a user's token: what the user's context trusts from now on.
pub(super) fn user_mark(token: &str, digest: &str) -> (String, Bytes) {
    (format!("{USER}{token}"), digest.to_owned().into())
}

/// Builds the marks of zones and users for whom an operator says that the authorities were put into the files that they trust.
///
/// # Errors
/// The first name that nobody has.
pub(super) fn informed(
    digest: &str,
    names: &[String],
    zones: &[ReportedZone],
    tokens: &[TokenRecord],
) -> Result<BTreeMap<String, Option<Bytes>>, String> {
    let is_known = |name: &String| {
        zones.iter().any(|zone| zone.name == *name)
            || tokens.iter().any(|token| token.name == *name)
    };
    if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
        return Err(unknown.clone());
    }
    let marks = names.iter().map(|name| {
        let value = Bytes::from(digest.to_owned());
        (format!("{INFORMED}{name}"), Some(value))
    });
    Ok(marks.collect())
}

/// The members that are not ready for what comes after the present step.
pub(super) fn nodes<'a>(
    view: &View,
    taken: &AppliedTrustBundle,
    members: impl Iterator<Item = &'a str>,
) -> Vec<String> {
    let is_ready = |node: &str| {
        let mark = view.mark(&format!("{NODE}{node}"));
        let mark = mark.and_then(|mark| std::str::from_utf8(mark).ok());
        let noted = mark.and_then(|mark| mark.split_once(' '));
        noted.is_some_and(|(digest, shown)| {
            digest == taken.digest
                && (taken.succession.step != CaRotationPhase::Issue || shown == taken.issuer)
        })
    };
    let late = members.filter(|node| !is_ready(node));
    late.map(str::to_owned).collect()
}

/// Zones and users that do not trust the new authority yet and would be cut off when nodes prove themselves by it, with what to do.
pub(super) fn others(
    view: &View,
    digest: &str,
    zones: &[ReportedZone],
    tokens: &[TokenRecord],
) -> Vec<String> {
    let by_hand = |name: &str| {
        format!(
            "write what `torii global authority --certificates` prints into the file that it trusts, and say so with --informed {name}"
        )
    };
    let is_informed = |name: &str| {
        let mark = view.mark(&format!("{INFORMED}{name}"));
        mark.is_some_and(|mark| **mark == *digest.as_bytes())
    };
    let zones = zones
        .iter()
        .filter(|zone| zone.authorities != digest && !is_informed(&zone.name));
    let zones = zones.map(|zone| match (zone.kind.as_str(), zone.connected) {
        ("kuma", _) => format!(
            "zone {} is Kuma's and cannot learn it by itself: {}",
            zone.name,
            by_hand(&zone.name)
        ),
        (_, Some(true)) => format!(
            "zone {} has not learnt it; if it is of an earlier build, update it, or {}",
            zone.name,
            by_hand(&zone.name)
        ),
        _ => format!(
            "zone {} is not connected: it learns it when it is back; if it is gone for good, delete Zone {}",
            zone.name, zone.name
        ),
    });
    let user = TokenKind::User.to_string();
    let tokens = tokens.iter().filter(|token| {
        let mark = view.mark(&format!("{USER}{}", token.id));
        token.kind == user
            && !token.revoked
            && mark.is_none_or(|mark| **mark != *digest.as_bytes())
            && !is_informed(&token.name)
    });
    let tokens = tokens.map(|token| {
        format!(
            "user {} has not used `torii` since, with token {} (until {:.0}); for other clients {}",
            token.name,
            token.id,
            token.expires,
            by_hand(&token.name)
        )
    });
    zones.chain(tokens).collect()
}

/// Beside the `present` authority (PEM) there is a new one, which everybody learns.
pub(super) fn begin(view: &View, present: &str, new: &Ca) -> Proposal {
    let ended = ca_state::of(view).map(|over| over.authorities.ended);
    let succession = CaRotation {
        step: CaRotationPhase::Learn,
        authorities: TrustBundle {
            trusted: vec![present.to_owned(), new.certificate_pem().to_owned()],
            ended: ended.unwrap_or_default(),
        },
    };
    let key = put_secret(view, NEXT_KEY, new.key_pem().into_bytes());
    Proposal {
        changes: [put(view, &succession), key]
            .into_iter()
            .flatten()
            .collect(),
        ..Proposal::default()
    }
}

/// The new authority issues from now on; the old one's key is not needed any more. `None`: its key is not there.
pub(super) fn issue(view: &View, mut succession: CaRotation) -> Option<Proposal> {
    succession.step = CaRotationPhase::Issue;
    succession.authorities.trusted.reverse();
    let next = view.get(&secret_key(NEXT_KEY))?;
    let data = next.decode::<GlobalSecret>().ok()?.data?;
    let key = put_secret(view, CA_KEY, data);
    let changes = [put(view, &succession), key, Some(remove(next))];
    Some(Proposal {
        changes: changes.into_iter().flatten().collect(),
        ..Proposal::default()
    })
}

/// Only the new authority counts; what was noted on the way is forgotten.
///
/// # Errors
/// When a certificate cannot be read.
pub(super) fn end(view: &View, mut succession: CaRotation) -> Result<Proposal, TlsError> {
    succession.step = CaRotationPhase::Done;
    let present = succession.authorities.trusted.len().min(1);
    let old = succession.authorities.trusted.split_off(present);
    for pem in old {
        let certificates = certificates_from_pem(pem.as_bytes())?;
        let prints = certificates.iter().map(fingerprint);
        succession.authorities.ended.extend(prints);
    }
    let marks = view.marks().map(|(name, _)| name);
    let noted = marks.filter(|name| [NODE, USER, INFORMED].iter().any(|of| name.starts_with(of)));
    let marks: BTreeMap<_, _> = noted.map(|name| (name.to_owned(), None)).collect();
    Ok(Proposal {
        changes: put(view, &succession).into_iter().collect(),
        marks,
        ..Proposal::default()
    })
}

/// Name of the next authority: another one than that of those before, so that one can tell whose a certificate is.
pub(super) fn name(now: Timestamp) -> String {
    format!("{} {}", crate::init::CA_NAME, now.as_millisecond())
}

fn put(view: &View, succession: &CaRotation) -> Option<Change> {
    let spec = system::Config {
        // Texts alone: cannot fail.
        config: serde_json::to_string(succession).unwrap_or_default(),
    };
    let resource = Resource::new::<Config>("", AUTHORITIES, &spec);
    copy(resource, view.get(&key()).map(|stored| &**stored))
}

fn put_secret(view: &View, name: &str, data: Vec<u8>) -> Option<Change> {
    let spec = system::Secret { data: Some(data) };
    let resource = Resource::new::<GlobalSecret>("", name, &spec);
    copy(
        resource,
        view.get(&secret_key(name)).map(|stored| &**stored),
    )
}

#[cfg(test)]
mod tests;
