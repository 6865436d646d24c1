//! The choice of addresses. These tests name other people's hosts, so they call nothing that opens a socket.

use super::*;
use rc_node_model::task_types::http::HttpPayload;
use serde_json::json;

/// The addresses that a request would dial. The owner allows 127.0.0.1:1, and 9.9.9.9 is a member.
async fn targets(url: &Url) -> Result<Vec<SocketAddr>, TaskError> {
    let is_member = Arc::new(|address| address == IpAddr::from([9, 9, 9, 9]));
    let mut dialler = HttpDialler::new(vec!["127.0.0.1:1".parse().unwrap()], is_member);
    dialler.lookup = |name, port| {
        assert!(name.to_lowercase().starts_with("localhost"), "{name} was taken for a name");
        let near = [[10, 0, 0, 1], [169, 254, 169, 254], [127, 0, 0, 1], [192, 168, 0, 1]];
        Box::pin(async move { Ok(near.map(|address| (address, port).into()).into()) })
    };

    let (host, port) = place_of(url)?;
    dialler.permitted(&host, dialler.resolve(&host, port).await?)
}

fn requested(url: &str) -> Url {
    HttpPayload::read(&json!({ "url": url })).unwrap().url
}

#[tokio::test]
async fn private_addresses_are_refused_in_every_notation() {
    let hosts = "127.0.0.1 localhost LocalHost localhost.localdomain 2130706433 0x7f000001 0x7f.1 017700000001 127.1
        0177.0.0.1 \u{ff11}27.0.0.1 127\u{3002}0\u{3002}0\u{3002}1 0 0.0.0.0 10.0.0.1 \\\\10.0.0.1 10.1.2.3 192.168.0.1
        192.168.1.1 172.20.0.1 100.64.0.1 169.254.169.254 224.0.0.1 255.255.255.255 [::] [::1] [::ffff:127.0.0.1]
        [::ffff:7f00:1] [::ffff:10.0.0.1] [64:ff9b::7f00:1] [64:ff9b::a00:1] [2002:7f00:1::] [fe80::1] [fd00::1]
        [fd00:ec2::254]";
    for host in hosts.split_whitespace() {
        let redirected =
            requested("http://127.0.0.1:1/").join(&format!("//{}/../", host.trim_start_matches('\\'))).unwrap();
        for url in [requested(&format!("http://{host}/")), requested(&format!("https://{host}:9/")), redirected] {
            let error = targets(&url).await.unwrap_err();
            assert_eq!(error.class, ErrorClass::PermissionDenied, "{host}: {}", error.message);
            assert!(error.message.contains("not public"), "{host}: {}", error.message);
        }
    }
}

#[tokio::test]
async fn a_public_address_is_refused_only_if_it_belongs_to_a_member() {
    let error = targets(&requested("http://9.9.9.9/")).await.unwrap_err();
    assert!(error.message.contains("a device of this cluster"), "{}", error.message);
    assert_eq!(targets(&requested("http://9.9.9.8/")).await.unwrap(), [([9, 9, 9, 8], 80).into()]);
}

#[tokio::test]
async fn forbidden_addresses_of_a_name_are_skipped() {
    assert_eq!(targets(&requested("http://localhost:1/")).await.unwrap(), [([127, 0, 0, 1], 1).into()]);
}
