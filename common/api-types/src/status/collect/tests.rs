use crate::status::{
    NodeDisk, ProblemCode, ProxyState, ReportedNode, ReportedProblem, ReportedProxy,
    ReportedProxyType, ReportedZone, Severity, Status,
};

fn sidecar(id: &str, state: ProxyState) -> ReportedProxy {
    ReportedProxy {
        id: id.to_owned(),
        state,
        services: vec!["web".to_owned()],
        ..ReportedProxy::default()
    }
}

fn zone(proxies: Vec<ReportedProxy>) -> ReportedZone {
    ReportedZone {
        name: "east".to_owned(),
        connected: Some(true),
        proxies,
        ..ReportedZone::default()
    }
}

fn evaluate(zones: Vec<ReportedZone>) -> Status {
    let status = Status {
        zones,
        ..Status::default()
    };
    status.collect_problems()
}

fn errors(status: &Status) -> Vec<String> {
    let errors = status.problems.iter().filter(|problem| problem.is_error());
    errors.map(ReportedProblem::title).collect()
}

#[test]
fn lost_sidecar_is_error_only_if_its_service_has_no_other() {
    let severity = |other: &str| {
        let lost = sidecar("default/web-1", ProxyState::Disconnected);
        let proxies = vec![lost, sidecar(other, ProxyState::Acknowledged)];
        evaluate(vec![zone(proxies)]).problems[0].severity
    };
    assert_eq!(severity("default/web-2"), Severity::Warning);
    assert_eq!(severity("other/web-2"), Severity::Error);
}

#[test]
fn mesh_filter_keeps_problems_without_mesh() {
    let ingress = ReportedProxy {
        r#type: ReportedProxyType::Ingress,
        ..sidecar("ZoneIngress/in", ProxyState::Disconnected)
    };
    let lost = sidecar("other/web", ProxyState::Disconnected);
    let mut status = evaluate(vec![zone(vec![lost, ingress])]);
    assert_eq!(errors(&status), ["Dataplane other/web", "ZoneIngress in"]);
    status.retain_mesh("default");
    assert_eq!(errors(&status), ["ZoneIngress in"]);
}

#[test]
fn store_that_cannot_write_is_first_error() {
    for code in [ProblemCode::DiskFull, ProblemCode::NoLeader] {
        let mut east = zone(vec![sidecar("default/web", ProxyState::Disconnected)]);
        east.problems
            .push(ReportedProblem::error(code.clone(), "cannot write"));
        assert_eq!(evaluate(vec![east]).problems[0].code, code);
    }
}

#[test]
fn disk_of_zone_follower_is_reported() {
    for (disk, code, severity) in [
        (NodeDisk::Low, ProblemCode::DiskLow, Severity::Warning),
        (NodeDisk::Full, ProblemCode::DiskFull, Severity::Error),
        (NodeDisk::Stalled, ProblemCode::DiskStalled, Severity::Error),
    ] {
        let mut east = zone(Vec::new());
        east.nodes.push(ReportedNode {
            name: "b".to_owned(),
            disk,
            ..ReportedNode::default()
        });
        let status = evaluate(vec![east]);
        let problem = &status.problems[0];
        assert_eq!((&problem.code, problem.severity), (&code, severity));
        assert!(problem.reason.starts_with("node b of zone east"));
    }
}
