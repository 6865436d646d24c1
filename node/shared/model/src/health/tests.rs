//! The verdicts about services, schedules and devices.

use super::*;
use crate::api::TroubleSeverity::{Failure, Note, Warning};

fn verdict(trouble: &TroubleView) -> (TroubleSeverity, String) {
    (trouble.severity, trouble.text())
}

#[test]
fn a_service_is_judged_by_its_status_also_while_a_replica_is_ready() {
    let judged = |status, ready_replicas, withdrawn: Option<&str>| {
        let (name, withdrawn) = ("web".to_owned(), withdrawn.map(str::to_owned));
        let service = ServiceView { name, status, replicas: 2, ready_replicas, withdrawn, ..ServiceView::default() };
        of_service(&service).as_ref().map(verdict)
    };
    for (status, ready, severity, words) in [
        (ServiceStatus::Failing, 2, Failure, "fails"),
        (ServiceStatus::Waiting, 0, Failure, "is down"),
        (ServiceStatus::Waiting, 2, Warning, "cannot be updated"),
        (ServiceStatus::Starting, 0, Note, "has 0 of 2 replicas"),
        (ServiceStatus::Partial, 1, Note, "has 1 of 2 replicas"),
    ] {
        assert_eq!(judged(status, ready, None), Some((severity, format!("the service web {words}"))));
    }
    for (status, ready) in [(ServiceStatus::Ready, 2), (ServiceStatus::Updating, 1), (ServiceStatus::Stopped, 0)] {
        assert_eq!(judged(status, ready, None), None, "{status:?}");
    }
    let withdrawn = judged(ServiceStatus::Ready, 2, Some("it died"));
    assert_eq!(withdrawn, Some((Note, "the service web runs its earlier revision: it died".to_owned())));
}

#[test]
fn an_offline_device_is_a_trouble_unless_it_only_submits() {
    let mut peer = PeerView { name: "pi".to_owned(), state: "dead".to_owned(), ..PeerView::default() };
    assert_eq!(Vec::from_iter(of_device(&peer).iter().map(verdict)), [(Note, "pi is offline".to_owned())]);
    peer.membership = Some("submit-only".to_owned());
    assert!(of_device(&peer).is_empty());
}
