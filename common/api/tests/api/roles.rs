//! AccessRoles and AccessRoleBindings: what each user may read, write and grant.

mod budget;
mod cascade;
mod confirmation;
mod edge;
mod granting;
mod kong_mesh;
mod protection;
mod prune;
mod quota;
mod reads;
mod staged_secrets;
mod tenant_limits;
mod writes;

use axum::body::Body;
use http::Request;
use torii_auth::UserClaims;

use crate::fixture::{Fixture, TestResponse, request, token};

/// Two teams with their own namespace and hostnames, and no access for anyone else.
const TEAMS: &str = "
{type: AccessRoleBinding, name: default}
---
type: AccessRoleBinding
name: blog
subjects: [{type: Group, name: team-blog}]
roles: [route-editor]
scope: {namespaces: [blog], hostnames: [blog.example.com, '*.blog.example.com']}
---
type: AccessRoleBinding
name: shop
subjects: [{type: Group, name: team-shop}]
roles: [route-editor]
scope: {hostnames: [shop.example.com]}
";

/// A client with a user token.
struct User<'a> {
    fixture: &'a Fixture,
    authorization: String,
}

impl<'a> User<'a> {
    fn new(fixture: &'a Fixture, name: &str, groups: &[&str]) -> Self {
        let claims = UserClaims {
            name: name.to_owned(),
            groups: groups.iter().map(|&group| group.to_owned()).collect(),
        };
        let authorization = format!("Bearer {}", token(&claims));
        Self {
            fixture,
            authorization,
        }
    }

    fn admin(fixture: &'a Fixture) -> Self {
        Self::new(fixture, "root", &["mesh-system:admin"])
    }

    fn request(&self, method: &str, path: &str, body: Option<&str>) -> Request<Body> {
        let media_type = if path.starts_with("/torii/resources") {
            "application/yaml"
        } else {
            "application/json"
        };
        let headers = [
            ("authorization", &*self.authorization),
            ("content-type", media_type),
        ];
        request(method, path, body, &headers)
    }

    async fn call(&self, method: &str, path: &str, body: Option<&str>) -> TestResponse {
        self.fixture.send(self.request(method, path, body)).await
    }

    async fn get(&self, path: &str) -> TestResponse {
        self.call("GET", path, None).await
    }

    async fn apply(&self, yaml: &str) -> TestResponse {
        self.call("PUT", "/torii/resources", Some(yaml)).await
    }

    async fn dry_run(&self, yaml: &str) -> TestResponse {
        self.call("PUT", "/torii/resources?dryRun=true", Some(yaml))
            .await
    }

    /// Applies documents that must be accepted, and returns the revision.
    async fn applies(&self, yaml: &str) -> u64 {
        let response = self.apply(yaml).await;
        assert_eq!(response.status, 200, "{yaml}\n{}", response.text());
        response.json()["revision"].as_u64().unwrap()
    }

    /// Applies documents that must be denied without any change, and returns the reason.
    async fn is_denied(&self, yaml: &str) -> String {
        let before = self.fixture.revision();
        let response = self.apply(yaml).await;
        assert_eq!(response.status, 403, "{yaml}\n{}", response.text());
        assert_eq!(self.fixture.revision(), before);
        detail(&response)
    }
}

fn detail(response: &TestResponse) -> String {
    response.json()["detail"].as_str().unwrap().to_owned()
}

async fn with_teams() -> Fixture {
    let fixture = Fixture::global().await;
    User::admin(&fixture).applies(TEAMS).await;
    fixture
}

/// Returns a Gateway API route named `NAME.NAMESPACE`. `hostnames` is the content of a YAML list.
fn route(kind: &str, name: &str, hostnames: &str) -> String {
    let hostnames = if hostnames.is_empty() {
        String::new()
    } else {
        format!("hostnames: [{hostnames}], ")
    };
    format!(
        "{{type: {kind}, name: {name}, spec: {{parentRefs: [{{name: edge}}], {hostnames}rules: [{{backendRefs: [{{name: app, port: 80}}]}}]}}}}"
    )
}

fn http_route(name: &str, hostnames: &str) -> String {
    route("HTTPRoute", name, hostnames)
}

/// Returns a role with these rules, and its binding to a user of the same name.
fn role_for(user: &str, rules: &str) -> String {
    format!(
        "{{type: AccessRole, name: {user}, rules: {rules}}}\n---\n{{type: AccessRoleBinding, name: {user}, subjects: [{{type: User, name: {user}}}], roles: [{user}]}}"
    )
}
