//! Measures what roles and pruning cost on a global control plane with 1,000 bindings and 5,000
//! HTTPRoutes.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use torii_bench::results::{Results, compare};
use torii_bench::zone::BenchResult;
use torii_client::RestClient;
use torii_client::context::RedactedString;
use torii_local::{LocalDeployment, LocalOptions};
use torii_resource::JsonKind as _;
use torii_resource::Outcome;
use torii_resource::gateway_api::HTTPRoute;

const BINDINGS: usize = 1_000;
const ROUTES: usize = 5_000;
/// Each team has a namespace, a domain and a binding. The first teams have the routes.
const TEAMS_WITH_ROUTES: usize = 40;
/// The user is in the groups of the first teams.
const TEAMS_OF_USER: usize = 20;
const WRITES_PER_ROUND: usize = 50;

pub(crate) async fn measure(
    results: &mut Results,
    binary: &Path,
    rounds: usize,
) -> BenchResult<()> {
    let options = LocalOptions::new(binary).nodes(1).zones(&[]);
    let deployment = LocalDeployment::start(options.without_gateways()).await?;
    let admin = deployment.client()?;
    let user = bind_user(&deployment).await?;

    let dir = tempfile::tempdir()?;
    for number in 0..ROUTES {
        let team = dir.path().join(team_name(number % TEAMS_WITH_ROUTES));
        fs::create_dir_all(&team)?;
        let text = torii_resource::format::yaml::to_text(&route(number, 0))?;
        fs::write(team.join(format!("route-{number}.yaml")), text)?;
    }
    let dir = dir.path().display().to_string();
    let apply = ["apply", "-f", &dir, "--owner", "bench"];
    let prune = [&apply[..], &["--prune"]].concat();
    deployment.torii(&apply, "").await?;

    let keys = ["prune_noop_ms", "apply_noop_ms", "prune_noop_ratio"];
    compare(results, keys, rounds, async |side, _| {
        let output = deployment.torii([&prune[..], &apply][side], "").await?;
        expect_count(
            "unchanged routes",
            output.matches(" unchanged").count(),
            ROUTES,
        )
    })
    .await?;

    let clients = [&user, &admin];
    let keys = ["list_user_ms", "list_admin_ms", "list_ratio"];
    compare(results, keys, rounds, async |side, _| {
        let routes = clients[side].list(&HTTPRoute::DESCRIPTOR, None).await?;
        let visible = [ROUTES * TEAMS_OF_USER / TEAMS_WITH_ROUTES, ROUTES][side];
        expect_count("listed routes", routes.len(), visible)
    })
    .await?;

    let keys = ["write_user_ms", "write_admin_ms", "write_ratio"];
    compare(
        results,
        keys,
        rounds * WRITES_PER_ROUND,
        async |side, pair| {
            let document = route(pair % TEAMS_OF_USER, 1 + 2 * pair + side).to_string();
            let applied = clients[side].apply(document, |_, _| String::new()).await?;
            let updated = applied
                .outcomes
                .iter()
                .filter(|item| item.outcome == Outcome::Updated);
            expect_count("updated routes", updated.count(), 1)
        },
    )
    .await?;
    deployment.stop().await;
    Ok(())
}

fn expect_count(items: &str, actual: usize, expected: usize) -> BenchResult<()> {
    if actual == expected {
        return Ok(());
    }
    Err(format!("expected {expected} {items}, found {actual}").into())
}

/// Stores the bindings, and returns a client of the user.
async fn bind_user(deployment: &LocalDeployment) -> BenchResult<RestClient> {
    // It replaces the shipped binding, by which every user reads everything.
    let default = json!({"type": "AccessRoleBinding", "name": "default", "roles": ["viewer"]});
    let teams = (0..BINDINGS - 1).map(team_name).map(|team| {
        json!({
            "type": "AccessRoleBinding", "name": team,
            "subjects": [{"type": "Group", "name": team}],
            "roles": ["route-editor"],
            "scope": {"namespaces": [team], "hostnames": [format!("*.{team}.example.com")]},
        })
    });
    let bindings: Vec<_> = teams
        .chain([default])
        .map(|binding| binding.to_string())
        .collect();
    deployment.apply(&bindings.join("\n---\n")).await?;
    let groups: Vec<_> = (0..TEAMS_OF_USER)
        .map(|team| format!("--group={}", team_name(team)))
        .collect();
    let mut generate = vec!["generate", "user-token", "--name=jo"];
    generate.extend(groups.iter().map(String::as_str));
    let token = deployment.torii(&generate, "").await?;
    Ok(deployment
        .client()?
        .with_token(&RedactedString::new(&token)))
}

fn team_name(team: usize) -> String {
    format!("team-{team}")
}

fn route(number: usize, change: usize) -> Value {
    let team = team_name(number % TEAMS_WITH_ROUTES);
    json!({
        "apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute",
        "metadata": {"name": format!("route-{number}"), "namespace": team},
        "spec": {
            "parentRefs": [{"name": "edge", "namespace": "platform"}],
            "hostnames": [format!("route-{number}.{team}.example.com")],
            "rules": [{
                "matches": [{"path": {"type": "PathPrefix", "value": format!("/v{change}")}}],
                "backendRefs": [{"name": "app", "port": 8080}],
            }],
        },
    })
}
