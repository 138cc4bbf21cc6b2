//! A gateway in a cgroup that has less memory than its clients make it buffer.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use torii_local::{route_with_header, wait_until};

use super::start;
use crate::{DEADLINE, wait_for_change_header};

const LIMIT_MIB: usize = 128;
/// Without protection, the kernel kills Envoy after about 800.
const REQUESTS: usize = 1_500;
/// Envoy holds the headers of a request until the backend responds.
const HEADER_BYTES: usize = 50_000;

/// A memory cgroup that is removed on drop, once it is empty.
struct Cgroup(PathBuf);

impl Cgroup {
    fn create() -> Self {
        let cgroups = fs::read_to_string("/proc/self/cgroup").unwrap();
        let (parent, file) = match cgroups.lines().find_map(|line| line.split_once(":memory:")) {
            Some((_, cgroup)) if Path::new(&format!("/sys/fs/cgroup/memory{cgroup}")).exists() => (
                format!("/sys/fs/cgroup/memory{cgroup}"),
                "memory.limit_in_bytes",
            ),
            Some(_) => ("/sys/fs/cgroup/memory".to_owned(), "memory.limit_in_bytes"),
            // In version 2, a cgroup with processes cannot have children with limits.
            None => ("/sys/fs/cgroup".to_owned(), "memory.max"),
        };
        let dir = Path::new(&parent).join(format!("torii-test-{}", std::process::id()));
        fs::create_dir(&dir).unwrap();
        fs::write(dir.join(file), (LIMIT_MIB << 20).to_string()).unwrap();
        Self(dir)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

/// Reads requests, and never responds.
async fn serve_slowly(listener: TcpListener) {
    let mut connections = JoinSet::new();
    while let Ok((mut stream, _)) = listener.accept().await {
        connections
            .spawn(async move { tokio::io::copy(&mut stream, &mut tokio::io::sink()).await });
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Envoy, a memory cgroup"]
async fn gateway_sheds_load_instead_of_being_killed() {
    torii_runtime::fd_limit::raise_limit();
    let cgroup = Cgroup::create();
    let deployment = start().await;
    let gateway = deployment.gateway("east").unwrap();
    let layout = deployment.layout();
    let address = layout.zone_address(0);
    let backend = tokio::spawn(serve_slowly(
        TcpListener::bind((address, 5999)).await.unwrap(),
    ));
    let resources = format!(
        "{{type: ExternalService, mesh: default, name: slow, tags: {{kuma.io/service: slow, kuma.io/protocol: http}}, \
         networking: {{address: '{address}:5999'}}}}\n---\n\
         {{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {{name: slow, namespace: kuma-demo}}, \
         spec: {{parentRefs: [{{name: edge}}], rules: [{{matches: [{{path: {{type: Exact, value: /slow}}}}], \
           backendRefs: [{{group: kuma.io, kind: ExternalService, name: slow}}]}}]}}}}\n---\n{}",
        route_with_header("x-change", "limited")
    );
    gateway.kill9().await;
    deployment.apply(&resources).await.unwrap();
    let wrapper = layout.file("in-cgroup");
    let script = format!(
        "#!/bin/sh\necho $$ > {:?}\nexec {:?} \"$@\"\n",
        cgroup.0.join("cgroup.procs"),
        env!("CARGO_BIN_EXE_torii")
    );
    fs::write(&wrapper, script).unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o700)).unwrap();
    gateway.set_binary(&wrapper);
    gateway.start().await.unwrap();
    wait_for_change_header(&deployment, "the gateway serves in its cgroup", "limited").await;

    let fill = "x".repeat(HEADER_BYTES);
    let request = format!("GET /slow HTTP/1.1\r\nhost: foo.example.com\r\nx-fill: {fill}\r\n\r\n");
    let mut clients = Vec::new();
    for number in 0..REQUESTS {
        let mut client = TcpStream::connect((address, 8080)).await.unwrap();
        // The gateway may close the connection at once.
        let _ = client.write_all(request.as_bytes()).await;
        clients.push(client);
        // On a busy host, Envoy's threads would fall behind, and then read all requests between
        // two measurements of the heap.
        if number % 20 == 0 {
            let _ = deployment.request("east", "/").await;
            deployment
                .envoy_admin("east", "/server_info")
                .await
                .unwrap();
        }
    }
    wait_until("the gateway refuses requests", DEADLINE, || async {
        gateway.check().await.unwrap();
        let statistics = deployment
            .envoy_admin("east", "/stats?filter=rq_overload_close|cx_overload_reject")
            .await
            .map_err(|error| error.to_string())?;
        let has_refused = statistics.lines().any(|line| !line.ends_with(": 0"));
        has_refused.then_some(()).ok_or(statistics)
    })
    .await
    .unwrap();
    drop(clients);
    backend.abort();
    wait_for_change_header(&deployment, "the gateway recovers", "limited").await;
    gateway.check().await.unwrap();
    deployment.stop().await;
}
