//! The tunnel, the window of a link, the choice of a replica, and the checks of a ready program.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::Duration;

use futures_util::FutureExt;
use rc_node_handler::TaskContext;
use rc_node_model::serve::ServeOptions;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::connections::{ConnectionSet, ConnectionSide, WatchedConnection};
use crate::link_window::LinkWindow;
use crate::origin::ClientOrigin::Member;
use crate::{ProgramPort, ReplicaHub, ReplicaStop, tunnel};

async fn carry(socket: TcpStream, link: DuplexStream, window: Arc<LinkWindow>) {
    tunnel::carry((ConnectionSide::Client, socket), Box::new(link), &window, &WatchedConnection::new(Member)).await;
}

/// A socket whose other end is carried over the link.
async fn end_of(link: DuplexStream) -> (TcpStream, JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let outer = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let (inner, _) = listener.accept().await.unwrap();
    (outer, tokio::spawn(carry(inner, link, Arc::default())))
}

async fn joined() -> [(TcpStream, JoinHandle<()>); 2] {
    let (near, far) = tokio::io::duplex(4096);
    [end_of(near).await, end_of(far).await]
}

#[tokio::test]
async fn an_answer_follows_a_half_closed_request() {
    let [(mut client, near), (mut program, far)] = joined().await;
    let (request, mut seen, mut answer) = (vec![7; 1 << 20], Vec::new(), Vec::new());
    let send = async { client.write_all(&request).await.and(client.shutdown().await) };
    tokio::try_join!(send, program.read_to_end(&mut seen)).unwrap();
    assert!(seen == request);
    program.write_all(b"done").await.unwrap();
    drop(program);
    client.read_to_end(&mut answer).await.unwrap();
    assert_eq!(answer, b"done");
    tokio::try_join!(near, far).unwrap();
}

#[tokio::test]
async fn a_broken_link_is_no_clean_end() {
    let [(mut client, _), (mut program, far)] = joined().await;
    program.write_all(b"a part").await.unwrap();
    client.read_exact(&mut [0; 6]).await.unwrap();
    far.abort();
    assert_eq!(client.read(&mut [0]).await.unwrap_err().kind(), std::io::ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn a_broken_link_frees_the_window_although_the_program_does_not_read() {
    let (listener, socket) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), TcpSocket::new_v4().unwrap());
    socket.set_send_buffer_size(4096).unwrap();
    let inner = socket.connect(listener.local_addr().unwrap()).await.unwrap();
    let (mut program, _) = listener.accept().await.unwrap();
    let ((near, mut far), window) = (tokio::io::duplex(1 << 20), Arc::new(LinkWindow::default()));
    let shared = Arc::clone(&window);
    tokio::spawn(carry(inner, near, shared));
    // Frames of 16 KiB: more than the sockets hold.
    for _ in 0..15 {
        far.write_all(&[0, 0, 0, 0x40, 0]).await.unwrap();
        far.write_all(&vec![7; 16 << 10]).await.unwrap();
    }
    program.write_all(&vec![7; 20 << 10]).await.unwrap();
    far.read_exact(&mut vec![0; 16 << 10]).await.unwrap();
    drop(far);
    tokio::time::timeout(Duration::from_mins(2), window.reserve(1)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_window_holds_what_the_link_carries_in_a_period() {
    let window = LinkWindow::default();
    let fill = || (0..).take_while(|_| window.reserve(1024).now_or_never().is_some()).count();
    let mut sent = tokio::task::unconstrained(async { fill() }).await;
    assert_eq!(sent, 16);
    for _ in 0..4 {
        window.arrived(sent * 1024);
        sent = tokio::task::unconstrained(async { fill() }).await;
    }
    assert_eq!(sent, 128);
    tokio::time::advance(Duration::from_secs(5)).await;
    window.arrived(sent * 1024);
    assert_eq!(tokio::task::unconstrained(async { fill() }).await, 16);
}

#[tokio::test]
async fn a_program_that_fails_its_checks_gets_no_connections_and_is_stopped() {
    let (listener, status) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::new(AtomicU16::new(200)));
    let (number, answered) = (listener.local_addr().unwrap().port(), Arc::clone(&status));
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            drop(stream.read(&mut [0; 256]).await);
            drop(stream.write_all(format!("HTTP/1.1 {} X\r\n\r\n", answered.load(Relaxed)).as_bytes()).await);
        }
    });
    let (hub, ctx) = (ReplicaHub::default(), TaskContext::detached("task"));
    let options = ServeOptions { port: Some(number), ready: Some("/health".into()), ..ServeOptions::default() };
    let replica = hub.register("service/web/1/0", "task", options);
    let port = ProgramPort::new(number, None);
    let fall_ill = async {
        while hub.connect("web", &WatchedConnection::new(Member)).await.is_none() {
            hub.changed().await;
        }
        status.store(503, Relaxed);
        replica.slot.refused.notify_one();
        while hub.connect("web", &WatchedConnection::new(Member)).await.is_some() {
            hub.changed().await;
        }
    };
    let (stop, ()) = tokio::join!(replica.attend(&ctx, Some(port)), fall_ill);
    assert_eq!(stop, ReplicaStop::Unhealthy("GET /health answers with status 503".into()));
}

#[tokio::test(start_paused = true)]
async fn a_new_connection_displaces_the_idlest_one_and_never_one_that_waits_for_an_answer() {
    let (set, all) = (ConnectionSet::new(3), [(); 4].map(|()| WatchedConnection::new(Member)));
    let mut places = Vec::new();
    for connection in &all[..3] {
        places.push(set.admit(connection).await);
        connection.accepted();
        sleep(Duration::from_millis(500)).await;
    }
    all[0].sent(ConnectionSide::Client, 10);

    let begun = Instant::now();
    let close = async {
        all[1].displaced.cancelled().await;
        drop(places.remove(1));
    };
    timeout(Duration::from_secs(5), async { tokio::join!(set.admit(&all[3]), close) }).await.unwrap();
    assert!(begun.elapsed() >= Duration::from_secs(2), "a short pause is not idleness");
    assert_eq!(all.map(|it| it.displaced.is_cancelled()), [false, true, false, false]);
}

/// The seconds for which a check waits if a connection has had this traffic, and `later` after five minutes.
async fn patience(traffic: &[(ConnectionSide, usize)], later: (ConnectionSide, usize)) -> u64 {
    let replica = ReplicaHub::default().register("service/web/1/0", "task", ServeOptions::default());
    let (connection, begun) = (WatchedConnection::new(Member), Instant::now());
    let _place = replica.slot.accepted.admit(&connection).await;
    traffic.iter().for_each(|(side, bytes)| connection.sent(*side, *bytes));

    let others = async {
        sleep(Duration::from_secs(299)).await;
        // This client comes after the check, and cannot be what it waits for.
        let _place = replica.slot.accepted.admit(&WatchedConnection::new(Member)).await;
        connection.sent(later.0, later.1);
        sleep(Duration::from_hours(1)).await;
    };
    tokio::select! {
        () = replica.time_for_check() => {}
        () = others => {}
    }
    begun.elapsed().as_secs()
}

#[tokio::test(start_paused = true)]
async fn a_check_waits_behind_a_request_but_not_behind_a_client_that_is_idle_or_gone() {
    let (request, answer, gone) =
        ((ConnectionSide::Client, 9), (ConnectionSide::Program, 9), (ConnectionSide::Client, 0));
    assert_eq!(patience(&[request], gone).await, 310);
    assert_eq!(patience(&[request], answer).await, 370);
    assert_eq!(patience(&[request, answer], gone).await, 70);
    assert_eq!(patience(&[request, gone], gone).await, 10);
}

#[tokio::test(start_paused = true)]
async fn a_program_that_ends_every_61_s_passes_its_trial_and_is_published_as_a_crash_loop_until_it_lasts() {
    let (hub, ctx) = (ReplicaHub::default(), TaskContext::detached("task"));
    let replica = hub.register("service/bot/1/0", "task", ServeOptions::default());
    let run_for = async |seconds| {
        timeout(Duration::from_secs(seconds), replica.attend(&ctx, None)).await.unwrap_err();
        let mut capacity = rc_scheduler::Capacity::default();
        hub.apply(&mut capacity);
        capacity.notes.remove("service/bot/1/0").unwrap()
    };
    let crash = |seconds| replica.restarts(Duration::from_secs(seconds), "exited with code 1");

    assert_eq!(run_for(59).await, "ready task trial");
    crash(59);
    assert_eq!(run_for(59).await, "ready task died");
    assert_eq!(run_for(62).await, "ready task steady");
    crash(61);
    crash(61);
    assert_eq!(
        run_for(100).await,
        "ready task steady the program ended 3 times in a row; the last time it exited with code 1"
    );
    assert_eq!(run_for(125).await, "ready task steady");
}
