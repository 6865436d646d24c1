//! `--data URL` with a server on loopback that counts its requests.

use crate::trio::{NAMES, PATIENCE, Trio, device};
use rc_rig::device::{CliOutput, Device, finish};
use rc_rig::settings::WRONG_CLOCK;
use rc_rig::wait::until;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PROGRAM: &str = "#!/bin/sh\necho ran\n";
/// As `sha256sum` prints it.
const PROGRAM_SHA256: &str = "e23628ed42e31358d7234aac753c38be5a80846413438c57305799b91760056f";
const LARGE_BYTES: usize = 2_000_000;

#[derive(Default)]
struct ServerState {
    requests: Mutex<Vec<String>>,
    /// Bodies stop halfway while this is set.
    is_held: AtomicBool,
    /// The paths below `/flaky` work once this is set.
    is_mended: AtomicBool,
    /// Changes all ETags, which the paths below `/flaky` lack.
    is_changed: AtomicBool,
    /// Requests get no answer while this is set.
    is_down: AtomicBool,
}

/// A web server. Paths with `large` in them have [`LARGE_BYTES`], and all others [`PROGRAM`].
struct CountingServer {
    address: String,
    state: Arc<ServerState>,
}

impl CountingServer {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let (address, state) = (listener.local_addr().expect("an address").to_string(), Arc::<ServerState>::default());
        let shared = Arc::clone(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = Arc::clone(&shared);
                std::thread::spawn(move || drop(answer(&stream, &state)));
            }
        });
        Self { address, state }
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    fn count(&self, path: &str) -> usize {
        self.state.requests.lock().expect("no panic").iter().filter(|asked| *asked == path).count()
    }

    fn wait_for(&self, path: &str, count: usize) {
        until("it is requested", PATIENCE, || if self.count(path) == count { Ok(()) } else { Err(path.to_owned()) });
    }
}

fn answer(mut stream: &TcpStream, state: &ServerState) -> std::io::Result<()> {
    let head: Vec<_> =
        BufReader::new(stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let path = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
    let header =
        |name: &str| head.iter().filter_map(|line| line.split_once(": ")).find(|it| it.0.eq_ignore_ascii_case(name));
    let header = |name: &str| header(name).map(|(_, value)| value);
    let tag = format!("\"{}\"", state.is_changed.load(Ordering::Relaxed));
    let is_known = header("if-none-match") == Some(&tag);
    state.requests.lock().expect("no panic").push(if is_known { format!("check {path}") } else { path.to_owned() });
    if state.is_down.load(Ordering::Relaxed) {
        return Ok(());
    } else if let Some(kind) = path.strip_prefix("/latest/") {
        return write!(stream, "HTTP/1.1 302 Found\r\nLocation: /release/{kind}/{}\r\n\r\n", tag.trim_matches('"'));
    } else if path.starts_with("/release/") {
        let status = if header("if-none-match").is_some() { 304 } else { 200 };
        let same = if path.contains("tag") { "ETag: \"1\"" } else { "Last-Modified: Mon, 01 Jan 2024 00:00:00 GMT" };
        return write!(stream, "HTTP/1.1 {status} OK\r\n{same}\r\nContent-Length: {}\r\n\r\n{path}", path.len());
    } else if is_known && path != "/moved" {
        return write!(stream, "HTTP/1.1 304 Not Modified\r\n\r\n");
    }

    let is_mended = state.is_mended.load(Ordering::Relaxed);
    let body = match path {
        "/daily" | "/flaky/daily" => tag.clone().into_bytes(),
        _ if path.contains("/echo") => format!("{path} {}", header("authorization").map_or(0, str::len)).into_bytes(),
        _ if path.contains("large") => path.bytes().cycle().take(LARGE_BYTES).collect(),
        _ => Vec::from(PROGRAM),
    };
    if path == "/broken/large" {
        let start = header("range").and_then(|range| range[6..range.len() - 1].parse().ok()).unwrap_or(0);
        let status = if start == 0 { 200 } else { 206 };
        write!(stream, "HTTP/1.1 {status} OK\r\nETag: {tag}\r\nContent-Length: {}\r\n", LARGE_BYTES - start)?;
        write!(stream, "Content-Range: bytes {start}-{}/{LARGE_BYTES}\r\n\r\n", LARGE_BYTES - 1)?;
        return stream.write_all(&body[start..][..LARGE_BYTES / 10]);
    }

    let status = match path {
        "/moved" => "302 Found\r\nLocation: /large",
        "/flaky/404" if !is_mended => "404 Not Found",
        "/flaky/503" if !is_mended => "503 Service Unavailable",
        "/live" => "200 OK\r\nCache-Control: private, No-Cache",
        "/umlaut" => "302 Found\r\nLocation: /echo/größe",
        "/busy" if !state.is_mended.swap(true, Ordering::Relaxed) => "429 Too Many Requests\r\nRetry-After: 1",
        _ if path.starts_with("/flaky") => "200 OK",
        _ => &format!("200 OK\r\nETag: {tag}"),
    };
    write!(stream, "HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n", body.len())?;
    let (first, rest) = body.split_at(body.len() / 2);
    stream.write_all(first)?;
    while state.is_held.load(Ordering::Relaxed) {
        std::thread::sleep(Duration::from_millis(10));
    }
    if path == "/flaky/cut" && !is_mended { Ok(()) } else { stream.write_all(rest) }
}

fn exec(node: &Device, url: &str, line: &str) -> CliOutput {
    node.say(&["exec", "--only-device", &node.name, "--max-retries", "0", "--data", url, "--", "sh", "-c", line])
}

fn submit(node: &Device, url: &str, more: &[&str]) -> String {
    let payload = r#"{"command": "wc -c <d"}"#;
    node.submit(&[&["command", "--payload", payload, "--data", &format!("{url}:d")], more].concat())
}

fn assert_read(node: &Device, id: &str) {
    let result = node.result(id, PATIENCE);
    assert_eq!(result["result"]["stdout"], format!("{LARGE_BYTES}\n"), "{result:#}");
}

#[test]
fn a_download_reaches_the_task_of_a_guest_and_a_worker_only_device() {
    let server = CountingServer::start();
    let flags = ["--allow", "command,network_access", "--http-allow", &server.address];
    let (_dir, [_attic, guest, _lent]) = crate::files::private_folders::household_with(&flags);

    // With a checksum, `lent` need not ask the server, which it may not reach.
    let url = server.url(&format!("/a.sh#sha256={PROGRAM_SHA256}"));
    for device in ["attic", "lent"] {
        let said = guest.say(&["exec", "--only-device", device, "--data", &url, "--", "./a.sh"]);
        assert_eq!(said.out, "ran\n", "{said:?}");
    }
    assert_eq!(server.count("/a.sh"), 1);
}

#[test]
fn another_device_takes_over_from_one_that_dies() {
    let server = CountingServer::start();
    let mut trio = Trio::start(&["--allow", "command,network_access", "--http-allow", &server.address]);
    server.state.is_held.store(true, Ordering::Relaxed);
    submit(&trio.nodes[0], &server.url("/large"), &["--only-device", NAMES[2]]);
    server.wait_for("/large", 1);
    let id = submit(&trio.nodes[0], &server.url("/large"), &["--only-device", NAMES[1]]);
    trio.nodes[2].kill();
    server.wait_for("/large", 2);
    server.state.is_held.store(false, Ordering::Relaxed);
    assert_read(&trio.nodes[0], &id);
}

#[test]
#[ignore = "takes long"]
fn a_task_waits_for_the_only_device_that_may_download() {
    let server = CountingServer::start();
    let mut trio = Trio::start_with(&["--allow", "command"], |node| {
        if node.name == NAMES[1] {
            node.flags.extend(["--allow", "network_access", "--http-allow", &server.address].map(String::from));
        }
    });
    server.state.is_held.store(true, Ordering::Relaxed);
    let id = submit(&trio.nodes[0], &server.url("/large"), &["--only-device", NAMES[2], "--max-retries", "0"]);
    server.wait_for("/large", 1);
    trio.nodes[1].kill();
    until("it waits", PATIENCE, || match trio.nodes[0].show(&id)?.to_string() {
        shown if shown.contains("which no online device may download; offline: barn") => Ok(()),
        shown => Err(shown),
    });
    server.state.is_held.store(false, Ordering::Relaxed);
    trio.nodes[1].start();
    assert_read(&trio.nodes[0], &id);
}

#[test]
fn a_failed_or_evicted_download_is_repeated_by_the_next_command() {
    let (server, dir) = (CountingServer::start(), tempfile::tempdir().expect("a temporary directory"));
    let flags = ["--allow", "command,http_request", "--http-allow", &server.address, "--blobs-max-bytes", "5MB"];
    let mut node = device(&dir, "attic", &flags);
    node.start();
    assert!(node.say(&["exec", "--in", &server.url("/a"), "--", "true"]).err.contains("only --data downloads"));
    let wrong = format!("/a#sha256={}", "0".repeat(64));
    for (path, why) in [
        ("/flaky/404", "404 Not Found"),
        ("/flaky/503", "network_error"),
        ("/flaky/cut", "broke after 9"),
        (&wrong, PROGRAM_SHA256),
    ] {
        let said = exec(&node, &server.url(path), "echo started");
        assert_eq!((said.code, said.out.as_str()), (125, ""), "{said:?}");
        assert!(
            said.err.contains(&format!("cannot download {}", server.url(path))) && said.err.contains(why),
            "{said:?}"
        );
    }
    server.state.is_mended.store(true, Ordering::Relaxed);
    for path in ["/flaky/404", "/flaky/cut", &format!("/a#sha256={PROGRAM_SHA256}")] {
        let said = exec(&node, &format!("{}:run", server.url(path)), "./run");
        assert_eq!(said.out, "ran\n", "{said:?}");
    }
    for path in ["/large1", "/large2", "/large3", "/large1"] {
        let said = exec(&node, &format!("{}:d", server.url(path)), "head -c 7 d");
        assert_eq!(said.out, path, "{said:?}");
    }
    assert_eq!(server.count("/large1"), 2);
}

#[test]
#[ignore = "needs a sandbox"]
fn only_a_device_whose_owner_allows_it_downloads() {
    let server = CountingServer::start();
    let mut trio = Trio::start(&["--allow", "command"]);
    let refusal = |trio: &Trio, path: &str| {
        let said = exec(&trio.nodes[0], &server.url(path), "true");
        assert_eq!((said.code, server.count(path)), (125, 0), "{said:?}");
        said.err
    };
    let restart = |trio: &mut Trio, flags: &[&str]| {
        trio.nodes[2].kill();
        trio.nodes[2].flags.extend(flags.iter().map(ToString::to_string));
        trio.nodes[2].start();
        trio.complete();
    };
    rc_rig::needs!(SandboxLevel(1, trio.nodes[0].sandbox_level()));
    let said = refusal(&trio, "/a");
    assert!(said.contains("rc-node allow command,network_access"), "{said}");
    restart(&mut trio, &["--allow", "http_request"]);
    let said = refusal(&trio, "/a");
    assert!(said.contains("--http-allow"), "{said}");
    restart(&mut trio, &["--http-allow", &server.address]);
    assert_eq!(exec(&trio.nodes[0], &server.url("/a"), "./a").out, "ran\n");
    assert_eq!(trio.nodes[2].say(&["policy", "pause"]).code, 0);
    refusal(&trio, "/b");
    let said = exec(&trio.nodes[1], &server.url("/a"), "./a");
    assert!(said.out == "ran\n" && said.err.contains("using an earlier download"), "{said:?}");
    assert_eq!(server.count("/a"), 1);
}

#[test]
fn exec_without_a_node_downloads_without_a_permission_and_only_once() {
    let (server, dir) = (CountingServer::start(), tempfile::tempdir().expect("a temporary directory"));
    for _ in 0..2 {
        let mut exec = device(&dir, "attic", &[]).command(&["exec", "--data", &server.url("/a"), "--", "./a"]);
        exec.env("RC_NODE_HTTP_ALLOW", &server.address);
        let said = finish(exec, b"");
        assert_eq!((said.out.as_str(), server.count("/a")), ("ran\n", 1), "{said:?}");
    }
}

#[test]
#[ignore = "needs curl"]
fn a_command_reads_what_curl_gets() {
    rc_rig::needs!(Program("curl"));
    let (server, dir) = (CountingServer::start(), tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&dir, "attic", &["--allow", "command,network_access", "--http-allow", &server.address]);
    node.start();
    assert_eq!(exec(&node, &server.url("/busy"), "./busy").out, "ran\n");

    let paths = ["/daily", "/flaky/daily", "/echo?at=12:30", "/echo?q=a:b#", "/echo?q='%7e'+x", "/echo#top", "/umlaut"];
    let login = format!("http://me:p%40ss@{}/echo", server.address);
    for is_changed in [false, true] {
        server.state.is_changed.store(is_changed, Ordering::Relaxed);
        for url in paths.map(|path| server.url(path)).iter().chain([&login]) {
            let curl = std::process::Command::new("curl").args(["-sL", url]).output().expect("curl runs");
            // Escapes may have either case.
            let expected = String::from_utf8_lossy(&curl.stdout).to_lowercase();
            assert_eq!(exec(&node, url, "cat *").out.to_lowercase(), expected, "{url}");
        }
    }

    assert_eq!(exec(&node, &server.url("/echo?q=a:b"), "cat echo").out, "/echo?q=a:b 0");
    let said = exec(&node, &server.url("/echo?q=a:b"), "ls; cat *");
    assert!(said.out == "b\n/echo?q=a 0" && said.err.contains("if :b belongs to the URL"), "{said:?}");

    let same = format!("yes /broken/large | tr -d '\\n' | head -c {LARGE_BYTES} | cmp - large");
    assert_eq!((exec(&node, &server.url("/broken/large"), &same).code, server.count("/broken/large")), (0, 10));

    assert_eq!(finish(node.command(&["secret", "set", "TOKEN"]), b"hunter2\n").code, 0);
    assert_eq!(
        exec(&node, &server.url("/echo#secret=TOKEN"), "cat *").out,
        format!("/echo {}", "Bearer hunter2".len())
    );

    ["a", "b", "c"].iter().for_each(|name| std::fs::write(dir.path().join(name), "").expect("a file"));
    let mut map = node.command(&["map", "-j1", "--data", &server.url("/daily"), "cat daily {}", "a", "b", "c"]);
    map.current_dir(dir.path());
    assert_eq!((finish(map, b"").out, server.count("check /daily")), ("\"true\"".repeat(3), 1));
}

#[test]
fn a_copy_stands_in_for_its_server_only_if_the_url_is_not_known_to_change() {
    let (server, dir) = (CountingServer::start(), tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&dir, "attic", &["--allow", "command,network_access", "--http-allow", &server.address]);
    let read_all = |node: &Device| ["/a", "/daily", "/live"].map(|path| exec(node, &server.url(path), "cat *"));
    node.start();
    for is_changed in [false, true] {
        server.state.is_changed.store(is_changed, Ordering::Relaxed);
        assert_eq!(read_all(&node).map(|said| said.code), [0; 3]);
    }

    node.kill();
    node.start();
    server.state.is_down.store(true, Ordering::Relaxed);
    let said = read_all(&node).map(|said| (said.code, said.err.contains("using an earlier download")));
    assert_eq!(said, [(0, true), (125, false), (125, false)]);
}

#[test]
#[ignore = "needs faketime"]
fn a_change_is_noticed_although_a_clock_is_ahead() {
    rc_rig::needs!(Program("faketime"));
    let server = CountingServer::start();
    let trio = Trio::start_with(&["--allow", "command,network_access", "--http-allow", &server.address], |node| {
        if node.name == NAMES[1] {
            node.prefix = ["env", WRONG_CLOCK, "FAKETIME=+10m", "DONT_FAKE_MONOTONIC=1"].map(String::from).into();
        }
    });

    for (turn, (from, to)) in [(0, 1), (0, 1), (1, 0), (0, 0), (1, 1), (2, 0)].into_iter().enumerate() {
        server.state.is_changed.store(turn % 2 == 1, Ordering::Relaxed);
        let said = trio.nodes[from].say(&[
            "exec",
            "--only-device",
            NAMES[to],
            "--data",
            &server.url("/daily"),
            "--",
            "cat",
            "daily",
        ]);
        assert_eq!(said.out, format!("\"{}\"", turn % 2 == 1), "turn {turn}: {said:?}");
    }
}

#[test]
fn a_download_takes_the_proxy_of_the_owner_only_to_allowed_addresses() {
    let (proxy, dir) = (CountingServer::start(), tempfile::tempdir().expect("a temporary directory"));
    let fetch = |url: &str| {
        let mut exec =
            device(&dir, "attic", &[]).command(&["exec", "--max-retries=0", "--data", url, "--", "cat", "echo"]);
        exec.env("RC_NODE_HTTP_ALLOW", "127.0.0.2");
        exec.envs(["HTTP_PROXY", "HTTPS_PROXY"].map(|name| (name, proxy.url("")))).env("NO_PROXY", "");
        finish(exec, b"")
    };
    assert_eq!(fetch("http://127.0.0.2:0/echo").out, "http://127.0.0.2:0/echo 0");
    assert!(fetch("https://127.0.0.2:0/echo").err.contains("with TLS"));
    assert_eq!(proxy.count("127.0.0.2:0"), 1);
    assert!(fetch("http://127.0.0.3:0/echo").err.contains("--http-allow"));
}

#[test]
fn a_redirect_to_another_file_with_the_same_date_or_tag_is_noticed() {
    let (server, dir) = (CountingServer::start(), tempfile::tempdir().expect("a temporary directory"));
    let mut node = device(&dir, "attic", &["--allow", "command,network_access", "--http-allow", &server.address]);
    node.start();
    for is_changed in [false, false, true] {
        server.state.is_changed.store(is_changed, Ordering::Relaxed);
        for kind in ["date", "tag"] {
            let said = exec(&node, &server.url(&format!("/latest/{kind}:d")), "cat d");
            assert_eq!(said.out, format!("/release/{kind}/{is_changed}"), "{said:?}");
        }
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "takes long"]
    fn many_tasks_on_all_devices_cause_one_download() {
        let server = CountingServer::start();
        let mut trio = Trio::start(&["--allow", "command,network_access", "--http-allow", &server.address]);
        // The devices get these tasks at the same moment.
        for path in ["/a.sh", "/b.sh", "/c.sh"] {
            let said = trio.nodes[0].say(&["exec", "--all", "--data", &server.url(path), "--", &format!(".{path}")]);
            assert_eq!((said.code, said.out.matches("| ran").count(), server.count(path)), (0, 3, 1), "{said:?}");
        }

        server.state.is_held.store(true, Ordering::Relaxed);
        let url = server.url("/moved");
        let ids: Vec<_> = (0..30).map(|n| submit(&trio.nodes[n % 2], &url, &["--only-device", NAMES[n % 3]])).collect();
        for (node, id) in trio.nodes.iter().zip(&ids) {
            until("it shows the download", PATIENCE, || match node.show(id)?.to_string() {
                shown if shown.contains("downloading its data: 9") && shown.contains("B/s") => Ok(()),
                shown => Err(shown),
            });
        }
        server.state.is_held.store(false, Ordering::Relaxed);
        ids.iter().for_each(|id| assert_read(&trio.nodes[0], id));

        trio.nodes.iter_mut().for_each(Device::kill);
        trio.nodes[1].start();
        assert_eq!(exec(&trio.nodes[1], &url, "wc -c <moved").out, format!("{LARGE_BYTES}\n"));
        assert_eq!([server.count("/moved"), server.count("/large")], [1, 1]);
    }
}
