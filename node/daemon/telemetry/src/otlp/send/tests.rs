//! Tests of the exporter with collectors on loopback.

use super::*;

#[tokio::test]
async fn an_answer_counts_even_if_the_server_then_closes_the_connection() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let to: CollectorAddress = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
    let poster = poster(&to).unwrap();
    let answers = [
        ("HTTP/1.0 200 OK\r\n\r\n{}", true),
        ("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}", true),
        ("HTTP/1.0 503 Service Unavailable\r\n\r\n", false),
        ("", false),
    ];
    for (answer, good) in answers.repeat(8) {
        let serve = async {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"spans") {
                assert!(stream.read_buf(&mut request).await.unwrap() > 0);
            }
            stream.write_all(answer.as_bytes()).await.unwrap();
        };
        let (result, ()) = tokio::join!(poster.ask(Bytes::from_static(b"spans"), ANSWER_BYTES_MAX), serve);
        let accepted = ExportOutcome::Accepted { rejected: 0, message: String::new() };
        assert_eq!(ExportOutcome::of(result) == accepted, good, "{answer:?}");
    }
}

/// A test collector with a certificate; returns the first request that it receives.
#[cfg(feature = "http")]
#[tokio::test]
async fn spans_are_sent_over_tls_only_to_a_trusted_collector() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let made = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let key = rustls::pki_types::PrivateKeyDer::try_from(made.signing_key.serialize_der()).unwrap();
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange, but libp2p builds it anyway")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let config = config.unwrap().with_no_client_auth().with_single_cert(vec![made.cert.der().clone()], key).unwrap();
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let serving = tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let Ok(mut stream) = acceptor.accept(stream).await else { continue };
            let mut request = Vec::new();
            while !String::from_utf8_lossy(&request).contains("spans of a task") {
                let mut buffer = [0; 1024];
                let read = stream.read(&mut buffer).await.unwrap();
                assert!(read > 0, "{}", String::from_utf8_lossy(&request));
                request.extend_from_slice(&buffer[..read]);
            }
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await.unwrap();
            stream.flush().await.unwrap();
            return String::from_utf8_lossy(&request).into_owned();
        }
    });
    let to: CollectorAddress = format!("https://localhost:{port}").parse().unwrap();
    let body = Bytes::from_static(b"spans of a task");
    let mut poster = poster(&to).unwrap();
    let error = poster.ask(body.clone(), 0).await.unwrap_err();
    assert!(error.contains("TLS"), "the certificate is not trusted: {error}");
    let mut roots = rustls::RootCertStore::empty();
    roots.add(made.cert.der().clone()).unwrap();
    poster.trust(roots);
    poster.ask(body, 0).await.unwrap();
    let request = serving.await.unwrap();
    assert!(request.starts_with("POST /v1/traces HTTP/1.1") && request.contains("application/json"), "{request}");
}

#[test]
fn only_the_errors_that_the_standard_names_are_retried() {
    let answer = |status, body: &'static str| {
        ExportOutcome::of(Ok(PostResponse {
            status,
            retry_after: Some(Duration::from_secs(7)),
            body: Bytes::from_static(body.as_bytes()),
        }))
    };
    for status in [429, 502, 503, 504] {
        let why = format!("HTTP status {status}");
        assert_eq!(answer(status, ""), ExportOutcome::Retry { why, after: Some(Duration::from_secs(7)) });
    }
    for status in [301, 400, 401, 404, 413, 500, 501] {
        assert_eq!(answer(status, ""), ExportOutcome::Refused { why: format!("HTTP status {status}") });
    }
    let lost = ExportOutcome::of(Err("reset".to_owned()));
    assert_eq!(lost, ExportOutcome::Retry { why: "reset".to_owned(), after: None });
    let accepted = |rejected, message: &str| ExportOutcome::Accepted { rejected, message: message.to_owned() };
    for (body, expected) in [
        ("{}", accepted(0, "")),
        ("", accepted(0, "")),
        (r#"{"partialSuccess": {}}"#, accepted(0, "")),
        (r#"{"partialSuccess": {"rejectedSpans": "3", "errorMessage": "too old"}}"#, accepted(3, "too old")),
        (r#"{"partialSuccess": {"rejectedSpans": 4}}"#, accepted(4, "")),
        (r#"{"partialSuccess": {"errorMessage": "use gzip"}}"#, accepted(0, "use gzip")),
    ] {
        assert_eq!(answer(200, body), expected, "{body}");
    }
}

/// Answers each request with the next text, and returns the requests' times.
async fn collector(answers: &'static [&'static str]) -> (CollectorAddress, tokio::task::JoinHandle<Vec<Instant>>) {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let to = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
    let serving = tokio::spawn(async move {
        let mut times = Vec::new();
        for answer in answers {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"spans") {
                assert!(stream.read_buf(&mut request).await.unwrap() > 0);
            }
            times.push(Instant::now());
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
        times
    });
    (to, serving)
}

#[tokio::test]
async fn a_throttled_batch_waits_as_long_as_the_collector_says() {
    let body = Bytes::from_static(b"spans");
    let (to, serving) =
        collector(&["HTTP/1.0 429 Slow down\r\nRetry-After: 2\r\n\r\n", "HTTP/1.0 200 OK\r\n\r\n{}"]).await;
    let (fate, pause) = deliver(&poster(&to).unwrap(), &body).await;
    assert_eq!((fate, pause), (ExportOutcome::Accepted { rejected: 0, message: String::new() }, Duration::ZERO));
    let times = serving.await.unwrap();
    assert!(times[1] - times[0] >= Duration::from_secs(2), "{times:?}");

    let (to, serving) = collector(&["HTTP/1.0 400 Bad Request\r\n\r\n"]).await;
    let (fate, _) = deliver(&poster(&to).unwrap(), &body).await;
    assert_eq!(fate, ExportOutcome::Refused { why: "HTTP status 400".to_owned() });
    assert_eq!(serving.await.unwrap().len(), 1, "asked once");
}
