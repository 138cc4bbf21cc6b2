//! Fetches the keys and endpoints of the issuers that a zone's AuthenticationPolicies name, and
//! stores them as [`IssuerMetadata`].
//!
//! Issuers do not announce new keys, so they are polled. The last good keys stay in the store, so
//! tokens are still verified if the zone restarts while an issuer is down.

mod backend;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, sleep, sleep_until};
use torii_resource::edge::{
    AuthenticationPolicy, IssuerMetadata, IssuerRequest, PolicySpec, credentials, values,
};
use torii_resource::gateway_api::{CABundle, NamespacedName, ReferenceGrant};
use torii_resource::{JsonKind as _, ResourceKey};
use torii_rollout::{Record as _, Rollout, RunningRollout};
use torii_runtime::{Backoff, clock};
use torii_store::View;

use crate::context::{key_of, put_object, read, read_ca, remove};
use crate::http_client::with_origin;
use crate::workers::{GroupLimit, Workers, wait_for_change};
use crate::{HttpClient, HttpError, IssuerContext};

const ACTOR: &str = "reconciler issuer-keys";
const FETCH_INTERVAL: Duration = Duration::from_secs(30);
/// Any client can send an unknown key ID, so an issuer gets at most this many fetches per interval.
const MAX_FETCHES_PER_INTERVAL: u32 = 6;
/// Upper bound of the first delay after a failure. It doubles up to [`FETCH_INTERVAL`].
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The limit is not shared, because the slow issuers of one namespace would delay the others.
const MAX_FETCHES_PER_NAMESPACE: usize = 16;
/// How long after the start unused keys are kept. A zone that has lost its store or has taken over
/// gets its keys back before the policies that use them.
const STARTUP_RETENTION: Duration = Duration::from_secs(600);

const POLICY: &str = AuthenticationPolicy::DESCRIPTOR.name;
const METADATA: &str = IssuerMetadata::DESCRIPTOR.name;
const WATCHED_KINDS: [&str; 6] = [
    POLICY,
    METADATA,
    CABundle::DESCRIPTOR.name,
    ReferenceGrant::DESCRIPTOR.name,
    Rollout::KIND,
    RunningRollout::KIND,
];

/// What to fetch, and the certificates of its `caRef` if they exist.
type Job = (IssuerRequest, Option<String>);

/// Keeps the zone's [`IssuerMetadata`] up to date until the store stops. A change of `unknown_keys`
/// brings the next fetches forward.
pub async fn run(context: IssuerContext, unknown_keys: Receiver<()>) {
    run_with_interval(context, FETCH_INTERVAL, unknown_keys).await;
}

async fn run_with_interval(context: IssuerContext, interval: Duration, unknown_keys: Receiver<()>) {
    let store = &context.store;
    let limit = GroupLimit::new(MAX_FETCHES_PER_NAMESPACE);
    let mut workers = Workers::new();
    let mut retained: BTreeSet<_> = store
        .view()
        .list(METADATA)
        .map(|metadata| metadata.key.clone())
        .collect();
    let retention_end = Instant::now() + STARTUP_RETENTION;
    loop {
        let view = store.view();
        let watch = store.watch(view.revision());
        // The canaries of a rollout need the keys of its policies before those are stored.
        let candidates = RunningRollout::in_zone(&view)
            .filter_map(|rollout| torii_rollout::preview(&view, rollout.changes(&view)));
        let staged = candidates.flat_map(|(candidate, _)| jobs(&candidate));
        let jobs: BTreeMap<_, _> = staged.chain(jobs(&view)).collect();
        retained.retain(|key| !jobs.contains_key(key));
        let unused: Vec<_> = view
            .list(METADATA)
            .filter(|metadata| {
                !jobs.contains_key(&metadata.key) && !retained.contains(&metadata.key)
            })
            .map(|metadata| metadata.key.clone())
            .collect();
        drop(view);
        workers.sync(jobs, |job| {
            keep_current(
                context.clone(),
                limit.clone(),
                job,
                interval,
                unknown_keys.clone(),
            )
        });
        let deleted = context.update(ACTOR, |view| {
            let stored = unused.iter().filter_map(|key| view.get(key));
            (stored.map(|metadata| remove(metadata)).collect(), ())
        });
        let has_failed = deleted.await.is_err();
        tokio::select! {
            is_running = wait_for_change(watch, &WATCHED_KINDS) => if !is_running {
                return;
            },
            () = sleep_until(retention_end), if !retained.is_empty() => retained.clear(),
            () = sleep(interval), if has_failed => {}
        }
    }
}

fn jobs(view: &View) -> BTreeMap<ResourceKey, Job> {
    let requests =
        view.list(POLICY)
            .flat_map(|policy| match PolicySpec::parse(POLICY, &policy.spec) {
                Ok(PolicySpec::Authentication(spec)) => {
                    let mut requests = spec.issuer_requests(policy);
                    requests.retain(|request| backend::is_permitted(view, policy, request));
                    requests
                }
                _ => Vec::new(),
            });
    let jobs = requests.map(|request| {
        let ca = request.ca.as_ref().and_then(|name| {
            read_ca(
                view,
                &NamespacedName::new(&request.namespace, name),
                request.is_global,
            )
        });
        (key_of::<IssuerMetadata>(&request.name()), (request, ca))
    });
    jobs.collect()
}

async fn keep_current(
    context: IssuerContext,
    limit: GroupLimit,
    job: Job,
    interval: Duration,
    mut unknown_keys: Receiver<()>,
) {
    let (request, ca) = job;
    // The resolver reports the missing ConfigMap.
    if request.ca.is_some() && ca.is_none() {
        return;
    }
    let name = request.name();
    let tenant = request.is_tenant.then(|| context.tenant_networks.clone());
    let server = request.key_set_url.as_ref().unwrap_or(&request.issuer);
    let client = values::secure_url(server)
        .and_then(|server| HttpClient::new(&server, ca.as_deref().map(str::as_bytes), tenant));
    let mut backoff = Backoff::new(RETRY_DELAY.min(interval), interval);
    let mut last_success = None;
    loop {
        unknown_keys.mark_unchanged();
        let permit = limit.enter(&request.namespace).await;
        let fetched = match (&request.server, &client) {
            (Some(target), _) => {
                match backend::client(&context, &request, target, ca.as_deref()).await {
                    Ok(client) => fetch(&client, &request).await,
                    Err(error) => Err(error),
                }
            }
            (None, Ok(client)) => fetch(client, &request).await,
            (None, Err(cause)) => Err(HttpError::with_message(server, cause)),
        };
        drop(permit);
        let now = clock::now();
        let stored = context.update(ACTOR, |view| {
            let stored = read::<IssuerMetadata>(view, &name, false).unwrap_or_default();
            let next = next_metadata(stored, &request.issuer, &fetched, last_success, now);
            let change = put_object::<IssuerMetadata>(view, &context.mode, &name, [].into(), &next);
            let is_changed = change.is_some();
            (change.into_iter().collect(), is_changed)
        });
        let issuer = &request.issuer;
        let namespace = &request.namespace;
        let stored = stored.await;
        match (&fetched, &stored) {
            (_, Err(error)) => {
                tracing::warn!(issuer, namespace, %error, "failed to store issuer keys")
            }
            (Err(error), Ok(true)) => {
                tracing::warn!(issuer, namespace, %error, "failed to fetch issuer keys")
            }
            (Ok(_), Ok(true)) => tracing::info!(issuer, namespace, "fetched issuer keys"),
            (_, Ok(false)) => {}
        }
        if fetched.is_ok() && stored.is_ok() {
            last_success = Some(now);
            backoff.reset();
            wait_for_next_fetch(interval, &mut unknown_keys).await;
        } else {
            backoff.wait().await;
        }
    }
}

async fn wait_for_next_fetch(interval: Duration, unknown_keys: &mut Receiver<()>) {
    let due = Instant::now() + interval;
    sleep(interval / MAX_FETCHES_PER_INTERVAL).await;
    tokio::select! {
        Ok(()) = unknown_keys.changed() => {}
        () = sleep_until(due) => {}
    }
}

/// The fields of a discovery document that gateways need.
#[derive(Deserialize)]
struct Discovery {
    jwks_uri: String,
    authorization_endpoint: Option<String>,
    token_endpoint: Option<String>,
    end_session_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// Returns the metadata without its time.
async fn fetch(client: &HttpClient, request: &IssuerRequest) -> Result<IssuerMetadata, HttpError> {
    let mut metadata = IssuerMetadata {
        issuer: request.issuer.clone(),
        ..IssuerMetadata::default()
    };
    let key_set_url = if let Some(url) = &request.key_set_url {
        url.clone()
    } else {
        let document: Discovery = client.discover(&request.issuer).await?;
        // An issuer without logins may have placeholders here, and its keys are still usable. The
        // resolver rejects a login that lacks an endpoint.
        let usable = |url: Option<String>| url.filter(|url| values::secure_url(url).is_ok());
        metadata.authorization_endpoint = usable(document.authorization_endpoint);
        metadata.end_session_endpoint = usable(document.end_session_endpoint);
        for url in metadata
            .authorization_endpoint
            .iter()
            .chain(&metadata.end_session_endpoint)
        {
            client.check_url(url)?;
        }
        if request.server.is_some() {
            // The document chooses only the path, not who gets the client secret.
            let url = document
                .token_endpoint
                .and_then(|url| with_origin(&url, &request.issuer));
            metadata.token_endpoint = usable(url.map(String::from));
        } else if let Some(url) = usable(document.token_endpoint) {
            client.check_destination(&url).await?;
            metadata.token_endpoint = Some(url);
        }
        // The default is `client_secret_basic` (OpenID Connect Discovery, section 3).
        let mut methods = document
            .token_endpoint_auth_methods_supported
            .iter()
            .flatten();
        metadata.needs_basic_auth = !methods.any(|method| method == "client_secret_post");
        document.jwks_uri
    };
    let url = client.check_url(&key_set_url)?;
    let set: Value = client.get(&url, None).await?;
    let keys = credentials::key_set(&set.to_string(), false);
    metadata.keys = Some(keys.map_err(|cause| HttpError::with_message(&url, &cause))?);
    Ok(metadata)
}

/// Returns what to store after a fetch. It equals `stored` if the result is the same as before.
fn next_metadata(
    stored: IssuerMetadata,
    issuer: &str,
    fetched: &Result<IssuerMetadata, HttpError>,
    last_success: Option<Timestamp>,
    now: Timestamp,
) -> IssuerMetadata {
    let text = |time: Timestamp| format!("{time:.0}");
    match fetched {
        Ok(fetched) => {
            let is_same = stored.keys == fetched.keys && stored.error.is_none();
            let fetched_at = match stored.fetched_at {
                Some(time) if is_same => time,
                _ => text(now),
            };
            IssuerMetadata {
                fetched_at: Some(fetched_at),
                ..fetched.clone()
            }
        }
        Err(error) => IssuerMetadata {
            issuer: issuer.to_owned(),
            // Envoy resolves the name itself, so it must stop calling one that has become private.
            token_endpoint: if error.is_forbidden {
                None
            } else {
                stored.token_endpoint
            },
            fetched_at: last_success.map(text).or(stored.fetched_at),
            error: Some(error.to_string()),
            ..stored
        },
    }
}
